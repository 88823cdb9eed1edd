/*
 * raftctl restart --rolling: restarts the members that systemd runs on this host, one after another, and with --bridge then all other
 * programs. A member is restarted only while the cluster has a quorum without it (see rolling.h), and must then catch up. The first
 * problem ends the command, and the remaining programs keep running. The host holds the restart lock (see restart_turn.h) from its first
 * restart until all programs have run for a trial period without crashing.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/host/files.h"
#include "common/host/pause.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/next_start.h"
#include "daemon/raftctl/verbs/members/commands.h"
#include "daemon/raftctl/verbs/members/restart.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#define TRIAL_MS 15000u
/* By default, a program has two minutes to restart, and a member to catch up. --timeout overrides this. */
#define PROGRAM_TIMEOUT_US 120000000u
/* Before the first restart, raftctl waits at most ten seconds for a healthy cluster. That is enough for an election to finish. */
#define FIRST_WAIT_US 10000000u
/* In a cluster without a leader, raftctl on other hosts waits up to FIRST_WAIT_US before it starts their failed members. The wait for a
 * leader must outlast that delay and the election that follows. */
#define LEADER_WAIT_US (2 * (uint64_t)FIRST_WAIT_US)
#define TURN_REPLY_MS 5000u

/* If the restart lock still names a member of this host, that member comes first, because the lock blocks all others. */
static unsigned choose_next(struct restart *restart)
{
	restart_read_turn(restart);
	for (unsigned k = 0; k < restart->n; k++)
		if (restart->remaining_ids[k] == restart->turn.member)
			return k;
	return rolling_choose(&restart->view, restart->remaining_ids, restart->n);
}

/* Waits until the restarted member follows the leader and has applied all committed entries. */
static int await_return(struct restart *restart, uint64_t id, uint64_t deadline_us)
{
	restart_begin_wait(restart);
	for (;;) {
		restart_refresh_view(restart);
		const struct rolling_member *member = rolling_find_member(&restart->view, id);
		if (rolling_is_healthy(&restart->view, id, restart->catch_up_index)) {
			printf("member %" PRIu64 ": back, %s in term %" PRIu64 ", up to date at entry %" PRIu64 "\n", id,
			       member->leads ? "leader" : "follower", member->term, member->applied);
			return CTL_OK;
		}
		if (member == NULL || restart->ctl->options.force) {
			printf("member %" PRIu64 ": ready\n", id);
			return CTL_OK;
		}
		if (!ctl_pause(deadline_us))
			return ctl_fail(CTL_TIMEOUT,
					"member %" PRIu64 " was restarted, but has not reached entry %" PRIu64
					" in time: %s. See 'raftctl status'",
					id, restart->catch_up_index,
					!member->replied			    ? "it does not reply"
					: member->leader == 0			    ? "it knows no leader"
					: member->applied < restart->catch_up_index ? "it lags"
										    : "its replies do not reach the leader");
	}
}

/* Fails if the restarted member, or the present leader, rejects writes and did not do so before the restart. A follower counts too, because
 * the same would happen to the remaining members, and one of them must lead. */
static int check_writes(const struct restart *restart, uint64_t id, uint64_t own_before, uint64_t leaders_before)
{
	const struct rolling_member *member = rolling_find_member(&restart->view, id);
	uint64_t alarm = own_before == 0 ? restart_rejects_writes(restart, member) : 0;
	if (alarm == 0 && leaders_before == 0) {
		member = rolling_find_leader(&restart->view);
		alarm = restart_rejects_writes(restart, member);
	}
	if (alarm == 0 || restart->ctl->options.force)
		return CTL_OK;
	return ctl_fail(CTL_NEGATIVE,
			"since member %" PRIu64 " was restarted, member %" PRIu64 " has the alarm %s, and %s. See "
			"'raftctl health'. --force continues anyway",
			id, member->id, kv_alarm_name(alarm),
			member->leads ? "the cluster rejects writes" : "would reject writes as leader");
}

static int restart_member(struct restart *restart, struct host_program *program)
{
	const uint64_t id = program->member;
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	bool leads = leader != NULL && leader->id == id;
	printf("member %" PRIu64 ": %s%s\n", id, restart->ctl->options.dry_run ? "would restart" : "restarting",
	       leads ? ", the leader; it transfers the leadership first" : "");
	(void)fflush(stdout); /* The operator should see this line before the wait. */
	if (restart->ctl->options.dry_run)
		return CTL_OK;
	uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + restart->program_us;
	uint64_t own_before = restart_rejects_writes(restart, rolling_find_member(&restart->view, id));
	uint64_t leaders_before = restart_rejects_writes(restart, leader);
	CTL_TRY(program_restart(program, deadline_us));
	CTL_TRY(await_return(restart, id, deadline_us));
	return check_writes(restart, id, own_before, leaders_before);
}

/* Warns if this restart is part of an upgrade that will raise the feature level. The packages run this command, so they print the warning
 * too. A member of this host that does not reply may still run the old release. */
static void warn_of_last_rollback(const struct restart *restart)
{
	struct survey survey;
	uint64_t level = 0, limit = restart->ctl->config.feature_level_max != 0 ? restart->ctl->config.feature_level_max : RAFT_LEVEL_MAX;
	unsigned n_upgraded = 0;
	survey_ask(&restart->ctl->links, restart->ctl->links.n, RESTART_CONNECT_US, RESTART_REPLY_US, &survey);
	for (unsigned k = 0; k < survey.n; k++) {
		const struct kv_member_status *status = &survey.members[k].status;
		if (!survey.members[k].has_status)
			continue;
		level = max_u64(level, status->feature_level);
		limit = status->feature_level_held != 0 ? min_u64(limit, status->feature_level_held) : limit;
		for (unsigned j = 0; j < restart->n; j++)
			n_upgraded += restart->remaining_ids[j] == status->id && status->feature_level_known >= RAFT_LEVEL_MAX;
	}
	if (n_upgraded < restart->n && level >= RAFT_LEVEL_SERVED && level < limit)
		ctl_note("warning: when all members run " RAFT_KV_VERSION ", the feature level rises from %" PRIu64 " to %" PRIu64
			 ", and a rollback is possible only with an earlier backup. To keep the level, set feature_level_max = %" PRIu64
			 " in section [raft] of the last member's raft.conf before you upgrade its host. See \"Pin the feature level\" in "
			 "raft-kv-upgrading(7)",
			 level, limit, level);
}

static int run_trial(const struct restart *restart)
{
	return restart->ctl->options.dry_run || restart->ctl->options.force ? CTL_OK : programs_try(&restart->programs, restart->trial_ms);
}

static struct host_program *program_of(const struct restart *restart, uint64_t id)
{
	struct host_program *program = restart->programs.all;
	while (program->member != id)
		program++;
	return program;
}

/* Restarts this host's members one at a time. After the first one, it waits for the trial period, so that a release that crashes stops only
 * that member. */
static int restart_members(struct restart *restart, uint64_t wait_us)
{
	for (bool is_first = true; restart->n > 0; is_first = false, wait_us = restart->program_us) {
		restart_refresh_view(restart);
		const unsigned next = choose_next(restart);
		struct host_program *program = program_of(restart, restart->remaining_ids[next]);
		const bool is_restarted = program->state == PROGRAM_RESTARTED;
		CTL_TRY(restart_await_turn(restart, program->member, !is_restarted, wait_us));
		if (!is_restarted)
			CTL_TRY(restart_member(restart, program));
		else if (rolling_find_leader(&restart->view) != NULL)
			CTL_TRY(await_return(restart, program->member, clock_us(CLOCK_MONOTONIC) + restart->program_us));
		restart->remaining_ids[next] = restart->remaining_ids[--restart->n];
		if (is_first && restart->n > 0)
			CTL_TRY(run_trial(restart));
	}
	return CTL_OK;
}

/* systemd keeps the sockets open during a restart, so new clients wait. A program that had crashed before the command must pass only if
 * this host is repairing its failed restart. Otherwise one broken unit would stop the upgrade of all hosts. */
static int restart_others(struct restart *restart, uint64_t wait_us)
{
	CTL_TRY(restart_await_turn(restart, 0, false, wait_us));
	for (size_t k = 0; k < restart->programs.n; k++) {
		struct host_program *program = &restart->programs.all[k];
		const bool is_due = program->state == PROGRAM_RUNNING || (program->state == PROGRAM_CRASHED && restart->is_repair);
		if (program->member != 0 || !is_due)
			continue;
		printf("%s: %s\n", program->unit, restart->ctl->options.dry_run ? "would restart" : "restarting");
		(void)fflush(stdout);
		if (!restart->ctl->options.dry_run)
			CTL_TRY(program_restart(program, clock_us(CLOCK_MONOTONIC) + restart->program_us));
	}
	return CTL_OK;
}

/* Starts the programs that are down. If the restart lock cannot be acquired within wait_us, a member starts without it, because the cluster
 * may need that member to elect a leader. Returns the exit status for a member that does not start. */
static int start_missing(struct restart *restart, uint64_t wait_us)
{
	int code = CTL_OK;
	for (size_t k = 0; k < restart->programs.n; k++) {
		struct host_program *program = &restart->programs.all[k];
		if (program->state == PROGRAM_RUNNING)
			continue;
		printf("%s: is down, %s\n", program->unit, restart->ctl->options.dry_run ? "would start it" : "starting it");
		(void)fflush(stdout);
		if (restart->ctl->options.dry_run)
			continue;
		if (program->member == 0) {
			program_request_restart(program);
			continue;
		}
		restart_try_turn(restart, program->member, wait_us);
		if (program_restart(program, clock_us(CLOCK_MONOTONIC) + restart->program_us) != CTL_OK)
			code = CTL_FAILED;
	}
	return code;
}

static int list_members(struct restart *restart)
{
	for (size_t k = 0; k < restart->programs.n; k++) {
		const struct host_program *program = &restart->programs.all[k];
		if (program->member == 0 || (program->state != PROGRAM_RUNNING && program->state != PROGRAM_RESTARTED))
			continue;
		if (restart->n == RESTART_UNITS_MAX)
			return ctl_fail(CTL_FAILED, "more than %u members run on this host", RESTART_UNITS_MAX);
		restart->remaining_ids[restart->n++] = program->member;
	}
	return CTL_OK;
}

/* Checks that every running member could start again, before the first member is stopped. */
static int check_next_starts(const struct restart *restart)
{
	char why[KEY_WHY_SIZE];
	const struct fixed_string keys = path_beside(restart->ctl->options.config_path, "private");
	for (size_t k = 0; k < restart->programs.n && !restart->ctl->options.force; k++) {
		const struct host_program *program = &restart->programs.all[k];
		if (program->member == 0 || program->state != PROGRAM_RUNNING || ctl_check_next_start(restart->ctl, program->member, why))
			continue;
		if (access(keys.text, X_OK) != 0 && errno == EACCES)
			return ctl_fail(CTL_NEGATIVE, "nothing was restarted, because this user cannot read %s. Run the command as root",
					keys.text);
		return ctl_fail(CTL_NEGATIVE, "nothing was restarted, because member %" PRIu64 " could not start again: %s",
				program->member, why);
	}
	return CTL_OK;
}

static int restart_host(struct restart *restart)
{
	struct ctl *ctl = restart->ctl;
	CTL_TRY(check_next_starts(restart));
	CTL_TRY(ctl_connect(ctl, 0));
	/* The user's --id and --timeout select a member to restart and limit its restart. Requests for the restart lock must go to the
	 * leader, with a timeout of their own. */
	ctl->options.id = 0;
	ctl->options.timeout_ms = TURN_REPLY_MS;
	restart_refresh_view(restart);
	const uint64_t wait_max_us = ctl->options.force ? 0 : restart->program_us;
	const uint64_t first_wait_us = min_u64(wait_max_us, FIRST_WAIT_US);
	const int start_code = start_missing(restart, first_wait_us);
	const bool has_leader = restart_await_leader(restart, min_u64(wait_max_us, LEADER_WAIT_US));
	restart_read_turn(restart);
	restart->is_repair |= !has_leader;
	/* A forced restart runs without the restart lock. It still repairs this host, so it releases a lock that an earlier restart here
	 * has left held. */
	if (ctl->options.force && !ctl->options.dry_run && restart_has_left_turn(restart))
		restart->own_revision = restart->turn.revision;
	if (restart->is_repair)
		CTL_TRY(start_code);
	CTL_TRY(list_members(restart));
	warn_of_last_rollback(restart);
	CTL_TRY(restart_members(restart, has_leader ? first_wait_us : 0));
	if (ctl->options.bridge)
		CTL_TRY(restart_others(restart, has_leader ? first_wait_us : 0));
	return run_trial(restart);
}

int ctl_restart(struct ctl *ctl)
{
	static struct restart restart;
	const struct ctl_options *options = &ctl->options;
	restart.ctl = ctl;
	restart.program_us = options->timeout_given ? options->timeout_ms * 1000u : PROGRAM_TIMEOUT_US;
	restart.trial_ms = TRIAL_MS;
	if (!options->rolling)
		return ctl_fail(CTL_USAGE, "--rolling is missing. To restart all members at once, which interrupts clients, run "
					   "'systemctl restart raft.target'");
	if (options->trial != NULL && !ctl_read_duration(options->trial, 1, &restart.trial_ms))
		return ctl_fail(CTL_USAGE, "--trial must be a time such as 30s or 10m, and at most a day");
	int code = programs_find(options->id, options->bridge, &restart.programs);
	if (code == CTL_OK && (restart.programs.n == 0 || restart.programs.all[0].member == 0))
		puts(options->id != 0 ? "this member is not running on this host" : "no member is running on this host");
	if (code == CTL_OK && restart.programs.n > 0)
		code = restart_end_turn(&restart, restart_host(&restart));
	programs_free(&restart.programs);
	return code;
}
