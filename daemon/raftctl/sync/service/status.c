/* See status.h. The functions describe_… return CTL_OK, and leave the status alone, if they have nothing to report. */
#include "daemon/raftctl/sync/service/status.h"

#include "daemon/raftctl/sync/service/server.h"

#include <inttypes.h>

const char *sync_describe_files(const struct sync_server *server)
{
	return sync_port_has_files(server->port) ? "keeping the last files" : "no files yet";
}

static int describe_wait_for_turn(const struct sync_server *server, struct sync_problem *status)
{
	const char *files = sync_describe_files(server);
	if (sync_step_has_failed(&server->roll))
		return sync_fail(status, CTL_NEGATIVE, "%s: %s", files, server->roll.problem.text);
	if (server->turn_key.holder == SYNC_HOLDER_SELF)
		return sync_fail(status, CTL_NEGATIVE, "%s: this host has the turn, and is still trying the previous change", files);
	if (server->turn_key.holder != SYNC_HOLDER_OTHER && server->trial.unit.state != SYNC_UNIT_RUNNING)
		return sync_fail(status, CTL_NEGATIVE, "%s: %s does not run, so other hosts go first", files, server->settings->unit);
	if (server->turn_key.holder != SYNC_HOLDER_OTHER)
		return sync_fail(status, CTL_NEGATIVE, "%s: waiting for the turn", files);
	sync_port_describe_holder(server->port, files, status);
	return CTL_NEGATIVE;
}

static int describe_delivery(const struct sync_server *server, struct sync_problem *status)
{
	const char *files = sync_describe_files(server);
	if (sync_step_has_failed(&server->read))
		return sync_fail(status, CTL_NEGATIVE, "%s: %s", files, server->read.problem.text);
	if (sync_step_has_failed(&server->update))
		return sync_fail(status, CTL_NEGATIVE, "%s: %s", files, server->update.problem.text);
	if (sync_step_has_failed(&server->reload))
		return sync_fail(status, CTL_NEGATIVE, "the reload will be tried again: %s", server->reload.problem.text);
	if (!server->has_state)
		return sync_fail(status, CTL_NEGATIVE, "%s: waiting for the bridge and a quorum", files);
	if (server->stage.awaits_deletion)
		return sync_fail(status, CTL_NEGATIVE, "%s: waiting for a deletion to end", files);
	if (server->stage.has_change)
		return describe_wait_for_turn(server, status);
	if (server->is_paced)
		return sync_fail(status, CTL_NEGATIVE,
				 "pacing the restarts of %s, because the keys change too often. Does it write below its prefix?",
				 server->settings->unit);
	if (server->needs_reload)
		return sync_fail(status, CTL_NEGATIVE, "reloading at revision %" PRIu64, server->revision);
	return CTL_OK;
}

static int describe_unit(const struct sync_server *server, struct sync_problem *status)
{
	const struct sync_trial *trial = &server->trial;
	const char *unit = server->settings->unit;
	const bool has_turn = server->turn_key.holder == SYNC_HOLDER_SELF;
	if (trial->unit.state == SYNC_UNIT_UNKNOWN)
		return sync_fail(status, CTL_NEGATIVE, "the files are current, but systemd has not reported the state of %s", unit);
	if (trial->unit.state == SYNC_UNIT_MISSING)
		return sync_fail(status, CTL_NEGATIVE, "the files are current, but this host has no unit %s", unit);
	if (sync_trial_is_failing(trial))
		return sync_fail(status, CTL_NEGATIVE, "%s has failed with the files of revision %" PRIu64 "%s", unit, server->revision,
				 has_turn ? ", so this host keeps the turn" : "");
	if (has_turn && sync_step_has_failed(&server->roll))
		return sync_fail(status, CTL_NEGATIVE, "%s", server->roll.problem.text);
	if (has_turn)
		return sync_fail(status, CTL_NEGATIVE, "this host keeps the turn until %s has run for five seconds", unit);
	if (trial->is_open)
		return sync_fail(status, CTL_NEGATIVE, "waiting until %s has run for five seconds with the new files", unit);
	return CTL_OK;
}

static struct fixed_string remark_on_unit(const struct sync_server *server)
{
	if (server->trial.unit.state == SYNC_UNIT_JOB)
		return string_format("; %s is a job, and reads the files at its next run", server->settings->unit);
	if (server->trial.unit.state == SYNC_UNIT_STOPPED)
		return string_format("; %s is stopped, and reads the files at its next start", server->settings->unit);
	return (struct fixed_string){""};
}

bool sync_describe(const struct sync_server *server, struct sync_problem *ret_status)
{
	if (describe_delivery(server, ret_status) != CTL_OK ||
	    (server->settings->unit != NULL && describe_unit(server, ret_status) != CTL_OK))
		return false;
	(void)snprintf(ret_status->text, sizeof ret_status->text, SYNC_UP_TO_DATE " at revision %" PRIu64 "%.500s%s", server->revision,
		       remark_on_unit(server).text, server->stage.check_is_blind ? "; the check has opened none of the files" : "");
	return true;
}
