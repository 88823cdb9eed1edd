/*
 * Measures how quickly each follower stores entries (dissertation, section 4.2.1).
 *
 * A catch-up round ends when the follower has acknowledged everything that the leader's log held when the round began. A learner whose
 * round took less than an election timeout can also receive the rest in that time, so it may become a voter. The dissertation stops there.
 * We go on measuring voters, to learn whether they could commit a membership change or replace a leader whose disk is slow.
 */
#include "daemon/raft/internal.h"

#define LAG_TIMEOUTS 4U /* a voter whose round lasts for this many election timeouts is not storing anything */

static void begin_catch_up_round(const struct raft *core, struct raft_catch_up *catch_up)
{
	catch_up->target = core->log.last_index;
	catch_up->start_us = core->now_us;
}

/* The leader calls this after each acknowledgement from a peer that needs no snapshot. */
void raft_track_catch_up(const struct raft *core, struct raft_peer *peer)
{
	struct raft_catch_up *catch_up = &peer->catch_up;

	raft_assert(core->role == RAFT_LEADER);
	if (peer->kind != RAFT_PEER_MEMBER)
		return;
	if (catch_up->target == 0)
		begin_catch_up_round(core, catch_up);
	if (peer->progress.match < catch_up->target)
		return;
	uint64_t took_us = core->now_us - catch_up->start_us;

	/* On slow disks a round takes up to two syncs, and the shortest timeout covers only one. */
	catch_up->caught_up = took_us < raft_timeout_min_us(core) * (core->backoff.doublings > 0 ? 2 : 1);
	if (took_us >= core->options.election_timeout_min_us)
		catch_up->slow_until_us = core->now_us + core->options.backoff_max_us;
	begin_catch_up_round(core, catch_up);
}

/* Returns true if the peer may become a voter now, because its latest round was short and it has replied recently. */
bool raft_is_ready(const struct raft *core, const struct raft_peer *peer)
{
	return peer->catch_up.caught_up && peer->progress.state != RAFT_PROGRESS_SNAPSHOT &&
	       core->now_us - peer->last_ack_us < core->options.election_timeout_min_us;
}

/* Returns true if the voter holds an entry of this term, has replied recently, and lags no more than a slow disk explains. A reply alone
 * is not enough, because a member with a full disk replies to heartbeats and stores nothing. */
bool raft_takes_entries(const struct raft *core, const struct raft_peer *peer)
{
	uint64_t timeout_us = raft_timeout_max_us(core);

	if (core->now_us - peer->last_ack_us >= timeout_us || peer->progress.match < core->term_start)
		return false;
	return peer->progress.match >= peer->catch_up.target || core->now_us - peer->catch_up.start_us < LAG_TIMEOUTS * timeout_us;
}

/* Returns true if the peer's disk is ahead of the leader's, and neither a recent round nor the current one has taken longer than the
 * configured election timeout. */
bool raft_keeps_up(const struct raft *core, const struct raft_peer *peer)
{
	return peer->progress.match > core->writes.durable_index && core->now_us >= peer->catch_up.slow_until_us &&
	       core->now_us - peer->catch_up.start_us < core->options.election_timeout_min_us;
}
