/* Finds the members of the cluster, and sends a command's requests to them. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_ASK_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_ASK_H

#include "daemon/raftctl/cluster/ctl.h"

/* Returns the current time of CLOCK_MONOTONIC plus --timeout. */
uint64_t ctl_deadline_us(const struct ctl *ctl);
/* Returns how long to wait for a disk or a program of this host. */
uint64_t ctl_local_wait_ms(const struct ctl *ctl);

/* Reads raft.conf into ctl->config. Returns CTL_OK, or prints the errors and returns CTL_USAGE. */
int ctl_read_config(struct ctl *ctl) __attribute__((warn_unused_result));
/* Reads the credentials that the configuration requires, and closes ctl->links. Returns false if a key is missing; the error is printed
 * when a connection is opened. */
bool ctl_read_access(struct ctl *ctl);
/* Works like links_open, but --timeout sets how long connecting may take. */
int ctl_open(const struct ctl *ctl, const struct config *config, uint64_t only_id, struct links *ret) __attribute__((warn_unused_result));
/* Makes ctl->links lead to all members of the cluster, or only to member `only_id` of ctl->known if it is not 0. */
int ctl_connect(struct ctl *ctl, uint64_t only_id) __attribute__((warn_unused_result));

enum ctl_list {
	CTL_LIST_FIRST, /* Uses the first member list that arrives, which is enough to find the leader or one member. */
	/* Waits for the leader, or for all members if there is no leader. A member has an outdated list if it was down, or if its data is
	 * from before a recovery. */
	CTL_LIST_NEWEST,
};
/* Asks the members in raft.conf for the cluster's current members, and stores these in ctl->config. If no member replies, ctl->links stays
 * open. */
void ctl_discover(struct ctl *ctl, enum ctl_list which);
/* Updates the members and the credentials for a command that runs for long. It closes ctl->links only if they are outdated or dead. */
void ctl_follow_members(struct ctl *ctl);

/* Submits a request on ctl->links with ctl->deadline_us. Returns CTL_OK once `take` has got the engine's reply or error. Prints an error if
 * no member can be reached. */
int ctl_submit(struct ctl *ctl, struct request_call *request, void (*take)(void *arg, const struct answer *answer), void *arg)
	__attribute__((warn_unused_result));

struct ctl_query {
	uint64_t member;	/* 0: the leader. Each query to a single member has the whole --timeout. */
	uint64_t former_leader; /* If set, the query waits for another leader than this member. */
	uint8_t type;		/* enum kv_request_type */
	const uint8_t *body;
	uint32_t size;
	bool write; /* The query modifies the cluster. After a timeout, the error message then says whether it may have taken effect. */
	bool handles_rejection; /* KV_ANSWER_NOT_FOUND, _REFUSED and _BAD_REQUEST are not errors, and the caller handles them. */
};
/* Sends an operator's query, and sets ctl->answer. On failure, prints the error and returns its exit status. */
int ctl_ask(struct ctl *ctl, const struct ctl_query *query) __attribute__((warn_unused_result));
/* Prints that the member rejected the query, with its explanation if ctl->answer has one. Returns CTL_FAILED. */
int ctl_rejected(const struct ctl *ctl);
/* ctl_ask_status asks the member of --id, and ctl_ask_membership asks the leader. */
int ctl_ask_status(struct ctl *ctl, struct kv_member_status *ret) __attribute__((warn_unused_result));
int ctl_ask_membership(struct ctl *ctl, struct kv_membership *ret) __attribute__((warn_unused_result));

/* Error messages end with this advice when raftctl cannot connect to any member. */
#define CTL_ARE_THEY_RUNNING "Are they running, and does their firewall allow this host?"

#endif
