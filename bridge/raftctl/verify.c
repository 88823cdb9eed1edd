/*
 * raftctl verify: compares the members' copies of the data while clients write. Each member is asked repeatedly for two hashes: that of
 * its current state, and that of its state at the last "mark". A mark is a log index at which every member records its hash. The command
 * ends when all copies could be compared.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/compare.h"
#include "bridge/raftctl/links.h"
#include "daemon/base/clock.h"

#include <inttypes.h>
#include <stdio.h>

#define PAUSE_US 20000u

struct verification {
	struct ctl_links links;
	struct compare compare;
	bool answered[RAFT_MEMBERS_MAX];
	struct kv_member_status last[RAFT_MEMBERS_MAX];
};

static void take_event(struct verification *verification, const struct ctl_event *event)
{
	struct kv_member_status *status = &verification->last[event->link];
	if (event->news != CTL_NEWS_ANSWER || event->answer.answer != KV_ANSWER_OK ||
	    !kv_status_decode(event->answer.data, event->answer.size, status))
		return;
	verification->answered[event->link] = true;
	compare_add(&verification->compare, event->link, status->applied, status->state_hash);
	if (status->mark_index > 0) /* mark_hash is the hash of the state just before the entry at mark_index. */
		compare_add(&verification->compare, event->link, status->mark_index - 1, status->mark_hash);
}

static void ask(struct verification *verification)
{
	for (unsigned k = 0; k < verification->links.n; k++)
		/* A member with a question in flight is not asked again. */
		if (verification->links.links[k].asked_id == 0)
			(void)ctl_links_ask(&verification->links, k, KV_REQUEST_STATUS, NULL, 0);
}

static unsigned list_answered(const struct verification *verification, unsigned members[RAFT_MEMBERS_MAX])
{
	unsigned n = 0;
	for (unsigned k = 0; k < verification->links.n; k++)
		if (verification->answered[k])
			members[n++] = k;
	return n;
}

static int report_difference(const struct verification *verification, const unsigned *members, unsigned n)
{
	for (unsigned a = 0; a < n; a++) {
		for (unsigned b = a + 1; b < n; b++) {
			uint64_t index;
			if (compare_two(&verification->compare, members[a], members[b], &index) == COMPARE_DIFFERENT)
				printf("DIFFERENT: members %" PRIu64 " and %" PRIu64 " after entry %" PRIu64 "\n",
				       verification->links.links[members[a]].member->id,
				       verification->links.links[members[b]].member->id, index);
		}
	}
	return ctl_fail(
		CTL_NEGATIVE,
		n < 3 ? "the copies differ, and two cannot show which one is wrong. Start the other members, if "
			"there are any, and run the command again"
		      : "the copies differ. The one that differs from most others is wrong. Stop that member, "
			"put its data directory away, and start it again");
}

/* Reports the members that did not answer. n is the number of members that answered. */
static int report_missing(const struct verification *verification, enum compare_verdict verdict, unsigned n)
{
	char missing[RAFT_MEMBERS_MAX * 24];
	size_t len = 0;
	unsigned left = verification->links.n - n;
	const char *verb = left == 1 ? "does" : "do", *before = left == 1 ? "member" : "members";
	for (unsigned k = 0; k < verification->links.n; k++) {
		if (verification->answered[k])
			continue;
		len += (size_t)snprintf(missing + len, sizeof missing - len, "%s %" PRIu64, before,
					verification->links.links[k].member->id);
		before = --left == 1 ? " and" : ",";
	}
	if (n == 1)
		return ctl_fail(CTL_UNREACHABLE, "%s %s not answer. One copy is left, so nothing was compared", missing,
				verb);
	return ctl_fail(CTL_UNREACHABLE, "%s %s not answer. The other %u copies %s", missing, verb, n,
			verdict == COMPARE_SAME ? "are the same" : "could not be compared in time");
}

static int report(const struct verification *verification, enum compare_verdict verdict)
{
	unsigned members[RAFT_MEMBERS_MAX];
	unsigned n = list_answered(verification, members);
	if (n == 0)
		return ctl_fail(CTL_UNREACHABLE, "cannot connect to any member. " CTL_ARE_THEY_RUNNING);
	if (verdict == COMPARE_DIFFERENT)
		return report_difference(verification, members, n);
	if (n < verification->links.n)
		return report_missing(verification, verdict, n);
	if (n == 1) {
		printf("the cluster has one member, so there is nothing to compare\n");
		return CTL_OK;
	}
	if (verdict == COMPARE_UNKNOWN)
		return ctl_fail(CTL_TIMEOUT,
				"the copies could not be compared in time. See in 'raftctl status' whether a "
				"member lags, or give more time with --timeout");
	for (unsigned k = 0; k < n; k++)
		printf("member %" PRIu64 ": compared up to entry %" PRIu64 "\n",
		       verification->links.links[members[k]].member->id, verification->last[members[k]].applied);
	printf("all %u copies are the same\n", n);
	return CTL_OK;
}

static int verify(struct verification *verification, uint64_t timeout_ms)
{
	uint64_t start = clock_us(CLOCK_MONOTONIC);
	uint64_t end = start + timeout_ms * 1000u;
	unsigned members[RAFT_MEMBERS_MAX];
	for (;;) {
		uint64_t round_end = clock_us(CLOCK_MONOTONIC) + PAUSE_US;
		struct ctl_event event;
		ask(verification);
		do {
			int r = ctl_links_wait(&verification->links, round_end, &event);
			if (r < 0)
				return ctl_sockets_failed(r);
			take_event(verification, &event);
		} while (event.news != CTL_NEWS_NONE);
		unsigned n = list_answered(verification, members);
		enum compare_verdict verdict = compare_all(&verification->compare, members, n);
		bool waits = n < verification->links.n &&
			     clock_us(CLOCK_MONOTONIC) < start + 2 * verification->links.connect_us;
		if (verdict == COMPARE_DIFFERENT || (verdict == COMPARE_SAME && n > 0 && !waits) ||
		    clock_us(CLOCK_MONOTONIC) >= end)
			return report(verification, verdict);
		if (n == 0 && !waits)
			return report(verification, verdict);
	}
}

int ctl_verify(struct ctl *ctl)
{
	static struct verification verification; /* The struct is too large for the stack. */
	int code = CTL_FAILED;
	if (ctl_open(ctl, 0, &verification.links) == 0)
		code = verify(&verification, ctl->options.timeout_ms);
	ctl_links_close(&verification.links);
	return code;
}
