/*
 * Asks every member for its status, and asks the leader how replication to each member is going. Both views are needed, because a member
 * that responds to raftctl may be unable to reach the leader.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_SURVEY_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_SURVEY_H

#include "common/base/role.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "kv/protocol/replication.h"
#include "kv/status/status.h"

struct ctl_replication {
	struct kv_replication table; /* The leader's table of followers. It is empty if the leader did not send it. */
	uint64_t asked_us;
	struct kv_member_status leader; /* The status of the member that was asked. Its id is 0 if that member did not reply. */
};

/* Asks the leader for the replication progress of each follower, using an existing connection. */
void survey_ask_replication(struct links *links, uint64_t leader, struct ctl_replication *ret);
/* Connects to the leader, and asks for the replication progress of each follower. If `leader` is 0, *ret stays empty. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret);

/* Returns the member's row if the leader has heard from the member after since_us (CLOCK_MONOTONIC). Otherwise returns NULL. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us);

struct survey {
	/* The first n_members of the n entries are the cluster's members. Further entries appear only in raft.conf. */
	unsigned n, n_members;
	struct status_member members[RAFT_MEMBERS_MAX];
	bool refuses[RAFT_MEMBERS_MAX]; /* The member rejects this host's credentials, and `refusals` has the reason. */
	enum transport_refusal refusals[RAFT_MEMBERS_MAX];
	/* Only survey_take fills the remaining fields. */
	bool is_other[RAFT_MEMBERS_MAX];	    /* Another member replies at this one's address. */
	bool is_leader_confirmed[RAFT_MEMBERS_MAX]; /* The leader that this member names has replied, and still leads. */
	const struct kv_member_status *leader;	    /* NULL: no member that replied is the leader */
	struct ctl_replication replication;	    /* members[k].replication points into this table. */
};

/* Asks the members of all links for their status, and waits as links_ask_all says. */
void survey_ask(struct links *links, unsigned n_members, uint64_t connect_us, uint64_t answer_us, struct survey *ret);
/* Asks the members of `config` on new connections. After an error, which is printed, *ret is empty. */
int survey_others(const struct client_credentials *access, const struct config *config, struct survey *ret);
/* Connects ctl->links to the members of ctl->known, or to the member of --id, and asks them and the leader. Prints any error. */
int survey_take(struct ctl *ctl, struct survey *ret) __attribute__((warn_unused_result));

unsigned survey_reachable(const struct survey *survey); /* Counts the cluster's members that replied. */
/* Returns the reason why a member's status is missing. The caller appends " at ADDRESS". */
const char *survey_explain_absence(const struct survey *survey, unsigned link);
/* Returns true if the member belongs in the output. A member that appears only in raft.conf may have been removed, so it is shown only
 * if it replies. */
bool survey_shows(const struct survey *survey, unsigned link);

/* A neighbour is another member that is running and has data. */
struct neighbour_advice {
	const char *text;
	const char *with_leader; /* If set, this text is used if a neighbour knows a leader. */
	/* If set, this text is used if a neighbour's log has reached far_index. It takes precedence over with_leader. */
	const char *far_ahead;
	uint64_t far_index;
};
/* Call this before creating a new cluster on member `id`. Fails with the advice if there is a neighbour, unless --force is given. */
int ctl_check_neighbours(const struct ctl *ctl, uint64_t id, const struct neighbour_advice *advice) __attribute__((warn_unused_result));

/* Returns the alarm that makes this member reject writes while it leads, or 0. */
uint64_t survey_rejects_writes(const struct status_member *member);

#endif
