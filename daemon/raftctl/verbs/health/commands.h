/* The command `raftctl health`. cli/commands.h says what it returns. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_health(struct ctl *ctl);

#endif
