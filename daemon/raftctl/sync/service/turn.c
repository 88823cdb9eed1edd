/* See turn.h. */
#include "daemon/raftctl/sync/service/turn.h"

#define YIELD_MS 2000U /* Each waiting host looks at the turn at least once in this time. */
#define UNCLAIMED_MS 5000U

static enum sync_turn_action decide_as_holder(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	const struct sync_trial *trial = facts->trial;
	if (!facts->needs_reload && trial->is_steady) {
		turn->yields_until_ms = facts->now_ms + YIELD_MS;
		return SYNC_TURN_GIVE_BACK;
	}
	/* A promising trial is completed before the next begins. Otherwise a stream of changes would keep the turn at this host. */
	const bool is_promising = !facts->needs_reload && trial->unit.state == SYNC_UNIT_RUNNING && !trial->was_interrupted;
	return facts->has_change && !is_promising ? SYNC_TURN_CLAIM : SYNC_TURN_WAIT;
}

static void track_wait(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	turn->had_failed = (turn->had_failed || turn->was_idle) && facts->trial->unit.state == SYNC_UNIT_FAILED;
	turn->was_idle = !facts->has_change;
	if (!turn->is_unclaimed || turn->unclaimed_hash != facts->change_hash)
		turn->unclaimed_ms = facts->now_ms;
	turn->is_unclaimed = facts->has_change && facts->holder == SYNC_HOLDER_NONE;
	turn->unclaimed_hash = facts->change_hash;
}

enum sync_turn_action sync_turn_decide(struct sync_turn *turn, const struct sync_turn_facts *facts)
{
	track_wait(turn, facts);
	if (facts->holder == SYNC_HOLDER_SELF)
		return decide_as_holder(turn, facts);
	if (!facts->has_change || facts->holder == SYNC_HOLDER_UNKNOWN)
		return SYNC_TURN_WAIT;
	const enum sync_unit_state state = facts->trial->unit.state;
	/* The change may repair a service that had failed before it. One that fails during the wait may recover with its old files. */
	if (turn->had_failed)
		return SYNC_TURN_SWITCH;
	if (state == SYNC_UNIT_RUNNING)
		return turn->is_unclaimed && facts->now_ms >= turn->yields_until_ms ? SYNC_TURN_CLAIM : SYNC_TURN_WAIT;
	/* A service that is down cannot try the state, so it lets all running ones go first. One that is starting, as at boot, goes on
	 * with its last files. */
	const bool is_down = state == SYNC_UNIT_STOPPED || sync_trial_is_failing(facts->trial);
	return is_down && turn->is_unclaimed && facts->now_ms >= turn->unclaimed_ms + UNCLAIMED_MS ? SYNC_TURN_SWITCH : SYNC_TURN_WAIT;
}
