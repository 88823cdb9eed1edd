/*
 * A backup has neither members nor credentials. A restore takes them from raft.conf and authorized_keys, which do not change when another
 * host joins. These checks compare the two files with what else is known about the cluster.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_RECOVERY_RESTORE_FILES_H
#define RAFT_KV_DAEMON_RAFTCTL_RECOVERY_RESTORE_FILES_H

#include "daemon/raftctl/raftctl.h"

/* For `backup`: warns if the files of this host differ from the running cluster. ctl->links must be connected. */
void restore_files_compare(struct ctl *ctl);

/* For `restore`: fails without --force if raft.conf lacks a saved member. */
int restore_files_check(const struct ctl *ctl) __attribute__((warn_unused_result));
/* After a restore: warns if raft.conf and authorized_keys name different members. */
void restore_files_check_keys(const struct ctl *ctl);

#endif
