/* Committed entries into the state machine. */
#ifndef RAFT_KV_REPLICA_APPLY_H
#define RAFT_KV_REPLICA_APPLY_H

#include "daemon/replicator/replica_internal.h"

struct replica_applying {
	uint64_t commit;
	uint64_t leader_commit; /* as the leader said last; this member may lack entries up to it */
	uint64_t applied;
	uint64_t n_in_turn;  /* entries that the current or last call of replica_process has applied */
	uint64_t applied_ms; /* the time of the last applied entry */
	uint64_t retry_us;   /* nothing is applied before: the next entry could not be read for want of memory */
};

int replica_apply(struct replica *replica) __attribute__((warn_unused_result));

#endif
