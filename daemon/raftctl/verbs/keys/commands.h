/* The commands that read and write keys. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_KEYS_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_KEYS_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_kv(struct ctl *ctl); /* This function runs get, put and the other commands for keys. */
int ctl_lock(struct ctl *ctl);
int ctl_locks(struct ctl *ctl);
int ctl_lease_change(struct ctl *ctl);
int ctl_lease_keep_alive(struct ctl *ctl);
int ctl_lease_show(struct ctl *ctl);
int ctl_lease_list(struct ctl *ctl);
int ctl_watch_keys(struct ctl *ctl);

/* Returns how many of the words form the operations of a transaction. Options follow them. */
int ctl_txn_count_arguments(char **words, int n_words);

#endif
