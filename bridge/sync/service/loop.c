/*
 * The loop of `raftctl sync` as a service. It compares states, and never replays events, so it can be killed at any point. Each iteration
 * takes these steps one after another, so the files never change during a check or a reload:
 *
 * 1. read_state waits for a tick, or for the next "state", which is the whole content of the prefix at one revision.
 * 2. update_files stages a state that differs from the files, runs the check, and switches to the staged files. With --rolling, it replaces
 *    existing files only if it has a permit, which only step 3 can give it. Every few seconds it also looks for local edits of the files,
 *    which it treats like a change.
 * 3. poll_unit_and_turn asks systemd about the unit, every few seconds or, during a change, after each tick. With --rolling, it may also
 *    take or give back the "turn", which is the lock that lets one host at a time try a change (rollout.h). If the rules then permit a
 *    switch, poll_rollout repeats steps 1 and 2 with that permit, and so replaces the files.
 * 4. become_ready tells systemd that the files exist. It does that once, and no reload precedes it.
 * 5. reload makes the service load the files, and report publishes the status.
 *
 * A change thus goes through these states. A newer change replaces it, unless turn.h lets its trial finish first.
 *
 *     read        server.state differs from server.files. It stays here while the check fails.
 *     staged      stage.has_change is set. The change waits for a permit.
 *     switched    The files are current, and service.needs_reload is set.
 *     on trial    The service has loaded the files, but its verdict is not steady yet (verdict.h). A host with the turn keeps it. If it is
 *                 the first host to try this state, it afterwards stores the state's hash as the "pass", which says that the state works.
 *
 * The loop leaves the service to server.care, which observes the unit, and reloads, restarts or starts it (care.h). Before a switch or a
 * reload disturbs a running service, that code stores a "debt" on disk: the record that sync must get the service running again, even if
 * sync is killed meanwhile (debt.h). The debt normally ends when the service is steady, or when somebody stops it.
 *
 * Reading, updating, reloading and taking turns fail independently. Each has a struct sync_step with its problem and its backoff.
 */
#include "bridge/sync/service/loop.h"

#include "bridge/sync/service/rollout.h"
#include "bridge/sync/service/server.h"
#include "bridge/sync/service/status.h"
#include "common/base/assert.h"
#include "common/service/service.h"

#include <syslog.h>

#define SILENCE_MS 10000U /* A bridge that reaches a quorum confirms a watch every five seconds. */
#define BACKOFF_MAX_MS 60000U
#define EDIT_CHECK_MS 10000U
#define REPAIRS_MAX 3U /* A service that rewrites its own files would otherwise be restarted for ever. */
#define IDLE_POLL_MS 5000U
#define BUSY_POLL_MS (SYNC_TICK_MS / 2) /* Sync then polls after every tick, even if that ends a little early. */

static uint64_t now_ms(const struct sync_server *server)
{
	return sync_port_now_ms(server->port);
}

static void keep_files(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
		       uint64_t backoff_max_ms)
{
	if (sync_server_record_failure(server, step, problem, backoff_max_ms))
		service_log(LOG_WARNING, "sync-kept", "%s: %s", sync_describe_files(server), problem->text);
}

static void report(struct sync_server *server)
{
	struct sync_problem status;
	const bool is_up_to_date = sync_describe(server, &status);
	sync_port_report(server->port, &status, is_up_to_date, server->has_state ? &server->state : NULL);
}

/* The state -------------------------------------------------------------------------------------------- */

/* Returns true if a state has arrived. */
static bool read_state(struct sync_server *server)
{
	struct sync_problem problem;
	if (now_ms(server) < server->read.retry_ms) {
		sync_port_pause(server->port);
		return false;
	}
	int code = sync_port_wait_for_state(server->port, &server->state, &problem);
	if (code == CTL_OK) {
		if (sync_step_has_failed(&server->read))
			service_log(LOG_NOTICE, "sync-resumed", "the keys can be read again");
		server->read = (struct sync_step){0};
		server->has_state = true;
		server->confirmed_ms = now_ms(server);
	} else if (code != CTL_TIMEOUT) {
		/* It costs the cluster much to find out that a prefix is still too large. */
		keep_files(server, &server->read, &problem, code == CTL_NEGATIVE ? BACKOFF_MAX_MS : SYNC_TICK_MS);
	} else if (!sync_step_has_failed(&server->read) && now_ms(server) >= server->confirmed_ms + SILENCE_MS) {
		keep_files(server, &server->read, &(struct sync_problem){"the bridge hangs or reaches no quorum"}, 0);
	}
	return code == CTL_OK;
}

/* Another host may have failed with the waiting state, and got its correction, in the meantime. */
static bool read_state_again(struct sync_server *server)
{
	sync_port_read_again(server->port);
	while (!read_state(server))
		if (sync_step_has_failed(&server->read))
			return false;
	return true;
}

/* The unit --------------------------------------------------------------------------------------------- */

/* A reload command can exit with 0 although the service has failed or is stopped. For a unit, the journal therefore gets sync's status
 * instead of a claim that the reload has succeeded. */
static void log_end_of_retries(const struct sync_server *server)
{
	struct sync_problem status;
	if (server->settings->unit == NULL) {
		service_log(LOG_NOTICE, "sync-resumed", "the reload has succeeded");
		return;
	}
	(void)sync_describe(server, &status);
	service_log(LOG_NOTICE, "sync-resumed", "the reload is no longer retried: %s", status.text);
}

/* The reload waits for the end of a stop, because only then does the verdict say whether the service needs a start. */
static bool must_postpone_reload(const struct sync_care *care)
{
	const struct sync_unit *unit = &care->service.unit;
	const bool is_stopping = unit->state == SYNC_UNIT_STOPPING || (unit->state == SYNC_UNIT_ACTIVE && unit->has_job);
	return (care->service.verdict != SYNC_UNKNOWN && is_stopping) || (sync_care_is_detached(care) && care->settings->command == NULL);
}

/* Only the first attempt for a state is paced, because the retries have their own backoff. */
static void reload(struct sync_server *server)
{
	const struct sync_unit *unit = &server->care.service.unit;
	const bool is_first = !sync_step_has_failed(&server->reload);
	struct sync_problem problem;
	raft_assert(server->is_ready && server->care.service.needs_reload);
	server->is_paced = is_first && !sync_pace_allows(&server->pace, now_ms(server));
	if (server->is_paced) {
		service_log_lasting(LOG_WARNING, "sync-paced", &(struct service_fields){0},
				    "pacing the restarts of %s, because the keys change too often", server->settings->unit);
		return;
	}
	report(server);
	sync_server_observe(server);
	if (must_postpone_reload(&server->care))
		return;
	const struct sync_invocation before = unit->invocation;
	if (sync_care_reload(&server->care, &problem) == CTL_OK)
		server->reload = (struct sync_step){0};
	else if (sync_server_record_failure(server, &server->reload, &problem, BACKOFF_MAX_MS))
		service_log(LOG_WARNING, "sync-reload-failed", "the reload will be tried again: %s", problem.text);
	sync_server_observe(server);
	if (is_first && unit->state != SYNC_UNIT_JOB && strcmp(unit->invocation.id, before.id) != 0)
		sync_pace_record_restart(&server->pace, now_ms(server));
	if (!is_first && !sync_step_has_failed(&server->reload))
		log_end_of_retries(server);
}

static void become_ready(struct sync_server *server)
{
	const struct sync_service *service = &server->care.service;
	bool has_decided = server->has_state && !server->stage.awaits_deletion;
	bool has_waited = now_ms(server) >= server->confirmed_ms + server->settings->bridge.timeout_ms;
	if (!(has_decided || has_waited) || !sync_port_has_files(server->port))
		return;
	/* A unit that only waits for this notification would otherwise start twice. */
	if (service->needs_reload && server->settings->command == NULL) {
		sync_server_observe(server);
		if (service->verdict != SYNC_UNKNOWN && service->unit.state == SYNC_UNIT_QUEUED)
			sync_care_finish_reload(&server->care);
	}
	report(server);
	raft_assert(!server->is_ready);
	sync_port_notify_ready(server->port);
	server->is_ready = true;
}

/* The files -------------------------------------------------------------------------------------------- */

/* Returns true if the staged files may become current now. A check can take long, so the unit is observed again before any switch. */
static bool confirm_switch(struct sync_server *server, enum sync_permit permit)
{
	const bool needs_permit = server->settings->is_rolling && sync_port_has_files(server->port);
	if (needs_permit)
		return sync_rollout_confirm_switch(server, permit);
	sync_server_observe(server);
	return true;
}

/* Returns true if the files must be replaced although the keys have not changed. */
static bool needs_repair(struct sync_server *server)
{
	struct sync_edits *edits = &server->edits;
	const bool is_delivered = !server->state.has_changed && !server->stage.has_change && !server->stage.awaits_deletion;
	if (!sync_port_has_files(server->port))
		return true;
	if (!is_delivered || now_ms(server) < edits->checked_ms + EDIT_CHECK_MS)
		return false;
	if (edits->repaired_hash != server->state.hash)
		*edits = (struct sync_edits){.repaired_hash = server->state.hash};
	const bool is_edited = sync_port_has_edited_files(server->port);
	edits->checked_ms = now_ms(server);
	edits->are_kept = is_edited && edits->n_repairs == REPAIRS_MAX;
	if (!is_edited || edits->are_kept)
		return false;
	edits->n_repairs++;
	server->files = (struct sync_state){0}; /* A trial with edited files says nothing about the state, so it must not store a pass. */
	service_log(LOG_WARNING, "sync-edited", "the files were edited on this host; replacing them with the keys");
	return true;
}

static void update_files(struct sync_server *server, enum sync_permit permit)
{
	struct sync_stage *stage = &server->stage;
	const bool had_failed = sync_step_has_failed(&server->update);
	const bool is_due = had_failed ? now_ms(server) >= server->update.retry_ms : needs_repair(server);
	struct sync_problem problem;
	raft_assert(server->has_state);
	raft_assert(permit == SYNC_PERMIT_NONE || server->settings->is_rolling);
	raft_assert(permit != SYNC_PERMIT_WITH_TURN || server->care.service.has_turn);
	if (!server->state.has_changed && !is_due && !stage->awaits_deletion)
		return;
	const bool will_switch = !server->settings->is_rolling || permit != SYNC_PERMIT_NONE;
	server->edits.are_kept = false;
	int code = sync_port_stage(server->port, will_switch, stage, &problem);
	const bool switches = stage->has_change && confirm_switch(server, permit);
	if (switches) {
		stage->has_change = false;
		server->reload = (struct sync_step){0};
		server->files = (struct sync_state){0};
		code = sync_care_switch(&server->care, &problem);
	}
	if (code != CTL_OK) {
		keep_files(server, &server->update, &problem, BACKOFF_MAX_MS);
		return;
	}
	server->update = (struct sync_step){0};
	if (stage->has_change || stage->awaits_deletion)
		return;
	if (had_failed && !switches)
		service_log(LOG_NOTICE, "sync-resumed", "the keys equal the files again");
	server->files = server->state;
}

/* Polling ---------------------------------------------------------------------------------------------- */

static void poll_rollout(struct sync_server *server)
{
	const enum sync_permit permit = sync_rollout_begin_poll(server);
	if (permit != SYNC_PERMIT_NONE && read_state_again(server))
		update_files(server, sync_rollout_recheck_permit(server, permit));
	sync_rollout_end_poll(server);
}

static void poll_unit_and_turn(struct sync_server *server)
{
	const bool is_state_current = server->has_state && !sync_step_has_failed(&server->read);
	server->polled_ms = now_ms(server);
	if (server->settings->is_rolling && is_state_current)
		poll_rollout(server);
	else
		sync_server_observe(server);
}

/* A unit that is down changes only when somebody acts, so it needs no close watch. */
static bool is_busy(const struct sync_server *server)
{
	const struct sync_service *service = &server->care.service;
	const bool is_unsteady = service->verdict == SYNC_UNSETTLED || service->verdict == SYNC_FAILING;
	const bool is_on_trial = is_unsteady && service->unit.state != SYNC_UNIT_DOWN;
	return is_on_trial || service->has_turn || server->stage.has_change || sync_care_is_detached(&server->care);
}

static bool is_poll_due(const struct sync_server *server)
{
	return now_ms(server) >= server->polled_ms + (is_busy(server) ? BUSY_POLL_MS : IDLE_POLL_MS);
}

/* The loop --------------------------------------------------------------------------------------------- */

static void take_steps(struct sync_server *server)
{
	const bool had_state = server->has_state;
	const bool has_new_state = read_state(server);
	if (has_new_state)
		update_files(server, SYNC_PERMIT_NONE);
	const bool is_first_state = has_new_state && !had_state;
	if (server->settings->unit != NULL && (is_first_state || is_poll_due(server)))
		poll_unit_and_turn(server);
	/* Readiness comes first, because systemd delays the reload of a unit that is ordered after this one until then. */
	if (!server->is_ready)
		become_ready(server);
	if (server->is_ready && server->care.service.needs_reload && now_ms(server) >= server->reload.retry_ms)
		reload(server);
	report(server);
	if (has_new_state)
		sync_port_prune(server->port);
}

void sync_loop(struct sync_port *port, const struct sync_settings *settings)
{
	struct sync_server server = {.port = port, .settings = settings, .confirmed_ms = sync_port_now_ms(port)};
	sync_care_init(&server.care, port, settings);
	report(&server);
	for (;;)
		take_steps(&server);
}
