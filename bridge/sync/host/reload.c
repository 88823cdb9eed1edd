/* Checks whether a unit suits --rolling, and restarts a service for `raftctl connect`. */
#include "bridge/sync/host/reload.h"

#include "bridge/sync/host/environment.h"
#include "bridge/sync/service/care.h"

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

static int fail_with_unit(const char *name, struct sync_problem *problem)
{
	return sync_fail(problem, CTL_FAILED, "%s has failed; see 'journalctl -u %s'", name, name);
}

static int find_failed_part(struct sync_port *port, const char *parts, struct sync_problem *problem)
{
	struct fixed_string names = string_format("%s", parts);
	char *rest = names.text;
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;) {
		struct sync_unit unit;
		if (sync_read_unit(port, name, &unit, problem) != CTL_OK)
			return CTL_FAILED;
		if (unit.is_failed || (unit.state == SYNC_UNIT_RESTARTING && unit.has_bad_result))
			return fail_with_unit(name, problem);
	}
	return CTL_OK;
}

static int restart_and_look(struct sync_care *care, struct sync_problem *problem)
{
	const struct sync_service *service = &care->service;
	care->service.needs_reload = true;
	/* raft-sync@ may restart the service just before connect does. That restart also applies the new drop-in, so it suffices. */
	care->accepts_ended_unit = true;
	int code = sync_care_reload(care, problem);
	sync_care_observe(care);
	if (code != CTL_OK)
		return code;
	(void)sleep(FIRST_LOOK_S);
	sync_care_observe(care);
	if (service->verdict == SYNC_UNKNOWN)
		return sync_fail(problem, CTL_FAILED, "%s", care->problem.text);
	return sync_service_has_failed_with_files(service) ? fail_with_unit(care->settings->unit, problem) : CTL_OK;
}

int sync_restart_service(const struct sync_settings *connected, const char *parts, struct fixed_string *ret_marker,
			 struct sync_problem *problem)
{
	struct sync_settings settings = *connected;
	settings.command = NULL;
	settings.restarts = true;
	struct sync_port port = {.settings = &settings, .mirror.directory.place.fd = -1};
	struct sync_care care;
	struct fixed_string marker;
	sync_place_close(&port.mirror.directory.place); /* The running sync owns the directory, so this debt stays in memory. */
	sync_care_init(&care, &port, &settings);
	if (sync_directory_read_marker(settings.directory, &marker))
		care.service.debt = sync_debt_decode(marker.text);
	sync_care_observe(&care);
	const struct sync_service *service = &care.service;
	if (service->verdict == SYNC_UNKNOWN)
		return sync_fail(problem, CTL_FAILED, "%s", care.problem.text);
	if (service->verdict == SYNC_STOPPED && service->unit.is_failed)
		ctl_note("%s was not started, because it counts as stopped, although its last run ended with an error", settings.unit);
	const bool has_process = sync_service_is_up(service) || service->unit.state == SYNC_UNIT_STARTING;
	if (!has_process && !sync_service_has_failed_with_files(service))
		return CTL_OK;
	int code = restart_and_look(&care, problem);
	if (code != CTL_OK)
		*ret_marker = care.marker;
	return code == CTL_OK ? find_failed_part(&port, parts, problem) : code;
}
