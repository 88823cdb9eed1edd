/*
 * The intervals that the rest of the core works with.
 *
 * This file must not depend on elections or replication.
 */
#include "daemon/raft/internal.h"

#include "common/base/minmax.h"

#define QUICK_US 50000U

/* Returns the heartbeat interval in effect. */
uint64_t raft_heartbeat_us(const struct raft *core)
{
	const struct raft_options *options = &core->options;

	if (options->old_heartbeat_us != 0 && raft_level(core) < RAFT_LEVEL_CONTROL)
		return options->old_heartbeat_us;
	return options->heartbeat_us;
}

/* Returns the unit of the short random delays that keep members from acting at the same moment. It does not grow with the timeouts,
 * because these delays are all that a failover costs when the leader's connections close. */
uint64_t raft_quick_us(const struct raft *core)
{
	return min_u64(core->options.heartbeat_us, QUICK_US);
}
