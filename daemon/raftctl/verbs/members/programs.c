/* See programs.h. */
#include "daemon/raftctl/verbs/members/programs.h"

#include "common/base/clock.h"
#include "common/config/config.h"
#include "common/host/fail.h"
#include "common/host/pause.h"
#include "common/host/systemctl.h"
#include "common/host/systemd/query.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Most units have no start limit, so the wait for a start ends when systemd has repeated it this often. */
#define STARTS_REPEATED_MAX 5U

/* The bridge comes before its clients, so that they reconnect only once. */
static const char *const other_patterns[] = {"raft-bridge.service", "raft-http.service",   "raft-http@*.service",
					     "raft-agent.service",  "raft-sync@*.service", "raft-monitor.service"};

static bool is_in(const char *state, const char *one, const char *other)
{
	return strcmp(state, one) == 0 || strcmp(state, other) == 0;
}

static int add_program(struct programs *programs, const struct systemd_listed_unit *listed, uint64_t member)
{
	const bool is_stopped = strcmp(listed->active_state, listed->has_job ? "deactivating" : "inactive") == 0;
	if (is_stopped)
		return CTL_OK;
	struct host_program program = {.member = member, .state = PROGRAM_RUNNING};
	memcpy(program.unit, listed->id, sizeof program.unit);
	if (!is_in(listed->active_state, "active", "reloading")) {
		struct systemd_unit unit;
		CTL_TRY(systemd_read_unit(program.unit, systemd_default_deadline_us(), &unit));
		program.state = unit.n_restarts > 0 || strcmp(unit.result, "success") != 0 ? PROGRAM_CRASHED : PROGRAM_STARTING;
	}
	struct host_program *all = reallocarray(programs->all, programs->n + 1, sizeof *all);
	if (all == NULL)
		return ctl_out_of_memory();
	programs->all = all;
	all[programs->n++] = program;
	return CTL_OK;
}

static uint64_t member_of(const char *unit)
{
	char number[32];
	uint64_t id = 0;
	return sscanf(unit, "raft@%31[^.]", number) == 1 && config_parse_u64(number, 1, INT64_MAX, &id) ? id : 0;
}

/* Adds the systemd units whose names match the pattern. The range selects units raft@N by their member ID N. To select other units, pass
 * 0 for both ends. */
static int add_matches(struct programs *programs, const char *pattern, uint64_t member_min, uint64_t member_max)
{
	struct systemd_unit_list list;
	int code = systemd_list_units(pattern, systemd_default_deadline_us(), &list);
	for (size_t k = 0; code == CTL_OK && k < list.n; k++) {
		const uint64_t member = member_of(list.units[k].id);
		if (member >= member_min && member <= member_max)
			code = add_program(programs, &list.units[k], member);
	}
	free(list.units);
	return code;
}

int programs_find(uint64_t only_id, bool with_others, struct programs *ret)
{
	CTL_TRY(add_matches(ret, "raft@*.service", only_id != 0 ? only_id : 1, only_id != 0 ? only_id : UINT64_MAX));
	for (size_t k = 0; with_others && k < sizeof other_patterns / sizeof other_patterns[0]; k++)
		CTL_TRY(add_matches(ret, other_patterns[k], 0, 0));
	return CTL_OK;
}

void programs_free(struct programs *programs)
{
	free(programs->all);
}

/* Resetting the unit also resets the counter of its start limit. */
static void reset_if_crashed(const struct host_program *program)
{
	if (program->state == PROGRAM_CRASHED)
		(void)ctl_systemctl((const char *[]){"reset-failed", program->unit, NULL}, systemd_default_deadline_us());
}

void program_request_restart(const struct host_program *program)
{
	reset_if_crashed(program);
	(void)ctl_systemctl((const char *[]){"--no-block", "restart", program->unit, NULL}, systemd_default_deadline_us());
}

/* systemd repeats a failed start by itself, so the unit decides, and not the exit status of systemctl. A unit that has been active for
 * longer than the request was never restarted: permission was denied, or the job was cancelled. */
int program_restart(struct host_program *program, uint64_t deadline_us)
{
	const char *name = program->unit;
	const uint64_t requested_us = clock_us(CLOCK_MONOTONIC);
	struct systemd_unit unit;
	reset_if_crashed(program);
	const int code = ctl_systemctl((const char *[]){"restart", name, NULL}, deadline_us);
	if (code == CTL_TIMEOUT)
		return ctl_fail(CTL_TIMEOUT, "%s did not become ready in time, and systemd is still starting it. See 'journalctl -u %s'",
				name, name);
	do
		CTL_TRY(systemd_read_unit(name, systemd_default_deadline_us(), &unit));
	while (code != CTL_OK && is_in(unit.active_state, "activating", "deactivating") && unit.n_restarts < STARTS_REPEATED_MAX &&
	       ctl_pause(deadline_us));
	if (!is_in(unit.active_state, "active", "reloading") || (code != CTL_OK && unit.active_enter_us < requested_us))
		return ctl_fail(CTL_FAILED, "%s did not start again. See 'journalctl -u %s'", name, name);
	program->state = PROGRAM_RESTARTED;
	program->ready_us = unit.active_enter_us;
	return CTL_OK;
}

int programs_try(const struct programs *programs, uint64_t trial_ms)
{
	const uint64_t end_us = clock_us(CLOCK_MONOTONIC) + trial_ms * 1000U;
	printf("trial: waiting for %g s\n", (double)trial_ms / 1000);
	(void)fflush(stdout);
	while (ctl_pause(end_us))
		continue;
	for (size_t k = 0; k < programs->n; k++) {
		const struct host_program *program = &programs->all[k];
		struct systemd_unit unit;
		if (program->state != PROGRAM_RESTARTED)
			continue;
		CTL_TRY(systemd_read_unit(program->unit, systemd_default_deadline_us(), &unit));
		if (!is_in(unit.active_state, "active", "reloading") || unit.active_enter_us != program->ready_us)
			return ctl_fail(CTL_FAILED, "%s has ended during its trial. See 'journalctl -u %s'", program->unit, program->unit);
	}
	puts("trial: passed");
	return CTL_OK;
}
