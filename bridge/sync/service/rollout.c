/* Takes and releases the turn of --rolling, and maintains the pass. */
#include "bridge/sync/service/rollout.h"

#include "bridge/sync/layout.h"
#include "bridge/sync/service/server.h"
#include "common/base/assert.h"
#include "common/service/service.h"

#include <syslog.h>

/* Records the result of a request for the turn or the pass. Returns true if the request has succeeded. */
static bool record_result(struct sync_server *server, int code, const struct sync_problem *problem)
{
	if (code == CTL_OK)
		return true;
	server->rollout.has_failure = true;
	if (sync_server_record_failure(server, &server->roll, problem, 0))
		service_log(LOG_WARNING, "sync-turn-failed", "%s", problem->text);
	return false;
}

/* The pass --------------------------------------------------------------------------------------------- */

bool sync_rollout_has_passed(const struct sync_server *server, const struct sync_state *state)
{
	const struct sync_pass *pass = &server->rollout.pass;
	const bool counts = pass->revision != 0 && !sync_key_is_restored(pass->revision, server->state.revision);
	return counts && state->revision != 0 && pass->hash == state->hash;
}

/* Deletes the record of another state's successful trial. If that state is ever restored, it may no longer work, and needs a new trial. */
static bool end_other_pass(struct sync_server *server)
{
	struct sync_pass *pass = &server->rollout.pass;
	struct sync_problem problem;
	int code = sync_port_read_pass(server->port, pass, &problem);
	if (code == CTL_OK && pass->revision != 0 && pass->hash != server->state.hash) {
		code = sync_port_delete_pass(server->port, pass, &problem);
		*pass = (struct sync_pass){0};
	}
	return record_result(server, code, &problem);
}

/* The turn --------------------------------------------------------------------------------------------- */

static void record_holder(struct sync_server *server)
{
	const enum sync_holder holder = server->rollout.turn_key.holder;
	if (holder != SYNC_HOLDER_UNKNOWN)
		server->care.service.has_turn = holder == SYNC_HOLDER_SELF;
}

/* Reads who holds the rollout lock. If this host holds it or could switch without it, this also reads which state has passed its trial.
 * Returns false if a request has failed. */
static bool read_turn(struct sync_server *server)
{
	struct sync_rollout *rollout = &server->rollout;
	struct sync_service *service = &server->care.service;
	struct sync_problem problem;
	int code = sync_port_read_turn(server->port, &rollout->turn_key, &problem);
	record_holder(server);
	rollout->pass = (struct sync_pass){0};
	const bool may_switch_without_turn = server->stage.has_change && service->verdict != SYNC_STEADY;
	if (code == CTL_OK && (service->has_turn || may_switch_without_turn))
		code = sync_port_read_pass(server->port, &rollout->pass, &problem);
	service->is_canary = !sync_rollout_has_passed(server, &server->files);
	return record_result(server, code, &problem);
}

/* Tries to acquire the rollout lock, and returns true if this host holds it afterwards. */
static bool claim_turn(struct sync_server *server)
{
	struct sync_turn_view *turn_key = &server->rollout.turn_key;
	const bool had_turn = turn_key->holder == SYNC_HOLDER_SELF;
	struct sync_problem problem;
	(void)record_result(server, sync_port_claim_turn(server->port, turn_key, &problem), &problem);
	record_holder(server);
	if (turn_key->holder != SYNC_HOLDER_SELF)
		return false;
	if (!had_turn)
		service_log(LOG_INFO, "sync-turn", "this host has taken the turn");
	return true;
}

static void give_back_turn(struct sync_server *server)
{
	struct sync_turn_view *turn_key = &server->rollout.turn_key;
	const bool files_are_current = server->files.revision != 0 && server->files.hash == server->state.hash;
	const struct sync_state *passed = server->care.service.is_canary && files_are_current ? &server->files : NULL;
	struct sync_problem problem;
	raft_assert(turn_key->holder == SYNC_HOLDER_SELF);
	(void)record_result(server, sync_port_give_back_turn(server->port, turn_key, passed, &problem), &problem);
	record_holder(server);
	if (turn_key->holder != SYNC_HOLDER_NONE)
		return;
	service_log(LOG_INFO, "sync-turn", "this host has given the turn back");
	sync_server_observe(server);
}

/* Reading the lock from the store can take long, so the unit's state is read afterwards, and is current when the decision is made. */
static enum sync_turn_action decide(struct sync_server *server)
{
	struct sync_rollout *rollout = &server->rollout;
	const bool knows_turn = read_turn(server);
	sync_server_observe(server);
	const struct sync_turn_facts facts = {.now_ms = sync_port_now_ms(server->port),
					      .holder = knows_turn ? rollout->turn_key.holder : SYNC_HOLDER_UNKNOWN,
					      .has_change = server->stage.has_change && !sync_care_is_detached(&server->care),
					      .change_hash = server->state.hash,
					      .has_passed = sync_rollout_has_passed(server, &server->state),
					      .service = &server->care.service};
	rollout->decided_hash = server->state.hash;
	return sync_turn_decide(&rollout->turn, &facts);
}

/* A poll ----------------------------------------------------------------------------------------------- */

enum sync_permit sync_rollout_begin_poll(struct sync_server *server)
{
	raft_assert(server->settings->is_rolling && server->has_state);
	server->rollout.has_failure = false;
	switch (decide(server)) {
	case SYNC_TURN_CLAIM:
		return claim_turn(server) ? SYNC_PERMIT_WITH_TURN : SYNC_PERMIT_NONE;
	case SYNC_TURN_SWITCH:
		return SYNC_PERMIT_WITHOUT_TURN;
	case SYNC_TURN_GIVE_BACK:
		give_back_turn(server);
		break;
	case SYNC_TURN_WAIT:
		break;
	}
	return SYNC_PERMIT_NONE;
}

enum sync_permit sync_rollout_recheck_permit(const struct sync_server *server, enum sync_permit permit)
{
	const struct sync_rollout *rollout = &server->rollout;
	const bool is_as_new_as_claim = server->state.revision >= rollout->turn_key.revision;
	const bool is_decided_state = server->state.hash == rollout->decided_hash;
	const bool covers_state = permit == SYNC_PERMIT_WITH_TURN ? is_as_new_as_claim : is_decided_state;
	return covers_state ? permit : SYNC_PERMIT_NONE;
}

/* The --check command can take long, so the unit's state is read again. A service that has started meanwhile needs the rollout lock. */
bool sync_rollout_confirm_switch(struct sync_server *server, enum sync_permit permit)
{
	const struct sync_service *service = &server->care.service;
	const enum sync_verdict decided_verdict = service->verdict;
	if (permit == SYNC_PERMIT_NONE || !end_other_pass(server))
		return false;
	sync_server_observe(server);
	return permit == SYNC_PERMIT_WITH_TURN || service->verdict == decided_verdict;
}

void sync_rollout_end_poll(struct sync_server *server)
{
	if (!server->rollout.has_failure)
		server->roll = (struct sync_step){0};
}
