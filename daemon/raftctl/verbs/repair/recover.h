/* The part of `raftctl recover` that a restore uses too. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RECOVER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RECOVER_H

#include "daemon/raftctl/cluster/ctl.h"
#include "kv/format/app_table.h"

/* Reads the table of applications after the last entry of a stopped member's log. Prints any error, and returns an exit status. */
int recover_read_apps(const struct ctl *ctl, const char *directory, uint64_t id, struct kv_app_table *ret_table)
	__attribute__((warn_unused_result));

#endif
