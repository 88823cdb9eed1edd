/*
 * Runs `raftctl sync` as a service: retries the steps that have failed, and reports to systemd and the journal. The steps run one after
 * another, so the files never change during a check or a reload.
 */
#include "daemon/raftctl/sync/sync.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "daemon/raftctl/sync/hooks.h"
#include "daemon/raftctl/sync/mirror.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <syslog.h>
#include <unistd.h>

#define SILENCE_MS 10000U /* A bridge that reaches a quorum confirms a watch every five seconds. */
#define BACKOFF_MAX_MS 60000U

/* A step that has succeeded is all zeros. */
struct step {
	struct sync_problem problem;
	uint64_t backoff_ms, retry_ms;
};

struct sync_server {
	struct sync_mirror mirror;
	struct step read, update, reload;
	uint64_t confirmed_ms; /* This is the time of the last state, or of the start. */
	uint64_t revision;     /* The files were last found equal to the state at this revision. */
	bool has_state, is_ready, needs_reload;
};

static uint64_t now_ms(void)
{
	return clock_ms(CLOCK_MONOTONIC);
}

static bool has_failed(const struct step *step)
{
	return step->problem.text[0] != '\0';
}

/* Schedules the retry. Returns true if the problem differs from that of the last attempt. */
static bool record_failure(struct step *step, const struct sync_problem *problem, uint64_t backoff_max_ms)
{
	bool is_new = strcmp(step->problem.text, problem->text) != 0;
	step->problem = *problem;
	step->backoff_ms = min_u64(max_u64(2 * step->backoff_ms, SYNC_TICK_MS), backoff_max_ms);
	step->retry_ms = now_ms() + step->backoff_ms;
	return is_new;
}

static const char *state_of_files(const struct sync_server *server)
{
	return sync_directory_has_files(&server->mirror.directory) ? "keeping the last files" : "no files yet";
}

static void keep_files(const struct sync_server *server, struct step *step, const struct sync_problem *problem, uint64_t backoff_max_ms)
{
	if (record_failure(step, problem, backoff_max_ms))
		service_log(LOG_WARNING, "sync-kept", "%s: %s", state_of_files(server), problem->text);
}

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
		if (has_failed(&server->read))
			service_log(LOG_NOTICE, "sync-resumed", "the keys can be read again");
		server->read = (struct step){0};
		server->has_state = true;
		server->confirmed_ms = now_ms();
	} else if (code != CTL_TIMEOUT) {
		/* It costs the cluster much to find out that a prefix is still too large. */
		keep_files(server, &server->read, &problem, code == CTL_NEGATIVE ? BACKOFF_MAX_MS : SYNC_TICK_MS);
	} else if (!has_failed(&server->read) && now_ms() >= server->confirmed_ms + SILENCE_MS) {
		keep_files(server, &server->read, &(struct sync_problem){"the bridge hangs or reaches no quorum"}, 0);
	}
	return code == CTL_OK;
}

static void update_files(struct sync_server *server)
{
	struct sync_mirror *mirror = &server->mirror;
	const uint64_t version = mirror->directory.version;
	const bool had_failed = has_failed(&server->update);
	bool is_due = had_failed ? now_ms() >= server->update.retry_ms : !sync_directory_has_files(&mirror->directory);
	struct sync_problem problem;
	if (!mirror->follower.keys.changed && !is_due && !sync_mirror_is_waiting(mirror))
		return;
	int code = sync_mirror_update(mirror, &problem);
	bool has_switched = mirror->directory.version != version;
	if (has_switched) {
		service_log(LOG_INFO, "sync-updated", "updated %s/" SYNC_CURRENT " to revision %" PRIu64, mirror->directory.path.text,
			    mirror->follower.revision);
		server->reload = (struct step){0};
		server->needs_reload = sync_has_reload(mirror->settings);
	}
	if (code != CTL_OK) {
		keep_files(server, &server->update, &problem, BACKOFF_MAX_MS);
		return;
	}
	if (had_failed && !has_switched && !sync_mirror_is_waiting(mirror))
		service_log(LOG_NOTICE, "sync-resumed", "the keys equal the files again");
	server->update = (struct step){0};
	server->revision = mirror->follower.revision;
}

static void finish_reload(struct sync_server *server)
{
	sync_directory_record_reload(&server->mirror.directory);
	server->reload = (struct step){0};
	server->needs_reload = false;
}

static void reload(struct sync_server *server)
{
	struct sync_problem problem;
	if (sync_reload(server->mirror.settings, &server->mirror.directory, &problem) != CTL_OK) {
		if (record_failure(&server->reload, &problem, BACKOFF_MAX_MS))
			service_log(LOG_WARNING, "sync-reload-failed", "the reload will be tried again: %s", problem.text);
		return;
	}
	bool had_failed = has_failed(&server->reload);
	finish_reload(server);
	if (had_failed)
		service_log(LOG_NOTICE, "sync-resumed", "the reload has succeeded");
}

static void show_status(const struct sync_server *server)
{
	const char *files = state_of_files(server);
	if (has_failed(&server->read))
		service_notify_status("%s: %s", files, server->read.problem.text);
	else if (has_failed(&server->update))
		service_notify_status("%s: %s", files, server->update.problem.text);
	else if (has_failed(&server->reload))
		service_notify_status("the reload will be tried again: %s", server->reload.problem.text);
	else if (!server->has_state)
		service_notify_status("%s: waiting for the bridge and a quorum", files);
	else if (sync_mirror_is_waiting(&server->mirror))
		service_notify_status("%s: waiting for a deletion to end", files);
	else
		service_notify_status("%s at revision %" PRIu64, server->needs_reload ? "reloading" : "up to date", server->revision);
}

static void become_ready(struct sync_server *server)
{
	const struct sync_settings *settings = server->mirror.settings;
	bool has_decided = server->has_state && !sync_mirror_is_waiting(&server->mirror);
	bool has_waited = now_ms() >= server->confirmed_ms + settings->options->timeout_ms;
	if (!(has_decided || has_waited) || !sync_directory_has_files(&server->mirror.directory))
		return;
	bool needs_start = sync_directory_needs_start(&server->mirror.directory);
	/* A unit that only waits for this notification would otherwise start twice. */
	if (server->needs_reload && !needs_start && settings->unit != NULL && sync_unit_is_stopped(settings))
		finish_reload(server);
	service_notify_ready();
	server->is_ready = true;
}

/* Every step can be interrupted, so there is nothing to clean up. The keeper of a running command ends that command. */
static void stop(int signal_number)
{
	(void)signal_number;
	_exit(CTL_OK);
}

int sync_serve(const struct sync_settings *settings)
{
	struct sync_server server = {.confirmed_ms = now_ms()};
	(void)signal(SIGTERM, stop);
	(void)signal(SIGINT, stop);
	int code = sync_mirror_open(&server.mirror, settings);
	if (code != CTL_OK) {
		sync_mirror_close(&server.mirror);
		return code;
	}
	service_init("raft-sync", 0, LOG_INFO);
	server.needs_reload = sync_mirror_needs_reload(&server.mirror);
	for (;;) {
		show_status(&server);
		bool has_new_state = read_state(&server);
		if (has_new_state)
			update_files(&server);
		show_status(&server);
		/* Readiness comes first, because systemd delays the reload of a unit that is ordered after this one until then. */
		if (!server.is_ready)
			become_ready(&server);
		if (server.is_ready && server.needs_reload && now_ms() >= server.reload.retry_ms)
			reload(&server);
		if (has_new_state)
			sync_directory_prune(&server.mirror.directory);
	}
}
