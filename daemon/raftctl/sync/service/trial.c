/* See trial.h. */
#include "daemon/raftctl/sync/service/trial.h"

#include <string.h>

void sync_trial_open(struct sync_trial *trial)
{
	*trial = (struct sync_trial){.is_open = true};
}

bool sync_trial_blames_exit(const struct sync_trial *trial)
{
	return trial->is_open && !trial->may_be_reset;
}

void sync_trial_observe(struct sync_trial *trial, struct sync_unit unit, uint64_t now_ms)
{
	const bool was_running = trial->unit.state == SYNC_UNIT_RUNNING;
	const bool continues = was_running && unit.state == SYNC_UNIT_RUNNING && strcmp(unit.invocation.id, trial->unit.invocation.id) == 0;
	trial->may_be_reset = unit.state == SYNC_UNIT_FAILED || (trial->may_be_reset && unit.state != SYNC_UNIT_RUNNING);
	if (unit.has_exited && sync_trial_blames_exit(trial))
		unit.state = SYNC_UNIT_FAILED;
	if (!continues)
		trial->since_ms = now_ms;
	trial->was_interrupted |= (was_running && !continues) || unit.state == SYNC_UNIT_FAILED;
	trial->is_steady = now_ms >= trial->since_ms + SYNC_TRIAL_MS;
	trial->unit = unit;
	const bool stays_down = unit.state == SYNC_UNIT_STOPPED || unit.state == SYNC_UNIT_JOB || unit.state == SYNC_UNIT_MISSING;
	if (trial->is_steady || stays_down)
		trial->is_open = trial->was_interrupted = false;
}

bool sync_trial_is_failing(const struct sync_trial *trial)
{
	const bool is_unsteady = trial->was_interrupted || trial->unit.state == SYNC_UNIT_STARTING;
	return trial->unit.state == SYNC_UNIT_FAILED || (is_unsteady && trial->unit.was_restarted);
}
