/*
 * Detects a follower that has lost entries after acknowledging them.
 *
 * The paper assumes that this never happens, so its matchIndex only grows. But corruption of a log's newest record looks like a torn tail
 * (daemon/storage/README.md). The follower then rejects an index at or below matchIndex, and would never get the entry again from this
 * leader.
 *
 * Nearly always, such a rejection is only an old reply that the acknowledgement has overtaken. The heartbeat sequence number tells the two
 * apart, because a rejection that echoes a number from after the acknowledgement cannot be old.
 */
#include "daemon/raft/internal.h"

/* The leader calls this before it updates matchIndex. */
void raft_loss_record_ack(const struct raft *core, struct raft_peer *peer, uint64_t match)
{
	if (match > peer->progress.match)
		peer->loss.match_round = core->reads.round;
}

/* The peer has rejected an index at or below matchIndex, in a reply that echoes `round`. Returns true if that proves a loss. Otherwise this
 * ensures that a newer sequence number is in use, so that the next rejection does. */
bool raft_loss_detect(struct raft *core, struct raft_peer *peer, uint64_t round)
{
	if (round <= peer->loss.match_round) {
		if (core->reads.round == peer->loss.match_round)
			raft_begin_round(core);
		return false;
	}
	raft_trace(core, RAFT_TRACE_LOST, peer->progress.match, peer->id);
	peer->loss.count++;
	return true;
}
