/*
 * raftctl time: compares the cluster time with the clocks of the hosts, and sets it to the time of a quorum.
 *
 * The two can differ because time passed that the cluster did not notice, or because the cluster's date was wrong. Keys should age in
 * the first case, but keep their remaining TTL in the second. No program can tell the cases apart, so the operator must say which one
 * applies.
 */
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/verbs/repair/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static struct ctl_span size_of(int64_t ms)
{
	return ctl_span((uint64_t)llabs(ms) + 500u);
}

static void print_date(uint64_t time_ms)
{
	time_t seconds = (time_t)(time_ms / 1000u);
	struct tm date;
	char text[40] = "beyond the calendar";
	if (gmtime_r(&seconds, &date) != NULL)
		(void)strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &date);
	printf("cluster time: %s\n", text);
}

/* Prints each member's clock. Returns false if any clock is known to be wrong. */
static bool print_clocks(const struct survey *survey)
{
	bool are_right = true;
	printf("\n%6s  %10s  %s\n", "member", "clock", "host");
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct status_member *member = &survey->members[k];
		bool is_known = member->has_status && member->status.time_known != 0;
		bool is_wrong = is_known && (member->status.alarms & KV_ALARM_HOST_CLOCK) != 0;
		printf("%6" PRIu64 "  %10s  %s%s\n", member->id,
		       is_known ? ctl_signed_span((int64_t)member->status.clock_ahead_ms).text : "-", member->client,
		       is_wrong		     ? "  WRONG: set the clock of this host"
		       : !member->has_status ? "  unreachable"
					     : "");
		are_right &= !is_wrong;
	}
	printf("\n");
	return are_right;
}

static void print_effect(const struct kv_member_status *leader, bool moves_deadlines)
{
	int64_t step_ms = (int64_t)leader->majority_ahead_ms;
	const char *direction = step_ms > 0 ? "forward" : "back";
	printf("The cluster time steps %s by %s. Keys with a TTL: %" PRIu64 ".\n", direction, size_of(step_ms).text, leader->deadline_keys);
	if (moves_deadlines)
		printf("Their expiry times move %s by the same amount, including those that were given as dates.\n"
		       "Each key keeps its remaining TTL, and none is deleted now.\n",
		       direction);
	else
		printf("Their absolute expiry times stay. Every key with a remaining TTL below %s is DELETED now.\n"
		       "That includes locks that clients have just acquired. 'raftctl time was-wrong' spares them.\n",
		       size_of(step_ms).text);
}

/* Returns the reason why the leader does not know the quorum's time, or NULL if the leader knows it. */
static const char *find_obstacle(const struct kv_member_status *leader)
{
	if (leader->majority_heard == 0)
		return "the leader does not know the clocks of a quorum of the members. After a restore, see \"What differs in the new "
		       "cluster\" in raft-kv-recovery(7)";
	return NULL;
}

/* Prints how the cluster time compares with the quorum's clocks. Returns false if the operator should correct it. */
static bool print_advice(const struct kv_member_status *leader)
{
	int64_t ahead_ms = (int64_t)leader->majority_ahead_ms;
	if (llabs(ahead_ms) <= KV_TIME_TOLERANCE_MS) {
		printf("The cluster time agrees with the clocks of a quorum.\n");
		return true;
	}
	printf("The cluster time is %s %s the clocks of a quorum. It will converge by itself in %s.\n", size_of(ahead_ms).text,
	       ahead_ms > 0 ? "behind" : "ahead of", ctl_span((uint64_t)llabs(ahead_ms) * 1000u).text);
	printf("If those clocks are wrong, set them. Otherwise correct the cluster time:\n");
	if (ahead_ms > 0)
		printf("  raftctl time passed       if the hosts were suspended or off; keys keep their absolute expiry times\n");
	printf("  raftctl time was-wrong    if the date was wrong; keys keep their remaining TTL\n");
	if (ahead_ms > 0)
		printf("'time passed' can end locks that clients hold now. 'time was-wrong' spares them, and works in both cases.\n");
	return llabs(ahead_ms) <= KV_TIME_ALARM_MS;
}

static int show(const struct survey *survey, const struct kv_member_status *leader)
{
	const char *obstacle = find_obstacle(leader);
	print_date(leader->time_ms);
	bool are_right = print_clocks(survey);
	if (obstacle != NULL)
		printf("Not compared with a quorum: %s.\n", obstacle);
	return obstacle == NULL && print_advice(leader) && are_right ? CTL_OK : CTL_NEGATIVE;
}

static int ask_step(struct ctl *ctl, const struct kv_time_step *step)
{
	uint8_t body[KV_TIME_STEP_SIZE];
	const struct ctl_query query = {
		.type = KV_REQUEST_STEP_TIME, .body = body, .size = sizeof body, .write = true, .handles_rejection = true};
	kv_time_step_encode(body, step);
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_ask(ctl, &query));
	if (ctl->answer.answer != KV_ANSWER_OK)
		return ctl->repeated ? ctl_fail(CTL_TIMEOUT, "the leader changed, and the time may have been stepped; "
							     "see 'raftctl time'")
				     : ctl_rejected(ctl);
	printf("OK the cluster time is now that of a quorum\n");
	return CTL_OK;
}

static int correct(struct ctl *ctl, const struct kv_member_status *leader, bool moves_deadlines)
{
	const struct kv_time_step step = {.step_ms = (int64_t)leader->majority_ahead_ms, .moves_deadlines = moves_deadlines};
	const char *obstacle = find_obstacle(leader);
	if (obstacle != NULL)
		return ctl_fail(CTL_FAILED, "%s", obstacle);
	if (llabs(step.step_ms) <= KV_TIME_TOLERANCE_MS) {
		printf("OK the cluster time agrees with the clocks of a quorum; nothing was changed\n");
		return CTL_OK;
	}
	if (step.step_ms < 0 && !moves_deadlines)
		return ctl_fail(CTL_FAILED,
				"the cluster time is %s ahead of the clocks, so no time has passed unnoticed. See 'raftctl time "
				"was-wrong'",
				size_of(step.step_ms).text);
	print_effect(leader, moves_deadlines);
	(void)fflush(stdout); /* The explanation of the time step on stdout must appear before any message on stderr. */
	return ctl->options.yes ? ask_step(ctl, &step) : ctl_fail(CTL_USAGE, "nothing was changed. Add --yes to do it");
}

enum time_action { TIME_SHOW, TIME_PASSED, TIME_WAS_WRONG };

static int run_with_survey(struct ctl *ctl, enum time_action action)
{
	struct survey survey;
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "time queries all members, and takes no --id");
	if (survey_take(ctl, &survey) != CTL_OK)
		return CTL_FAILED;
	if (survey_reachable(&survey) == 0)
		return ctl_fail(CTL_UNREACHABLE, "no member replies; see 'raftctl status'");
	if (survey.leader == NULL)
		return ctl_fail(CTL_NEGATIVE, "the cluster has no leader; see 'raftctl status'");
	return action == TIME_SHOW ? show(&survey, survey.leader) : correct(ctl, survey.leader, action == TIME_WAS_WRONG);
}

int ctl_time_show(struct ctl *ctl)
{
	return run_with_survey(ctl, TIME_SHOW);
}

int ctl_time_passed(struct ctl *ctl)
{
	return run_with_survey(ctl, TIME_PASSED);
}

int ctl_time_was_wrong(struct ctl *ctl)
{
	return run_with_survey(ctl, TIME_WAS_WRONG);
}
