/* See verdict.h. */
#include "daemon/raftctl/sync/service/verdict.h"

#include "common/base/minmax.h"

#include <string.h>

uint64_t sync_service_trial_ms(const struct sync_service *service)
{
	const bool is_long = service->debt.has_failed || (service->debt.has_turn && service->is_canary);
	return is_long ? service->canary_ms : min_u64(service->canary_ms, SYNC_SHORT_TRIAL_MS);
}

bool sync_service_is_up(const struct sync_service *service)
{
	return service->unit.state == SYNC_UNIT_ACTIVE && !(service->unit.has_exited && service->debt.had_process);
}

bool sync_service_is_down(const struct sync_service *service)
{
	const enum sync_unit_state state = service->unit.state;
	return state == SYNC_UNIT_DOWN || state == SYNC_UNIT_RESTARTING || (state == SYNC_UNIT_ACTIVE && !sync_service_is_up(service));
}

bool sync_service_owes_dependents(const struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const bool has_ended_idle = unit->state == SYNC_UNIT_DOWN && unit->ending == SYNC_ENDING_EXIT && unit->has_trigger;
	const bool has_come_up = (sync_service_is_up(service) && !unit->has_job) || has_ended_idle;
	const bool is_new =
		!sync_unit_has_invocation(unit, &service->debt.served) && !sync_unit_has_invocation(unit, &service->debt.stopped);
	return service->debt.dependents[0] != '\0' && has_come_up && is_new && !service->needs_reload;
}

/* Changing the debt ------------------------------------------------------------------------------------ */

static enum sync_verdict fail(struct sync_service *service)
{
	service->debt.has_failed = service->has_failed_with_files = true;
	return SYNC_FAILING;
}

static void recover(struct sync_service *service)
{
	service->debt.has_failed = service->has_failed_with_files = service->may_recycle = false;
}

static void cancel_debt(struct sync_service *service)
{
	service->debt = (struct sync_debt){.had_process = service->debt.had_process, .has_turn = service->debt.has_turn};
	recover(service);
}

/* The host that has the turn keeps its debt until it gives the turn back. */
static void pay_debt(struct sync_service *service)
{
	if (!service->debt.has_turn && !sync_service_owes_dependents(service))
		cancel_debt(service);
}

void sync_service_disturb(struct sync_service *service)
{
	const enum sync_verdict verdict = service->verdict;
	service->debt.is_owed |= verdict == SYNC_FAILING || verdict == SYNC_UNSETTLED || verdict == SYNC_STEADY;
}

void sync_service_record_switch(struct sync_service *service, uint64_t now_ms)
{
	service->needs_reload = true;
	service->switched_ms = now_ms;
}

void sync_service_record_reload(struct sync_service *service, uint64_t now_ms)
{
	service->needs_reload = service->has_failed_with_files = false;
	service->loaded_ms = now_ms;
}

/* What has happened between two observations ----------------------------------------------------------- */

/* `systemctl reset-failed` cancels the debt. The holder keeps its debt, because no change can go on until its service runs. */
static void notice_reset(struct sync_service *service, const struct sync_unit *unit)
{
	const bool was_reset = sync_unit_has_invocation(unit, &service->debt.failed) && unit->state == SYNC_UNIT_DOWN && !unit->is_failed;
	service->debt.failed = unit->is_failed ? unit->invocation : (struct sync_invocation){""};
	if (was_reset && service->debt.has_turn && service->debt.is_owed)
		service->debt.stopped = unit->invocation;
	else if (was_reset)
		cancel_debt(service);
}

/* systemd forgets an inactive unit at a reboot, and also as soon as nothing refers to it. Nobody then wants the unit to run, unless its
 * start was due. Only the holder keeps its debt through a reboot. */
static void notice_forgotten_unit(struct sync_service *service, const struct sync_unit *unit)
{
	struct sync_debt *debt = &service->debt;
	const bool has_invocation = unit->invocation.id[0] != '\0';
	const bool was_unloaded = service->unit.invocation.id[0] != '\0';
	const bool was_due = debt->awaits_start || service->unit.state == SYNC_UNIT_QUEUED;
	if (unit->state == SYNC_UNIT_DOWN && !has_invocation && !was_due && (was_unloaded || !debt->has_turn))
		cancel_debt(service);
}

static void notice_restart(struct sync_service *service, const struct sync_unit *unit)
{
	const bool is_new = strcmp(unit->invocation.id, service->unit.invocation.id) != 0;
	const bool has_crashed = is_new && unit->n_restarts > 0 && !service->expects_restart;
	service->has_just_crashed = has_crashed && service->unit.state != SYNC_UNIT_UNKNOWN;
	service->expects_restart &= !is_new;
	if (has_crashed) {
		const bool has_lived = unit->started_ms >= service->unit.started_ms + SYNC_SHORT_TRIAL_MS;
		service->may_recycle = service->unit.state == SYNC_UNIT_ACTIVE && has_lived;
		(void)fail(service);
	}
	/* An automatic restart that a dependency has prevented leaves the same traces as a stop, except for this count. */
	const bool was_attempted = unit->state == SYNC_UNIT_DOWN || unit->has_job;
	if (!is_new && was_attempted && unit->n_restarts > service->unit.n_restarts)
		service->debt.stopped = unit->invocation;
}

/* The verdict ------------------------------------------------------------------------------------------ */

static enum sync_verdict judge_idle(struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const bool has_ended_with_files = service->debt.is_owed && !unit->has_exit_error && unit->ended_ms >= service->switched_ms;
	recover(service);
	if (service->needs_reload)
		return SYNC_IDLE;
	pay_debt(service);
	return service->debt.has_turn && has_ended_with_files ? SYNC_STEADY : SYNC_IDLE;
}

static enum sync_verdict judge_down(struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const bool is_own_stop = sync_unit_has_invocation(unit, &service->debt.stopped);
	const bool is_broken = is_own_stop || unit->ending == SYNC_ENDING_FAILURE;
	if (unit->is_masked || (!is_broken && (unit->ending == SYNC_ENDING_STOP || !service->debt.is_owed))) {
		cancel_debt(service);
		return unit->has_trigger && !unit->is_masked ? SYNC_IDLE : SYNC_STOPPED;
	}
	return !is_broken && unit->has_trigger && unit->ending == SYNC_ENDING_EXIT ? judge_idle(service) : fail(service);
}

static enum sync_verdict judge_restarting(struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	if (unit->ending != SYNC_ENDING_EXIT || unit->ended_ms < unit->started_ms + SYNC_SHORT_TRIAL_MS)
		return fail(service);
	service->expects_restart = true;
	return judge_idle(service);
}

static enum sync_verdict judge_active(struct sync_service *service, uint64_t now_ms)
{
	const struct sync_unit *unit = &service->unit;
	struct sync_debt *debt = &service->debt;
	debt->had_process = unit->outlives_daemon && (debt->had_process || unit->has_process);
	if (!sync_service_is_up(service))
		return fail(service);
	if (!unit->has_job)
		debt->stopped = (struct sync_invocation){""}; /* Sync's restart is over, or has never begun. */
	if (now_ms >= unit->active_ms + service->canary_ms)
		recover(service);
	if (debt->has_failed)
		return SYNC_FAILING;
	if (!debt->is_owed)
		return SYNC_STEADY;
	if (service->needs_reload || now_ms < max_u64(unit->active_ms, service->loaded_ms) + sync_service_trial_ms(service))
		return SYNC_UNSETTLED;
	pay_debt(service);
	return SYNC_STEADY;
}

static enum sync_verdict judge(struct sync_service *service, uint64_t now_ms)
{
	switch (service->unit.state) {
	case SYNC_UNIT_MISSING:
	case SYNC_UNIT_JOB:
		cancel_debt(service);
		return service->unit.state == SYNC_UNIT_JOB ? SYNC_JOB : SYNC_MISSING;
	case SYNC_UNIT_DOWN:
		return judge_down(service);
	case SYNC_UNIT_RESTARTING:
		return judge_restarting(service);
	case SYNC_UNIT_ACTIVE:
		return judge_active(service, now_ms);
	case SYNC_UNIT_QUEUED:
	case SYNC_UNIT_STARTING:
	case SYNC_UNIT_STOPPING:
		return service->debt.has_failed ? SYNC_FAILING : SYNC_UNSETTLED;
	case SYNC_UNIT_UNKNOWN:
		break;
	}
	return SYNC_UNKNOWN;
}

void sync_service_observe(struct sync_service *service, const struct sync_unit *unit, uint64_t now_ms)
{
	if (unit->state == SYNC_UNIT_UNKNOWN) {
		service->verdict = SYNC_UNKNOWN;
		return;
	}
	notice_reset(service, unit);
	notice_forgotten_unit(service, unit);
	notice_restart(service, unit);
	service->unit = *unit;
	service->may_recycle &= !sync_service_is_down(service);
	service->debt.is_owed |= service->debt.has_turn && (unit->state != SYNC_UNIT_DOWN || unit->ending == SYNC_ENDING_FAILURE);
	service->verdict = judge(service, now_ms);
	if (unit->state != SYNC_UNIT_QUEUED)
		service->debt.awaits_start = service->verdict == SYNC_FAILING && unit->state == SYNC_UNIT_DOWN && !unit->is_failed;
}
