/* See named_leaders.h. */
#include "daemon/raftctl/cluster/named_leaders.h"

/* A member without data, or with old data whose feature level has not risen yet, has no cluster ID. */
static bool may_share_cluster(const struct kv_member_status *a, const struct kv_member_status *b)
{
	return a->identity == 0 || b->identity == 0 || a->identity == b->identity;
}

/* Returns the reply of the leader that the member names, or NULL. */
static const struct kv_member_status *find_named(const struct survey *survey, const struct kv_member_status *status)
{
	const struct kv_member_status *named = survey->replication.leader.id == status->leader ? &survey->replication.leader : NULL;
	for (unsigned k = 0; k < survey->n; k++)
		if (survey->members[k].has_status && survey->members[k].id == status->leader)
			named = &survey->members[k].status;
	return named != NULL && may_share_cluster(named, status) ? named : NULL;
}

/* A later term alone proves nothing, because its election may have failed while the leader still has a quorum. */
static bool has_later_leader(const struct survey *survey, const struct kv_member_status *status)
{
	for (unsigned k = 0; k < survey->n; k++) {
		const struct kv_member_status *other = &survey->members[k].status;
		bool knows_leader = survey->members[k].has_status && other->leader != 0;
		if (knows_leader && other->term > status->term && other->leader != status->leader && may_share_cluster(other, status))
			return true;
	}
	return false;
}

static bool names_former_leader(const struct survey *survey, const struct kv_member_status *status)
{
	const struct kv_member_status *named = find_named(survey, status);
	if (has_later_leader(survey, status))
		return true;
	if (named != NULL)
		return named->role != RAFT_LEADER;
	/* A member whose disk hangs starts no election, so it would name a dead leader for ever. */
	return (status->alarms & KV_ALARM_DISK_STALLED) != 0;
}

void named_leaders_check(struct survey *survey)
{
	bool is_former[RAFT_MEMBERS_MAX] = {false};
	for (unsigned k = 0; k < survey->n; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		if (!survey->members[k].has_status || status->leader == 0)
			continue;
		is_former[k] = names_former_leader(survey, status);
		survey->is_leader_confirmed[k] = !is_former[k] && find_named(survey, status) != NULL;
	}
	for (unsigned k = 0; k < survey->n; k++) {
		struct kv_member_status *status = &survey->members[k].status;
		if (is_former[k]) {
			status->leader = 0;
			status->failed_checks |= KV_CHECK_LEADER;
		}
		/* A member remembers for some seconds that its last leader did not hear it. */
		if (status->leader == 0)
			status->failed_checks &= ~(uint64_t)KV_CHECK_HEARD;
	}
}
