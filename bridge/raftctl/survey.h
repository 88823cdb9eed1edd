/*
 * Asks every member for its status, and asks the leader how replication to each member is going. Both views are needed, because a member
 * that answers raftctl may be unable to reach the leader.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_SURVEY_H
#define RAFT_KV_BRIDGE_RAFTCTL_SURVEY_H

#include "bridge/raftctl/links.h"
#include "bridge/raftctl/raftctl.h"
#include "daemon/base/role.h"
#include "daemon/page/members.h"
#include "kv/protocol/replication.h"

struct ctl_replication {
	struct kv_replication table; /* The leader's table of followers. It is empty if the leader did not send it. */
	bool leader_is_old;	     /* The leader is older than version 0.5, so it cannot send its table of followers. */
	uint64_t asked_us;
};

/* Asks the member with the id `leader` for its table of followers. If `leader` is 0, *ret stays empty. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret);

/* Returns the member's row if the leader has heard from the member after since_us (CLOCK_MONOTONIC). Otherwise returns NULL. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us);

struct survey {
	const struct config *config;
	/* The first n_members links go to the cluster's members. Further links go to members that appear only in raft.conf. */
	struct ctl_links links;
	unsigned n_members;
	bool refused; /* A member refuses this host's keys, and the error was printed. */
	struct page_member members[RAFT_MEMBERS_MAX];
	struct ctl_replication replication; /* members[k].replication points into this table. */
};

/* Asks the cluster's members, and the members that appear only in raft.conf. With --id, only that member is asked. Returns 0, or prints
 * an error and returns a negative errno. The caller closes ret_survey->links in both cases. */
int survey_take(const struct ctl *ctl, struct survey *ret_survey) __attribute__((warn_unused_result));

unsigned survey_reachable(const struct survey *survey); /* Counts the cluster's members that answered. */
/* Returns the reason why a member's status is missing. The caller appends " at ADDRESS". */
const char *survey_explain_absence(const struct survey *survey, unsigned link);
/* Returns true if the member belongs in the output. A member that appears only in raft.conf may have been removed, so it is shown only
 * if it answers. */
bool survey_shows(const struct survey *survey, unsigned link);

#endif
