/* Two processes that run as the same member. */
#ifndef RAFT_KV_REPLICA_DUPLICATES_H
#define RAFT_KV_REPLICA_DUPLICATES_H

#include "daemon/replicator/replica_internal.h"

struct replica_duplicates {
	uint64_t id; /* the last member as which two processes ran; 0: none */
	uint64_t noticed_us;
};

void replica_note_sender(struct replica *replica, uint64_t from, const struct transport_event *arrived);
/* The member as which two processes run now; 0: none. */
uint64_t replica_duplicate(const struct replica *replica);

#endif
