/*
 * A new cluster cannot have clients that rely on the behaviour of an earlier release, so its leader switches on at once what other clusters
 * get from `raftctl upgrade-http` and `raftctl upgrade-redis`. Those must wait for the operator, because an idle client cannot be detected.
 *
 * After a bootstrap at feature level 10 or later, the command for that is KV_START_CLUSTER. From level 7 to 9 it is KV_CONVERT_HTTP.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H

#include "daemon/raftd/member.h"

/* Returns the operation of the command that the cluster needs, or 0 if the cluster is not new or its log has that command. The function
 * may read from disk, so call it only once in a term. */
uint8_t new_cluster_first_command(const struct member *member);

#endif
