#include "daemon/member.h"

/* The leader first adds a new data directory to the membership, and promotes the member once it has caught up. So a voter has the data.
 * Any other member has the data once it has applied the entry that names its directory. After a start, the log must be applied first.
 * The result then stays true, because the member can only lag. */
bool member_has_data(struct member *member)
{
	const struct replicator_status *status = &member->status;
	struct replicator_membership membership;
	if (member->has_data || status->applied < status->commit)
		return member->has_data;
	replicator_get_membership(member->replicator, &membership);
	for (unsigned k = 0; k < membership.n_members; k++) {
		const struct replicator_member *listed = &membership.members[k];
		bool is_named = listed->incarnation == status->incarnation;
		if (listed->id == status->id)
			member->has_data =
				(is_named && listed->role == REPLICATOR_VOTER) ||
				((is_named || listed->incarnation == 0) && status->applied >= membership.index);
	}
	return member->has_data;
}
