/* The commands that separate applications. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_app_add(struct ctl *ctl);
int ctl_app_set(struct ctl *ctl);
int ctl_app_remove(struct ctl *ctl);
int ctl_app_password(struct ctl *ctl);
int ctl_app_list(struct ctl *ctl);
int ctl_app_grant(struct ctl *ctl);
int ctl_app_revoke(struct ctl *ctl);
int ctl_app_http(struct ctl *ctl);
int ctl_app_token(struct ctl *ctl);
int ctl_app_listen(struct ctl *ctl);
int ctl_upgrade_redis(struct ctl *ctl);

#endif
