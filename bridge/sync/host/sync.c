/* Runs a sync on a real host, as a service or for a single pass. */
#include "bridge/sync/host/sync.h"

#include "bridge/sync/hooks.h"
#include "bridge/sync/host/environment.h"
#include "bridge/sync/service/care.h"
#include "bridge/sync/service/loop.h"
#include "common/service/service.h"

#include <signal.h>
#include <syslog.h>
#include <unistd.h>

static int wait_for_state(struct sync_mirror *mirror, struct sync_problem *problem)
{
	if (sync_mirror_is_waiting(mirror) && sync_mirror_wait(mirror, problem) == CTL_OK)
		return CTL_OK;
	return prefix_watch_await(&mirror->watch, mirror->settings->bridge.timeout_ms, problem);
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

int sync_serve(const struct sync_settings *settings)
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
