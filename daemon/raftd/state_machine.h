/*
 * Connects the store to the replicator as its state machine. Applies commands, writes and loads snapshots, and passes the outcomes of
 * requests to writes.h and reads.h.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_STATE_MACHINE_H
#define RAFT_KV_DAEMON_RAFTD_STATE_MACHINE_H

#include "daemon/raftd/requests/reads.h"

struct machine {
	struct member *member;
	struct limit *limit;
	struct cache_space *cache_space;
	struct writes *writes;
	struct reads *reads;
	uint64_t mark_index, mark_hash; /* the last index at which the state hash was recorded, and that hash (see kv_member_status) */
	uint64_t mark_passed;		/* the last multiple of KV_MARK_ENTRIES that the applied index has reached */
};

/* The `arg` of these callbacks is a struct machine. */
extern const struct replicator_machine machine_functions;
uint64_t machine_lag_ms(void *arg, uint64_t time_ms); /* for replica_set_lag_source */
bool machine_holds_level(void *arg);		      /* for replica_set_level_guard */

#endif
