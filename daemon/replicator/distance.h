/* Members that are too far apart for the election timeouts. */
#ifndef RAFT_KV_REPLICA_DISTANCE_H
#define RAFT_KV_REPLICA_DISTANCE_H

#include "daemon/replicator/replica_internal.h"

struct replica_distance {
	uint64_t look_us; /* when the round trips are compared with the timeouts again */
};

void replica_tend_distance(struct replica *replica);
/* A leader's longest round trip to another member; 0 on other members. */
uint64_t replica_farthest_us(const struct raft_status *status);

#endif
