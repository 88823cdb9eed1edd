/* Simulates the jobs and the states of one service under systemd. */
#include "tests/unit/bridge/sync/simulated_systemd.h"

#include "common/base/minmax.h"

#include <stdio.h>
#include <string.h>

#define SICK_LIFE_MS 3000U
#define DEPENDENT_STOP_MS 2000U
#define SHUTDOWN_MS 300U

/* Events of one moment get different timestamps, in their order. */
static uint64_t stamp(struct simulated_service *service, uint64_t now_ms)
{
	service->last_us = max_u64(service->last_us + 1, now_ms * 1000U);
	return service->last_us;
}

static bool is_active(enum service_phase phase)
{
	return phase == PHASE_RUNNING || phase == PHASE_EXITED;
}

static void enter(struct simulated_service *service, enum service_phase phase, uint64_t now_ms, uint64_t lasts_ms)
{
	service->rival_runs |= service->kind->has_rival && phase == PHASE_FAILED;
	if (is_active(service->phase) && !is_active(phase))
		service->active_exit_us = stamp(service, now_ms);
	if (!is_active(service->phase) && is_active(phase))
		service->active_enter_us = stamp(service, now_ms);
	service->phase = phase;
	service->phase_ends_ms = now_ms + lasts_ms;
}

static void finish_job(struct simulated_service *service, enum job_outcome result)
{
	if (service->job != JOB_STOP)
		service->job_outcome = result;
	service->job = JOB_NONE;
	service->dependent_runs |= service->dependent_has_job && result == JOB_DONE;
	service->dependent_has_job = false;
}

/* The process ------------------------------------------------------------------------------------------ */

static void load_files(struct simulated_service *service, uint64_t now_ms)
{
	if (service->fails_ms == 0 && service->has_wrong_files)
		service->fails_ms = now_ms + 1 + service->kind->fails_after_ms;
}

static void end_process(struct simulated_service *service, int status, uint64_t now_ms)
{
	const bool restarts = service->kind->restart_ms != 0 && (service->job == JOB_NONE || service->phase == PHASE_STARTING) &&
			      service->job != JOB_STOP && service->job != JOB_RESTART;
	const bool was_starting = service->phase == PHASE_STARTING;
	service->fails_ms = service->exits_ms = 0;
	if (service->kind->remains_after_exit) {
		enter(service, service->phase == PHASE_STOPPING ? PHASE_DEAD : PHASE_EXITED, now_ms, 0);
		return;
	}
	service->exit_status = status;
	service->result = status == 0 ? "success" : "exit-code";
	enter(service, status == 0 ? PHASE_DEAD : PHASE_FAILED, now_ms, 0);
	if (service->job == JOB_START && was_starting)
		finish_job(service, JOB_FAILED);
	if (restarts)
		enter(service, PHASE_AUTO_RESTART, now_ms, service->kind->restart_ms);
}

static void fail(struct simulated_service *service, uint64_t now_ms)
{
	const enum service_failure failure = service->fails_by_sickness ? FAILURE_EXITS_WITH_ERROR : service->kind->failure;
	service->crashed_ms = now_ms;
	service->is_ending_by_itself = failure == FAILURE_SHUTS_DOWN_IN_ORDER;
	if (service->is_ending_by_itself)
		enter(service, PHASE_STOPPING, now_ms, SHUTDOWN_MS);
	else
		end_process(service, failure == FAILURE_EXITS_WITH_SUCCESS ? 0 : 1, now_ms);
}

static bool fails_with(const struct simulated_service *service, enum service_failure failure)
{
	return service->has_wrong_files && service->kind->failure == failure;
}

static void start(struct simulated_service *service, uint64_t now_ms)
{
	const struct service_kind *kind = service->kind;
	if (fails_with(service, FAILURE_DEPENDENCY_FAILS)) {
		finish_job(service, JOB_FAILED);
		return;
	}
	service->invocation = ++service->n_starts;
	service->n_restarts = service->is_automatic_start ? service->n_restarts : 0;
	service->result = "success";
	service->exit_status = 0;
	service->is_automatic_start = service->is_ending_by_itself = service->fails_by_sickness = false;
	enter(service, PHASE_STARTING, now_ms, fails_with(service, FAILURE_NEVER_GETS_READY) ? UINT32_MAX : kind->start_ms);
	if (fails_with(service, FAILURE_CONDITION_REJECTS)) {
		service->result = "exec-condition";
		enter(service, PHASE_DEAD, now_ms, 0);
		finish_job(service, JOB_DONE);
		return;
	}
	service->exits_ms = kind->life_ms != 0 ? now_ms + kind->life_ms : 0;
	load_files(service, now_ms);
}

static void run_process(struct simulated_service *service, uint64_t now_ms)
{
	if (service->phase == PHASE_STARTING && now_ms >= service->phase_ends_ms) {
		enter(service, PHASE_RUNNING, now_ms, 0);
		if (service->job == JOB_START)
			finish_job(service, JOB_DONE);
	}
	if (service->is_sick && service->fails_ms == 0) {
		service->fails_ms = now_ms + SICK_LIFE_MS;
		service->fails_by_sickness = true;
	}
	if (service->fails_ms != 0 && now_ms >= service->fails_ms)
		fail(service, now_ms);
	else if (service->fails_ms == 0 && service->exits_ms != 0 && now_ms >= service->exits_ms)
		end_process(service, 0, now_ms);
}

/* Jobs ------------------------------------------------------------------------------------------------- */

static void run_stop(struct simulated_service *service, uint64_t now_ms)
{
	if (service->phase == PHASE_AUTO_RESTART)
		enter(service, PHASE_DEAD, now_ms, 0);
	if (!service_is_inactive(service) && service->phase != PHASE_STOPPING)
		enter(service, PHASE_STOPPING, now_ms, service->kind->stop_ms);
	if (!service_is_inactive(service))
		return;
	if (service->job == JOB_STOP)
		finish_job(service, JOB_DONE);
	else
		service->job = JOB_START;
}

/* systemd counts the restart when it queues the job, and the unit keeps its state until the job runs. In between, systemd 252 counts it
 * again at each daemon-reload, of which there are two here. */
static void restart_automatically(struct simulated_service *service, uint64_t now_ms)
{
	if (!service->is_automatic_start) {
		service->n_restarts++;
		service->is_automatic_start = true;
		service->job = JOB_START;
		service->phase_ends_ms = now_ms + service->kind->queued_ms;
	}
	if (now_ms < service->phase_ends_ms)
		return;
	service->n_restarts += service->kind->queued_ms != 0 ? 2 : 0;
	enter(service, PHASE_DEAD, now_ms, 0);
}

void service_advance(struct simulated_service *service, uint64_t now_ms)
{
	const bool has_phase_ended = now_ms >= service->phase_ends_ms;
	if (service->phase == PHASE_STOPPING && has_phase_ended) {
		end_process(service, service->is_ending_by_itself ? 1 : service->kind->stop_status, now_ms);
	} else if (service->phase == PHASE_AUTO_RESTART && has_phase_ended && service->job != JOB_STOP) {
		restart_automatically(service, now_ms);
	}
	if ((service->job == JOB_STOP || service->job == JOB_RESTART) && now_ms >= service->job_runs_ms)
		run_stop(service, now_ms);
	if (service->job == JOB_START && is_active(service->phase))
		finish_job(service, JOB_DONE);
	if (service->job == JOB_START && service_is_inactive(service) && now_ms >= service->job_runs_ms)
		start(service, now_ms);
	if (service->phase == PHASE_STARTING || service->phase == PHASE_RUNNING)
		run_process(service, now_ms);
}

void service_boot(struct simulated_service *service, uint64_t starts_ms)
{
	*service = (struct simulated_service){.kind = service->kind,
					      .has_wrong_files = service->has_wrong_files,
					      .is_sick = service->is_sick,
					      .n_starts = service->n_starts,
					      .result = "success",
					      .job = JOB_START,
					      .is_wanted = true,
					      .job_runs_ms = starts_ms,
					      .dependent_has_job = service->kind->has_dependent};
}

void service_enqueue(struct simulated_service *service, enum service_job job, uint64_t now_ms)
{
	service->is_wanted = job != JOB_STOP && (service->is_wanted || service_has_target(service));
	if (job == JOB_START && service->job != JOB_STOP && (service->job != JOB_NONE || is_active(service->phase)))
		return;
	if (job != JOB_STOP)
		service->job_outcome = JOB_PENDING;
	else if (service->job_outcome == JOB_PENDING)
		service->job_outcome = JOB_CANCELED;
	service->job_runs_ms = now_ms;
	if (job != JOB_START) {
		service->job_runs_ms += service->dependent_runs ? DEPENDENT_STOP_MS : 0;
		service->dependent_has_job = job == JOB_RESTART && (service->dependent_runs || service->dependent_has_job);
		service->dependent_runs = service->is_automatic_start = false;
	}
	service->job = job;
	service_advance(service, now_ms);
}

void service_start_dependent(struct simulated_service *service, uint64_t now_ms)
{
	if (is_active(service->phase) && service->job == JOB_NONE) {
		service->dependent_runs = true;
		return;
	}
	service->dependent_has_job = true;
	service_enqueue(service, JOB_START, now_ms);
}

bool service_reload(struct simulated_service *service, uint64_t now_ms)
{
	if (!is_active(service->phase) || fails_with(service, FAILURE_RELOAD_FAILS))
		return false;
	if (!service->has_wrong_files && !service->fails_by_sickness)
		service->fails_ms = 0;
	load_files(service, now_ms);
	return true;
}

void service_reset_failed(struct simulated_service *service)
{
	if (service->phase == PHASE_FAILED)
		service->phase = PHASE_DEAD;
	service->result = "success";
	service->n_restarts = 0;
}

/* Properties ------------------------------------------------------------------------------------------- */

#define SET(field, text) (void)snprintf(field, sizeof(field), "%s", text)

void service_show(const struct simulated_service *service, struct systemd_unit *ret)
{
	static const char *const states[][2] = {
		[PHASE_DEAD] = {"inactive", "dead"},
		[PHASE_FAILED] = {"failed", "failed"},
		[PHASE_STARTING] = {"activating", "start"},
		[PHASE_RUNNING] = {"active", "running"},
		[PHASE_EXITED] = {"active", "exited"},
		[PHASE_STOPPING] = {"deactivating", "stop-sigterm"},
		[PHASE_AUTO_RESTART] = {"activating", "auto-restart"},
	};
	const struct service_kind *kind = service->kind;
	memset(ret, 0, sizeof *ret);
	SET(ret->id, SERVICE_NAME);
	SET(ret->load_state, service->is_masked ? "masked" : "loaded");
	SET(ret->active_state, states[service->phase][0]);
	SET(ret->sub_state, states[service->phase][1]);
	SET(ret->result, service->result);
	SET(ret->type, kind->type);
	SET(ret->drop_in_paths.text, service->is_reverted ? "" : "/etc/systemd/system/" SERVICE_NAME ".d/raft-sync.conf");
	SET(ret->triggered_by.text, kind->has_trigger ? "shop.socket" : "");
	SET(ret->conflicted_by.text, kind->has_rival ? RIVAL_NAME : "");
	if (service->invocation != 0)
		(void)snprintf(ret->invocation_id, sizeof ret->invocation_id, "%032x", service->invocation);
	ret->has_job = service->job != JOB_NONE;
	ret->n_restarts = service->n_restarts;
	ret->remain_after_exit = kind->remains_after_exit;
	ret->can_reload = kind->can_reload;
	ret->active_exit_us = service->active_exit_us;
	ret->active_enter_us = service->active_enter_us;
}

void service_show_other(const struct simulated_service *service, const char *name, struct systemd_unit *ret)
{
	memset(ret, 0, sizeof *ret);
	SET(ret->id, name);
	SET(ret->load_state, "loaded");
	SET(ret->wanted_by.text, strcmp(name, TARGET_NAME) == 0 && service_has_target(service) ? SERVICE_NAME : "");
	const bool is_dependent = strcmp(name, DEPENDENT_NAME) == 0;
	const bool is_inactive = (is_dependent && !service->dependent_runs) || (strcmp(name, TARGET_NAME) == 0 && !service->is_wanted) ||
				 (strcmp(name, RIVAL_NAME) == 0 && !service->rival_runs);
	SET(ret->active_state, is_inactive ? "inactive" : "active");
	SET(ret->result, "success");
	ret->has_job = is_dependent && service->dependent_has_job;
}
