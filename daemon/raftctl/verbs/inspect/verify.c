/*
 * raftctl verify: compares the members' copies of the data while clients write. Each member is asked repeatedly for two state hashes: the
 * current one, and the one at the last log index at which every member records its hash (mark_index). The command ends when all copies
 * could be compared.
 */
#include "common/base/clock.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/inspect/commands.h"
#include "daemon/raftctl/verbs/inspect/compare.h"

#include <inttypes.h>
#include <stdio.h>

#define PAUSE_US 20000u

struct verification {
	struct links *links;
	struct compare compare;
	bool replied[RAFT_MEMBERS_MAX];
	struct kv_member_status last[RAFT_MEMBERS_MAX];
};

/* Asks each member that has no query in flight, and collects replies for PAUSE_US. */
static void collect_samples(struct verification *verification)
{
	struct links *links = verification->links;
	uint64_t end_us = clock_us(CLOCK_MONOTONIC) + PAUSE_US;
	for (unsigned k = 0; k < links->n; k++)
		if (links->links[k].asked_id == 0)
			links_ask(links, k, KV_REQUEST_STATUS, NULL, 0);
	while (clock_us(CLOCK_MONOTONIC) < end_us)
		links_wait(links, end_us);
	for (unsigned k = 0; k < links->n; k++) {
		struct kv_member_status *status = &verification->last[k];
		const struct kv_answer_body *answer = links_take(links, k);
		if (answer == NULL || answer->answer != KV_ANSWER_OK || !kv_status_decode(answer->data, answer->size, status))
			continue;
		verification->replied[k] = true;
		compare_add(&verification->compare, k, status->applied, status->state_hash);
		/* mark_hash is the hash of the state just before the entry at mark_index. */
		if (status->mark_index > 0)
			compare_add(&verification->compare, k, status->mark_index - 1, status->mark_hash);
	}
}

static int report_difference(const struct verification *verification, const unsigned *members, unsigned n)
{
	for (unsigned a = 0; a < n; a++) {
		for (unsigned b = a + 1; b < n; b++) {
			uint64_t index;
			if (compare_two(&verification->compare, members[a], members[b], &index) == COMPARE_DIFFERENT)
				printf("DIFFERENT: members %" PRIu64 " and %" PRIu64 " after entry %" PRIu64 "\n",
				       verification->links->links[members[a]].member->id, verification->links->links[members[b]].member->id,
				       index);
		}
	}
	return ctl_fail(CTL_NEGATIVE, n < 3 ? "the copies differ, and two copies cannot show which one is wrong. Start the other "
					      "members, if there are any, and run the command again"
					    : "the copies differ. Before you discard any of them, read \"The copies differ\" in "
					      "raft-kv-troubleshooting(7)");
}

/* Reports the members that did not reply. n is the number of members that replied. */
static int report_missing(const struct verification *verification, enum compare_verdict verdict, unsigned n)
{
	char missing[RAFT_MEMBERS_MAX * 24];
	size_t len = 0;
	unsigned left = verification->links->n - n;
	const char *verb = left == 1 ? "does" : "do", *before = left == 1 ? "member" : "members";
	for (unsigned k = 0; k < verification->links->n; k++) {
		if (verification->replied[k])
			continue;
		len += (size_t)snprintf(missing + len, sizeof missing - len, "%s %" PRIu64, before,
					verification->links->links[k].member->id);
		before = --left == 1 ? " and" : ",";
	}
	if (n == 1)
		return ctl_fail(CTL_UNREACHABLE, "%s %s not reply. Only one copy is left, so nothing was compared", missing, verb);
	return ctl_fail(CTL_UNREACHABLE, "%s %s not reply. The other %u copies %s", missing, verb, n,
			verdict == COMPARE_SAME ? "are the same" : "could not be compared in time");
}

static int report(const struct verification *verification, enum compare_verdict verdict, const unsigned *members, unsigned n)
{
	if (n == 0)
		return ctl_fail(CTL_UNREACHABLE, "cannot connect to any member. " CTL_ARE_THEY_RUNNING);
	if (verdict == COMPARE_DIFFERENT)
		return report_difference(verification, members, n);
	if (n < verification->links->n)
		return report_missing(verification, verdict, n);
	if (n == 1) {
		printf("the cluster has one member, so there is nothing to compare\n");
		return CTL_OK;
	}
	if (verdict == COMPARE_UNKNOWN)
		return ctl_fail(CTL_TIMEOUT, "the copies could not be compared in time. Check with 'raftctl status' whether a member "
					     "lags, or raise --timeout");
	for (unsigned k = 0; k < n; k++)
		printf("member %" PRIu64 ": compared up to entry %" PRIu64 "\n", verification->links->links[members[k]].member->id,
		       verification->last[members[k]].applied);
	printf("all %u copies are the same\n", n);
	return CTL_OK;
}

int ctl_verify(struct ctl *ctl)
{
	static struct verification verification; /* The struct is too large for the stack. */
	verification.links = &ctl->links;
	if (ctl_connect(ctl, 0) != CTL_OK)
		return CTL_FAILED;
	for (uint64_t connect_end_us = clock_us(CLOCK_MONOTONIC) + 2 * ctl->links.connect_us;;) {
		unsigned members[RAFT_MEMBERS_MAX], n = 0;
		collect_samples(&verification);
		for (unsigned k = 0; k < ctl->links.n; k++)
			if (verification.replied[k])
				members[n++] = k;
		enum compare_verdict verdict = compare_all(&verification.compare, members, n);
		bool waits = n < ctl->links.n && clock_us(CLOCK_MONOTONIC) < connect_end_us;
		/* The verdict is also COMPARE_SAME if no member has replied. */
		if (verdict == COMPARE_DIFFERENT || (verdict == COMPARE_SAME && !waits) || clock_us(CLOCK_MONOTONIC) >= ctl->deadline_us)
			return report(&verification, verdict, members, n);
	}
}
