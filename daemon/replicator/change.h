/* Changes of the membership. */
#ifndef RAFT_KV_REPLICA_CHANGE_H
#define RAFT_KV_REPLICA_CHANGE_H

#include "daemon/replicator/replica_internal.h"

/* Asks the core for this configuration in place of the one at previous_index. Results as replicator_change. */
int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t previous_index,
			   uint64_t *ret_index) __attribute__((warn_unused_result));

#endif
