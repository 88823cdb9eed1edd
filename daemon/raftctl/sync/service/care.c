/* See care.h. */
#include "daemon/raftctl/sync/service/care.h"

#include "common/service/service.h"

#include <syslog.h>

/* Observing -------------------------------------------------------------------------------------------- */

/* A service whose socket or timer is stopped, too, awaits nothing. */
static bool has_active_trigger(struct sync_port *port, struct fixed_string names)
{
	struct systemd_unit trigger;
	struct sync_problem ignored;
	char *rest = names.text;
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;)
		if (sync_port_read_unit(port, name, &trigger, &ignored) != CTL_OK || strcmp(trigger.active_state, "inactive") != 0)
			return true;
	return false;
}

int sync_read_unit(struct sync_port *port, const char *name, struct sync_unit *ret, struct sync_problem *problem)
{
	struct systemd_unit properties;
	int code = sync_port_read_unit(port, name, &properties, problem);
	*ret = code == CTL_OK ? sync_unit_interpret(&properties) : (struct sync_unit){.state = SYNC_UNIT_UNKNOWN};
	if (ret->state == SYNC_UNIT_DOWN && ret->has_trigger && !has_active_trigger(port, properties.triggered_by)) {
		properties.triggered_by.text[0] = '\0';
		*ret = sync_unit_interpret(&properties);
	}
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
	const uint64_t now_ms = sync_port_now_ms(port);
	*ret = (struct sync_care){.port = port,
				  .settings = settings,
				  .service = {.canary_ms = settings->trial_ms,
					      .is_canary = true,
					      .needs_reload = sync_port_needs_reload(port),
					      .switched_ms = now_ms,
					      .loaded_ms = now_ms}};
	if (settings->unit == NULL || !sync_port_read_marker(port, &ret->marker))
		return;
	ret->service.debt = sync_debt_decode(ret->marker.text);
	ret->marker = sync_debt_encode(&ret->service.debt);
	/* The options may have changed since the marker was written. */
	ret->service.debt.has_turn &= settings->is_rolling;
	if (settings->command != NULL)
		ret->service.debt.dependents[0] = '\0';
}

/* Returns false if systemd has not replied. */
static bool start_dependent(struct sync_care *care, const char *name)
{
	struct sync_unit unit;
	struct sync_problem problem;
	if (sync_read_unit(care->port, name, &unit, &problem) != CTL_OK)
		return false;
	if (unit.state != SYNC_UNIT_DOWN)
		return true;
	if (sync_port_systemctl(care->port, &(struct sync_request){.verb = "start", .unit = name, .no_block = true}, &problem) == CTL_OK)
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
	struct sync_debt *debt = &care->service.debt;
	struct fixed_string names = string_format("%s", debt->dependents);
	char *rest = names.text;
	debt->dependents[0] = '\0';
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;) {
		struct sync_unit unit;
		struct sync_problem ignored;
		(void)sync_read_unit(care->port, name, &unit, &ignored);
		if (unit.state != SYNC_UNIT_DOWN || unit.ending == SYNC_ENDING_FAILURE)
			(void)sync_debt_add_dependent(debt, name);
	}
}

static bool runs_with_dependents(const struct sync_service *service)
{
	const bool is_served = service->debt.dependents[0] == '\0' || sync_unit_has_invocation(&service->unit, &service->debt.served);
	return service->verdict != SYNC_UNKNOWN && sync_service_is_up(service) && !service->unit.has_job && is_served;
}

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

/* Restarting ------------------------------------------------------------------------------------------- */

struct sync_restart {
	struct sync_care *care;
	bool was_void; /* systemd has rejected or dropped the job, so the unit is as somebody else has left it. */
};

/* The lines are "Enqueued anchor job 7 shop.service/restart.", the same with "auxiliary" for each other unit, and errors. */
static void follow_transaction(void *arg, const char *line)
{
	struct sync_restart *restart = arg;
	char role[16] = "", name[SYSTEMD_NAME_SIZE] = "", type[16] = "";
	if (sscanf(line, "Enqueued %15s job %*s %255[^/]/%15[^.]", role, name, type) != 3) {
		restart->was_void |= strstr(line, " canceled.") != NULL || strstr(line, " is destructive") != NULL;
		return;
	}
	if (strcmp(role, "anchor") == 0) {
		restart->was_void |= strcmp(type, "nop") == 0;
	} else if (strstr(type, "restart") != NULL) {
		if (!sync_debt_add_dependent(&restart->care->service.debt, name))
			service_log(LOG_WARNING, "sync-dependent", "sync cannot remember %s, and will not start it if the restart fails",
				    name);
		store_debt(restart->care);
	}
}

static void mark_own_stop(struct sync_care *care, bool is_own)
{
	care->service.debt.stopped = is_own ? care->service.unit.invocation : (struct sync_invocation){""};
	store_debt(care);
}

/* The reset clears the start limit, at which a few quick changes would leave the unit stopped. It also makes a failed unit look stopped. */
static int restart_unit(struct sync_care *care, struct sync_problem *problem)
{
	struct sync_service *service = &care->service;
	const char *unit = care->settings->unit;
	const bool is_down = service->unit.state == SYNC_UNIT_DOWN;
	struct sync_restart restart = {.care = care};
	const bool covers_dependents = runs_with_dependents(service);
	sync_service_disturb(service);
	service->debt.failed = (struct sync_invocation){""};
	service->debt.awaits_start = true;
	mark_own_stop(care, is_down);
	(void)sync_port_systemctl(care->port, &(struct sync_request){.verb = "reset-failed", .unit = unit}, problem);
	mark_own_stop(care, true);
	const struct sync_request request = {.verb = sync_service_is_up(service) ? "try-restart" : "restart",
					     .unit = unit,
					     .follow = follow_transaction,
					     .arg = &restart};
	int code = sync_port_systemctl(care->port, &request, problem);
	care->has_restarted_dependents = code == CTL_OK && covers_dependents;
	if (!restart.was_void)
		return code;
	service->debt.awaits_start = false;
	mark_own_stop(care, false);
	return code != CTL_OK ? code : sync_fail(problem, CTL_FAILED, "%s has ended just before its restart", unit);
}

/* Reloading -------------------------------------------------------------------------------------------- */

/* If the command fails and leaves the service down, it has probably failed to restart it. */
static int run_command(struct sync_care *care, struct sync_problem *problem)
{
	const bool is_up = care->service.verdict != SYNC_UNKNOWN && sync_service_is_up(&care->service);
	if (is_up) {
		sync_service_disturb(&care->service);
		mark_own_stop(care, true);
	}
	int code = sync_port_run_command(care->port, problem);
	if (is_up && code == CTL_OK)
		mark_own_stop(care, false);
	return code;
}

static int reload_active(struct sync_care *care, struct sync_problem *problem)
{
	const struct sync_unit *unit = &care->service.unit;
	const char *name = care->settings->unit;
	const bool is_starting = unit->state == SYNC_UNIT_STARTING;
	const bool reloads = unit->can_reload && !care->settings->restarts;
	if (reloads && !is_starting) {
		sync_service_disturb(&care->service);
		store_debt(care);
		return sync_port_systemctl(care->port, &(struct sync_request){.verb = "reload", .unit = name}, problem);
	}
	/* A service that never gets ready with its old files cannot be reloaded, but one that is merely slow should not be interrupted. */
	const bool is_slow = is_starting && !care->service.debt.has_failed;
	if (reloads && is_slow)
		return sync_fail(problem, CTL_FAILED, "%s is still starting, and may have read the old files", name);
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
	const bool is_at_rest = service->verdict != SYNC_FAILING && !service->debt.is_owed;
	const bool reads_at_next_start = state == SYNC_UNIT_JOB || state == SYNC_UNIT_QUEUED || state == SYNC_UNIT_STOPPING;
	if (reads_at_next_start || (sync_service_is_down(service) && is_at_rest))
		return CTL_OK;
	if (state == SYNC_UNIT_STARTING || sync_service_is_up(service))
		return reload_active(care, problem);
	(void)sync_port_track_invocation(care->port, service->unit.invocation.id);
	return restart_unit(care, problem);
}

int sync_care_switch(struct sync_care *care, struct sync_problem *problem)
{
	bool has_switched = false;
	sync_service_disturb(&care->service);
	store_debt(care);
	int code = sync_port_switch(care->port, &has_switched, problem);
	if (has_switched && sync_has_reload(care->settings))
		sync_service_record_switch(&care->service, sync_port_now_ms(care->port));
	return code;
}

void sync_care_finish_reload(struct sync_care *care)
{
	sync_port_record_reload(care->port);
	sync_service_record_reload(&care->service, sync_port_now_ms(care->port));
}

int sync_care_reload(struct sync_care *care, struct sync_problem *problem)
{
	int code = care->settings->command != NULL ? run_command(care, problem) : reload_unit(care, problem);
	if (code == CTL_OK)
		sync_care_finish_reload(care);
	return code;
}
