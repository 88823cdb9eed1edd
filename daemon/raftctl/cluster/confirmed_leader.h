/* Finds the leader through a read that a quorum confirms. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CONFIRMED_LEADER_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CONFIRMED_LEADER_H

#include "daemon/raftctl/cluster/ctl.h"

/* Finds the leader, and a revision that includes every write that was acknowledged before the call. */
int ctl_find_confirmed_leader(struct ctl *ctl, uint64_t *ret_leader, uint64_t *ret_revision) __attribute__((warn_unused_result));

#endif
