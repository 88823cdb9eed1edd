/* See unit.h. */
#include "daemon/raftctl/sync/service/unit.h"

#include <string.h>

static bool is(const char *value, const char *expected)
{
	return strcmp(value, expected) == 0;
}

/* systemd does not record why a unit has ended, so the order of its timestamps tells. A request ends the active state first, and the
 * process afterwards. A process that ends by itself does so while the unit is still active. */
static bool was_stopped_on_request(const struct systemd_unit *unit)
{
	const bool was_ended_by_systemd =
		is(unit->result, "watchdog") || is(unit->result, "oom-kill") || is(unit->result, "start-limit-hit");
	const bool had_become_active = unit->inactive_exit_us < unit->active_exit_us;
	const bool ends_only_on_request = is(unit->type, "oneshot"); /* Its process had ended before it became active. */
	return !was_ended_by_systemd && had_become_active && (unit->active_exit_us < unit->exec_main_exit_us || ends_only_on_request);
}

/* A service that a timer, a socket or a path starts may well exit soon. */
static bool has_exited_unexpectedly(const struct systemd_unit *unit)
{
	const bool outlives_its_process = unit->remain_after_exit || is(unit->restart, "always") || is(unit->restart, "on-success");
	const bool has_ended_by_itself = unit->exec_main_exit_us != 0 && !was_stopped_on_request(unit);
	const bool has_trigger = unit->triggered_by.text[0] != '\0';
	return is(unit->result, "success") && has_ended_by_itself && !outlives_its_process && !has_trigger;
}

static enum sync_unit_state state_of(const struct systemd_unit *unit)
{
	const bool has_failed = is(unit->active_state, "failed");
	if (is(unit->load_state, "not-found"))
		return SYNC_UNIT_MISSING;
	if (is(unit->type, "oneshot") && !unit->remain_after_exit)
		return SYNC_UNIT_JOB;
	if (is(unit->sub_state, "auto-restart"))
		return SYNC_UNIT_FAILED;
	if (is(unit->active_state, "activating"))
		return SYNC_UNIT_STARTING;
	if (is(unit->active_state, "deactivating"))
		return SYNC_UNIT_STOPPING;
	if (!has_failed && !is(unit->active_state, "inactive"))
		return SYNC_UNIT_RUNNING;
	if (unit->has_job)
		return SYNC_UNIT_QUEUED;
	return has_failed && !was_stopped_on_request(unit) ? SYNC_UNIT_FAILED : SYNC_UNIT_STOPPED;
}

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties)
{
	struct sync_unit unit = {
		.state = state_of(properties), .can_reload = properties->can_reload, .was_restarted = properties->n_restarts > 0};
	memcpy(unit.invocation.id, properties->invocation_id, sizeof unit.invocation.id);
	unit.has_exited = unit.state == SYNC_UNIT_STOPPED && has_exited_unexpectedly(properties);
	return unit;
}

bool sync_unit_is_down(const struct sync_unit *unit)
{
	return unit->state == SYNC_UNIT_STOPPED || unit->state == SYNC_UNIT_QUEUED || unit->state == SYNC_UNIT_STOPPING;
}
