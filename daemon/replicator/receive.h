/* Frames and events of the transport: each goes to the file that handles it. */
#ifndef RAFT_KV_REPLICA_RECEIVE_H
#define RAFT_KV_REPLICA_RECEIVE_H

#include "daemon/replicator/replica_internal.h"

/* Something that another member says, and that this member believes only after it was repeated. */
struct replica_claim {
	uint64_t from;
	uint64_t first_us, last_us;
};

struct replica_frames {
	uint64_t n_received, received_bytes;
	uint64_t n_bad;
	uint64_t n_stale;	       /* from a data directory that is no member */
	struct replica_claim far_term; /* a leader's very high term, heard by a blank member */
	uint64_t far_term_told_us;     /* 0: never */
};

int replica_receive(struct replica *replica) __attribute__((warn_unused_result));
/* One frame proves nothing: a faulty program may send any number. True: the member has repeated the claim for half a second. */
bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from);

#endif
