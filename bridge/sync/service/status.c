/* Composes the status line of a running sync. The functions describe_… return CTL_OK, and leave the status alone, if they have nothing
 * to report. */
#include "bridge/sync/service/status.h"

#include "bridge/sync/layout.h"
#include "bridge/sync/service/server.h"

#include <inttypes.h>

const char *sync_describe_files(const struct sync_server *server)
{
	return sync_port_has_files(server->port) ? "keeping the last files" : "no files yet";
}

/* The text names no holder, and does not depend on there being one. Otherwise each move of the turn would rewrite every host's record. */
static int describe_wait_for_turn(const struct sync_server *server, struct sync_problem *status)
{
	const struct sync_service *service = &server->care.service;
	const char *files = sync_describe_files(server), *unit = server->settings->unit;
	if (sync_step_has_failed(&server->roll))
		return sync_fail(status, CTL_NEGATIVE, "%s: %s", files, server->roll.problem.text);
	if (service->has_turn)
		return sync_fail(status, CTL_NEGATIVE, "%s: this host has the turn, and is still trying the previous change", files);
	if (service->verdict == SYNC_STEADY)
		return sync_fail(status, CTL_NEGATIVE, "%s: waiting for the turn; 'raftctl connect --list' shows who has it", files);
	if (service->verdict == SYNC_UNSETTLED)
		return sync_fail(status, CTL_NEGATIVE, "%s: %s does not run steadily, so other hosts go first", files, unit);
	if (service->verdict == SYNC_FAILING)
		return sync_fail(status, CTL_NEGATIVE, "%s: %s has failed, so other hosts go first", files, unit);
	if (service->verdict == SYNC_IDLE && !sync_rollout_has_passed(server, &server->state))
		return sync_fail(status, CTL_NEGATIVE,
				 "%s: %s is idle, and no host has tried the change yet. Start it on this host to try it", files, unit);
	return sync_fail(status, CTL_NEGATIVE, "%s: %s does not run, so other hosts go first", files, unit);
}

/* These states of the unit hold up whatever else is under way. */
static int describe_obstacle(const struct sync_server *server, struct sync_problem *status)
{
	const char *unit = server->settings->unit;
	const char *files = server->stage.has_change ? "keeping the last files, because" : "the files are current, but";
	if (unit == NULL)
		return CTL_OK;
	if (server->care.service.verdict == SYNC_UNKNOWN)
		return sync_fail(status, CTL_NEGATIVE, "%s systemd has not reported the state of %s", files, unit);
	if (server->care.service.verdict == SYNC_MISSING)
		return sync_fail(status, CTL_NEGATIVE, "%s this host has no unit %s", files, unit);
	if (sync_care_is_detached(&server->care) && server->care.service.unit.is_masked)
		return sync_fail(status, CTL_NEGATIVE, "%s %s is masked and still runs. Stop it, or unmask it", files, unit);
	if (sync_care_is_detached(&server->care))
		return sync_fail(status, CTL_NEGATIVE, "%s %s has lost its drop-in " SYNC_DROP_IN ". Repeat 'raftctl connect'", files,
				 unit);
	return CTL_OK;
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
	if (server->edits.are_kept)
		return sync_fail(status, CTL_NEGATIVE,
				 "the files were edited again after %u repairs. End what edits them, and restart sync",
				 server->edits.n_repairs);
	if (server->stage.awaits_deletion)
		return sync_fail(status, CTL_NEGATIVE, "%s: waiting for a deletion to end", files);
	if (describe_obstacle(server, status) != CTL_OK)
		return CTL_NEGATIVE;
	if (server->stage.has_change)
		return describe_wait_for_turn(server, status);
	if (server->is_paced)
		return sync_fail(status, CTL_NEGATIVE,
				 "pacing the restarts of %s, because the keys change too often. Does it write below its prefix?",
				 server->settings->unit);
	if (server->care.service.needs_reload)
		return sync_fail(status, CTL_NEGATIVE, "reloading at revision %" PRIu64, server->files.revision);
	return CTL_OK;
}

static struct fixed_string explain_failure(const struct sync_service *service)
{
	const double trial_s = (double)service->canary_ms / 1000;
	const bool may_be_normal = !service->unit.is_failed && !service->unit.has_bad_result;
	if (may_be_normal && !sync_service_is_dead(service))
		return string_format(": it restarts before it has run for %g s. Correct the keys, or shorten --trial if that is normal",
				     trial_s);
	if (may_be_normal && service->unit.state == SYNC_UNIT_DOWN)
		return string_format(": it has ended during its trial. Correct the keys, or if that is normal, %s",
				     service->has_turn ? "shorten --trial and start it" : "stop it with systemctl");
	return string_format(
		"%s", service->has_turn ? ". Correct the keys, or see \"Change one host at a time\" in raft-kv-configuration(7)" : "");
}

static int describe_unit(const struct sync_server *server, struct sync_problem *status)
{
	const struct sync_service *service = &server->care.service;
	const char *unit = server->settings->unit;
	const bool has_turn = service->has_turn;
	const double trial_s = (double)sync_service_trial_ms(service) / 1000;
	if (sync_service_has_failed_with_files(service))
		return sync_fail(status, CTL_NEGATIVE, "%s has failed with the files of revision %" PRIu64 "%s%.200s", unit,
				 server->files.revision, has_turn ? ", so this host keeps the turn" : "", explain_failure(service).text);
	if (has_turn && service->unit.state == SYNC_UNIT_DOWN)
		return sync_fail(status, CTL_NEGATIVE, "this host keeps the turn, because %s does not run. Start it to go on%s", unit,
				 service->verdict == SYNC_IDLE ? ". If it always ends before the trial does, shorten --trial" : "");
	if (has_turn && sync_step_has_failed(&server->roll))
		return sync_fail(status, CTL_NEGATIVE, "%s", server->roll.problem.text);
	if (has_turn)
		return sync_fail(status, CTL_NEGATIVE, "this host keeps the turn until %s has run for %g s", unit, trial_s);
	if (service->verdict == SYNC_FAILING)
		return sync_fail(status, CTL_NEGATIVE, "waiting until %s has run for %g s, because it had failed", unit, trial_s);
	if (service->debt.is_owed)
		return sync_fail(status, CTL_NEGATIVE, "waiting until %s has run for %g s with the new files", unit, trial_s);
	if (service->verdict == SYNC_UNSETTLED)
		return sync_fail(status, CTL_NEGATIVE, "%s is still starting or stopping", unit);
	return CTL_OK;
}

static struct fixed_string remark_on_unit(const struct sync_server *server)
{
	const enum sync_verdict verdict = server->care.service.verdict;
	if (verdict == SYNC_JOB)
		return string_format("; %s is a job, and reads the files at its next run", server->settings->unit);
	if (verdict == SYNC_ENDED)
		return string_format("; %s has ended, and reads the files at its next start", server->settings->unit);
	if (verdict == SYNC_STOPPED || verdict == SYNC_IDLE)
		return string_format("; %s is %s, and reads the files at its next start%s", server->settings->unit,
				     verdict == SYNC_IDLE ? "idle" : "stopped",
				     server->care.service.unit.is_failed ? "; its last run ended with an error" : "");
	return (struct fixed_string){""};
}

bool sync_describe(const struct sync_server *server, struct sync_problem *ret_status)
{
	if (describe_delivery(server, ret_status) != CTL_OK ||
	    (server->settings->unit != NULL && describe_unit(server, ret_status) != CTL_OK))
		return false;
	(void)snprintf(ret_status->text, sizeof ret_status->text, SYNC_UP_TO_DATE " at revision %" PRIu64 "%.500s%s",
		       server->files.revision, remark_on_unit(server).text,
		       server->stage.check_is_blind ? "; the check has opened none of the files" : "");
	return true;
}
