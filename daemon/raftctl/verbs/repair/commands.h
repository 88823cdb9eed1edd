/* The commands that back up and repair a cluster. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_backup(struct ctl *ctl);
int ctl_time_show(struct ctl *ctl);
int ctl_time_passed(struct ctl *ctl);
int ctl_time_was_wrong(struct ctl *ctl);
int ctl_check(struct ctl *ctl);
int ctl_restore(struct ctl *ctl);
int ctl_recover(struct ctl *ctl);
int ctl_rejoin(struct ctl *ctl);

#endif
