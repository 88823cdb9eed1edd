/*
 * An idle leader sends heartbeats half as often, because heartbeats are most of the cost of an idle cluster.
 *
 * A "calm" append is a heartbeat which announces that the next heartbeat may come later. In each acknowledgement, a follower reports its
 * "patience": how much it extends its election timeout after a calm append. Older versions report 0.
 *
 * The leader sends calm appends only to a follower that reports patience, has a short round trip, has all entries, and has answered the
 * previous append. It sends none while a read or a leadership transfer is pending, or if leases are enabled. After a calm append, the
 * leader may delay the next append by the follower's patience.
 *
 * Elections do not become likelier, because a heartbeat may still be late by the usual margin, election_timeout_min - heartbeat. A hung
 * leader is detected as quickly as before. The extended timeout starts at an earlier heartbeat, and its random part is cut to a quarter,
 * so it ends within election_timeout_max of the hang.
 *
 * A leader also does not step down before its followers start an election. Even if heartbeats and replies are each late by the whole
 * margin, the replies arrive within election_timeout_max.
 *
 * This file must not depend on how elections work.
 */
#include "daemon/raft/internal.h"

static uint64_t spread_us(const struct raft_options *options)
{
	return options->election_timeout_max_us - options->election_timeout_min_us;
}

uint64_t raft_patience_us(const struct raft *core)
{
	const struct raft_options *options = &core->options;
	bool is_fit = options->heartbeat_us <= spread_us(options) / 2 && options->election_timeout_min_us <= spread_us(options);

	return is_fit ? options->heartbeat_us : 0;
}

/* Extends the election timeout after the leader has announced that its next heartbeat may come later. */
void raft_wait_longer(struct raft *core)
{
	const struct raft_options *options = &core->options;
	uint64_t patience_us = raft_patience_us(core);

	raft_assert(core->leader != RAFT_NO_MEMBER);
	if (patience_us == 0)
		return;
	core->following.patience_us = patience_us;
	core->election_deadline_us =
		core->now_us + options->election_timeout_min_us + patience_us + raft_random_below(core, spread_us(options) / 4 + 1);
}

/* Returns how long the leader may delay its next heartbeat to this peer beyond the usual interval. If the result is 0, the current
 * heartbeat announces no such delay (it is not "calm"). */
uint64_t raft_calm_us(const struct raft *core, const struct raft_peer *peer)
{
	uint64_t own_us = raft_patience_us(core);

	raft_assert(core->role == RAFT_LEADER);
	if (core->options.lease || core->transfer.target != RAFT_NO_MEMBER || core->reads.n > core->reads.n_done)
		return 0;
	/* A peer with a long round trip gets heartbeats at the usual interval. A longer interval leaves less randomness in the election
	 * timeouts, so distant members would split their votes. */
	if (peer->trip_us > spread_us(&core->options) / 16)
		return 0;
	if (peer->kind != RAFT_PEER_MEMBER || peer->probing || peer->snapshot || peer->match != core->log.last_index)
		return 0;
	/* A peer that has not answered the previous heartbeat round gets an ordinary heartbeat, because the peer may have been
	 * downgraded to a version that drops "calm" appends. */
	if (peer->round + 1 < core->reads.round)
		return 0;
	return peer->patience_us < own_us ? peer->patience_us : own_us;
}
