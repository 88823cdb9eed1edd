/*
 * Detects that the bridge is stuck: requests of one kind keep timing out, and none succeeds. The members cannot see that, so the bridge
 * reports it in its log, in its metrics and to `raftctl health`.
 */
#include "kv/client/engine/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <syslog.h>

#define STUCK_MS 5000U	 /* the bridge is stuck when the first and the latest failure are this far apart */
#define FORGET_MS 60000U /* failures no longer count when no request has failed for this long */
#define RECONNECTS_MIN 2U

static bool is_failing(const struct engine *engine, const struct retry_state *retry)
{
	return retry->failing_since_ms > engine->stuck.outage_end_ms && engine->now_ms < retry->failed_ms + FORGET_MS;
}

static uint64_t count_connections(const struct engine *engine)
{
	uint64_t n = 0;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		n += engine->members.all[k].connection;
	return n;
}

static enum engine_stuck find_cause(const struct engine *engine, const struct retry_state *retry)
{
	const struct members *members = &engine->members;
	if (members->leaderless_logged)
		return ENGINE_STUCK_NO_LEADER;
	if (count_connections(engine) >= retry->connections + RECONNECTS_MIN)
		return ENGINE_STUCK_CONNECTION;
	if (retry->rejection == KV_ANSWER_DISK_FULL)
		return ENGINE_STUCK_DISK_FULL;
	if (retry->rejection == KV_ANSWER_BUSY || retry->rejection == KV_ANSWER_NOT_READY)
		return ENGINE_STUCK_BUSY;
	return members->leader != MEMBERS_NONE ? ENGINE_STUCK_SLOW : ENGINE_STUCK_NO_LEADER;
}

static void describe(struct engine *engine, const struct request *request, const struct retry_state *retry)
{
	static const char *const kinds[] = {[REQUEST_WRITE] = "writes", [REQUEST_READ] = "reads", [REQUEST_STALE] = "stale reads"};
	static const char *const causes[] = {
		[ENGINE_STUCK_NO_LEADER] = "the bridge has no leader: ",
		[ENGINE_STUCK_CONNECTION] =
			"its connections to the members keep closing; see the leader's journal, and check the network and its MTU",
		[ENGINE_STUCK_DISK_FULL] = "the leader's disk is full; free space there",
		[ENGINE_STUCK_BUSY] = "the leader rejects them as busy; reduce the load, or see 'raftctl health' for slow members",
		[ENGINE_STUCK_SLOW] = ("the leader does not reply in time. If the link or the members' disks are slow, raise "
				       "request_timeout_ms. Otherwise, check whether large packets get lost on the way (MTU)"),
	};
	struct stuck *stuck = &engine->stuck;
	char members[MEMBERS_TEXT_MAX] = "";
	if (stuck->cause == ENGINE_STUCK_NO_LEADER)
		members_explain(engine, members);
	(void)snprintf(stuck->text, sizeof stuck->text, "%s have failed for %" PRIu64 " s, because %s%s", kinds[request->kind],
		       (engine->now_ms - retry->failing_since_ms) / 1000, engine_explain_level(engine, causes[stuck->cause]), members);
}

void stuck_record_failure(struct engine *engine, const struct request *request, struct retry_state *retry)
{
	struct stuck *stuck = &engine->stuck;
	if (!is_failing(engine, retry)) {
		retry->failing_since_ms = engine->now_ms;
		retry->connections = count_connections(engine);
	}
	bool is_repeated = retry->failed_ms == engine->now_ms;
	retry->failed_ms = engine->now_ms;
	if (is_repeated || request->kind > REQUEST_STALE || engine->now_ms < retry->failing_since_ms + STUCK_MS)
		return;
	stuck->retry = retry;
	stuck->cause = find_cause(engine, retry);
	describe(engine, request, retry);
	/* members.c has already logged the lack of a leader. */
	if (!stuck->is_logged && !engine->members.leaderless_logged) {
		engine_log(engine, (struct engine_log_entry){.level = LOG_WARNING, .event = "bridge-stuck"}, "%s", stuck->text);
		stuck->is_logged = true;
	}
}

void stuck_tick(struct engine *engine)
{
	struct stuck *stuck = &engine->stuck;
	if (stuck->lacked_leader && !engine->members.leaderless_logged)
		stuck->outage_end_ms = engine->now_ms;
	stuck->lacked_leader = engine->members.leaderless_logged;
	if (stuck->cause == ENGINE_STUCK_NOT || is_failing(engine, stuck->retry))
		return;
	if (stuck->is_logged)
		engine_log(engine, (struct engine_log_entry){.level = LOG_NOTICE, .event = "bridge-recovered"},
			   "the bridge is no longer stuck");
	stuck->cause = ENGINE_STUCK_NOT;
	stuck->is_logged = false;
}
