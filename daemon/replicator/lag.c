/*
 * Decides whether this member's state is up to date. A count of entries cannot tell, because one entry may take a microsecond or many
 * milliseconds to apply. So the lag is measured in catch-up rounds, as for a new member in section 4.2.1 of the dissertation: a round ends
 * when the member has applied everything that was committed at the round's beginning.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"

/* A member has caught up after a short round, and falls behind only in a long one. The gap keeps the verdict steady under load. */
#define SHORT_ROUND_US 1000000U
#define LONG_ROUND_US 5000000U

void replica_track_lag(struct replicator *replica)
{
	struct replica_lag *lag = &replica->lag;
	const bool awaits_snapshot = replica_is_restoring(replica) || replica->installing.receiving.index != 0;
	if (replica->status.leader == RAFT_NO_MEMBER || awaits_snapshot) {
		/* The member may be missing any number of entries, so it has to catch up anew. */
		*lag = (struct replica_lag){.is_behind = awaits_snapshot || replica->applied < replica->status.commit};
		return;
	}
	const uint64_t committed = max_u64(replica->leader_commit, replica->status.commit);
	const uint64_t round_us = span_us(lag->round_began_us, replica->now_us);
	const bool has_round_ended = replica->applied >= min_u64(lag->round_index, committed);
	const bool is_first_round = lag->round_began_us == 0;
	if (replica->applied >= committed || (has_round_ended && !is_first_round && round_us <= SHORT_ROUND_US))
		lag->is_behind = false;
	else if (is_first_round || round_us > LONG_ROUND_US)
		lag->is_behind = true;
	if (has_round_ended) {
		lag->round_index = committed;
		lag->round_began_us = replica->now_us;
	}
}
