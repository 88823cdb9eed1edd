/* Decides when a host may switch its files under --rolling, and when it needs the turn. */
#include "bridge/sync/service/turn.h"

#define YIELD_MS 2000U /* Each waiting host looks at the turn at least once in this time. */
#define UNCLAIMED_MS 5000U

static enum sync_turn_action decide_as_holder(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	const struct sync_service *service = facts->service;
	if (service->verdict == SYNC_STEADY) {
		turn->yields_until_ms = facts->now_ms + YIELD_MS;
		return SYNC_TURN_GIVE_BACK;
	}
	if (turn->open_until_ms == 0 || sync_service_has_failed_with_files(service))
		turn->open_until_ms = facts->now_ms + service->canary_ms;
	/* At first, a new change interrupts the trial, so that a revert arrives quickly. After open_until_ms, the trial runs to its
	 * end, because frequent changes would otherwise never reach the other hosts. */
	const bool must_finish = facts->now_ms >= turn->open_until_ms && sync_service_is_up(service) && !service->needs_reload;
	return facts->has_change && !must_finish ? SYNC_TURN_CLAIM : SYNC_TURN_WAIT;
}

static void track_wait(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	if (!turn->is_unclaimed || turn->unclaimed_hash != facts->change_hash)
		turn->unclaimed_ms = facts->now_ms;
	turn->is_unclaimed = facts->has_change && facts->holder == SYNC_HOLDER_NONE;
	turn->unclaimed_hash = facts->change_hash;
}

static enum sync_turn_action switch_if(bool condition)
{
	return condition ? SYNC_TURN_SWITCH : SYNC_TURN_WAIT;
}

/* A service that does not run steadily is a poor canary, so its host lets the other hosts try a change first. */
static enum sync_turn_action decide_without_steady_service(const struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	const struct sync_service *service = facts->service;
	const bool is_last = turn->is_unclaimed && facts->now_ms >= turn->unclaimed_ms + UNCLAIMED_MS;
	if (service->verdict == SYNC_STOPPED || service->verdict == SYNC_ENDED || service->verdict == SYNC_JOB)
		return switch_if(is_last);
	/* Nobody decides when an idle service starts, so wrong files would take it down as surely as a running one. */
	if (service->verdict == SYNC_IDLE)
		return switch_if(is_last && facts->has_passed);
	if (facts->has_passed || sync_service_is_dead(service))
		return switch_if(facts->has_passed || is_last);
	/* A service that is starting or restarting may be healthy, so its host needs the turn for a change that no canary has tried. */
	return is_last && sync_unit_is_wanted(&service->unit) ? SYNC_TURN_CLAIM : SYNC_TURN_WAIT;
}

enum sync_turn_action sync_turn_decide(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	const struct sync_service *service = facts->service;
	track_wait(turn, facts);
	if (facts->holder == SYNC_HOLDER_UNKNOWN || service->verdict == SYNC_UNKNOWN)
		return SYNC_TURN_WAIT;
	if (facts->holder == SYNC_HOLDER_SELF)
		return decide_as_holder(turn, facts);
	turn->open_until_ms = 0;
	if (!facts->has_change || service->verdict == SYNC_MISSING)
		return SYNC_TURN_WAIT;
	if (service->verdict != SYNC_STEADY)
		return decide_without_steady_service(turn, facts);
	/* A job is probably a stop that waits for other units, and a stopped holder would hold up the change. */
	const bool can_try = !service->unit.has_job && turn->is_unclaimed;
	return can_try && facts->now_ms >= turn->yields_until_ms ? SYNC_TURN_CLAIM : SYNC_TURN_WAIT;
}
