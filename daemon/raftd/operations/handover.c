#include "daemon/raftd/operations/handover.h"

#include "common/base/role.h"

/* The election of a later term may need this member's vote, which a slow disk delays. So the member stays until it knows the winner. If it
 * begins a campaign of its own instead, that election has failed, and a member that is stopping must not win the next one. */
bool handover_is_over(const struct replicator_status *status, uint64_t led_term)
{
	const bool awaits_winner = status->role == RAFT_FOLLOWER && status->leader == 0 && status->term > led_term;
	return status->role != RAFT_LEADER && !awaits_winner;
}
