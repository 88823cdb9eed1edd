/* Observes the unit of a service, stores the debt, and reloads or restarts the service. */
#include "bridge/sync/service/care.h"

#include "bridge/sync/layout.h"
#include "common/service/service.h"

#include <syslog.h>

/* Reading ---------------------------------------------------------------------------------------------- */

static bool is_any_running(struct sync_port *port, struct fixed_string names)
{
	struct systemd_unit unit;
	struct sync_problem ignored;
	char *rest = names.text;
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;) {
		if (sync_port_read_unit(port, name, &unit, &ignored) != CTL_OK || unit.has_job)
			return true;
		if (strcmp(unit.active_state, "inactive") != 0 && strcmp(unit.active_state, "failed") != 0)
			return true;
	}
	return false;
}

int sync_read_unit(struct sync_port *port, const char *name, struct sync_unit *ret, struct sync_problem *problem)
{
	struct systemd_unit properties, target = {0};
	int code = sync_port_read_unit(port, name, &properties, problem);
	if (code == CTL_OK && strlen(sync_target_name(properties.id).text) < SYSTEMD_NAME_SIZE)
		code = sync_port_read_unit(port, sync_target_name(properties.id).text, &target, problem);
	*ret = code == CTL_OK ? sync_unit_interpret(&properties, &target) : (struct sync_unit){.state = SYNC_UNIT_UNKNOWN};
	if (ret->state == SYNC_UNIT_DOWN && ret->has_trigger)
		ret->has_trigger = is_any_running(port, properties.triggered_by);
	if (ret->state == SYNC_UNIT_DOWN || ret->state == SYNC_UNIT_RESTARTING)
		ret->has_rival = is_any_running(port, properties.conflicted_by);
	return code;
}

static void store_debt(struct sync_care *care)
{
	const struct fixed_string marker = sync_debt_encode(&care->service.debt);
	if (strcmp(marker.text, care->marker.text) == 0)
		return;
	sync_port_write_marker(care->port, marker.text);
	care->marker = marker;
}

void sync_care_init(struct sync_care *ret, struct sync_port *port, const struct sync_settings *settings)
{
	*ret = (struct sync_care){.port = port,
				  .settings = settings,
				  .service = {.canary_ms = settings->trial_ms,
					      .is_canary = true,
					      .needs_reload = sync_port_needs_reload(port),
					      .loaded_ms = sync_port_now_ms(port)}};
	if (settings->unit == NULL || !sync_port_read_marker(port, &ret->marker))
		return;
	ret->service.debt = sync_debt_decode(ret->marker.text);
	ret->marker = string_format("?"); /* The first observation rewrites the marker, which may be that of an earlier release. */
	/* The options may have changed since the marker was written. */
	if (settings->command != NULL)
		ret->service.debt.dependents[0] = '\0';
}

/* Starting units --------------------------------------------------------------------------------------- */

struct sync_transaction {
	struct sync_care *care;
	bool has_anchor;
	bool was_void;	  /* The unit had ended, so try-restart has done nothing. */
	bool undoes_stop; /* The transaction starts the target, which was active when sync looked, so a stop has come in between. */
};

/* Parses a line of `systemctl --show-transaction`. systemctl prints "Enqueued anchor job 7 shop.service/restart." for the requested unit,
 * and "Enqueued auxiliary job ..." for each other unit that the job affects. */
static bool follow_transaction(void *arg, const char *line)
{
	struct sync_transaction *transaction = arg;
	struct sync_service *service = &transaction->care->service;
	char role[16] = "", name[SYSTEMD_NAME_SIZE] = "", type[16] = "";
	if (sscanf(line, "Enqueued %15s job %*s %255[^/]/%15[^.]", role, name, type) != 3)
		return true;
	if (strcmp(role, "anchor") == 0) {
		transaction->has_anchor = true;
		transaction->was_void = strcmp(type, "nop") == 0;
	} else if (strcmp(name, sync_target_name(service->unit.id).text) == 0) {
		transaction->undoes_stop = strcmp(type, "start") == 0 && service->unit.wish == SYNC_WISH_RUN;
	} else if (strstr(type, "restart") != NULL && !sync_is_target(name)) {
		if (!sync_debt_add_dependent(&service->debt, name))
			service_log(LOG_WARNING, "sync-dependent", "sync cannot remember %s, and will not start it if the restart fails",
				    name);
		store_debt(transaction->care);
	}
	return !transaction->undoes_stop;
}

/* Runs a systemctl request that can start the service. An operator's stop can reach systemd just before that request, which then undoes
 * it. Sync detects this in the list of jobs, and stops the service again. */
static int run_transaction(struct sync_care *care, struct sync_request request, struct sync_problem *problem)
{
	const char *unit = care->settings->unit;
	struct sync_transaction transaction = {.care = care};
	request.follow = follow_transaction;
	request.arg = &transaction;
	int code = sync_port_systemctl(care->port, &request, problem);
	if (transaction.undoes_stop) {
		code = sync_port_systemctl(care->port, &(struct sync_request){.verb = "stop", .unit = unit, .replaces_jobs = true},
					   problem);
		return code != CTL_OK ? code : sync_fail(problem, CTL_FAILED, "%s was just stopped, so sync has undone its start", unit);
	}
	if (code == CTL_OK && !transaction.has_anchor)
		service_log(LOG_WARNING, "sync-dependent", "systemctl has not listed its jobs, so sync cannot tell which units need %s",
			    unit);
	if (transaction.was_void && !care->accepts_ended_unit)
		return sync_fail(problem, CTL_FAILED, "%s has ended just before its restart", unit);
	return code;
}

/* Returns false if systemd has not replied. */
static bool start_dependent(struct sync_care *care, const char *name)
{
	struct sync_unit unit;
	struct sync_problem problem;
	if (sync_read_unit(care->port, name, &unit, &problem) != CTL_OK)
		return false;
	/* A crash of the service gives a stop job to each unit that is bound to it. */
	const bool was_stopped = unit.wish == SYNC_WISH_STOP && !sync_list_has_unit(unit.binds_to.text, care->service.unit.id);
	if (unit.state != SYNC_UNIT_DOWN || was_stopped)
		return true;
	const struct sync_request start = {.verb = "start", .unit = name, .no_block = true, .replaces_jobs = unit.has_rival};
	if (run_transaction(care, start, &problem) == CTL_OK)
		service_log(LOG_NOTICE, "sync-dependent", "starting %s, which a restart of %s had stopped", name, care->settings->unit);
	else
		service_log(LOG_WARNING, "sync-dependent", "%s stays stopped: %s", name, problem.text);
	return true;
}

static void start_dependents(struct sync_care *care)
{
	struct fixed_string names = string_format("%s", care->service.debt.dependents);
	char *rest = names.text;
	for (const char *name; !care->has_restarted_dependents && (name = strtok_r(rest, " ", &rest)) != NULL;)
		if (!start_dependent(care, name))
			return;
	care->service.debt.served = care->service.unit.invocation;
}

/* The other dependents stay in the debt, because a crash of the service during its trial may stop them again. */
static void forget_stopped_dependents(struct sync_care *care)
{
	struct sync_debt debt = care->service.debt;
	struct fixed_string names = string_format("%s", debt.dependents);
	struct sync_unit unit;
	struct sync_problem ignored;
	char *rest = names.text;
	debt.dependents[0] = '\0';
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;) {
		(void)sync_read_unit(care->port, name, &unit, &ignored);
		if (unit.state != SYNC_UNIT_DOWN || unit.is_failed)
			(void)sync_debt_add_dependent(&debt, name);
	}
	if (strcmp(debt.dependents, care->service.debt.dependents) == 0)
		return;
	/* Sync updates its list of dependent units only if the service is still in the same run. A crash in the meantime would have stopped
	 * those units, and sync must then remember to start them again. */
	(void)sync_read_unit(care->port, care->settings->unit, &unit, &ignored);
	if (unit.state == SYNC_UNIT_ACTIVE && sync_unit_has_invocation(&unit, &care->service.unit.invocation))
		care->service.debt = debt;
}

static bool runs_with_dependents(const struct sync_service *service)
{
	const bool is_served = service->debt.dependents[0] == '\0' || sync_unit_has_invocation(&service->unit, &service->debt.served);
	return service->verdict != SYNC_UNKNOWN && sync_service_is_up(service) && !service->unit.has_job && is_served;
}

/* Observing -------------------------------------------------------------------------------------------- */

void sync_care_observe(struct sync_care *care)
{
	struct sync_service *service = &care->service;
	struct sync_unit unit;
	if (care->settings->unit == NULL)
		return;
	const uint64_t now_ms = sync_port_now_ms(care->port); /* The reply may be late, and proves nothing about a later time. */
	(void)sync_read_unit(care->port, care->settings->unit, &unit, &care->problem);
	sync_service_observe(service, &unit, now_ms);
	if (service->verdict != SYNC_UNKNOWN && sync_service_owes_dependents(service)) {
		start_dependents(care);
		sync_service_observe(service, &unit, now_ms); /* The debt may be paid now. */
	} else if (runs_with_dependents(service)) {
		forget_stopped_dependents(care);
	}
	care->has_restarted_dependents = false;
	store_debt(care);
}

bool sync_care_is_detached(const struct sync_care *care)
{
	const struct sync_service *service = &care->service;
	if (service->verdict == SYNC_UNKNOWN || service->verdict == SYNC_MISSING)
		return false;
	return service->unit.is_masked ? sync_service_is_up(service) : care->settings->is_connected && !service->unit.has_drop_in;
}

/* Reloading -------------------------------------------------------------------------------------------- */

/* The reset clears the start limit, at which a few quick changes would leave the unit stopped. With --job-mode=fail, systemd would not stop
 * a unit that has Conflicts= with the service. Only new files are a reason to stop that unit, and a retry is not. */
static int restart_unit(struct sync_care *care, struct sync_problem *problem)
{
	const struct sync_unit *unit = &care->service.unit;
	const bool covers_dependents = runs_with_dependents(&care->service);
	const bool stops_rivals = unit->has_rival && sync_unit_is_wanted(unit);
	const struct sync_request restart = {.verb = unit->state == SYNC_UNIT_DOWN ? "restart" : "try-restart",
					     .unit = care->settings->unit,
					     .replaces_jobs = stops_rivals};
	struct sync_unit latest;
	if (unit->has_rival && care->has_tried_files)
		return sync_fail(problem, CTL_FAILED,
				 "a unit that conflicts with %s runs in its place. Correct the keys, or start the service", restart.unit);
	(void)sync_port_systemctl(care->port, &(struct sync_request){.verb = "reset-failed", .unit = restart.unit}, problem);
	if (sync_read_unit(care->port, restart.unit, &latest, problem) == CTL_OK && latest.wish != unit->wish)
		return sync_fail(problem, CTL_FAILED, "somebody has just stopped or started %s", restart.unit);
	int code = run_transaction(care, restart, problem);
	care->has_tried_files = true;
	care->has_restarted_dependents = code == CTL_OK && covers_dependents;
	return code;
}

static int reload_active(struct sync_care *care, struct sync_problem *problem)
{
	const struct sync_unit *unit = &care->service.unit;
	const char *name = care->settings->unit;
	const bool is_starting = unit->state == SYNC_UNIT_STARTING;
	const bool reloads = unit->can_reload && !care->settings->restarts;
	if (reloads && !is_starting)
		return sync_port_systemctl(care->port, &(struct sync_request){.verb = "reload", .unit = name}, problem);
	/* A service that never gets ready with its old files cannot be reloaded, but one that is merely slow should not be interrupted. */
	const bool is_slow = is_starting && !care->service.debt.has_failed;
	if (reloads && is_slow)
		return sync_fail(problem, CTL_FAILED, "%s is still starting, and may have read the old files. If it hangs, restart it",
				 name);
	/* systemd continues a restart that outlasts --command-timeout. Repeating it would never let a slow service come up. */
	if (sync_port_track_invocation(care->port, unit->invocation.id))
		return is_slow ? sync_fail(problem, CTL_FAILED, "%s is still starting", name) : CTL_OK;
	return restart_unit(care, problem);
}

static int reload_unit(struct sync_care *care, struct sync_problem *problem)
{
	const struct sync_service *service = &care->service;
	const enum sync_unit_state state = service->unit.state;
	if (service->verdict == SYNC_UNKNOWN)
		return sync_fail(problem, CTL_FAILED, "%s", care->problem.text);
	if (service->verdict == SYNC_MISSING)
		return sync_fail(problem, CTL_FAILED, "this host has no unit %s", care->settings->unit);
	/* sync_care_reload has set is_owed unless the unit is stopped, has ended, is idle, or is a job. */
	const bool is_at_rest = !service->debt.is_owed;
	if (is_at_rest || state == SYNC_UNIT_QUEUED || state == SYNC_UNIT_STOPPING)
		return CTL_OK;
	if (state == SYNC_UNIT_STARTING || sync_service_is_up(service))
		return reload_active(care, problem);
	(void)sync_port_track_invocation(care->port, service->unit.invocation.id);
	return restart_unit(care, problem);
}

int sync_care_switch(struct sync_care *care, struct sync_problem *problem)
{
	bool has_switched = false;
	/* If the unit's state is unknown, sync cannot record that the service must come up again, so it waits. A sync without a
	 * connection goes on, because its host may have no systemd. */
	if (care->service.verdict == SYNC_UNKNOWN && care->settings->is_connected)
		return sync_fail(problem, CTL_FAILED, "%s", care->problem.text);
	sync_service_disturb(&care->service);
	store_debt(care);
	int code = sync_port_switch(care->port, &has_switched, problem);
	care->has_tried_files &= !has_switched;
	care->service.needs_reload |= has_switched && sync_has_reload(care->settings);
	return code;
}

void sync_care_finish_reload(struct sync_care *care)
{
	sync_port_record_reload(care->port);
	sync_service_record_reload(&care->service, sync_port_now_ms(care->port));
}

int sync_care_reload(struct sync_care *care, struct sync_problem *problem)
{
	sync_service_disturb(&care->service);
	store_debt(care);
	CTL_TRY(care->settings->command != NULL ? sync_port_run_command(care->port, problem) : reload_unit(care, problem));
	sync_care_finish_reload(care);
	return CTL_OK;
}
