/* Reports the units of raft-kv that have failed, keep restarting, or run a replaced program. */
#include "daemon/raftctl/verbs/health/unit_checks.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/processes.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "kv/client/blocking/bridge_connection.h"

#include <stdlib.h>

/* The description of every packaged unit begins like this. The name does not suffice, because an operator's unit may have a similar one. */
#define OWN_DESCRIPTION "Raft replicated key-value store"
#define BRIDGE_SOCKET "raft-bridge.socket"
#define LOOP_RESTARTS 3U
#define STABLE_AFTER_US 60000000U /* This is longer than WatchdogSec=, so that a program that keeps hanging counts, too. */

/* Returns true if the unit is down after a crash, or is in a crash loop. A running unit is in a loop if it started less than
 * STABLE_AFTER_US ago, and systemd has restarted it LOOP_RESTARTS times since its last manual start. */
static bool keeps_restarting(const struct systemd_unit *unit)
{
	/* At boot, a member or an agent repeats its start until the network is up. The first run that follows is healthy. */
	const bool is_first_run = strcmp(unit->active_state, "active") == 0 && unit->active_exit_us == 0;
	if (is_first_run)
		return false;
	const bool is_recent = clock_us(CLOCK_MONOTONIC) < unit->inactive_exit_us + STABLE_AFTER_US;
	const uint32_t limit = strcmp(unit->active_state, "activating") == 0 ? 1 : LOOP_RESTARTS;
	return begins(unit->sub_state, "auto-restart") || (is_recent && unit->n_restarts >= limit);
}

/* A static unit has no [Install] section, so it counts as enabled if another unit wants it. A service that only a timer starts does not
 * count, because the timer will run it again. */
static bool is_enabled(const struct systemd_unit *unit)
{
	return begins(unit->unit_file_state, "enabled") ||
	       (strcmp(unit->unit_file_state, "static") == 0 && unit->wanted_by.text[0] != '\0');
}

/* Prints a unit's problem. Returns true if the problem is only a warning. */
static bool report(struct json *json, const char *unit, bool is_warning, struct fixed_string problem)
{
	if (json == NULL) {
		printf("units on this host: [%c]%s: %s\n", is_warning ? '!' : '-', unit, problem.text);
		return is_warning;
	}
	json_begin_object(json, NULL);
	json_string(json, "unit", unit);
	json_string(json, "text", problem.text);
	json_bool(json, "warning", is_warning);
	json_end_object(json);
	return is_warning;
}

/* The packages tell needrestart to leave the members alone, so nothing else reminds the operator of a pending restart. */
static void warn_of_replaced_file(const struct systemd_unit *unit, struct json *json)
{
	const struct fixed_string path = process_replaced_file((pid_t)unit->main_pid);
	if (path.text[0] == '\0' || strcmp(unit->active_state, "active") != 0)
		return;
	(void)report(json, unit->id, true,
		     string_format("it still runs an old %s, which was replaced; run 'raftctl restart --rolling --bridge'", path.text));
}

static bool check_unit(const struct systemd_unit *unit, struct json *json)
{
	if (!begins(unit->description, OWN_DESCRIPTION))
		return true;
	if (strcmp(unit->active_state, "inactive") == 0)
		return strcmp(unit->id, BRIDGE_SOCKET) != 0 || !is_enabled(unit) ||
		       report(json, unit->id, true, string_format("it is stopped, so the clients on this host cannot connect"));
	if (strcmp(unit->active_state, "failed") == 0)
		return report(json, unit->id, !is_enabled(unit), string_format("it has failed; see 'journalctl -u %s'", unit->id));
	if (keeps_restarting(unit))
		return report(json, unit->id, false, string_format("it has crashed or keeps restarting; see 'journalctl -u %s'", unit->id));
	warn_of_replaced_file(unit, json);
	if (begins(unit->id, "raft-http@") && unit->status_text.text[0] != '\0')
		return report(json, unit->id, true, unit->status_text);
	return true;
}

/* A query per unit is slow on a busy host, so only failed units, running services and a stopped bridge socket are queried. */
static bool needs_query(const struct systemd_listed_unit *unit)
{
	if (strcmp(unit->active_state, "inactive") == 0)
		return strcmp(unit->id, BRIDGE_SOCKET) == 0;
	return strcmp(unit->active_state, "failed") == 0 || strstr(unit->id, ".service") != NULL;
}

bool units_report_health(const struct ctl *ctl, struct json *json)
{
	/* The units use the default raft.conf, so they are not checked if --config names another file. */
	if (!config_is_installed(ctl->options.config_path) || !path_exists(string_format(UNITS_RUNTIME_FOLDER)))
		return true;
	/* A single query times out after half of the remaining --timeout, and the whole check when none of it remains. */
	const uint64_t wait_us = ctl_local_wait_ms(ctl) * 1000U, end_us = clock_us(CLOCK_MONOTONIC) + 2 * wait_us;
	struct systemd_unit_list list;
	struct systemd_unit unit;
	/* The health check fails if systemd does not list the units in time. It ignores other errors of that request, because they
	 * usually mean that raftctl has no access to D-Bus, as in a sandbox. */
	bool is_healthy = true, has_reply = systemd_list_units("raft*", end_us - wait_us, &list) != CTL_TIMEOUT;
	if (json != NULL)
		json_begin_array(json, "unit_problems");
	for (size_t k = 0; has_reply && k < list.n; k++) {
		if (!needs_query(&list.units[k]))
			continue;
		has_reply = systemd_read_unit(list.units[k].id, min_u64(clock_us(CLOCK_MONOTONIC) + wait_us, end_us), &unit) == CTL_OK;
		is_healthy &= !has_reply || check_unit(&unit, json);
	}
	if (!has_reply)
		is_healthy &=
			report(json, "raft*", false, string_format("systemd has not reported all units; try again, or raise --timeout"));
	if (json != NULL)
		json_end_array(json);
	free(list.units);
	return is_healthy;
}
