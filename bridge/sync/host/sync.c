/* The command `raftctl sync`, and its single pass for --once. */
#include "bridge/sync/host/sync.h"

#include "common/service/service.h"
#include "bridge/sync/hooks.h"
#include "bridge/sync/host/names.h"
#include "bridge/sync/host/environment.h"
#include "bridge/sync/host/reload.h"
#include "bridge/sync/host/target.h"
#include "bridge/sync/service/care.h"
#include "bridge/sync/service/loop.h"

#include <signal.h>
#include <syslog.h>
#include <unistd.h>

static int wait_for_state(struct sync_mirror *mirror, struct sync_problem *problem)
{
	if (sync_mirror_is_waiting(mirror) && sync_mirror_wait(mirror, problem) == CTL_OK)
		return CTL_OK;
	return prefix_watch_await(&mirror->watch, mirror->settings->options->timeout_ms, problem);
}

static int update_once(struct sync_port *port, bool *changed)
{
	struct sync_mirror *mirror = &port->mirror;
	struct sync_problem problem;
	struct sync_care care;
	bool has_change = false;
	int code;
	sync_care_init(&care, port, port->settings);
	care.service.canary_ms = 0; /* --once does not wait for a trial, so the debt ends as soon as the service is up. */
	do {
		code = wait_for_state(mirror, &problem);
		if (code == CTL_OK)
			code = sync_mirror_stage(mirror, true, &has_change, &problem);
	} while (code == CTL_OK && sync_mirror_is_waiting(mirror));
	if (code == CTL_OK && has_change) {
		sync_care_observe(&care);
		code = sync_care_switch(&care, &problem);
	}
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code, "%s", problem.text);
	*changed |= has_change || care.service.needs_reload;
	if (mirror->check_is_blind)
		ctl_note("warning: the check has opened none of the new files, so it cannot reject them. %s",
			 sync_blind_check_advice(port->settings));
	/* A run without a change must still notice that an earlier debt is paid. */
	if (care.service.needs_reload || care.marker.text[0] != '\0')
		sync_care_observe(&care);
	if (!care.service.needs_reload)
		return CTL_OK;
	code = sync_care_reload(&care, &problem);
	sync_care_observe(&care);
	return code == CTL_OK ? code : ctl_fail(CTL_FAILED, "the files are up to date, but %s. The next run tries it again", problem.text);
}

int sync_once(const struct sync_settings *settings, bool *changed)
{
	struct sync_port port;
	int code = sync_port_open(&port, settings);
	if (code == CTL_OK) {
		code = update_once(&port, changed);
		sync_port_prune(&port);
	}
	sync_port_close(&port);
	return code;
}

/* Every step can be interrupted, so there is nothing to clean up. The keeper of a running command ends that command. */
static void stop(int signal_number)
{
	(void)signal_number;
	_exit(CTL_OK);
}

/* Runs until a signal ends the process. It returns only if the directory cannot be used. */
static int serve(const struct sync_settings *settings)
{
	struct sync_port port;
	(void)signal(SIGTERM, stop);
	(void)signal(SIGINT, stop);
	int code = sync_port_open(&port, settings);
	if (code != CTL_OK) {
		sync_port_close(&port);
		return code;
	}
	service_init("raft-sync", 0, LOG_INFO);
	port.logs_switches = true;
	sync_loop(&port, settings);
}

static int read_unit(const struct ctl_options *options, struct sync_settings *settings)
{
	bool reloads = options->reload_unit != NULL;
	settings->restarts = options->restart_unit != NULL;
	settings->unit = reloads ? options->reload_unit : options->restart_unit;
	if (reloads + settings->restarts + (settings->command != NULL) > 1)
		return ctl_fail(CTL_USAGE, "give only one of --reload, --restart and a command");
	if (reloads && settings->format == SYNC_FORMAT_ENV)
		return ctl_fail(CTL_USAGE, "a reload does not change the environment of a service. Use --restart");
	if (settings->unit != NULL && (settings->unit[0] == '\0' || strpbrk(settings->unit, "*?[ ,") != NULL))
		return ctl_fail(CTL_USAGE, "name one unit, such as nginx.service. For several, write: -- systemctl reload UNIT...");
	return CTL_OK;
}

/* The directory tells a sync that it belongs to a connection, so the drop-ins of earlier releases need no further argument. */
static void adopt_connection(struct sync_settings *settings, struct sync_names *ret_names)
{
	if (!sync_names_of_directory(settings->directory, ret_names))
		return;
	sync_names_set_group(ret_names, &settings->permissions);
	settings->permissions.is_strict |= settings->command == NULL;
	if (settings->unit == NULL && settings->command != NULL)
		settings->unit = ret_names->service.text;
	settings->is_connected = settings->unit != NULL;
	settings->may_share = true; /* `connect` has decided that, and passes no --force on. */
}

static int check_rolling(const struct sync_settings *settings)
{
	if (settings->options->once)
		return ctl_fail(CTL_USAGE, "--rolling and --once cannot be used together");
	if (settings->unit == NULL)
		return ctl_fail(CTL_USAGE, "--rolling must observe a unit. Use --reload or --restart, or 'raftctl connect' for a command");
	return sync_check_can_roll(settings);
}

int ctl_sync(struct ctl *ctl)
{
	struct sync_settings settings;
	struct sync_names names;
	bool changed = false;
	int code = sync_settings_read(ctl, ctl->arguments[0], &settings);
	if (code == CTL_OK)
		code = read_unit(&ctl->options, &settings);
	if (code != CTL_OK)
		return code;
	settings.directory = ctl->arguments[1];
	adopt_connection(&settings, &names);
	code = settings.is_rolling ? check_rolling(&settings) : CTL_OK;
	if (code == CTL_OK)
		code = sync_attach_target(&settings);
	if (code != CTL_OK)
		return code;
	if (!ctl->options.once)
		return serve(&settings);
	code = sync_once(&settings, &changed);
	if (code == CTL_OK)
		ctl_print_text(stdout, "OK %s%s/" SYNC_CURRENT " is up to date\n",
			       changed ? "" : "nothing was changed: ", settings.directory);
	return code;
}
