/* Asks the members for the state on which a rolling restart bases its decisions. */
#include "common/base/clock.h"
#include "common/base/role.h"
#include "common/host/pause.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/verbs/members/restart.h"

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

/* Marks a follower as `unheard` if its match index is below restart->catch_up_index, or if the leader has had no reply from it during this
 * wait. */
static void ask_leader(struct restart *restart, uint64_t leader)
{
	struct ctl_replication replication;
	survey_ask_replication(&restart->ctl->links, leader, &replication);
	for (unsigned k = 0; k < restart->view.n; k++) {
		struct rolling_member *member = &restart->view.members[k];
		const struct kv_follower *heard = ctl_heard_since(&replication, member->id, restart->wait_began_us);
		member->unheard = member->id != leader && (heard == NULL || heard->match < restart->catch_up_index);
	}
}

void restart_refresh_view(struct restart *restart)
{
	struct survey survey;
	survey_ask(&restart->ctl->links, restart->ctl->links.n, RESTART_CONNECT_US, RESTART_REPLY_US, &survey);
	restart->view.n = survey.n;
	for (unsigned k = 0; k < survey.n; k++) {
		restart->view.members[k] = describe(restart->ctl, &survey.members[k]);
		restart->write_alarms[k] = survey_rejects_writes(&survey.members[k]);
		restart->uptime_ms[k] = survey.members[k].status.uptime_ms;
	}
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	if (leader != NULL && restart->catch_up_term != leader->term) {
		restart->catch_up_index = leader->commit;
		restart->catch_up_term = leader->term;
	}
	if (leader != NULL)
		ask_leader(restart, leader->id);
}

uint64_t restart_rejects_writes(const struct restart *restart, const struct rolling_member *member)
{
	return member != NULL ? restart->write_alarms[member - restart->view.members] : 0;
}

void restart_begin_wait(struct restart *restart)
{
	restart->catch_up_index = 0;
	restart->catch_up_term = 0;
	restart->wait_began_us = clock_us(CLOCK_MONOTONIC);
}

bool restart_await_leader(struct restart *restart, uint64_t wait_us)
{
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	do
		restart_refresh_view(restart);
	while (rolling_find_leader(&restart->view) == NULL && ctl_pause(deadline_us));
	return rolling_find_leader(&restart->view) != NULL;
}
