/*
 * The steps that `restore` and `recover` share when they work on this host's member, which is when they have no --data. All functions print
 * their errors, and return an exit status.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_NEW_CLUSTER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_NEW_CLUSTER_H

#include "daemon/raftctl/verbs/repair/own_member.h"

/* Opens the member, and fails while any member runs with data. ctl->config then has the members that this host saw last. Call
 * own_member_close also after an error. */
int new_cluster_open(struct ctl *ctl, struct own_member *ret) __attribute__((warn_unused_result));

/* Returns the highest log index that this host knows to have been used, or `index` if that is higher. The new cluster's log begins far
 * beyond it, so that no revision repeats even if the same data are restored twice. */
uint64_t new_cluster_highest_index(const struct own_member *own, uint64_t index);

/* Prints the line of a summary that lists the members of ctl->config. */
void new_cluster_print_members(const struct ctl *ctl, const struct own_member *own);

struct new_cluster {
	struct ctl_new_data data;
	struct kv_store *store;
	struct keyring *keys; /* the list of credentials from the directory `keys_directory`, or NULL */
	const char *keys_directory;
	const char *question;
	const char *adjective; /* "restored" or "recovered" */
};

/* Lists the lock holders and asks. Then it writes the files, starts the member, and waits until it leads. */
int new_cluster_create(struct ctl *ctl, struct own_member *own, const struct new_cluster *cluster) __attribute__((warn_unused_result));

#endif
