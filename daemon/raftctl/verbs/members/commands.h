/* The commands that change, restart and reload the members. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_member_list(struct ctl *ctl);
int ctl_member_add(struct ctl *ctl);
int ctl_member_remove(struct ctl *ctl);
int ctl_member_promote(struct ctl *ctl);
int ctl_member_replace(struct ctl *ctl);
int ctl_member_move(struct ctl *ctl);
int ctl_transfer(struct ctl *ctl);
int ctl_restart(struct ctl *ctl);
int ctl_reload(struct ctl *ctl);
int ctl_snapshot(struct ctl *ctl);
int ctl_bootstrap(struct ctl *ctl);

#endif
