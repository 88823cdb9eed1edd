/*
 * Asks every member for its status, and the leader what it sees of them, for `raftctl status` and `raftctl health`. Knows nothing of what is printed.
 */
#ifndef RAFTCTL_SURVEY_H
#define RAFTCTL_SURVEY_H

#include "bridge/raftctl/links.h"
#include "bridge/raftctl/raftctl.h"
#include "daemon/base/role.h"
#include "daemon/page/members.h"
#include "kv/protocol/replication.h"

struct ctl_replication {
	struct kv_replication table; /* empty: the leader has not told */
	bool leader_is_old;	     /* it runs a version before 0.5, which cannot tell */
	uint64_t asked_us;
};

/* leader: the id of the member that is thought to lead; 0: none. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret);

/* The member's row, if it has answered the leader after since_us, a time of CLOCK_MONOTONIC. Otherwise NULL. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us);

struct survey {
	const struct config *config;
	struct ctl_links links; /* n_members to the cluster, then those to members that only the file names */
	unsigned n_members;
	bool refused; /* a member does not accept the keys of this host; this was reported */
	struct page_member members[RAFT_MEMBERS_MAX];
	struct ctl_replication replication; /* members[].replication point into it */
};

/* Asks the members of the cluster, and those that only the file names. With --id, it asks that member alone.
 * Returns 0 or a negative errno, and prints what went wrong. Call survey_close in both cases. */
int survey_take(const struct ctl *ctl, struct survey *ret_survey) __attribute__((warn_unused_result));

unsigned survey_reachable(const struct survey *survey); /* of the cluster */
/* Why a member has not told its status, to be followed by " at ADDRESS". */
const char *survey_explain_absence(const struct survey *survey, unsigned link);
/* Members of the cluster are always shown. One that only the file names may have been removed: it is shown if it answers. */
bool survey_shows(const struct survey *survey, unsigned link);

#endif
