/*
 * The store as the replicator's state machine: applies commands, writes and loads snapshots, and tells writes.h and reads.h the fate of
 * their tickets.
 */
#ifndef RAFT_KV_DAEMON_MACHINE_H
#define RAFT_KV_DAEMON_MACHINE_H

#include "daemon/reads.h"

struct machine {
	struct member *member;
	struct limit *limit;
	struct writes *writes;
	struct reads *reads;
	uint64_t mark_index, mark_hash; /* see kv_member_status */
	uint64_t mark_passed;		/* the last mark that was looked at */
};

/* Their argument is a struct machine. */
extern const struct replicator_machine machine_functions;

#endif
