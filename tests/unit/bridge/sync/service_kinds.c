/* Defines the kinds of service that the simulation runs. */
#include "tests/unit/bridge/sync/service_kinds.h"

#include "common/base/assert.h"

#include <string.h>

const struct service_kind service_kinds[] = {
	{"crash", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 100, .stop_status = 143},
	{"late", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 25000, .stop_ms = 3000, .stop_status = 1},
	{"loop", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 12000, .restart_ms = 100},
	{"backoff", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 2000, .restart_ms = 20000, .can_reload = true},
	{"exit", "simple", FAILURE_EXITS_WITH_SUCCESS, .fails_after_ms = 2000},
	{"orderly", "notify", FAILURE_SHUTS_DOWN_IN_ORDER, .fails_after_ms = 8000, .start_ms = 500, .stop_status = 143},
	{"start", "notify", FAILURE_NEVER_GETS_READY, .fails_after_ms = 3000, .start_ms = 1000, .restart_ms = 100},
	{"required", "notify", FAILURE_NEVER_GETS_READY, .fails_after_ms = 500, .start_ms = 1000, .stop_ms = 500, .has_dependent = true},
	{"migrated", "simple", FAILURE_DEPENDENCY_FAILS, .restart_ms = 100, .stop_ms = 500, .stop_status = 143, .has_dependent = true},
	{"condition", "simple", FAILURE_CONDITION_REJECTS, .stop_ms = 200},
	{"script", "forking", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 2000, .start_ms = 200, .remains_after_exit = true},
	{"reload", "simple", FAILURE_RELOAD_FAILS, .fails_after_ms = 100, .can_reload = true},
	{"socket", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 1000, .life_ms = 10000, .trial_ms = 6000, .has_trigger = true},
	{"quitter", "simple", FAILURE_EXITS_WITH_SUCCESS, .fails_after_ms = 8000, .life_ms = 60000, .has_trigger = true},
	{"worker", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 1000, .life_ms = 10000, .trial_ms = 6000, .restart_ms = 13000,
	 .queued_ms = 7000},
	{"pipeline", "simple", FAILURE_EXITS_WITH_SUCCESS, .fails_after_ms = 8000, .life_ms = 200000, .restart_ms = 5000},
	{"notified", "notify", FAILURE_NEVER_GETS_READY, .fails_after_ms = 90000, .start_ms = 500, .stop_status = 1},
	{"hanging", "notify", FAILURE_NEVER_GETS_READY, .fails_after_ms = UINT32_MAX, .start_ms = 500},
	{"replaced", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 100, .has_rival = true},
	{"batch", "simple", FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 1000, .life_ms = 50000},
};
const size_t n_service_kinds = sizeof service_kinds / sizeof service_kinds[0];

const struct service_kind *service_kind_named(const char *name)
{
	size_t k = 0;
	while (k < n_service_kinds && strcmp(service_kinds[k].name, name) != 0)
		k++;
	raft_assert(k < n_service_kinds);
	return &service_kinds[k];
}
