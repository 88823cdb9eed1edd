/*
 * An idle leader sends heartbeats half as often: they are most of what an unused cluster costs.
 *
 *   the follower  says with each acknowledgement how much longer than usual it waits after a calm append, before it begins an
 *                 election. A program that does not know calm appends says 0.
 *   the leader    sends a calm append only to a member that said so, is near, has all entries and has answered the append before, and
 *                 only while no read, transfer or lease needs quick answers. The next append may then come later by as much as the
 *                 follower waits longer.
 *
 * No election becomes likelier: a heartbeat may be late by election_timeout_min - heartbeat, as after every other append. A leader that
 * hangs is missed as soon: the wait is longer, but it began earlier, and it is drawn from a quarter of the spread, so that it ends
 * before election_timeout_max. Nor does a leader step down sooner than its followers begin an election: when heartbeats and their
 * answers are late by that time each, the answers still come within election_timeout_max.
 *
 * Must not know: how elections work.
 */
#include "daemon/raft/internal.h"

static uint64_t spread_us(const struct raft_options *options)
{
	return options->election_timeout_max_us - options->election_timeout_min_us;
}

uint64_t raft_patience_us(const struct raft *core)
{
	const struct raft_options *options = &core->options;
	bool is_fit = options->heartbeat_us <= spread_us(options) / 2 &&
		      options->election_timeout_min_us <= spread_us(options);

	return is_fit ? options->heartbeat_us : 0;
}

/* A calm append has come: the next one may be later. */
void raft_wait_longer(struct raft *core)
{
	const struct raft_options *options = &core->options;
	uint64_t patience_us = raft_patience_us(core);

	raft_assert(core->leader != RAFT_NO_MEMBER);
	if (patience_us == 0)
		return;
	core->following.patience_us = patience_us;
	core->election_deadline_us = core->now_us + options->election_timeout_min_us + patience_us +
				     raft_random_below(core, spread_us(options) / 4 + 1);
}

/* By how much the append after this one, which has no entries, may come later than a heartbeat interval; 0: it is not calm. */
uint64_t raft_calm_us(const struct raft *core, const struct raft_peer *peer)
{
	uint64_t own_us = raft_patience_us(core);

	raft_assert(core->role == RAFT_LEADER);
	if (core->options.lease || core->transfer.target != RAFT_NO_MEMBER || core->reads.n > core->reads.n_done)
		return 0;
	/* After calm appends the followers' timeouts end close together. Members that are far apart would split their votes. */
	if (peer->trip_us > spread_us(&core->options) / 16)
		return 0;
	if (peer->kind != RAFT_PEER_MEMBER || peer->probing || peer->snapshot || peer->match != core->log.last_index)
		return 0;
	/* The round that begins with this append does not count. An older program, which drops calm appends, may have taken the
	 * member's place: it gets the next one as usual. */
	if (peer->round + 1 < core->reads.round)
		return 0;
	return peer->patience_us < own_us ? peer->patience_us : own_us;
}
