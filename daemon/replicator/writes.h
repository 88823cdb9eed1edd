/* The writes of the core: to the disk, and back to the core when they are durable. */
#ifndef RAFT_KV_REPLICA_WRITES_H
#define RAFT_KV_REPLICA_WRITES_H

#include "daemon/replicator/replica_internal.h"

struct replica_writes {
	uint64_t durable_seq;	/* the newest write that the core knows to be durable */
	bool is_held;		/* a newer one is durable, but there is no room for what the core would do then */
	bool is_stall_reported; /* the core knows that the disk does not answer */
};

/* Queues the write of an update. entries: as for replica_step. 0 or a negative errno. */
int replica_write(struct replica *replica, const struct raft_update *update, const struct raft_entry *entries)
	__attribute__((warn_unused_result));
int replica_note_durable(struct replica *replica) __attribute__((warn_unused_result));
/* A write has become durable since the core was last told. */
bool replica_has_durable_news(const struct replica *replica);
int replica_watch_disk(struct replica *replica) __attribute__((warn_unused_result));

#endif
