/* See member.h. */
#include "daemon/member.h"

/* The leader adds a new directory to the membership first, and makes it a voter when it has caught up. So a voter has the data, and any
 * other member has them when it has applied the entry that names its directory. After a start the log has to be applied first. Later the
 * member may be late, but nothing is missing. */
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
