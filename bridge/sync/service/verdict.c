/* Judges a service by the observations of its unit and by the debt. */
#include "bridge/sync/service/verdict.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

#include <string.h>

static uint64_t short_trial_ms(const struct sync_service *service)
{
	return min_u64(service->canary_ms, SYNC_SHORT_TRIAL_MS);
}

uint64_t sync_service_trial_ms(const struct sync_service *service)
{
	const bool is_long = service->debt.has_failed || (service->has_turn && service->is_canary);
	return is_long ? service->canary_ms : short_trial_ms(service);
}

bool sync_service_is_up(const struct sync_service *service)
{
	return service->unit.state == SYNC_UNIT_ACTIVE && !(service->unit.has_exited && service->debt.had_process);
}

bool sync_service_is_dead(const struct sync_service *service)
{
	return service->unit.state == SYNC_UNIT_DOWN || (service->unit.state == SYNC_UNIT_ACTIVE && !sync_service_is_up(service));
}

bool sync_service_has_failed_with_files(const struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const bool was_reloaded = unit->state == SYNC_UNIT_ACTIVE && unit->active_ms < service->loaded_ms;
	const bool restarts = unit->state == SYNC_UNIT_RESTARTING || (unit->n_restarts > 0 && !was_reloaded);
	return service->verdict == SYNC_FAILING && (sync_service_is_dead(service) || restarts);
}

bool sync_service_owes_dependents(const struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const bool is_idle = unit->state == SYNC_UNIT_DOWN && unit->has_trigger && !unit->is_failed && unit->invocation.id[0] != '\0';
	const bool has_come_up = (sync_service_is_up(service) && !unit->has_job) || is_idle;
	const bool is_served = service->debt.dependents[0] == '\0' || sync_unit_has_invocation(unit, &service->debt.served);
	return has_come_up && unit->wish != SYNC_WISH_STOP && !is_served && !service->needs_reload;
}

/* Recording whether sync must still get the service running ---------------------------------------------- */

static void cancel_debt(struct sync_service *service)
{
	service->debt = (struct sync_debt){.had_process = service->debt.had_process};
}

static void pay_debt(struct sync_service *service)
{
	if (!service->has_turn && !service->needs_reload && !sync_service_owes_dependents(service))
		cancel_debt(service);
}

void sync_service_disturb(struct sync_service *service)
{
	const enum sync_verdict verdict = service->verdict;
	service->debt.is_owed |= verdict == SYNC_FAILING || verdict == SYNC_UNSETTLED || verdict == SYNC_STEADY;
}

void sync_service_record_reload(struct sync_service *service, uint64_t now_ms)
{
	service->needs_reload = service->has_lasted = false;
	service->loaded_ms = now_ms;
}

/* The verdict ------------------------------------------------------------------------------------------ */

static enum sync_verdict judge_down(struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	if (!sync_unit_is_wanted(unit) || unit->is_masked) {
		cancel_debt(service);
		return unit->has_trigger && !unit->is_masked ? SYNC_IDLE : SYNC_STOPPED;
	}
	const bool has_ended_on_trial = service->debt.is_owed && !unit->has_trigger;
	service->debt.has_failed = unit->is_failed || unit->has_bad_result || has_ended_on_trial;
	if (service->debt.has_failed)
		return SYNC_FAILING;
	pay_debt(service);
	return unit->has_trigger ? SYNC_IDLE : SYNC_ENDED;
}

/* A service that has exited with success and waits for RestartSec= is idle, unless it has exited within its trial. */
static enum sync_verdict judge_restarting(struct sync_service *service)
{
	const struct sync_unit *unit = &service->unit;
	const uint64_t since_ms = service->debt.is_owed ? max_u64(unit->active_ms, service->loaded_ms) : unit->active_ms;
	const bool has_worked = !unit->has_bad_result && unit->ended_ms >= since_ms + short_trial_ms(service);
	service->has_lasted = has_worked && !service->has_turn;
	service->debt.has_failed = !service->has_lasted;
	if (service->debt.has_failed)
		return SYNC_FAILING;
	pay_debt(service);
	return SYNC_IDLE;
}

static enum sync_verdict judge_active(struct sync_service *service, uint64_t now_ms)
{
	const struct sync_unit *unit = &service->unit;
	struct sync_debt *debt = &service->debt;
	const uint64_t tried_since_ms = max_u64(unit->active_ms, service->loaded_ms);
	debt->had_process = unit->outlives_daemon && (debt->had_process || unit->has_process);
	debt->has_failed = !sync_service_is_up(service) || (debt->has_failed && now_ms < unit->active_ms + service->canary_ms);
	if (debt->has_failed)
		return SYNC_FAILING;
	service->has_lasted = now_ms >= tried_since_ms + service->canary_ms;
	if (debt->is_owed && (service->needs_reload || now_ms < tried_since_ms + sync_service_trial_ms(service)))
		return SYNC_UNSETTLED;
	pay_debt(service);
	return SYNC_STEADY;
}

static enum sync_verdict judge(struct sync_service *service, uint64_t now_ms)
{
	const enum sync_unit_state state = service->unit.state;
	if (state == SYNC_UNIT_MISSING || state == SYNC_UNIT_JOB) {
		cancel_debt(service);
		return state == SYNC_UNIT_JOB ? SYNC_JOB : SYNC_MISSING;
	}
	if (state == SYNC_UNIT_DOWN)
		return judge_down(service);
	if (state == SYNC_UNIT_ACTIVE)
		return judge_active(service, now_ms);
	if (state == SYNC_UNIT_RESTARTING)
		return judge_restarting(service);
	return service->debt.has_failed ? SYNC_FAILING : SYNC_UNSETTLED;
}

static void assert_legal(const struct sync_service *service)
{
	const enum sync_verdict verdict = service->verdict;
	const struct sync_debt *debt = &service->debt;
	const bool should_run = verdict == SYNC_FAILING || verdict == SYNC_UNSETTLED || verdict == SYNC_STEADY;
	const bool is_stopped = service->unit.state == SYNC_UNIT_DOWN && !sync_unit_is_wanted(&service->unit);
	raft_assert(debt->has_failed == (verdict == SYNC_FAILING));
	if (debt->is_owed)
		raft_assert(should_run || verdict == SYNC_IDLE);
	if (is_stopped)
		raft_assert(!should_run && !debt->is_owed && debt->dependents[0] == '\0');
	if (service->has_turn && should_run)
		raft_assert(debt->is_owed);
	if (verdict == SYNC_STEADY)
		raft_assert(sync_service_is_up(service) && !(debt->is_owed && service->needs_reload));
}

void sync_service_observe(struct sync_service *service, const struct sync_unit *unit, uint64_t now_ms)
{
	if (unit->state == SYNC_UNIT_UNKNOWN) {
		service->verdict = SYNC_UNKNOWN;
		return;
	}
	const bool is_new = strcmp(unit->invocation.id, service->unit.invocation.id) != 0;
	const bool was_restarted = is_new && unit->n_restarts > 0;
	service->debt.has_failed |= was_restarted && !service->has_lasted;
	service->has_lasted &= !is_new;
	service->debt.is_owed |= service->has_turn;
	service->unit = *unit;
	service->verdict = judge(service, now_ms);
	assert_legal(service);
}
