/*
 * Makes the decisions of raftctl restart --rolling: which member is next, whether the cluster can work without it now, and whether it is
 * back. The only input is the members' status. This module does no I/O.
 *
 * A voter is healthy if it replies, follows the leader in its term, and has applied the entries that were committed when the wait began.
 * The voter must also have acknowledged these entries to the leader since then.
 *
 * A member can be restarted if a quorum of the voters is healthy without it. The member itself need not be healthy, because restarting a
 * hanging member loses nothing.
 *
 * A cluster of one or two voters has no quorum during a restart. There, all other voters must be healthy, and clients wait until the member
 * is back. Such a cluster also restarts no member while another member is joining, because that member will soon have a vote.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_ROLLING_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_ROLLING_H

#include "common/base/entry.h"

#include <stdbool.h>
#include <stdint.h>

struct rolling_member {
	uint64_t id;
	bool voter;
	bool replied; /* The member replied to the status request. If it did not, the status fields below are invalid. */
	bool leads;   /* The member itself says that it leads. */
	bool joins;   /* The member says that it has no vote yet. It gets a vote when it has caught up. */
	/* Since raftctl began to wait, the member has not acknowledged to the leader the entries that were committed at that time. */
	bool unheard;
	uint64_t leader; /* 0: the member knows no leader */
	uint64_t term;
	uint64_t commit;
	uint64_t applied;
};

struct rolling_view {
	unsigned n;
	struct rolling_member members[RAFT_MEMBERS_MAX];
};

struct rolling_verdict {
	bool led;	  /* The cluster has a leader. */
	unsigned healthy; /* This many voters are up to date. The counts in this struct exclude the member to be restarted. */
	unsigned needed;  /* This many other voters must be up to date before a member may be restarted. */
	unsigned silent;  /* This many voters did not reply to raftctl. */
	unsigned unheard; /* This many voters reply to raftctl, but not to the leader. */
	bool joining;	  /* Another member is joining, and the cluster needs its vote. */
	bool can_restart;
};

/* Returns the leader of the highest known term, or NULL if that term has no leader. */
const struct rolling_member *rolling_find_leader(const struct rolling_view *view);
/* Returns NULL if the cluster has no such member. */
const struct rolling_member *rolling_find_member(const struct rolling_view *view, uint64_t id);

/* Returns true if the member has applied entry `target`, and either leads or is a follower that the leader hears. */
bool rolling_is_healthy(const struct rolling_view *view, uint64_t id, uint64_t target);
/* Decides whether the cluster can work without member `id`. `target` is the leader's commit index at the start of the wait. */
void rolling_evaluate(const struct rolling_view *view, uint64_t id, uint64_t target, struct rolling_verdict *ret_verdict);

/* Returns the index in `ids` of the member to restart next. The leader comes last, so that the leadership moves at most once. n must be
 * positive. */
unsigned rolling_choose(const struct rolling_view *view, const uint64_t *ids, unsigned n);

/* Divides the wall clock among the members, and returns true at the beginning of this member's share. The rest of the share is the time in
 * which the member must stop, so that the next host sees that it is down. */
bool rolling_is_time_slot(const struct rolling_view *view, uint64_t id, uint64_t wall_ms);

#endif
