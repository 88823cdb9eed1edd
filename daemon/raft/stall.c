/*
 * Makes a leader step down whose heartbeats arrive, but whose entries do not. The paper has one kind of connection, and no such case.
 *
 * Heartbeats overtake entries (heartbeat.c), so they keep a leader in office whose host drops large packets. A timer alone cannot tell
 * that from a slow link or disk. TCP can, because it closes a connection only if no byte gets through. A follower therefore counts as
 * stalled if its connection closes while it replies to heartbeats and has acknowledged none of its outstanding entries for a long time.
 */
#include "daemon/raft/internal.h"

#define EXPIRY_FACTOR 3U    /* a lasting fault closes the connection again within this many times options.stall_us */
#define ABSTAIN_TIMEOUTS 4U /* the other voters get this many election timeouts to elect one of themselves */

static bool is_responsive(const struct raft *core, const struct raft_peer *peer)
{
	return core->now_us - peer->last_ack_us < raft_timeout_min_us(core);
}

/* The leader calls this before it updates matchIndex. */
void raft_stall_record_ack(const struct raft *core, struct raft_peer *peer, uint64_t match)
{
	if (match > peer->progress.match || peer->progress.match == core->log.last_index)
		peer->stall = (struct raft_stall){.progress_us = core->now_us};
}

void raft_stall_record_close(const struct raft *core, struct raft_peer *peer)
{
	if (is_responsive(core, peer) && peer->progress.match < core->log.last_index &&
	    core->now_us - peer->stall.progress_us >= core->options.stall_us)
		peer->stall.until_us = core->now_us + (EXPIRY_FACTOR * core->options.stall_us);
}

/* Returns true if the leader has stepped down. It stays if the others could not elect a successor without it, because it still serves
 * reads. */
bool raft_stall_step_down(struct raft *core)
{
	unsigned n_responsive = 0, n_stalled = 0;

	for (const struct raft_peer *peer = core->peers; peer < core->peers + core->n_peers; peer++) {
		if (!peer->voter || !is_responsive(core, peer))
			continue;
		n_responsive++;
		n_stalled += core->now_us < peer->stall.until_us;
	}
	if (core->self_voter + n_responsive - n_stalled >= raft_quorum(core) || n_responsive < raft_quorum(core))
		return false;
	raft_trace(core, RAFT_TRACE_STALLED, core->hard.term, n_stalled);
	raft_become_follower(core, core->hard.term);
	/* With the longest log this member would win again. The first heartbeat of a successor restores the usual timer. */
	core->election_deadline_us += ABSTAIN_TIMEOUTS * raft_timeout_max_us(core);
	return true;
}
