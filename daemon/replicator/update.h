/* One step of the core, and everything that follows from it. */
#ifndef RAFT_KV_REPLICA_UPDATE_H
#define RAFT_KV_REPLICA_UPDATE_H

#include "daemon/replicator/replica_internal.h"

/* entries: those that the event appends, NULL if there are none. ret_index: of the first appended entry; may be NULL. Returns the core's
 * result, or a negative errno. An errno of the disk is also kept in replica->failed. */
int replica_step(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries,
		 uint64_t *ret_index) __attribute__((warn_unused_result));
/* A step without entries whose refusal does not matter. 0 or a negative errno. */
int replica_tell_core(struct replica *replica, const struct raft_event *event) __attribute__((warn_unused_result));

#endif
