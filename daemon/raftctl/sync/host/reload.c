/* See reload.h. */
#include "daemon/raftctl/sync/host/reload.h"

#include "daemon/raftctl/sync/host/port.h"
#include "daemon/raftctl/sync/service/reload.h"

#include <unistd.h>

#define FIRST_LOOK_S 1U /* A service that cannot read its files usually fails within this time. */

int sync_check_can_roll(const struct sync_settings *settings)
{
	struct sync_port port = {.settings = settings};
	struct sync_unit unit;
	struct sync_problem problem;
	if (sync_read_unit(&port, settings->unit, &unit, &problem) != CTL_OK)
		return ctl_fail(CTL_FAILED, "%s", problem.text);
	if (unit.state == SYNC_UNIT_JOB)
		return ctl_fail(CTL_USAGE, "%s is a job, which sync never starts, so --rolling cannot try a change on it", settings->unit);
	return CTL_OK;
}

static int find_failure(struct sync_port *port, const char *name, struct sync_problem *problem)
{
	struct sync_unit unit;
	int code = sync_read_unit(port, name, &unit, problem);
	if (code == CTL_OK && (unit.state == SYNC_UNIT_FAILED || (unit.state == SYNC_UNIT_RUNNING && unit.was_restarted)))
		return sync_fail(problem, CTL_FAILED, "%s has failed; see 'journalctl -u %s'", name, name);
	return code;
}

int sync_restart_service(const struct sync_settings *settings, const char *parts, struct sync_problem *problem)
{
	struct sync_port port = {.settings = settings};
	struct sync_unit unit;
	int code = sync_read_unit(&port, settings->unit, &unit, problem);
	if (code != CTL_OK || unit.state == SYNC_UNIT_JOB || sync_unit_is_down(&unit))
		return code;
	(void)sync_port_systemctl(&port, "reset-failed", settings->unit, problem);
	code = sync_port_systemctl(&port, unit.state == SYNC_UNIT_FAILED ? "restart" : "try-restart", settings->unit, problem);
	if (code != CTL_OK)
		return code;
	(void)sleep(FIRST_LOOK_S);
	struct fixed_string units = string_format("%s %s", settings->unit, parts);
	char *rest = units.text;
	for (const char *name; code == CTL_OK && (name = strtok_r(rest, " ", &rest)) != NULL;)
		code = find_failure(&port, name, problem);
	return code;
}
