/*
 * A backup has neither members nor credentials. A restored cluster takes them from raft.conf and authorized_keys, which do not change when
 * another host joins. These functions compare the two files with what else is known about the cluster.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RESTORE_FILES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RESTORE_FILES_H

#include "daemon/raftctl/cluster/ctl.h"

/* For `backup`: updates authorized_keys from the running cluster, because a restore has no other list if the data directory is lost. Warns
 * if the file is outdated and this user may not write it. ctl->links must be connected. */
void restore_files_update_keys(struct ctl *ctl);

/* For `restore` without --data: fails without --force if a member of ctl->config has no key in the list that the new cluster would use.
 * `from_data` is the list in the member's old directory, or NULL. */
int restore_files_check_new_list(const struct ctl *ctl, const struct keyring *from_data) __attribute__((warn_unused_result));

/* For `restore --data`: fails without --force if raft.conf lacks a saved member. */
int restore_files_check(const struct ctl *ctl) __attribute__((warn_unused_result));
/* After `restore --data`: warns if raft.conf and authorized_keys name different members. */
void restore_files_check_keys(const struct ctl *ctl);

#endif
