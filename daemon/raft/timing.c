/*
 * The intervals that the rest of the core works with, and the backoff of the election timeouts.
 *
 * The paper requires that a broadcast, with its disk writes, takes far less than the election timeout (section 5.6). If it does not, no
 * leader lasts. A member therefore doubles its timeouts when its own disk is slower than they are, and when a term fails. It halves them
 * again after a while without either. A member that is cut off passes no pre-vote, so it sees no term fail and does not back off.
 *
 * Read leases and leader stickiness keep their configured length, so one slow member does not delay an election by the others.
 *
 * This file must not depend on elections or replication.
 */
#include "daemon/raft/internal.h"

#define QUICK_US 50000U
#define HOLD_TIMEOUTS 15U /* a doubling lasts for this many of the configured longest timeouts */

/* Returns the unit of the short random delays that keep members from acting at the same moment. It does not grow with the timeouts,
 * because these delays are all that a failover costs when the leader's connections close. */
uint64_t raft_quick_us(const struct raft *core)
{
	return min_u64(core->options.heartbeat_us, QUICK_US);
}

uint64_t raft_timeout_min_us(const struct raft *core)
{
	return core->options.election_timeout_min_us << core->backoff.doublings;
}

uint64_t raft_timeout_max_us(const struct raft *core)
{
	return core->options.election_timeout_max_us << core->backoff.doublings;
}

static void hold(struct raft *core)
{
	core->backoff.until_us = core->now_us + (HOLD_TIMEOUTS * core->options.election_timeout_max_us);
}

static void back_off(struct raft *core)
{
	core->backoff.doublings += raft_timeout_max_us(core) < core->options.backoff_max_us;
	hold(core);
}

void raft_backoff_note_write(struct raft *core, uint64_t age_us)
{
	if (age_us > raft_timeout_min_us(core))
		back_off(core);
	else if (age_us > raft_timeout_min_us(core) / 2)
		hold(core);
}

/* This member has just voted. The term of its previous vote has failed if it committed nothing. A split vote that was repeated at once
 * does not count, because longer timeouts would not have helped. */
void raft_backoff_note_vote(struct raft *core)
{
	struct raft_backoff *backoff = &core->backoff;

	if (backoff->voted_term == core->hard.term)
		return; /* the request was repeated */
	if (raft_log_term_at(&core->log, core->commit) < backoff->voted_term &&
	    core->now_us - backoff->voted_us >= raft_timeout_min_us(core))
		back_off(core);
	backoff->voted_term = core->hard.term;
	backoff->voted_us = core->now_us;
}

void raft_backoff_decay(struct raft *core)
{
	if (core->backoff.doublings == 0 || core->now_us < core->backoff.until_us)
		return;
	core->backoff.doublings--;
	hold(core);
}
