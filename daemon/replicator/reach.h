/* Clients that cannot reach the leader. */
#ifndef RAFT_KV_REPLICA_REACH_H
#define RAFT_KV_REPLICA_REACH_H

#include "daemon/replicator/replica_internal.h"

/* The clients that the owner counts. */
struct replica_reach {
	unsigned n_served; /* that use this leader */
	unsigned n_lost;   /* that ask this follower for the leader and cannot reach the leader */
	uint64_t counted_us;
	uint64_t look_us; /* when the leader compares itself with the others again */
};

uint64_t replica_lost_clients(const struct replica *replica);
int replica_tend_reach(struct replica *replica) __attribute__((warn_unused_result));

#endif
