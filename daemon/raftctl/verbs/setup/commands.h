/* The commands that create a cluster and its credentials. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_init(struct ctl *ctl);
int ctl_invite(struct ctl *ctl);
int ctl_join(struct ctl *ctl);
int ctl_key_new(struct ctl *ctl);
int ctl_key_show(struct ctl *ctl);
int ctl_key_add(struct ctl *ctl);
int ctl_key_remove(struct ctl *ctl);
int ctl_key_adopt(struct ctl *ctl);
int ctl_key_save(struct ctl *ctl);

#endif
