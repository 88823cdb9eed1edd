/* Interprets the properties that systemd reports for a unit and its target. */
#include "bridge/sync/service/unit.h"

#include "bridge/sync/layout.h"

#include <string.h>

static bool is(const char *value, const char *expected)
{
	return strcmp(value, expected) == 0;
}

static enum sync_unit_state state_of(const struct systemd_unit *unit)
{
	if (is(unit->load_state, "not-found"))
		return SYNC_UNIT_MISSING;
	if (is(unit->type, "oneshot") && !unit->remain_after_exit)
		return SYNC_UNIT_JOB;
	if (strstr(unit->sub_state, "auto-restart") != NULL)
		return SYNC_UNIT_RESTARTING;
	if (is(unit->active_state, "activating"))
		return SYNC_UNIT_STARTING;
	if (is(unit->active_state, "deactivating"))
		return SYNC_UNIT_STOPPING;
	if (!is(unit->active_state, "failed") && !is(unit->active_state, "inactive"))
		return SYNC_UNIT_ACTIVE;
	return unit->has_job ? SYNC_UNIT_QUEUED : SYNC_UNIT_DOWN;
}

/* A process that exits with an error during `systemctl stop` also leaves its unit failed. Without the target, only the timestamps tell
 * this from a crash: at a stop, the unit leaves the active state before the process exits. */
static bool shows_stop(const struct systemd_unit *unit)
{
	const bool was_active = unit->inactive_exit_us < unit->active_exit_us;
	const bool has_no_process = unit->remain_after_exit && (is(unit->type, "oneshot") || unit->exec_main_exit_us == 0);
	const bool has_crashed = unit->exec_main_exit_us <= unit->active_exit_us && !has_no_process;
	const bool was_ended_by_systemd =
		is(unit->result, "watchdog") || is(unit->result, "oom-kill") || is(unit->result, "start-limit-hit");
	return was_active && !has_crashed && !was_ended_by_systemd;
}

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties, const struct systemd_unit *target)
{
	const enum sync_unit_state state = state_of(properties);
	const char *result = properties->result;
	struct sync_unit unit = {.state = state,
				 .can_have_target = state != SYNC_UNIT_MISSING && is(target->load_state, "loaded"),
				 .n_restarts = properties->n_restarts,
				 .active_ms = properties->active_enter_us / 1000U,
				 .ended_ms = properties->active_exit_us / 1000U,
				 .is_failed = state == SYNC_UNIT_DOWN && is(properties->active_state, "failed"),
				 .looks_stopped = shows_stop(properties),
				 .has_bad_result = result[0] != '\0' && !is(result, "success") && !is(result, "exec-condition"),
				 .binds_to = properties->binds_to,
				 .is_masked = is(properties->load_state, "masked"),
				 .is_transient = is(properties->unit_file_state, "transient"),
				 .has_job = properties->has_job,
				 .has_trigger = properties->triggered_by.text[0] != '\0',
				 .can_reload = properties->can_reload,
				 .outlives_daemon = is(properties->type, "forking") && properties->remain_after_exit,
				 .has_process = is(properties->sub_state, "running"),
				 .has_exited = is(properties->sub_state, "exited"),
				 .has_drop_in = strstr(properties->drop_in_paths.text, "/" SYNC_DROP_IN) != NULL};
	/* A target with a queued job counts as active, because it may be about to start together with the service. */
	if (unit.can_have_target && target->wanted_by.text[0] != '\0')
		unit.wish = is(target->active_state, "active") || target->has_job ? SYNC_WISH_RUN : SYNC_WISH_STOP;
	memcpy(unit.id, properties->id, sizeof unit.id);
	memcpy(unit.invocation.id, properties->invocation_id, sizeof unit.invocation.id);
	return unit;
}

bool sync_unit_is_wanted(const struct sync_unit *unit)
{
	if (unit->wish != SYNC_WISH_UNRECORDED)
		return unit->wish == SYNC_WISH_RUN;
	const bool may_be_stopping = unit->state == SYNC_UNIT_STOPPING || (unit->state == SYNC_UNIT_ACTIVE && unit->has_job);
	return unit->state == SYNC_UNIT_DOWN ? unit->is_failed && !unit->looks_stopped : !may_be_stopping;
}

bool sync_unit_has_invocation(const struct sync_unit *unit, const struct sync_invocation *invocation)
{
	return invocation->id[0] != '\0' && is(unit->invocation.id, invocation->id);
}

bool sync_list_has_unit(const char *list, const char *name)
{
	return strstr(string_format(" %s ", list).text, string_format(" %s ", name).text) != NULL;
}
