/* Snapshots from a leader, or from the own disk, into the state machine. */
#ifndef RAFT_KV_REPLICA_SNAPSHOT_INSTALL_H
#define RAFT_KV_REPLICA_SNAPSHOT_INSTALL_H

#include "daemon/storage/snapshots.h"
#include "daemon/replicator/replica_internal.h"
#include "daemon/replicator/snapshot_ahead.h"
#include "daemon/replicator/snapshot_meta.h"

/* A snapshot of the leader on its way to this disk. */
struct replica_receiving {
	uint64_t index; /* 0: none */
	uint64_t term;
	uint64_t total;
	uint64_t from;
	uint64_t leader_term;
	uint64_t requested; /* up to this offset of the file */
	uint64_t again_us;  /* the request is repeated then */
	bool in_vain;	    /* the last request got no answer */
	uint64_t first_us;  /* when the first bytes were requested; 0: some have arrived */
};

/* A snapshot on its way from the disk into the state machine. */
struct replica_restoring {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index;
	uint64_t term;
	uint64_t config_index;
	uint64_t time_ms; /* of its last entry */
	struct snapshot_runs runs;
	struct raft_config config;
	struct replica_receiving received; /* where it came from; index 0: from the own disk, at the start */
	struct replica_ahead ahead;	   /* what the state machine had of it before */
};

/* The last received snapshot that this member could not load, since it installed one. */
struct replica_refused {
	uint64_t index, from; /* index 0: there was none */
	unsigned times;	      /* in a row */
	uint64_t term;	      /* of the sender's leadership: a new term counts as a new sender */
	uint64_t after_us;    /* the sender's offers of this snapshot are ignored until then */
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_ahead ahead;
	struct replica_restoring restoring;
	uint8_t *keys; /* what restoring.config.keys points to: the core gets it after the reader is closed */
	struct replica_refused refused;
	uint64_t receive_after_us; /* no other one is received before: there was no room, or the last one was refused */
	uint64_t unloaded_index;   /* a received snapshot that was not loaded, as the log has overtaken it; 0: none */
	uint64_t n_installed;
};

/* The state machine is being loaded: nothing is applied meanwhile. */
bool replica_is_restoring(const struct replica *replica);
/* When the next request is due; UINT64_MAX: no snapshot is being received. */
uint64_t replica_receiving_deadline_us(const struct replica *replica);
int replica_on_snapshot_offer(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
int replica_on_snapshot_chunk(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));

/* The snapshot is as it was written, and the state machine rejects the state in it. Other results are those of storage and replicator.h. */
#define REPLICA_E_REFUSED 1000
/* Loads that snapshot of the disk whole, before anything else happens. Results and message as replicator_new, or REPLICA_E_REFUSED. */
int replica_load_snapshot(struct replica *replica, uint64_t index, struct raft_config *ret_config,
			  uint64_t *ret_config_index, char *message) __attribute__((warn_unused_result));
int replica_tend_installing(struct replica *replica) __attribute__((warn_unused_result));
/* Gives up the snapshot that this member is receiving if its own log already leads as far. */
void replica_drop_outrun(struct replica *replica);
/* Deletes a received snapshot that was never loaded. Called before another snapshot lets the log before it go. */
void replica_drop_unloaded(struct replica *replica);
void replica_installing_fini(struct replica *replica);

#endif
