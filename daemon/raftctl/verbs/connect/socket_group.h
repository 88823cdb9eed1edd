/* The socket of an application admits a process by its groups, and those of the operator say nothing about those of sync's unit. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_SOCKET_GROUP_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_SOCKET_GROUP_H

#include "bridge/sync/settings.h"

/* Permanently switches this process to the groups of the unit, and checks that it can then read the keys. Prints any error. */
int sync_assume_access(const char *sync_unit, const struct sync_settings *settings) __attribute__((warn_unused_result));

#endif
