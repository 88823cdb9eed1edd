/* Implements service/port.h with the clock, the bridge, the files and the systemd of a real host. */
#include "bridge/sync/host/environment.h"

#include "bridge/sync/hooks.h"
#include "common/base/clock.h"
#include "common/host/systemd/query.h"
#include "common/service/service.h"

#include <inttypes.h>
#include <poll.h>
#include <syslog.h>

int sync_port_open(struct sync_port *ret, const struct sync_settings *settings)
{
	ret->settings = settings;
	ret->logs_switches = false;
	ret->keeps_record = settings->is_connected && sync_has_main_socket(settings->bridge);
	sync_turn_key_init(&ret->turn_key, settings);
	sync_reporter_init(&ret->reporter, settings);
	return sync_mirror_open(&ret->mirror, settings);
}

void sync_port_close(struct sync_port *port)
{
	sync_turn_key_close(&port->turn_key);
	sync_mirror_close(&port->mirror);
}

/* The clock -------------------------------------------------------------------------------------------- */

uint64_t sync_port_now_ms(const struct sync_port *port)
{
	(void)port;
	return clock_ms(CLOCK_MONOTONIC);
}

void sync_port_pause(struct sync_port *port)
{
	(void)port;
	(void)poll(NULL, 0, SYNC_TICK_MS);
}

/* The store -------------------------------------------------------------------------------------------- */

int sync_port_wait_for_state(struct sync_port *port, struct sync_state *ret, struct sync_problem *problem)
{
	const struct prefix_watch *watch = &port->mirror.watch;
	CTL_TRY(sync_mirror_wait(&port->mirror, problem));
	*ret = (struct sync_state){.hash = watch->keys.hash, .revision = watch->revision, .has_changed = watch->keys.changed};
	return CTL_OK;
}

void sync_port_read_again(struct sync_port *port)
{
	prefix_watch_read_again(&port->mirror.watch);
}

static int view_turn(const struct sync_port *port, int code, struct sync_turn_view *ret)
{
	*ret = (struct sync_turn_view){.holder = port->turn_key.holder, .revision = port->turn_key.revision};
	return code;
}

int sync_port_read_turn(struct sync_port *port, struct sync_turn_view *ret, struct sync_problem *problem)
{
	return view_turn(port, sync_turn_key_read(&port->turn_key, problem), ret);
}

int sync_port_claim_turn(struct sync_port *port, struct sync_turn_view *turn, struct sync_problem *problem)
{
	return view_turn(port, sync_turn_key_claim(&port->turn_key, problem), turn);
}

int sync_port_give_back_turn(struct sync_port *port, struct sync_turn_view *turn, const struct sync_state *passed,
			     struct sync_problem *problem)
{
	return view_turn(port, sync_turn_key_give_back(&port->turn_key, passed, problem), turn);
}

int sync_port_read_pass(struct sync_port *port, struct sync_pass *ret, struct sync_problem *problem)
{
	return sync_turn_key_read_pass(&port->turn_key, ret, problem);
}

int sync_port_delete_pass(struct sync_port *port, const struct sync_pass *pass, struct sync_problem *problem)
{
	return sync_turn_key_delete_pass(&port->turn_key, pass, problem);
}

void sync_port_report(struct sync_port *port, const struct sync_problem *status, bool is_up_to_date, const struct sync_state *state)
{
	service_notify_status("%s", status->text);
	if (!port->keeps_record || state == NULL)
		return;
	struct sync_record record = {.hash = state->hash, .is_up_to_date = is_up_to_date, .status = *status};
	record.rolling = port->settings->is_rolling ? SYNC_ROLLING_YES : SYNC_ROLLING_NO;
	(void)snprintf(record.prefix, sizeof record.prefix, "%s", port->settings->prefix);
	sync_reporter_update(&port->reporter, &record, state->revision);
}

/* The files -------------------------------------------------------------------------------------------- */

bool sync_port_has_files(const struct sync_port *port)
{
	return sync_directory_has_files(&port->mirror.directory);
}

bool sync_port_has_edited_files(struct sync_port *port)
{
	return sync_mirror_is_edited(&port->mirror);
}

int sync_port_stage(struct sync_port *port, bool will_switch, struct sync_stage *ret, struct sync_problem *problem)
{
	struct sync_mirror *mirror = &port->mirror;
	int code = sync_mirror_stage(mirror, will_switch, &ret->has_change, problem);
	ret->awaits_deletion = sync_mirror_is_waiting(mirror);
	ret->check_is_blind = mirror->check_is_blind;
	return code;
}

int sync_port_switch(struct sync_port *port, bool *ret_has_switched, struct sync_problem *problem)
{
	struct sync_mirror *mirror = &port->mirror;
	int code = sync_mirror_switch(mirror, ret_has_switched, problem);
	if (!*ret_has_switched || !port->logs_switches)
		return code;
	service_log(LOG_INFO, "sync-updated", "updated %s/" SYNC_CURRENT " to revision %" PRIu64, mirror->directory.place.path.text,
		    mirror->watch.revision);
	if (mirror->check_is_blind)
		service_log(LOG_WARNING, "sync-blind-check", "the check has opened none of the new files. %s",
			    sync_blind_check_advice(port->settings));
	return code;
}

void sync_port_prune(struct sync_port *port)
{
	sync_directory_prune(&port->mirror.directory);
}

bool sync_port_needs_reload(const struct sync_port *port)
{
	return sync_has_reload(port->settings) && sync_directory_needs_reload(&port->mirror.directory);
}

bool sync_port_track_invocation(struct sync_port *port, const char *invocation)
{
	return sync_directory_track_invocation(&port->mirror.directory, invocation);
}

void sync_port_record_reload(struct sync_port *port)
{
	sync_directory_record_reload(&port->mirror.directory);
}

bool sync_port_read_marker(const struct sync_port *port, struct fixed_string *ret)
{
	return sync_directory_read_marker(port->mirror.directory.place.pinned.text, ret);
}

void sync_port_write_marker(struct sync_port *port, const char *text)
{
	sync_directory_write_marker(port->mirror.directory.place.pinned.text, text);
}

/* systemd ---------------------------------------------------------------------------------------------- */

void sync_port_notify_ready(struct sync_port *port)
{
	(void)port;
	service_notify_ready();
}

int sync_port_read_unit(struct sync_port *port, const char *name, struct systemd_unit *ret, struct sync_problem *problem)
{
	struct fixed_string error;
	int code = systemd_read_unit_quietly(name, clock_us(CLOCK_MONOTONIC) + port->settings->command_ms * 1000U, ret, &error);
	if (code == CTL_TIMEOUT)
		return sync_fail(problem, CTL_FAILED, "%s within --command-timeout", error.text);
	if (code != CTL_OK)
		return sync_fail(problem, CTL_FAILED, "%s", error.text);
	if (ret->id[0] == '\0')
		return sync_fail(problem, CTL_FAILED, "cannot ask systemd about %s in a chroot", name);
	return CTL_OK;
}

/* The transaction would only clutter the journal. */
static bool pass_line_on(void *arg, const char *line)
{
	const struct sync_request *request = arg;
	if (!begins(line, "Enqueued ") && strstr(line, " finished.") == NULL)
		(void)fprintf(stderr, "%s\n", line);
	return request->follow(request->arg, line);
}

int sync_port_systemctl(struct sync_port *port, const struct sync_request *request, struct sync_problem *problem)
{
	const char *command[9] = {"systemctl", "--no-ask-password", request->replaces_jobs ? "--job-mode=replace" : "--job-mode=fail"};
	size_t n = 3;
	if (request->no_block)
		command[n++] = "--no-block";
	if (request->follow != NULL)
		command[n++] = "--show-transaction";
	command[n++] = request->verb;
	command[n++] = "--";
	command[n] = request->unit;
	struct sync_request copy = *request;
	const struct sync_listener listener = {.read_line = pass_line_on, .arg = &copy};
	return sync_run(port->settings, string_format("'systemctl %s %s'", request->verb, request->unit).text, command,
			request->follow != NULL ? &listener : NULL, problem);
}

int sync_port_run_command(struct sync_port *port, struct sync_problem *problem)
{
	return sync_run_command(port->settings, &port->mirror.directory, problem);
}
