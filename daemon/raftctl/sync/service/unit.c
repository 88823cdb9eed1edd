/* See unit.h. */
#include "daemon/raftctl/sync/service/unit.h"

#include "common/base/minmax.h"
#include "daemon/raftctl/sync/layout.h"

#include <string.h>

#define STATUS_AFTER_SIGTERM 143 /* Java and shells exit with this status when they are stopped. */

static bool is(const char *value, const char *expected)
{
	return strcmp(value, expected) == 0;
}

static bool starts_with(const char *value, const char *beginning)
{
	return strncmp(value, beginning, strlen(beginning)) == 0;
}

/* With RestartMode=direct, a restart changes only the second of these timestamps. */
static bool had_become_active(const struct systemd_unit *unit)
{
	return max_u64(unit->inactive_exit_us, unit->exec_main_start_us) < unit->active_exit_us;
}

/* systemd does not record why a unit has ended, so the order of its timestamps tells. A stop ends the active state first, and the process
 * afterwards. A process that ends by itself does so while the unit is still active. */
static bool shows_stop(const struct systemd_unit *unit)
{
	const bool has_no_main_process = unit->remain_after_exit && (is(unit->type, "oneshot") || unit->exec_main_exit_us == 0);
	return had_become_active(unit) && (unit->active_exit_us < unit->exec_main_exit_us || has_no_main_process);
}

/* A process that sends STOPPING=1, or gives up its name on the bus, leaves the same timestamps as a stop. */
static bool can_imitate_stop(const struct systemd_unit *unit)
{
	const bool can_notify = unit->notify_access[0] != '\0' && !is(unit->notify_access, "none");
	return can_notify || is(unit->type, "dbus");
}

static enum sync_ending ending_of_failed(const struct systemd_unit *unit)
{
	const bool was_ended_by_systemd =
		is(unit->result, "watchdog") || is(unit->result, "oom-kill") || is(unit->result, "start-limit-hit");
	const bool has_obeyed_sigterm = is(unit->result, "exit-code") && unit->exec_main_status == STATUS_AFTER_SIGTERM;
	const bool is_real_stop = has_obeyed_sigterm || is(unit->result, "timeout") || !can_imitate_stop(unit);
	const bool was_stopped_while_starting = has_obeyed_sigterm && !had_become_active(unit);
	const bool was_stopped = (shows_stop(unit) && is_real_stop && !was_ended_by_systemd) || was_stopped_while_starting;
	return was_stopped ? SYNC_ENDING_STOP : SYNC_ENDING_FAILURE;
}

/* Returns true if an exit would have left the unit in another state: failed, active, or waiting for its restart. */
static bool rules_out_exit(const struct systemd_unit *unit)
{
	const bool restarts_after_success = is(unit->restart, "always") || is(unit->restart, "on-success");
	const bool was_not_ready = starts_with(unit->type, "notify") && !had_become_active(unit);
	return !is(unit->result, "success") || unit->remain_after_exit || restarts_after_success || was_not_ready;
}

static enum sync_ending ending_of_inactive(const struct systemd_unit *unit)
{
	if (unit->inactive_exit_us == 0 || is(unit->result, "exec-condition"))
		return SYNC_ENDING_NONE;
	if (rules_out_exit(unit))
		return SYNC_ENDING_STOP;
	/* A service that a socket starts often shuts down in order when it has no more work. */
	const bool is_expected_to_end = unit->triggered_by.text[0] != '\0' && can_imitate_stop(unit);
	return shows_stop(unit) && !is_expected_to_end ? SYNC_ENDING_STOP : SYNC_ENDING_EXIT;
}

static enum sync_ending ending_of(const struct systemd_unit *unit, enum sync_unit_state state)
{
	if (state == SYNC_UNIT_RESTARTING)
		return is(unit->result, "success") && unit->exec_main_status == 0 ? SYNC_ENDING_EXIT : SYNC_ENDING_FAILURE;
	return is(unit->active_state, "failed") ? ending_of_failed(unit) : ending_of_inactive(unit);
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

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties)
{
	const enum sync_unit_state state = state_of(properties);
	struct sync_unit unit = {.state = state,
				 .ending = ending_of(properties, state),
				 .n_restarts = properties->n_restarts,
				 .active_ms = properties->active_enter_us / 1000U,
				 .started_ms = properties->exec_main_start_us / 1000U,
				 .ended_ms = properties->exec_main_exit_us / 1000U,
				 .has_exit_error = properties->exec_main_status != 0,
				 .is_failed = state == SYNC_UNIT_DOWN && is(properties->active_state, "failed"),
				 .is_masked = is(properties->load_state, "masked"),
				 .has_job = properties->has_job,
				 .has_trigger = properties->triggered_by.text[0] != '\0',
				 .can_reload = properties->can_reload,
				 .outlives_daemon = is(properties->type, "forking") && properties->remain_after_exit,
				 .has_process = is(properties->sub_state, "running"),
				 .has_exited = is(properties->sub_state, "exited"),
				 .has_drop_in = strstr(properties->drop_in_paths.text, "/" SYNC_DROP_IN) != NULL};
	memcpy(unit.invocation.id, properties->invocation_id, sizeof unit.invocation.id);
	return unit;
}

bool sync_unit_has_invocation(const struct sync_unit *unit, const struct sync_invocation *invocation)
{
	return invocation->id[0] != '\0' && is(unit->invocation.id, invocation->id);
}
