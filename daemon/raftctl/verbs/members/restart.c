/*
 * raftctl restart --rolling: restarts the members that systemd runs on this host, one after another. A member is restarted only while the
 * cluster has a quorum without it (see rolling.h). raftctl then waits until that member has caught up. A leader transfers its leadership
 * when it stops. The first problem ends the command, and the remaining members keep running. The commands of several hosts take turns (see
 * restart_turn.h).
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/role.h"
#include "common/host/files.h"
#include "common/host/pause.h"
#include "common/host/systemctl.h"
#include "common/host/systemd/query.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/next_start.h"
#include "daemon/raftctl/verbs/members/commands.h"
#include "daemon/raftctl/verbs/members/restart_turn.h"
#include "daemon/raftctl/verbs/members/rolling.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define UNITS_MAX 64u
#define QUERY_US 10000000u
/* By default, a member has two minutes to restart and catch up. --timeout overrides this. */
#define MEMBER_TIMEOUT_US 120000000u
/* Before the first restart, raftctl waits at most ten seconds for a healthy cluster. That is enough for an election to finish. */
#define FIRST_WAIT_US 10000000u
/* A round of status requests skips any member that is not connected after this time. raftctl keeps connecting for the next round. */
#define CONNECT_US 500000u
/* The timeout of a status request must exceed the longest supported round-trip time (600 ms), or distant members appear to be down. */
#define REPLY_US 1000000u
/* systemd stops a member within this time after raftctl has taken the restart turn. If the member is healthy later, its restart has
 * finished or will never begin. */
#define STOP_US 60000000u
/* After this many errors, raftctl concludes that the store cannot record the turn. A single one may be due to a change of the leader. */
#define TURN_ERRORS_MAX 3u

struct restart {
	struct ctl *ctl;
	struct rolling_view view;
	uint64_t rejects_writes[RAFT_MEMBERS_MAX]; /* survey_rejects_writes for each member of the view */
	/* Members must reach this index, which the leader had committed when the wait began. 0: no leader was seen. */
	uint64_t target;
	uint64_t target_term;
	uint64_t wait_began_us;
	uint64_t remaining_ids[UNITS_MAX];
	unsigned n;
	bool takes_turns; /* Another host may restart a member at the same time. */
	struct restart_turn turn;
	unsigned n_turn_errors;
};

/* Finding the members that systemd runs on this host -------------------------------------------------- */

static int add_unit(struct restart *restart, const struct systemd_listed_unit *listed)
{
	uint64_t id;
	char number[32];
	const char *unit = listed->id, *active = listed->active_state;
	const bool is_stopped = strcmp(active, "inactive") == 0 && !listed->has_job;
	if (is_stopped || sscanf(unit, "raft@%31[^.]", number) != 1 || !config_parse_u64(number, 1, INT64_MAX, &id))
		return CTL_OK;
	if (restart->ctl->options.id != 0 && restart->ctl->options.id != id)
		return CTL_OK;
	if (strcmp(active, "failed") == 0) {
		ctl_note("%s has failed and is not restarted. See: systemctl status %s", unit, unit);
		return CTL_OK;
	}
	if (strcmp(active, "active") != 0 && strcmp(active, "reloading") != 0)
		return ctl_fail(CTL_NEGATIVE, "%s is %s. Wait until it runs, or stop it; then try again", unit, active);
	if (restart->n == UNITS_MAX)
		return ctl_fail(CTL_FAILED, "more than %u members run on this host", UNITS_MAX);
	restart->remaining_ids[restart->n++] = id;
	return CTL_OK;
}

static int find_units(struct restart *restart)
{
	struct systemd_unit_list list;
	int code = systemd_list_units("raft@*.service", clock_us(CLOCK_MONOTONIC) + QUERY_US, &list);
	for (size_t k = 0; code == CTL_OK && k < list.n; k++)
		code = add_unit(restart, &list.units[k]);
	free(list.units);
	return code;
}

/* Asking for the state of the cluster ----------------------------------------------------------------- */

/* Describes a member for rolling.h. ctl->membership has its role from the time when raftctl started. Its status shows whether it has gained
 * or lost its vote since then. If no member replied at the start, all members in raft.conf count as voters. */
static struct rolling_member describe(const struct ctl *ctl, const struct status_member *member)
{
	const struct kv_member *listed = kv_membership_find(&ctl->membership, member->id);
	const struct kv_member_status *status = &member->status;
	unsigned role = listed != NULL ? listed->role : KV_MEMBER_VOTER;
	if (!member->has_status || status->id != member->id)
		return (struct rolling_member){.id = member->id, .voter = role == KV_MEMBER_VOTER};
	bool joins = status->role == RAFT_LEARNER && role != KV_MEMBER_LEARNER;
	return (struct rolling_member){.id = member->id,
				       .voter = role == KV_MEMBER_VOTER || (role == KV_MEMBER_JOINING && !joins),
				       .replied = true,
				       .leads = status->role == RAFT_LEADER,
				       .joins = joins,
				       .leader = status->leader,
				       .term = status->term,
				       .commit = status->commit,
				       .applied = status->applied};
}

/* Marks the members from which the leader gets no replies. */
static void ask_leader(struct restart *restart, uint64_t leader)
{
	struct ctl_replication replication;
	survey_ask_replication(&restart->ctl->links, leader, &replication);
	for (unsigned k = 0; k < restart->view.n; k++) {
		struct rolling_member *member = &restart->view.members[k];
		const struct kv_follower *heard = ctl_heard_since(&replication, member->id, restart->wait_began_us);
		member->unheard = member->id != leader && (heard == NULL || heard->match < restart->target);
	}
}

/* Asks all members for their status again, and discards their earlier replies. */
static void refresh_view(struct restart *restart)
{
	struct survey survey;
	survey_ask(&restart->ctl->links, restart->ctl->links.n, CONNECT_US, REPLY_US, &survey);
	restart->view.n = survey.n;
	for (unsigned k = 0; k < survey.n; k++) {
		restart->view.members[k] = describe(restart->ctl, &survey.members[k]);
		restart->rejects_writes[k] = survey_rejects_writes(&survey.members[k]);
	}
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	if (leader != NULL && restart->target_term != leader->term) {
		restart->target = leader->commit;
		restart->target_term = leader->term;
	}
	if (leader != NULL)
		ask_leader(restart, leader->id);
}

/* Returns the alarm that makes this member of the view reject writes while it leads, or 0. `member` may be NULL. */
static uint64_t rejects_writes(const struct restart *restart, const struct rolling_member *member)
{
	return member != NULL ? restart->rejects_writes[member - restart->view.members] : 0;
}

static void begin_wait(struct restart *restart)
{
	restart->target = 0;
	restart->target_term = 0;
	restart->wait_began_us = clock_us(CLOCK_MONOTONIC);
}

/* Taking turns with other hosts ----------------------------------------------------------------------- */

/* The view must be refreshed after this, because a status from before the turn does not show whether its member is back. */
static void read_turn(struct restart *restart)
{
	const uint64_t revision = restart->turn.revision;
	if (!restart->takes_turns || rolling_find_leader(&restart->view) == NULL)
		return;
	if (!restart_turn_read(restart->ctl, &restart->turn))
		restart->n_turn_errors++;
	if (restart->turn.revision != revision) {
		restart->n_turn_errors = 0;
		begin_wait(restart);
	}
}

static uint64_t turn_age_us(const struct restart *restart)
{
	return clock_us(CLOCK_MONOTONIC) - restart->turn.taken_us;
}

/* Returns true if the restart of a member other than `id` is in progress, or has left that member in a bad state. */
static bool is_turn_of_other(const struct restart *restart, uint64_t id)
{
	const struct rolling_member *holder = rolling_find_member(&restart->view, restart->turn.member);
	if (holder == NULL || holder->id == id)
		return false;
	const bool may_yet_stop = !restart->turn.has_failed && turn_age_us(restart) < STOP_US;
	const bool rejects_alone =
		rejects_writes(restart, holder) != 0 && rejects_writes(restart, rolling_find_leader(&restart->view)) == 0;
	return may_yet_stop || rejects_alone || !rolling_is_healthy(&restart->view, holder->id, restart->target);
}

static bool has_turn(const struct restart *restart, uint64_t id)
{
	return restart->turn.member == id && !restart->ctl->options.dry_run;
}

/* Returns true if the member may be restarted now. A store that rejects writes cannot record the turn, and a restart may be its repair. The
 * hosts then keep apart by the clock. */
static bool take_turn(struct restart *restart, uint64_t id)
{
	bool is_taken = !restart->takes_turns || restart->ctl->options.dry_run;
	if (is_taken)
		return true;
	if (restart->n_turn_errors >= TURN_ERRORS_MAX)
		return rolling_is_time_slot(&restart->view, id, clock_ms(CLOCK_REALTIME));
	if (!restart_turn_take(restart->ctl, &restart->turn, id, &is_taken))
		restart->n_turn_errors++;
	return is_taken;
}

/* After a timeout, the turn is not marked, because systemd may still be about to stop the member. */
static void end_turn(struct restart *restart, uint64_t id, int code)
{
	if (has_turn(restart, id) && code == CTL_OK)
		restart_turn_give_back(restart->ctl, &restart->turn);
	else if (has_turn(restart, id) && code != CTL_TIMEOUT)
		restart_turn_mark_failed(restart->ctl, &restart->turn);
}

/* A member of this host whose last restart has not succeeded comes first, because no other member would get the turn. */
static unsigned choose_next(struct restart *restart)
{
	read_turn(restart);
	for (unsigned k = 0; k < restart->n; k++)
		if (restart->remaining_ids[k] == restart->turn.member)
			return k;
	return rolling_choose(&restart->view, restart->remaining_ids, restart->n);
}

/* Restarting the members ------------------------------------------------------------------------------ */

static uint64_t member_us(const struct ctl *ctl)
{
	return ctl->options.timeout_given ? ctl->options.timeout_ms * 1000u : MEMBER_TIMEOUT_US;
}

/* Explains why the member was not restarted: a missing leader, another member's unfinished restart, or too few healthy voters. */
static int report_unsafe(const struct restart *restart, uint64_t id, const struct rolling_verdict *verdict)
{
	if (!verdict->led)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64 " was not restarted: the cluster has no leader. See 'raftctl status'. "
				"--force restarts it anyway",
				id);
	if (verdict->can_restart)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64 " was not restarted: the restart of member %" PRIu64 " has %s. Try again when 'raftctl "
				"health' shows no problem of that member. --force restarts member %" PRIu64 " anyway",
				id, restart->turn.member, restart->turn.has_failed ? "failed" : "not finished", id);
	if (verdict->joining && verdict->healthy >= verdict->needed)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64 " was not restarted: another member is joining and is not a voter yet. Try again "
				"when 'raftctl member list' shows it as a voter. --force restarts it anyway",
				id);
	return ctl_fail(CTL_NEGATIVE,
			"member %" PRIu64 " was not restarted: without it the cluster would have no quorum. %u of the other voters "
			"must be up to date (entry %" PRIu64 "); %u are, %u do not reply, and the leader has no acknowledgement "
			"from %u. See 'raftctl status'. --force restarts it anyway",
			id, verdict->needed, restart->target, verdict->healthy, verdict->silent, verdict->unheard);
}

/* Waits until the cluster can work without this member, and takes the turn. The wait for the turn does not count towards wait_us. */
static int await_safe_moment(struct restart *restart, uint64_t id, uint64_t wait_us)
{
	struct rolling_verdict verdict;
	uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us, announced = 0;
	begin_wait(restart);
	do {
		read_turn(restart);
		refresh_view(restart);
		rolling_evaluate(&restart->view, id, restart->target, &verdict);
		const bool is_blocked = is_turn_of_other(restart, id), is_safe = verdict.can_restart && !is_blocked;
		const bool is_queued = is_blocked && !restart->turn.has_failed && turn_age_us(restart) < member_us(restart->ctl);
		if (restart->ctl->options.force || (is_safe && take_turn(restart, id)))
			return CTL_OK;
		if (is_queued && announced != restart->turn.member) {
			announced = restart->turn.member;
			ctl_note("waiting for the restart of member %" PRIu64, announced);
		}
		if (is_safe || is_queued)
			deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	} while (ctl_pause(deadline_us));
	return report_unsafe(restart, id, &verdict);
}

/* Waits until the restarted member follows the leader and has applied all committed entries. */
static int await_return(struct restart *restart, uint64_t id, uint64_t deadline_us)
{
	begin_wait(restart);
	for (;;) {
		refresh_view(restart);
		const struct rolling_member *member = rolling_find_member(&restart->view, id);
		if (rolling_is_healthy(&restart->view, id, restart->target)) {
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
					" in time: %s. No other member was restarted. See 'raftctl status'",
					id, restart->target,
					!member->replied		    ? "it does not reply"
					: member->leader == 0		    ? "it knows no leader"
					: member->applied < restart->target ? "it lags"
									    : "its replies do not reach the leader");
	}
}

/* Waits for a unit whose first start failed, because systemd retries by itself. Returns true if the unit became active after requested_us.
 * A unit that has been active for longer was never restarted: permission was denied, or the job was cancelled. */
static bool starts_later(const char *name, uint64_t requested_us, uint64_t deadline_us)
{
	struct systemd_unit unit;
	while (ctl_pause(deadline_us)) {
		/* The pause may end after the deadline, which must not be reported as a systemd that hangs. */
		if (clock_us(CLOCK_MONOTONIC) >= deadline_us || systemd_read_unit(name, deadline_us, &unit) != CTL_OK)
			return false;
		if (strcmp(unit.active_state, "active") == 0)
			return unit.active_enter_us >= requested_us;
		if (strcmp(unit.active_state, "activating") != 0 && strcmp(unit.active_state, "deactivating") != 0)
			return false;
	}
	return false;
}

static int restart_unit(const char *verb, const char *unit, uint64_t deadline_us)
{
	const char *const arguments[] = {verb, unit, NULL};
	uint64_t requested_us = clock_us(CLOCK_MONOTONIC);
	int code = ctl_systemctl(arguments, deadline_us);
	if (code == CTL_TIMEOUT)
		return ctl_fail((enum ctl_exit)code,
				"%s did not become ready in time, and systemd is still starting it. See 'systemctl status %s' and "
				"'journalctl -u %s'. Nothing else was restarted",
				unit, unit, unit);
	if (code != CTL_OK && !starts_later(unit, requested_us, deadline_us))
		return ctl_fail((enum ctl_exit)code,
				"%s did not start again. See 'systemctl status %s' and 'journalctl -u %s'. Nothing else was restarted",
				unit, unit, unit);
	return CTL_OK;
}

/* Fails if the restarted member, or the present leader, rejects writes and did not do so before the restart. A follower counts too, because
 * the same would happen to the remaining members, and one of them must lead. */
static int check_writes(const struct restart *restart, uint64_t id, uint64_t own_before, uint64_t leaders_before)
{
	const struct rolling_member *member = rolling_find_member(&restart->view, id);
	uint64_t alarm = own_before == 0 ? rejects_writes(restart, member) : 0;
	if (alarm == 0 && leaders_before == 0) {
		member = rolling_find_leader(&restart->view);
		alarm = rejects_writes(restart, member);
	}
	if (alarm == 0 || restart->ctl->options.force)
		return CTL_OK;
	return ctl_fail(
		CTL_NEGATIVE,
		"since member %" PRIu64 " was restarted, member %" PRIu64 " has the alarm %s, and %s. Nothing else was restarted. See "
		"'raftctl health'. --force continues anyway",
		id, member->id, kv_alarm_name(alarm), member->leads ? "the cluster rejects writes" : "would reject writes as leader");
}

static int restart_member(struct restart *restart, uint64_t id)
{
	char unit[64];
	(void)snprintf(unit, sizeof unit, "raft@%" PRIu64 ".service", id);
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	bool leads = leader != NULL && leader->id == id;
	printf("member %" PRIu64 ": %s%s\n", id, restart->ctl->options.dry_run ? "would restart" : "restarting",
	       leads ? ", the leader; it transfers the leadership first" : "");
	(void)fflush(stdout); /* The operator should see this line before the wait. */
	if (restart->ctl->options.dry_run)
		return CTL_OK;
	uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + member_us(restart->ctl);
	uint64_t own_before = rejects_writes(restart, rolling_find_member(&restart->view, id));
	uint64_t leaders_before = rejects_writes(restart, leader);
	CTL_TRY(restart_unit("restart", unit, deadline_us));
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
	survey_ask(&restart->ctl->links, restart->ctl->links.n, CONNECT_US, REPLY_US, &survey);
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

static int restart_members(struct restart *restart)
{
	uint64_t wait_us = min_u64(member_us(restart->ctl), FIRST_WAIT_US);
	CTL_TRY(ctl_connect(restart->ctl, 0));
	restart->takes_turns = restart->n < restart->ctl->config.n_members && !restart->ctl->options.force;
	warn_of_last_rollback(restart);
	for (; restart->n > 0; wait_us = member_us(restart->ctl)) {
		refresh_view(restart);
		unsigned next = choose_next(restart);
		uint64_t id = restart->remaining_ids[next];
		CTL_TRY(await_safe_moment(restart, id, wait_us));
		const int code = restart_member(restart, id);
		end_turn(restart, id, code);
		CTL_TRY(code);
		restart->remaining_ids[next] = restart->remaining_ids[--restart->n];
	}
	return CTL_OK;
}

/* systemd keeps the bridge's socket open during the restart, so new clients wait. The bridge completes pending requests before it stops. */
static int restart_bridge(const struct restart *restart)
{
	struct systemd_unit unit;
	if (restart->ctl->options.dry_run) {
		printf("bridge: would restart if it is running\n");
		return CTL_OK;
	}
	/* A stopped bridge is skipped. An operator who needs no bridge may have masked its unit, and systemd cannot restart it then. */
	if (systemd_read_unit("raft-bridge.service", clock_us(CLOCK_MONOTONIC) + QUERY_US, &unit) == CTL_OK &&
	    (strcmp(unit.active_state, "inactive") == 0 || strcmp(unit.active_state, "failed") == 0)) {
		printf("bridge: is not running\n");
		return CTL_OK;
	}
	CTL_TRY(restart_unit("try-restart", "raft-bridge.service", clock_us(CLOCK_MONOTONIC) + member_us(restart->ctl)));
	printf("bridge: restarted if it was running\n");
	return CTL_OK;
}

/* Checks that every member could start again, before the first member is stopped. */
static int check_next_starts(const struct restart *restart)
{
	char why[KEY_WHY_SIZE];
	const struct fixed_string keys = path_beside(restart->ctl->options.config_path, "private");
	for (unsigned k = 0; k < restart->n && !restart->ctl->options.force; k++) {
		if (ctl_check_next_start(restart->ctl, restart->remaining_ids[k], why))
			continue;
		if (access(keys.text, X_OK) != 0 && errno == EACCES)
			return ctl_fail(CTL_NEGATIVE, "nothing was restarted, because this user cannot read %s. Run the command as root",
					keys.text);
		return ctl_fail(CTL_NEGATIVE, "nothing was restarted, because member %" PRIu64 " could not start again: %s",
				restart->remaining_ids[k], why);
	}
	return CTL_OK;
}

int ctl_restart(struct ctl *ctl)
{
	static struct restart restart;
	restart.ctl = ctl;
	if (!ctl->options.rolling)
		return ctl_fail(CTL_USAGE, "--rolling is missing. To restart all members at once, which interrupts clients, run "
					   "'systemctl restart raft.target'");
	CTL_TRY(find_units(&restart));
	CTL_TRY(check_next_starts(&restart));
	if (restart.n > 0)
		CTL_TRY(restart_members(&restart));
	else
		puts(ctl->options.id != 0 ? "this member is not running on this host" : "no member is running on this host");
	return ctl->options.bridge ? restart_bridge(&restart) : CTL_OK;
}
