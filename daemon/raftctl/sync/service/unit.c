/* See unit.h. */
#include "daemon/raftctl/sync/service/unit.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *sync_unit_property(const char *text, const char *name)
{
	const size_t size = strlen(name);
	for (const char *line = text; *line != '\0'; line += strspn(line, "\n")) {
		if (strncmp(line, name, size) == 0 && line[size] == '=')
			return line + size + 1;
		line += strcspn(line, "\n");
	}
	return "";
}

static bool has(const char *text, const char *name, const char *expected)
{
	const char *value = sync_unit_property(text, name);
	return strcspn(value, "\n") == strlen(expected) && strncmp(value, expected, strlen(expected)) == 0;
}

static uint64_t number_of(const char *text, const char *name)
{
	const char *value = sync_unit_property(text, name);
	return *value == '\n' ? 0 : strtoull(value, NULL, 10);
}

/* systemd does not record why a unit has ended, so the order of its timestamps tells. A request ends the active state first, and the
 * process afterwards. A process that ends by itself does so while the unit is still active. */
static bool was_stopped_on_request(const char *text)
{
	const uint64_t started_us = number_of(text, "InactiveExitTimestampMonotonic");
	const uint64_t deactivated_us = number_of(text, "ActiveExitTimestampMonotonic");
	const uint64_t exited_us = number_of(text, "ExecMainExitTimestampMonotonic");
	const bool was_ended_by_systemd =
		has(text, "Result", "watchdog") || has(text, "Result", "oom-kill") || has(text, "Result", "start-limit-hit");
	const bool had_become_active = started_us < deactivated_us;
	const bool ends_only_on_request = has(text, "Type", "oneshot"); /* Its process had ended before it became active. */
	return !was_ended_by_systemd && had_become_active && (deactivated_us < exited_us || ends_only_on_request);
}

/* A service that a timer, a socket or a path starts may well exit soon. */
static bool has_exited_unexpectedly(const char *text)
{
	const bool outlives_its_process =
		has(text, "RemainAfterExit", "yes") || has(text, "Restart", "always") || has(text, "Restart", "on-success");
	const bool has_ended_by_itself = number_of(text, "ExecMainExitTimestampMonotonic") != 0 && !was_stopped_on_request(text);
	return has(text, "Result", "success") && has_ended_by_itself && !outlives_its_process && has(text, "TriggeredBy", "");
}

static enum sync_unit_state state_of(const char *text)
{
	const bool has_failed = has(text, "ActiveState", "failed");
	if (has(text, "LoadState", "not-found"))
		return SYNC_UNIT_MISSING;
	if (has(text, "Type", "oneshot") && has(text, "RemainAfterExit", "no"))
		return SYNC_UNIT_JOB;
	if (has(text, "SubState", "auto-restart"))
		return SYNC_UNIT_FAILED;
	if (has(text, "ActiveState", "activating"))
		return SYNC_UNIT_STARTING;
	if (has(text, "ActiveState", "deactivating"))
		return SYNC_UNIT_STOPPING;
	if (!has_failed && !has(text, "ActiveState", "inactive"))
		return SYNC_UNIT_RUNNING;
	if (number_of(text, "Job") != 0)
		return SYNC_UNIT_QUEUED;
	return has_failed && !was_stopped_on_request(text) ? SYNC_UNIT_FAILED : SYNC_UNIT_STOPPED;
}

struct sync_unit sync_unit_parse(const char *text)
{
	struct sync_unit unit = {
		.state = state_of(text), .can_reload = has(text, "CanReload", "yes"), .was_restarted = number_of(text, "NRestarts") > 0};
	const char *id = sync_unit_property(text, "InvocationID");
	(void)snprintf(unit.invocation.id, sizeof unit.invocation.id, "%.*s", (int)strcspn(id, "\n"), id);
	unit.has_exited = unit.state == SYNC_UNIT_STOPPED && has_exited_unexpectedly(text);
	return unit;
}

bool sync_unit_is_down(const struct sync_unit *unit)
{
	return unit->state == SYNC_UNIT_STOPPED || unit->state == SYNC_UNIT_QUEUED || unit->state == SYNC_UNIT_STOPPING;
}
