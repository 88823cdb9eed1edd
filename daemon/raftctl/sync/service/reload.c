/* See reload.h. */
#include "daemon/raftctl/sync/service/reload.h"

int sync_read_unit(struct sync_port *port, const char *name, struct sync_unit *ret, struct sync_problem *problem)
{
	struct systemd_unit properties;
	int code = sync_port_read_unit(port, name, &properties, problem);
	*ret = code == CTL_OK ? sync_unit_interpret(&properties) : (struct sync_unit){.state = SYNC_UNIT_UNKNOWN};
	return code;
}

/* The reset clears the start limit, at which a few quick changes would leave the unit stopped. */
static int restart(struct sync_port *port, const struct sync_settings *settings, const char *verb, struct sync_problem *problem)
{
	(void)sync_port_systemctl(port, "reset-failed", settings->unit, problem);
	return sync_port_systemctl(port, verb, settings->unit, problem);
}

/* A unit that wrong settings have made fail must come back with their correction. */
static int start_failed(struct sync_port *port, const struct sync_settings *settings, const struct sync_unit *unit,
			struct sync_problem *problem)
{
	(void)sync_port_track_invocation(port, unit->invocation.id);
	sync_port_set_needs_start(port, true);
	int code = restart(port, settings, "restart", problem);
	sync_port_set_needs_start(port, false);
	return code;
}

static int reload_active(struct sync_port *port, const struct sync_settings *settings, const struct sync_unit *unit,
			 struct sync_problem *problem)
{
	const bool is_starting = unit->state == SYNC_UNIT_STARTING;
	if (unit->can_reload && !settings->restarts) {
		if (is_starting)
			return sync_fail(problem, CTL_FAILED, "%s is still starting, and may have read the old files", settings->unit);
		return sync_port_systemctl(port, "reload", settings->unit, problem);
	}
	/* systemd continues a restart that outlasts --command-timeout. Repeating it would never let a slow service come up. */
	if (sync_port_track_invocation(port, unit->invocation.id))
		return is_starting ? sync_fail(problem, CTL_FAILED, "%s is still starting", settings->unit) : CTL_OK;
	return restart(port, settings, "try-restart", problem);
}

int sync_reload(struct sync_port *port, const struct sync_settings *settings, bool blames_exit, struct sync_problem *problem)
{
	struct sync_unit unit;
	if (settings->command != NULL)
		return sync_port_run_command(port, problem);
	int code = sync_read_unit(port, settings->unit, &unit, problem);
	if (code != CTL_OK)
		return code;
	if (unit.state == SYNC_UNIT_MISSING)
		return sync_fail(problem, CTL_FAILED, "this host has no unit %s", settings->unit);
	const bool was_reset = sync_unit_is_down(&unit) && sync_port_needs_start(port);
	if (unit.state == SYNC_UNIT_FAILED || was_reset || (unit.has_exited && blames_exit))
		return start_failed(port, settings, &unit, problem);
	sync_port_set_needs_start(port, false);
	return unit.state == SYNC_UNIT_JOB || sync_unit_is_down(&unit) ? CTL_OK : reload_active(port, settings, &unit, problem);
}
