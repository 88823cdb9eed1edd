#include "daemon/raftd/member.h"

/* A voter has the cluster's data, because the leader promotes a member only after it has caught up. Any other member has the data once
 * it has applied the membership entry that lists its data directory. */
static bool has_joined(const struct member *member)
{
	const struct replicator_status *status = &member->status;
	struct replicator_membership membership;
	replicator_get_membership(member->replicator, &membership);
	for (unsigned k = 0; k < membership.n_members; k++) {
		const struct replicator_member *listed = &membership.members[k];
		bool is_named = listed->incarnation == status->incarnation;
		if (listed->id == status->id)
			return (is_named && listed->role == REPLICATOR_VOTER) ||
			       ((is_named || listed->incarnation == 0) && status->applied >= membership.index);
	}
	return false;
}

/* After a start, the committed entries must be applied first. That goal is fixed once, because a busy member is always a few entries behind
 * its commit index. From then on the member can lag, but not lose the data. */
bool member_has_data(struct member *member)
{
	if (!member->has_joined) {
		member->has_joined = has_joined(member);
		member->data_index = member->status.commit;
	}
	return member->has_joined && member->status.applied >= member->data_index;
}
