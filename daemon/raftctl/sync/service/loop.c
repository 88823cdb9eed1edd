/*
 * The loop of `raftctl sync` as a service. It retries the steps that have failed, and reports to systemd, the journal and the store. The
 * steps run one after another, so the files never change during a check or a reload.
 */
#include "daemon/raftctl/sync/service/loop.h"

#include "common/base/minmax.h"
#include "common/service/service.h"
#include "daemon/raftctl/sync/service/reload.h"
#include "daemon/raftctl/sync/service/server.h"
#include "daemon/raftctl/sync/service/status.h"

#include <syslog.h>

#define SILENCE_MS 10000U /* A bridge that reaches a quorum confirms a watch every five seconds. */
#define BACKOFF_MAX_MS 60000U
#define IDLE_LOOK_MS 5000U
#define BUSY_LOOK_MS (SYNC_TICK_MS / 2) /* Sync then looks after every tick, even if that ends a little early. */

static uint64_t now_ms(const struct sync_server *server)
{
	return sync_port_now_ms(server->port);
}

/* Schedules the retry. Returns true if the problem differs from that of the last attempt. */
static bool record_failure(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
			   uint64_t backoff_max_ms)
{
	bool is_new = strcmp(step->problem.text, problem->text) != 0;
	step->problem = *problem;
	step->backoff_ms = min_u64(max_u64(2 * step->backoff_ms, SYNC_TICK_MS), backoff_max_ms);
	step->retry_ms = now_ms(server) + step->backoff_ms;
	return is_new;
}

static void keep_files(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
		       uint64_t backoff_max_ms)
{
	if (record_failure(server, step, problem, backoff_max_ms))
		service_log(LOG_WARNING, "sync-kept", "%s: %s", sync_describe_files(server), problem->text);
}

static void report(struct sync_server *server)
{
	struct sync_problem status;
	const bool is_up_to_date = sync_describe(server, &status);
	sync_port_report(server->port, &status, is_up_to_date, server->has_state ? &server->state : NULL);
}

/* The files -------------------------------------------------------------------------------------------- */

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

static int switch_files(struct sync_server *server, struct sync_problem *problem)
{
	bool has_switched = false;
	int code = sync_port_switch(server->port, &has_switched, problem);
	server->stage.has_change = false;
	if (has_switched) {
		server->reload = (struct sync_step){0};
		server->needs_reload = sync_has_reload(server->settings);
	}
	return code;
}

static void update_files(struct sync_server *server, bool may_switch)
{
	struct sync_stage *stage = &server->stage;
	const bool had_failed = sync_step_has_failed(&server->update);
	const bool is_due = had_failed ? now_ms(server) >= server->update.retry_ms : !sync_port_has_files(server->port);
	struct sync_problem problem;
	if (!server->state.has_changed && !is_due && !stage->awaits_deletion)
		return;
	int code = sync_port_stage(server->port, may_switch, stage, &problem);
	const bool switches = stage->has_change && (may_switch || !sync_port_has_files(server->port));
	if (switches)
		code = switch_files(server, &problem);
	if (code != CTL_OK) {
		keep_files(server, &server->update, &problem, BACKOFF_MAX_MS);
		return;
	}
	server->update = (struct sync_step){0};
	if (stage->has_change || stage->awaits_deletion)
		return;
	if (had_failed && !switches)
		service_log(LOG_NOTICE, "sync-resumed", "the keys equal the files again");
	server->revision = server->state.revision;
}

/* The unit --------------------------------------------------------------------------------------------- */

static struct sync_unit read_unit(const struct sync_server *server)
{
	struct sync_unit unit = {.state = SYNC_UNIT_UNKNOWN};
	struct sync_problem ignored; /* The status reports an unknown state. */
	if (server->settings->unit != NULL)
		(void)sync_read_unit(server->port, server->settings->unit, &unit, &ignored);
	return unit;
}

static void observe(struct sync_server *server, struct sync_unit unit)
{
	sync_trial_observe(&server->trial, unit, now_ms(server));
	/* systemd does not remember such an exit as a failure, so the file start-pending records it for a restarted sync. While a reload is
	 * pending, only sync_reload changes the mark. */
	const bool is_blamed = unit.has_exited && server->trial.unit.state == SYNC_UNIT_FAILED;
	if (!server->needs_reload && unit.state != SYNC_UNIT_UNKNOWN && is_blamed != sync_port_needs_start(server->port))
		sync_port_set_needs_start(server->port, is_blamed);
	if (sync_trial_is_failing(&server->trial) && !server->has_logged_failure) {
		service_log(LOG_WARNING, "sync-unit-failed", "%s has failed", server->settings->unit);
		server->has_logged_failure = true;
	}
	server->has_logged_failure &= !server->trial.is_steady;
}

static void finish_reload(struct sync_server *server)
{
	sync_port_record_reload(server->port);
	server->reload = (struct sync_step){0};
	server->needs_reload = false;
}

static void run_reload(struct sync_server *server)
{
	struct sync_problem problem;
	if (sync_reload(server->port, server->settings, sync_trial_blames_exit(&server->trial), &problem) != CTL_OK) {
		if (record_failure(server, &server->reload, &problem, BACKOFF_MAX_MS))
			service_log(LOG_WARNING, "sync-reload-failed", "the reload will be tried again: %s", problem.text);
		return;
	}
	finish_reload(server);
}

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

static void observe_reload(struct sync_server *server, const struct sync_unit *before, bool is_first)
{
	const struct sync_unit after = read_unit(server);
	const bool has_started = after.invocation.id[0] != '\0' && strcmp(after.invocation.id, before->invocation.id) != 0;
	if (has_started && is_first && after.state != SYNC_UNIT_JOB)
		sync_pace_record_restart(&server->pace, now_ms(server));
	if (has_started || before->state != SYNC_UNIT_STOPPED)
		sync_trial_open(&server->trial);
	observe(server, after);
}

/* Only the first attempt for a state is paced, because the retries have their own backoff. */
static void reload(struct sync_server *server)
{
	const bool is_first = !sync_step_has_failed(&server->reload);
	server->is_paced = is_first && !sync_pace_allows(&server->pace, now_ms(server));
	if (server->is_paced) {
		service_log_lasting(LOG_WARNING, "sync-paced", &(struct service_fields){0},
				    "pacing the restarts of %s, because the keys change too often", server->settings->unit);
		return;
	}
	const struct sync_unit before = read_unit(server);
	if (before.state == SYNC_UNIT_STOPPING)
		return; /* Only its end tells whether the unit has failed, and needs a start. */
	report(server);
	run_reload(server);
	if (server->settings->unit != NULL)
		observe_reload(server, &before, is_first);
	if (!is_first && !server->needs_reload)
		log_end_of_retries(server);
}

static void become_ready(struct sync_server *server)
{
	bool has_decided = server->has_state && !server->stage.awaits_deletion;
	bool has_waited = now_ms(server) >= server->confirmed_ms + server->settings->options->timeout_ms;
	if (!(has_decided || has_waited) || !sync_port_has_files(server->port))
		return;
	/* A unit that only waits for this notification would otherwise start twice. */
	if (server->needs_reload && server->settings->command == NULL && !sync_port_needs_start(server->port)) {
		const struct sync_unit unit = read_unit(server);
		if (unit.state == SYNC_UNIT_QUEUED) {
			finish_reload(server);
			sync_trial_open(&server->trial);
			observe(server, unit);
		}
	}
	report(server);
	sync_port_notify_ready(server->port);
	server->is_ready = true;
}

/* The turn --------------------------------------------------------------------------------------------- */

/* Another host may have failed with the waiting state, and got its correction, in the meantime. */
static bool read_state_again(struct sync_server *server)
{
	sync_port_read_again(server->port);
	while (!read_state(server))
		if (sync_step_has_failed(&server->read))
			return false;
	return true;
}

static int claim_and_switch(struct sync_server *server, struct sync_problem *problem)
{
	struct sync_turn_view *key = &server->turn_key;
	const bool had_turn = key->holder == SYNC_HOLDER_SELF;
	int code = sync_port_claim_turn(server->port, key, problem);
	if (key->holder != SYNC_HOLDER_SELF)
		return code;
	if (!had_turn)
		service_log(LOG_INFO, "sync-turn", "this host has taken the turn");
	if (read_state_again(server))
		update_files(server, server->state.revision >= key->revision);
	return CTL_OK;
}

static int follow_rules(struct sync_server *server, struct sync_problem *problem)
{
	const struct sync_turn_facts facts = {.now_ms = now_ms(server),
					      .holder = server->turn_key.holder,
					      .has_change = server->stage.has_change,
					      .change_hash = server->state.hash,
					      .needs_reload = server->needs_reload,
					      .trial = &server->trial};
	int code = CTL_OK;
	switch (sync_turn_decide(&server->turn, &facts)) {
	case SYNC_TURN_WAIT:
		break;
	case SYNC_TURN_CLAIM:
		return claim_and_switch(server, problem);
	case SYNC_TURN_SWITCH:
		if (read_state_again(server))
			update_files(server, server->state.hash == facts.change_hash);
		break;
	case SYNC_TURN_GIVE_BACK:
		code = sync_port_give_back_turn(server->port, &server->turn_key, problem);
		if (server->turn_key.holder == SYNC_HOLDER_NONE)
			service_log(LOG_INFO, "sync-turn", "this host has given the turn back");
		break;
	}
	return code;
}

/* The unit is observed after the turn was read, because that can take long, and a decision needs its present state. */
static void roll(struct sync_server *server)
{
	struct sync_problem problem;
	int code = sync_port_read_turn(server->port, &server->turn_key, &problem);
	server->trial.is_open |= server->turn_key.holder == SYNC_HOLDER_SELF; /* The trial may be that of an earlier process. */
	observe(server, read_unit(server));
	if (code == CTL_OK)
		code = follow_rules(server, &problem);
	if (code == CTL_OK)
		server->roll = (struct sync_step){0};
	else if (record_failure(server, &server->roll, &problem, 0))
		service_log(LOG_WARNING, "sync-turn-failed", "%s", problem.text);
}

static void look(struct sync_server *server, bool is_urgent)
{
	const bool is_busy = server->trial.is_open || server->trial.was_interrupted || server->stage.has_change ||
			     server->turn_key.holder == SYNC_HOLDER_SELF;
	if (!is_urgent && now_ms(server) < server->looked_ms + (is_busy ? BUSY_LOOK_MS : IDLE_LOOK_MS))
		return;
	server->looked_ms = now_ms(server);
	if (server->settings->is_rolling && server->has_state && !sync_step_has_failed(&server->read))
		roll(server);
	else
		observe(server, read_unit(server));
}

/* The loop --------------------------------------------------------------------------------------------- */

static void take_steps(struct sync_server *server)
{
	const bool had_state = server->has_state;
	const bool has_new_state = read_state(server);
	if (has_new_state)
		update_files(server, !server->settings->is_rolling);
	if (server->settings->unit != NULL)
		look(server, has_new_state && !had_state);
	/* Readiness comes first, because systemd delays the reload of a unit that is ordered after this one until then. */
	if (!server->is_ready)
		become_ready(server);
	if (server->is_ready && server->needs_reload && now_ms(server) >= server->reload.retry_ms)
		reload(server);
	report(server);
	if (has_new_state)
		sync_port_prune(server->port);
}

void sync_loop(struct sync_port *port, const struct sync_settings *settings)
{
	struct sync_server server = {.port = port, .settings = settings, .confirmed_ms = sync_port_now_ms(port)};
	server.needs_reload = sync_port_needs_reload(port);
	server.trial.is_open = sync_port_needs_start(port);
	report(&server);
	for (;;)
		take_steps(&server);
}
