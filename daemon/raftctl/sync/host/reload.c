/* See reload.h. */
#include "daemon/raftctl/sync/host/reload.h"

#include "daemon/raftctl/sync/host/port.h"
#include "daemon/raftctl/sync/service/care.h"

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

static int observe(struct sync_port *port, const char *name, struct sync_service *service, struct sync_problem *problem)
{
	struct sync_unit unit;
	int code = sync_read_unit(port, name, &unit, problem);
	service->canary_ms = port->settings->trial_ms;
	sync_service_observe(service, &unit, sync_port_now_ms(port));
	return code;
}

/* Returns true if the service runs, or should. The debt of its sync tells a failure that looks like a stop. */
static bool needs_restart(struct sync_port *port, struct sync_service *service, int *ret_code, struct sync_problem *problem)
{
	struct fixed_string marker;
	if (sync_directory_read_marker(port->settings->directory, &marker))
		service->debt = sync_debt_decode(marker.text);
	*ret_code = observe(port, port->settings->unit, service, problem);
	const bool has_process = sync_service_is_up(service) || service->unit.state == SYNC_UNIT_STARTING;
	return has_process || (sync_service_is_down(service) && service->verdict == SYNC_FAILING);
}

static int find_failure(struct sync_port *port, const char *name, struct sync_problem *problem)
{
	struct sync_service service = {0};
	int code = observe(port, name, &service, problem);
	if (service.verdict == SYNC_FAILING)
		return sync_fail(problem, CTL_FAILED, "%s has failed; see 'journalctl -u %s'", name, name);
	return code;
}

int sync_restart_service(const struct sync_settings *settings, const char *parts, struct sync_problem *problem)
{
	struct sync_port port = {.settings = settings};
	struct sync_service service = {0};
	int code;
	if (!needs_restart(&port, &service, &code, problem))
		return code;
	const char *verb = service.unit.state == SYNC_UNIT_ACTIVE ? "try-restart" : "restart";
	(void)sync_port_systemctl(&port, &(struct sync_request){.verb = "reset-failed", .unit = settings->unit}, problem);
	code = sync_port_systemctl(&port, &(struct sync_request){.verb = verb, .unit = settings->unit}, problem);
	if (code != CTL_OK)
		return code;
	(void)sleep(FIRST_LOOK_S);
	struct fixed_string units = string_format("%s %s", settings->unit, parts);
	char *rest = units.text;
	for (const char *name; code == CTL_OK && (name = strtok_r(rest, " ", &rest)) != NULL;)
		code = find_failure(&port, name, problem);
	return code;
}
