#include "common/config/timing.h"

#include "common/base/assert.h"
#include "common/config/schema.h"

struct intervals {
	uint32_t heartbeat_ms, min_ms, max_ms;
};

static const struct intervals defaults_of_0_5 = {50, 150, 300};

static uint32_t default_of(const char *key)
{
	uint64_t ms = 0;
	bool is_valid = config_parse_u64(schema_default(SCHEMA_RAFT, key), 1, UINT32_MAX, &ms);
	raft_assert(is_valid);
	return (uint32_t)ms;
}

static struct intervals fill(const struct config *config, const struct intervals *missing)
{
	return (struct intervals){
		config->heartbeat_ms != 0 ? config->heartbeat_ms : missing->heartbeat_ms,
		config->election_timeout_min_ms != 0 ? config->election_timeout_min_ms : missing->min_ms,
		config->election_timeout_max_ms != 0 ? config->election_timeout_max_ms : missing->max_ms,
	};
}

void config_complete_timing(struct config *config)
{
	const struct intervals defaults = {default_of("heartbeat_ms"), default_of("election_timeout_min_ms"),
					   default_of("election_timeout_max_ms")};
	bool sets_any = config->heartbeat_ms != 0 || config->election_timeout_min_ms != 0 || config->election_timeout_max_ms != 0;
	struct intervals old = fill(config, &defaults_of_0_5);
	/* A file that sets some of the values, and that release 0.5 accepted, keeps the timing that it had there. */
	bool keeps_old = sets_any && old.heartbeat_ms < old.min_ms && old.min_ms < old.max_ms;
	struct intervals timing = keeps_old ? old : fill(config, &defaults);

	config->has_implied_timeout = keeps_old && (config->election_timeout_min_ms == 0 || config->election_timeout_max_ms == 0);
	/* A failover takes as long as the read lease, so the lease does not follow the longer default timeout. Heartbeats renew it. */
	config->read_lease_ms = sets_any ? timing.min_ms : old.min_ms;
	config->heartbeat_ms = !sets_any && config->read_mode == CONFIG_READ_LEASE ? old.heartbeat_ms : timing.heartbeat_ms;
	config->election_timeout_min_ms = timing.min_ms;
	config->election_timeout_max_ms = timing.max_ms;
}
