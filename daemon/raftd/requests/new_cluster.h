/*
 * A cluster that is bootstrapped at feature level 7 or later has no HTTP gateway of release 0.6, so its leader proposes KV_CONVERT_HTTP at
 * once. Any other cluster waits for `raftctl upgrade-http`, because an idle old gateway cannot be detected.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H

#include "daemon/raftd/member.h"

/* Returns true if the log shows such a bootstrap, and no conversion. It may read from disk, so call it only once in a term. */
bool new_cluster_needs_conversion(const struct member *member);

#endif
