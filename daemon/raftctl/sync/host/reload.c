/* See reload.h. */
#include "daemon/raftctl/sync/host/reload.h"

#include "common/base/clock.h"
#include "daemon/raftctl/sync/hooks.h"
#include "daemon/raftctl/systemd/query.h"

#include <unistd.h>

#define FIRST_LOOK_S 1U /* A service that cannot read its files usually fails within this time. */

int sync_read_unit(const struct sync_settings *settings, struct sync_unit *ret, struct sync_problem *problem)
{
	struct systemd_unit unit;
	struct fixed_string error;
	*ret = (struct sync_unit){.state = SYNC_UNIT_UNKNOWN};
	int code = systemd_read_unit_quietly(settings->unit, clock_us(CLOCK_MONOTONIC) + settings->command_ms * 1000U, &unit, &error);
	if (code == CTL_TIMEOUT)
		return sync_fail(problem, CTL_FAILED, "%s within --command-timeout", error.text);
	if (code != CTL_OK)
		return sync_fail(problem, CTL_FAILED, "%s", error.text);
	if (unit.id[0] == '\0')
		return sync_fail(problem, CTL_FAILED, "cannot ask systemd about %s in a chroot", settings->unit);
	*ret = sync_unit_interpret(&unit);
	return CTL_OK;
}

int sync_check_can_roll(const struct sync_settings *settings)
{
	struct sync_unit unit;
	struct sync_problem problem;
	if (sync_read_unit(settings, &unit, &problem) != CTL_OK)
		return ctl_fail(CTL_FAILED, "%s", problem.text);
	if (unit.state == SYNC_UNIT_JOB)
		return ctl_fail(CTL_USAGE, "%s is a job, which sync never starts, so --rolling cannot try a change on it", settings->unit);
	return CTL_OK;
}

static int systemctl(const struct sync_settings *settings, const char *verb, struct sync_problem *problem)
{
	const char *const command[] = {"systemctl", "--no-ask-password", verb, "--", settings->unit, NULL};
	return sync_run(settings, string_format("'systemctl %s %s'", verb, settings->unit).text, command, problem);
}

static void set_needs_start(const struct sync_directory *directory, bool needs_start)
{
	if (directory != NULL)
		sync_directory_set_needs_start(directory, needs_start);
}

/* systemd continues a restart that outlasts --command-timeout. Repeating it would never let a slow service come up. */
static bool has_new_invocation(const struct sync_directory *directory, const struct sync_unit *unit)
{
	return directory != NULL && sync_directory_track_invocation(directory, unit->invocation.id);
}

/* The reset clears the start limit, at which a few quick changes would leave the unit stopped. */
static int restart(const struct sync_settings *settings, const char *verb, struct sync_problem *problem)
{
	(void)systemctl(settings, "reset-failed", problem);
	return systemctl(settings, verb, problem);
}

/* A unit that wrong settings have made fail must come back with their correction. */
static int start_failed(const struct sync_settings *settings, const struct sync_directory *directory, const struct sync_unit *unit,
			struct sync_problem *problem)
{
	(void)has_new_invocation(directory, unit);
	set_needs_start(directory, true);
	int code = restart(settings, "restart", problem);
	set_needs_start(directory, false);
	return code;
}

static int reload_active(const struct sync_settings *settings, const struct sync_directory *directory, const struct sync_unit *unit,
			 struct sync_problem *problem)
{
	const bool is_starting = unit->state == SYNC_UNIT_STARTING;
	if (unit->can_reload && !settings->restarts) {
		if (is_starting)
			return sync_fail(problem, CTL_FAILED, "%s is still starting, and may have read the old files", settings->unit);
		return systemctl(settings, "reload", problem);
	}
	if (has_new_invocation(directory, unit))
		return is_starting ? sync_fail(problem, CTL_FAILED, "%s is still starting", settings->unit) : CTL_OK;
	return restart(settings, "try-restart", problem);
}

int sync_reload(const struct sync_settings *settings, const struct sync_directory *directory, bool blames_exit,
		struct sync_problem *problem)
{
	struct sync_unit unit;
	if (settings->command != NULL)
		return sync_run_command(settings, directory, problem);
	int code = sync_read_unit(settings, &unit, problem);
	if (code != CTL_OK)
		return code;
	if (unit.state == SYNC_UNIT_MISSING)
		return sync_fail(problem, CTL_FAILED, "this host has no unit %s", settings->unit);
	const bool was_reset = sync_unit_is_down(&unit) && directory != NULL && sync_directory_needs_start(directory);
	if (unit.state == SYNC_UNIT_FAILED || was_reset || (unit.has_exited && blames_exit))
		return start_failed(settings, directory, &unit, problem);
	set_needs_start(directory, false);
	return unit.state == SYNC_UNIT_JOB || sync_unit_is_down(&unit) ? CTL_OK : reload_active(settings, directory, &unit, problem);
}

static int find_failure(const struct sync_settings *settings, struct sync_problem *problem)
{
	struct sync_unit unit;
	int code = sync_read_unit(settings, &unit, problem);
	if (code == CTL_OK && (unit.state == SYNC_UNIT_FAILED || (unit.state == SYNC_UNIT_RUNNING && unit.was_restarted)))
		return sync_fail(problem, CTL_FAILED, "%s has failed; see 'journalctl -u %s'", settings->unit, settings->unit);
	return code;
}

int sync_restart_service(const struct sync_settings *connected, const char *parts, struct sync_problem *problem)
{
	struct sync_settings settings = *connected;
	struct sync_unit unit;
	settings.command = NULL;
	settings.restarts = true;
	int code = sync_read_unit(&settings, &unit, problem);
	if (code != CTL_OK || unit.state == SYNC_UNIT_JOB || sync_unit_is_down(&unit))
		return code;
	code = sync_reload(&settings, NULL, false, problem);
	if (code != CTL_OK)
		return code;
	(void)sleep(FIRST_LOOK_S);
	struct fixed_string units = string_format("%s %s", settings.unit, parts);
	for (char *rest = units.text; code == CTL_OK && (settings.unit = strtok_r(rest, " ", &rest)) != NULL;)
		code = find_failure(&settings, problem);
	return code;
}
