/* The command `raftctl connect --list`. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_LIST_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_LIST_H

#include "bridge/sync/settings.h"
#include "daemon/raftctl/base/options.h"

/* Shows the connections with exactly this prefix, or all of them if it is NULL. */
int sync_list_connections(const struct ctl_options *options, const char *prefix) __attribute__((warn_unused_result));
/* Warns if only some hosts have --rolling for the prefix of this new connection. */
void sync_warn_of_peers(const struct sync_settings *settings);

#endif
