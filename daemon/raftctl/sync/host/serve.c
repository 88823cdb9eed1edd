/*
 * Runs `raftctl sync` as a service: retries the steps that have failed, and reports to systemd, the journal and the store. The steps run
 * one after another, so the files never change during a check or a reload.
 */
#include "daemon/raftctl/sync/host/sync.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "daemon/raftctl/sync/hooks.h"
#include "daemon/raftctl/sync/host/server.h"
#include "daemon/raftctl/sync/host/reload.h"
#include "daemon/raftctl/sync/host/status.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <syslog.h>
#include <unistd.h>

#define SILENCE_MS 10000U /* A bridge that reaches a quorum confirms a watch every five seconds. */
#define BACKOFF_MAX_MS 60000U
#define IDLE_LOOK_MS 5000U
#define BUSY_LOOK_MS (SYNC_TICK_MS / 2) /* Sync then looks after every tick, even if that ends a little early. */

static uint64_t now_ms(void)
{
	return clock_ms(CLOCK_MONOTONIC);
}

/* Schedules the retry. Returns true if the problem differs from that of the last attempt. */
static bool record_failure(struct sync_step *step, const struct sync_problem *problem, uint64_t backoff_max_ms)
{
	bool is_new = strcmp(step->problem.text, problem->text) != 0;
	step->problem = *problem;
	step->backoff_ms = min_u64(max_u64(2 * step->backoff_ms, SYNC_TICK_MS), backoff_max_ms);
	step->retry_ms = now_ms() + step->backoff_ms;
	return is_new;
}

static void keep_files(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
		       uint64_t backoff_max_ms)
{
	if (record_failure(step, problem, backoff_max_ms))
		service_log(LOG_WARNING, "sync-kept", "%s: %s", sync_describe_files(server), problem->text);
}

static void report(struct sync_server *server)
{
	const struct sync_settings *settings = server->settings;
	struct sync_record record = {.hash = server->hash};
	record.is_up_to_date = sync_describe(server, &record.status);
	service_notify_status("%s", record.status.text);
	if (!server->keeps_record || !server->has_state)
		return;
	(void)snprintf(record.prefix, sizeof record.prefix, "%s", settings->prefix);
	sync_reporter_update(&server->reporter, &record, server->mirror.watch.revision);
}

/* The files -------------------------------------------------------------------------------------------- */

/* Returns true if a state has arrived. */
static bool read_state(struct sync_server *server)
{
	struct sync_problem problem;
	if (now_ms() < server->read.retry_ms) {
		(void)poll(NULL, 0, SYNC_TICK_MS);
		return false;
	}
	int code = sync_mirror_wait(&server->mirror, &problem);
	if (code == CTL_OK) {
		if (sync_step_has_failed(&server->read))
			service_log(LOG_NOTICE, "sync-resumed", "the keys can be read again");
		server->read = (struct sync_step){0};
		server->has_state = true;
		server->hash = server->mirror.watch.keys.hash;
		server->confirmed_ms = now_ms();
	} else if (code != CTL_TIMEOUT) {
		/* It costs the cluster much to find out that a prefix is still too large. */
		keep_files(server, &server->read, &problem, code == CTL_NEGATIVE ? BACKOFF_MAX_MS : SYNC_TICK_MS);
	} else if (!sync_step_has_failed(&server->read) && now_ms() >= server->confirmed_ms + SILENCE_MS) {
		keep_files(server, &server->read, &(struct sync_problem){"the bridge hangs or reaches no quorum"}, 0);
	}
	return code == CTL_OK;
}

static void log_switch(const struct sync_server *server)
{
	const struct sync_mirror *mirror = &server->mirror;
	service_log(LOG_INFO, "sync-updated", "updated %s/" SYNC_CURRENT " to revision %" PRIu64, mirror->directory.place.path.text,
		    mirror->watch.revision);
	if (mirror->check_is_blind)
		service_log(LOG_WARNING, "sync-blind-check", "the check has opened none of the new files. %s",
			    sync_blind_check_advice(server->settings));
}

static void update_files(struct sync_server *server, bool may_switch)
{
	struct sync_mirror *mirror = &server->mirror;
	const uint64_t n_switches = mirror->n_switches;
	const bool had_failed = sync_step_has_failed(&server->update);
	bool is_due = had_failed ? now_ms() >= server->update.retry_ms : !sync_directory_has_files(&mirror->directory);
	struct sync_problem problem;
	if (!mirror->watch.keys.changed && !is_due && !sync_mirror_is_waiting(mirror))
		return;
	int code = sync_mirror_update(mirror, may_switch, &problem);
	bool has_switched = mirror->n_switches != n_switches;
	if (has_switched) {
		log_switch(server);
		server->reload = (struct sync_step){0};
		server->needs_reload = sync_has_reload(server->settings);
	}
	if (code != CTL_OK) {
		keep_files(server, &server->update, &problem, BACKOFF_MAX_MS);
		return;
	}
	server->update = (struct sync_step){0};
	if (mirror->is_held_back || sync_mirror_is_waiting(mirror))
		return;
	if (had_failed && !has_switched)
		service_log(LOG_NOTICE, "sync-resumed", "the keys equal the files again");
	server->revision = mirror->watch.revision;
}

/* The unit --------------------------------------------------------------------------------------------- */

static struct sync_unit read_unit(const struct sync_server *server)
{
	struct sync_unit unit = {.state = SYNC_UNIT_UNKNOWN};
	struct sync_problem ignored; /* The status reports an unknown state. */
	if (server->settings->unit != NULL)
		(void)sync_read_unit(server->settings, &unit, &ignored);
	return unit;
}

static void observe(struct sync_server *server, struct sync_unit unit)
{
	const struct sync_directory *directory = &server->mirror.directory;
	sync_trial_observe(&server->trial, unit, now_ms());
	/* systemd does not remember such an exit as a failure, so the file start-pending records it for a restarted sync. While a reload is
	 * pending, only sync_reload changes the mark. */
	const bool is_blamed = unit.has_exited && server->trial.unit.state == SYNC_UNIT_FAILED;
	if (!server->needs_reload && unit.state != SYNC_UNIT_UNKNOWN && is_blamed != sync_directory_needs_start(directory))
		sync_directory_set_needs_start(directory, is_blamed);
	if (sync_trial_is_failing(&server->trial) && !server->has_logged_failure) {
		service_log(LOG_WARNING, "sync-unit-failed", "%s has failed", server->settings->unit);
		server->has_logged_failure = true;
	}
	server->has_logged_failure &= !server->trial.is_steady;
}

static void finish_reload(struct sync_server *server)
{
	sync_directory_record_reload(&server->mirror.directory);
	server->reload = (struct sync_step){0};
	server->needs_reload = false;
}

static void run_reload(struct sync_server *server)
{
	struct sync_problem problem;
	if (sync_reload(server->settings, &server->mirror.directory, sync_trial_blames_exit(&server->trial), &problem) != CTL_OK) {
		if (record_failure(&server->reload, &problem, BACKOFF_MAX_MS))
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
		sync_pace_record_restart(&server->pace, now_ms());
	if (has_started || before->state != SYNC_UNIT_STOPPED)
		sync_trial_open(&server->trial);
	observe(server, after);
}

/* Only the first attempt for a state is paced, because the retries have their own backoff. */
static void reload(struct sync_server *server)
{
	const bool is_first = !sync_step_has_failed(&server->reload);
	server->is_paced = is_first && !sync_pace_allows(&server->pace, now_ms());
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
	bool has_decided = server->has_state && !sync_mirror_is_waiting(&server->mirror);
	bool has_waited = now_ms() >= server->confirmed_ms + server->settings->options->timeout_ms;
	if (!(has_decided || has_waited) || !sync_directory_has_files(&server->mirror.directory))
		return;
	/* A unit that only waits for this notification would otherwise start twice. */
	if (server->needs_reload && server->settings->command == NULL && !sync_directory_needs_start(&server->mirror.directory)) {
		const struct sync_unit unit = read_unit(server);
		if (unit.state == SYNC_UNIT_QUEUED) {
			finish_reload(server);
			sync_trial_open(&server->trial);
			observe(server, unit);
		}
	}
	report(server);
	service_notify_ready();
	server->is_ready = true;
}

/* The turn --------------------------------------------------------------------------------------------- */

/* Another host may have failed with the waiting state, and got its correction, in the meantime. */
static bool read_state_again(struct sync_server *server)
{
	prefix_watch_read_again(&server->mirror.watch);
	while (!read_state(server))
		if (sync_step_has_failed(&server->read))
			return false;
	return true;
}

static int claim_and_switch(struct sync_server *server, struct sync_problem *problem)
{
	struct sync_turn_key *key = &server->turn_key;
	const bool had_turn = key->holder == SYNC_HOLDER_SELF;
	int code = sync_turn_key_claim(key, problem);
	if (key->holder != SYNC_HOLDER_SELF)
		return code;
	if (!had_turn)
		service_log(LOG_INFO, "sync-turn", "this host has taken the turn");
	if (read_state_again(server))
		update_files(server, server->mirror.watch.revision >= key->revision);
	return CTL_OK;
}

static int follow_rules(struct sync_server *server, struct sync_problem *problem)
{
	const struct sync_turn_facts facts = {.now_ms = now_ms(),
					      .holder = server->turn_key.holder,
					      .has_change = server->mirror.is_held_back,
					      .change_hash = server->hash,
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
			update_files(server, server->hash == facts.change_hash);
		break;
	case SYNC_TURN_GIVE_BACK:
		code = sync_turn_key_give_back(&server->turn_key, problem);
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
	int code = sync_turn_key_read(&server->turn_key, &problem);
	server->trial.is_open |= server->turn_key.holder == SYNC_HOLDER_SELF; /* The trial may be that of an earlier process. */
	observe(server, read_unit(server));
	if (code == CTL_OK)
		code = follow_rules(server, &problem);
	if (code == CTL_OK)
		server->roll = (struct sync_step){0};
	else if (record_failure(&server->roll, &problem, 0))
		service_log(LOG_WARNING, "sync-turn-failed", "%s", problem.text);
}

static void look(struct sync_server *server, bool is_urgent)
{
	const bool is_busy = server->trial.is_open || server->trial.was_interrupted || server->mirror.is_held_back ||
			     server->turn_key.holder == SYNC_HOLDER_SELF;
	if (!is_urgent && now_ms() < server->looked_ms + (is_busy ? BUSY_LOOK_MS : IDLE_LOOK_MS))
		return;
	server->looked_ms = now_ms();
	if (server->settings->is_rolling && server->has_state && !sync_step_has_failed(&server->read))
		roll(server);
	else
		observe(server, read_unit(server));
}

/* The loop --------------------------------------------------------------------------------------------- */

/* Every step can be interrupted, so there is nothing to clean up. The keeper of a running command ends that command. */
static void stop(int signal_number)
{
	(void)signal_number;
	_exit(CTL_OK);
}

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
	if (server->is_ready && server->needs_reload && now_ms() >= server->reload.retry_ms)
		reload(server);
	report(server);
	if (has_new_state)
		sync_directory_prune(&server->mirror.directory);
}

int sync_serve(const struct sync_settings *settings)
{
	struct sync_server server = {.settings = settings,
				     .confirmed_ms = now_ms(),
				     .keeps_record = settings->is_connected && sync_has_main_socket(settings->options)};
	(void)signal(SIGTERM, stop);
	(void)signal(SIGINT, stop);
	int code = sync_mirror_open(&server.mirror, settings);
	if (code != CTL_OK) {
		sync_mirror_close(&server.mirror);
		return code;
	}
	service_init("raft-sync", 0, LOG_INFO);
	sync_turn_key_init(&server.turn_key, settings);
	sync_reporter_init(&server.reporter, settings);
	server.needs_reload = sync_mirror_needs_reload(&server.mirror);
	server.trial.is_open = sync_directory_needs_start(&server.mirror.directory);
	report(&server);
	for (;;)
		take_steps(&server);
}
