/* From a data directory to a member that can take its first step. */
#ifndef RAFT_KV_REPLICA_START_H
#define RAFT_KV_REPLICA_START_H

#include "daemon/replicator/replica_internal.h"

/* Before anything is promised, and before anything else happens to the directory. Results and message as replicator_new. */
int replica_begin_promises(struct replica *replica, char *message) __attribute__((warn_unused_result));
/* Opens the storage and heals a damaged directory. Loads the newest snapshot, or an older one if the state machine refuses that. Then
 * creates the core and tells it the log. Results and message as replicator_new. */
int replica_start(struct replica *replica, uint64_t now_us, char *message) __attribute__((warn_unused_result));
int replica_result_from_storage(int r);

#endif
