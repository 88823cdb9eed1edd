/* The commands that inspect the cluster. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_status(struct ctl *ctl);
int ctl_watch_cluster(struct ctl *ctl);
int ctl_verify(struct ctl *ctl);
int ctl_log(struct ctl *ctl);
int ctl_monitor(struct ctl *ctl);
int ctl_serve_metrics(struct ctl *ctl);

#endif
