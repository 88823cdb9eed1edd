/* The subcommands of `raftctl service`. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_service_add(struct ctl *ctl);
int ctl_service_remove(struct ctl *ctl);
int ctl_service_drain(struct ctl *ctl);
int ctl_service_allow(struct ctl *ctl);
int ctl_service_list(struct ctl *ctl);
int ctl_service_resolver(struct ctl *ctl);

#endif
