/* A snapshot is loaded into the state machine of a member without a state while it is still being received. */
#ifndef RAFT_KV_REPLICA_SNAPSHOT_AHEAD_H
#define RAFT_KV_REPLICA_SNAPSHOT_AHEAD_H

#include "daemon/replicator/replica_internal.h"

struct replica_ahead {
	uint64_t index; /* of the snapshot; 0: the state machine is not being loaded */
	uint64_t term;
	uint64_t until;	   /* the state machine has the file up to this offset … */
	uint64_t checksum; /* … where its chained checksum is this one */
};

/* At the start. */
void replica_ahead_init(struct replica *replica);
/* The snapshot has arrived. True: the state machine goes on after *ret_ahead->until. False: it is not being loaded. */
bool replica_ahead_take(struct replica *replica, uint64_t index, uint64_t term, struct replica_ahead *ret_ahead);
/* The snapshot is not installed, or entries are to be applied: the state stays as it is. */
void replica_ahead_drop(struct replica *replica);

#endif
