/* Reads the options that `sync` and `connect` have in common. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_SYNC_OPTIONS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_SYNC_OPTIONS_H

#include "bridge/sync/settings.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Prints what is wrong, and returns an exit status. */
int sync_settings_read(const struct ctl *ctl, const char *prefix, struct sync_settings *ret) __attribute__((warn_unused_result));

#endif
