/* Attaches and detaches the target that records whether a service was stopped on purpose. */
#include "bridge/sync/host/target.h"

#include "bridge/sync/host/environment.h"
#include "bridge/sync/layout.h"
#include "bridge/sync/service/care.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"

#include <unistd.h>

#define DROP_IN "raft-wanted.conf"
#define DROP_IN_TEXT                                                                                                                       \
	"# raftctl wrote this file, so that systemd records for 'raftctl sync' whether this unit was stopped.\n"                           \
	"[Unit]\nWants=" SYNC_TARGET_PREFIX "%n.target\n"

/* Starting or stopping the target does not affect the service. */
static int set_target(const char *target, bool should_run)
{
	return units_run("systemctl", (const char *[]){should_run ? "start" : "stop", target, NULL});
}

/* Returns true if a marker file of 0.10 or earlier says that the service should run. That file was empty until 0.9, and only 0.10 wrote
 * the field "due". */
static bool has_old_debt(const char *directory)
{
	struct fixed_string marker;
	if (!sync_directory_read_marker(directory, &marker))
		return false;
	const struct sync_debt debt = sync_debt_decode(marker.text);
	const bool is_old = marker.text[0] == '\0' || strstr(marker.text, "\ndue ") != NULL;
	return is_old && (debt.is_owed || debt.has_failed);
}

/* The drop-in is written last, so that the next sync repeats an interrupted attempt. A sync without a connection writes it to /run,
 * because no `raftctl disconnect` will ever delete it. */
static void attach(const struct sync_settings *settings, const struct sync_unit *unit)
{
	const char *folder = settings->is_connected ? UNITS_FOLDER : UNITS_RUNTIME_FOLDER;
	const bool should_run = sync_unit_is_wanted(unit) || has_old_debt(settings->directory);
	if (set_target(sync_target_name(unit->id).text, should_run) != CTL_OK ||
	    units_replace_drop_in(string_format("%s%s.d/" DROP_IN, folder, unit->id).text, DROP_IN_TEXT) != CTL_OK)
		ctl_note("warning: systemd does not record the stops of %s, so a change may undo a stop of that unit", unit->id);
}

int sync_attach_target(const struct sync_settings *settings)
{
	struct sync_port port = {.settings = settings};
	struct sync_unit unit;
	struct sync_problem problem;
	if (settings->unit == NULL || geteuid() != 0)
		return CTL_OK;
	int code = sync_read_unit(&port, settings->unit, &unit, &problem);
	if (unit.wish == SYNC_WISH_UNRECORDED && unit.can_have_target && !unit.is_transient) {
		attach(settings, &unit);
		code = sync_read_unit(&port, settings->unit, &unit, &problem);
	}
	/* The unit may have started just before it got the drop-in, and `systemctl stop 'raft*'` also stops the target alone. */
	const bool runs = (unit.state == SYNC_UNIT_ACTIVE || unit.state == SYNC_UNIT_RESTARTING) && !unit.has_job;
	if (runs && unit.wish == SYNC_WISH_STOP)
		(void)set_target(sync_target_name(unit.id).text, true);
	return code != CTL_OK && settings->is_connected ? ctl_fail(CTL_FAILED, "%s", problem.text) : CTL_OK;
}

int sync_detach_target(const char *service, bool *changed)
{
	struct systemd_unit target;
	struct fixed_string ignored;
	CTL_TRY(units_write_drop_in(service, DROP_IN, "", changed));
	if (systemd_read_unit_quietly(sync_target_name(service).text, systemd_default_deadline_us(), &target, &ignored) != CTL_OK)
		return CTL_OK;
	const bool is_left_over = strcmp(target.active_state, "active") == 0 && target.wanted_by.text[0] == '\0';
	return is_left_over ? set_target(target.id, false) : CTL_OK;
}
