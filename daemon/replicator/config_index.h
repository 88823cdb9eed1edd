/* Lets raftd notice a new membership without copying it in every event loop iteration. This is not part of the library's API. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_CONFIG_INDEX_H
#define RAFT_KV_DAEMON_REPLICATOR_CONFIG_INDEX_H

#include "daemon/replicator/replicator.h"

/* Returns the log index of the latest configuration, which may be uncommitted. */
uint64_t replica_config_index(const struct replicator *replica);

#endif
