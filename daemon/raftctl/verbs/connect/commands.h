/* The commands that give services their configuration. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_sync(struct ctl *ctl);
int ctl_connect_service(struct ctl *ctl);
int ctl_disconnect_service(struct ctl *ctl);

#endif
