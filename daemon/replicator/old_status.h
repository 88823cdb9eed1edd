/* struct replicator_status as releases 0.1 and 0.2 had it. Their programs still run with this library. */
#ifndef RAFT_KV_REPLICATOR_OLD_STATUS_H
#define RAFT_KV_REPLICATOR_OLD_STATUS_H

#include "daemon/replicator/replicator.h"

/* If size is that of one of these layouts, fills ret_old in it and returns true. */
bool old_status_fill(const struct replicator_status *status, void *ret_old, size_t size);

#endif
