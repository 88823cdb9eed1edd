/* The group "snapshots": taking, sending and installing snapshots. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H
#define RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H

#include "daemon/replicator/common.h"

/* Bytes of a snapshot that are produced or loaded in one turn. This bounds the delay of heartbeats. */
#define REPLICA_SNAPSHOT_SLICE (256u * 1024u)

/* take.c ---------------------------------------------------------------------------------------------- */

/* The snapshot file that is open for sending to other members. */
struct replica_sending {
	struct snapshot_reader *reader; /* NULL: none */
	struct storage_snapshot_info info;
	uint64_t used_us;
	uint8_t *buf; /* WIRE_CHUNK_BYTES_MAX */
};

struct replica_taking {
	void *snapshot; /* the state machine's handle; NULL: no snapshot is being taken */
	uint8_t *buf;	/* REPLICA_SNAPSHOT_SLICE bytes, allocated while a snapshot is being taken */
	size_t filled, taken;
	uint64_t next_us; /* when the next slice may be produced */
	bool read_all;
	bool finishing; /* the storage has all bytes, and is making them durable */
	uint64_t retry_us;
	bool no_room; /* the last snapshot failed for lack of room, and that was logged */
	bool wanted;  /* a snapshot is due, whatever the size of the log */
	uint64_t n_taken;
	uint64_t index;	      /* of the last snapshot that was begun */
	uint64_t known_index; /* of the last snapshot that this process wrote or loaded */
};

/* The newest durable snapshot; all zero if there is none. */
struct storage_snapshot_info replica_newest_snapshot(const struct replica *replica);
uint64_t replica_snapshot_due_bytes(const struct replica *replica, uint64_t newest_bytes);
void replica_tend_taking(struct replica *replica);
uint64_t replica_taking_deadline_us(const struct replica *replica);
void replica_on_snapshot_request(struct replica *replica, const struct replica_frame *frame);
void replica_tend_sending(struct replica *replica);
void replica_taking_fini(struct replica *replica);

/* install.c ------------------------------------------------------------------------------------------- */

/* A snapshot that is being received from the leader. */
struct replica_receiving {
	uint64_t index, term, total; /* index 0: none */
	uint64_t from, leader_term;
	uint64_t requested; /* the bytes up to this offset were requested */
	uint64_t again_us;  /* when the request for pieces is retried */
	bool in_vain;	    /* the last request got no answer */
	uint64_t first_us;  /* when bytes were first requested; 0 once some have arrived */
};

/* The part of a snapshot that the state machine has loaded while the rest is still arriving. */
struct replica_ahead {
	uint64_t index, term;	  /* index 0: none */
	uint64_t until, checksum; /* the offset in the file, and its chained checksum there */
};

/* A snapshot that is being loaded from the disk into the state machine. */
struct replica_restoring {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index, term, config_index;
	uint64_t time_ms; /* of the snapshot's last entry */
	struct snapshot_runs runs;
	struct raft_config config;
	struct replica_receiving received; /* the transfer that brought the file; all zero at the start */
	struct replica_ahead ahead;
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_ahead ahead;
	struct replica_restoring restoring;
	uint8_t *keys; /* of restoring.config; the core needs them after the reader is closed */
	/* The last offer whose snapshot failed to load, `times` times in a row. The same offer is ignored until after_us. */
	struct replica_refused {
		uint64_t index, from, term, after_us;
		unsigned times;
	} refused;
	uint64_t receive_after_us; /* the end of a pause after a full disk, a failed load or an installation */
	uint64_t unloaded_index;   /* a received snapshot that was not loaded because the log caught up; 0: none */
	uint64_t n_installed;
};

/* The snapshot file is intact, but the state machine rejects the state in it. The value differs from all storage and replicator results. */
#define REPLICA_E_REFUSED 1000

static inline bool replica_is_restoring(const struct replica *replica)
{
	return replica->installing->restoring.reader != NULL;
}

/* Applies committed entries, unless the state machine is loading a snapshot. */
void replica_apply_unless_restoring(struct replica *replica);
void replica_on_snapshot_offer(struct replica *replica, const struct replica_frame *frame);
void replica_on_snapshot_chunk(struct replica *replica, const struct replica_frame *frame);
void replica_on_received_block(void *arg, const struct storage_received_block *block);
/* Loads a whole snapshot at the start. Returns a result of the storage, or REPLICA_E_REFUSED. */
int replica_load_snapshot(struct replica *replica, uint64_t index, struct raft_recovered *recovered, char *message)
	__attribute__((warn_unused_result));
void replica_tend_installing(struct replica *replica);
void replica_drop_outrun(struct replica *replica);
/* Call this before a new snapshot allows the log to be compacted. */
void replica_drop_unloaded(struct replica *replica);

#endif
