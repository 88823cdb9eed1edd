/*
 * What the simulator needs beyond replicator.h, to run the same object code as a deterministic machine. It hands in disk, transport, clocks
 * and randomness, and calls replica_process and replica_free where a program calls replicator_process and replicator_free.
 */
#ifndef RAFT_KV_REPLICA_H
#define RAFT_KV_REPLICA_H

#include "daemon/base/clock.h"
#include "daemon/raft/raft.h"
#include "daemon/storage/storage.h"
#include "daemon/transport/transport.h"
#include "daemon/replicator/replicator.h"

struct replica_options {
	uint64_t cluster;
	uint64_t seed;
	struct raft_config founders;   /* the members of the configuration file; their roles do not matter */
	uint64_t snapshot_log_bytes;   /* a snapshot is due when the log since the last one is larger than this */
	uint32_t snapshot_log_percent; /* and larger than this share of the last snapshot */
	uint64_t checkpoint_entries;   /* states are compared at its multiples; equal on all members; 0: 1024 */
	uint32_t apply_entries_max;    /* in one call of replica_process; 0: the usual */
	unsigned level_max;	       /* newest feature level that this member knows; 0: RAFT_LEVEL_MAX */
	unsigned level_limit;	       /* this member lets the cluster rise no further; 0: as far as it knows */
	/* Reads CLOCK_BOOTTIME or CLOCK_REALTIME. `arg` is the state machine's. NULL: the system's clocks are read. */
	uint64_t (*read_clock_us)(void *arg, clockid_t clock);
	bool heal;		  /* a damaged data directory is set aside, and the member rejoins as a new one (README.md says when) */
	struct raft_options raft; /* but for its seed, and promised_us, which is in the directory */
	struct storage_options storage;
};

/* Takes over disk and transport, whatever the result. Results as replicator_new. */
int replica_open(const struct replica_options *options, struct disk *disk, struct transport *transport,
		 const struct replicator_machine *machine, void *arg, struct replicator **ret_replica, char *message)
	__attribute__((warn_unused_result));
struct replicator *replica_free(struct replicator *replica);
/* Called before the member stops. If the promises from before its start are over, the directory forgets them. */
void replica_end_promises(struct replicator *replica, uint64_t now_us);
/* Does all that is due at now_us. wall_ms: the wall clock, for the time in entries. Results as replicator_process. */
int replica_process(struct replicator *replica, uint64_t now_us, uint64_t wall_ms) __attribute__((warn_unused_result));
/* When replica_process must be called next at the latest; now or earlier: there is work left. */
uint64_t replica_deadline_us(const struct replicator *replica);
/* As replicator_change, but any text that fits a configuration is an endpoint. */
int replica_change(struct replicator *replica, const struct replicator_change *change, uint64_t *ret_index)
	__attribute__((warn_unused_result));

/* For invariant checks. */
struct storage *replica_storage(struct replicator *replica);
struct raft *replica_core(struct replicator *replica);

#endif
