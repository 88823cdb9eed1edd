/* The group "snapshots": taking, sending and installing snapshots. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H
#define RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H

#include "daemon/replicator/common.h"

struct replica_ahead {
	uint64_t index; /* the index of the snapshot that the state machine loads while the snapshot is still arriving; 0: none */
	uint64_t term;
	uint64_t until;	   /* the state machine has loaded the snapshot file up to this offset */
	uint64_t checksum; /* the snapshot file's chained checksum over the bytes that the state machine has loaded */
};

/* take.c ---------------------------------------------------------------------------------------------- */

/* The snapshot file that is open for sending to other members. */
struct replica_sending {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index, term, total;
	uint64_t used_us;
	uint8_t *buf; /* WIRE_CHUNK_BYTES_MAX */
};

/* Bytes of a snapshot that are produced or loaded in one turn. This bounds the delay of heartbeats. */
#define REPLICA_SNAPSHOT_SLICE (256u * 1024u)

struct replica_taking {
	void *snapshot; /* the state machine's snapshot handle; NULL: no snapshot is being taken */
	uint8_t *buf;	/* REPLICA_SNAPSHOT_SLICE bytes, allocated while a snapshot is being taken */
	size_t filled, taken;
	uint64_t next_us; /* when the next slice of the snapshot may be produced */
	bool read_all;
	bool finishing; /* the storage has received all bytes of the snapshot and is making them durable */
	uint64_t retry_us;
	bool no_room;	   /* the last snapshot failed for lack of room, and that was logged */
	bool wanted;	   /* a snapshot is due, whatever the size of the log */
	uint64_t moved_us; /* when a snapshot last made progress, or when new entries began to wait for a snapshot, whichever is later */
	uint64_t n_taken;
	uint64_t index;	      /* the index of the last snapshot that was begun */
	uint64_t known_index; /* the index of the last snapshot that this process wrote or loaded */
};

void replica_on_snapshot_request(struct replica *replica, const struct wire_message *wire);
void replica_tend_sending(struct replica *replica);
/* The next snapshot is due when the log has grown by this number of bytes since the newest snapshot. */
uint64_t replica_snapshot_due_bytes(const struct replica *replica);
int replica_tend_taking(struct replica *replica) __attribute__((warn_unused_result));
/* When the snapshot in progress needs the next turn. UINT64_MAX means that only a disk completion will continue it. */
uint64_t replica_taking_deadline_us(const struct replica *replica);
/* True if new entries wait for a snapshot that has made no progress for an election timeout. */
bool replica_log_waits_in_vain(const struct replica *replica);
void replica_taking_fini(struct replica *replica);

/* install.c ------------------------------------------------------------------------------------------- */

/* A snapshot that is being received from the leader. */
struct replica_receiving {
	uint64_t index; /* 0: none */
	uint64_t term;
	uint64_t total;
	uint64_t from;
	uint64_t leader_term;
	uint64_t requested; /* the snapshot's bytes up to this offset were requested */
	uint64_t again_us;  /* when the request for pieces is retried */
	bool in_vain;	    /* the last request for snapshot pieces got no answer */
	uint64_t first_us;  /* when the snapshot's bytes were first requested; 0 once some bytes have arrived */
};

/* A snapshot that is being loaded from the disk into the state machine. */
struct replica_restoring {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index;
	uint64_t term;
	uint64_t config_index;
	uint64_t time_ms; /* the time of the snapshot's last entry */
	struct snapshot_runs runs;
	struct raft_config config;
	/* The transfer that brought the snapshot file. received.index is 0 if the file was already on the disk when this member started. */
	struct replica_receiving received;
	struct replica_ahead ahead; /* the part of the snapshot that the state machine loaded while the snapshot was still arriving */
};

/* The last received snapshot that failed to load. A successful installation clears this record. */
struct replica_refused {
	uint64_t index, from; /* the index and the sender of the snapshot that failed to load; index 0: no snapshot has failed */
	unsigned times;	      /* how many times in a row the same snapshot has failed to load */
	uint64_t term;	      /* The term in which the failed snapshot was offered. An offer in another term is accepted without a pause. */
	uint64_t after_us;    /* until this time, the member ignores further offers of the failed snapshot from the same sender */
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_ahead ahead;
	struct replica_restoring restoring;
	/* Memory for the key list in a loaded snapshot's configuration. The Raft core needs that list after the snapshot reader is
	 * closed. */
	uint8_t *keys;
	struct replica_refused refused;
	/* No snapshot transfer begins before this time. The pause follows a full disk, a snapshot that failed to load, or an
	 * installation. */
	uint64_t receive_after_us;
	uint64_t unloaded_index;   /* the index of a received snapshot that was not loaded because the log caught up; 0: none */
	uint64_t n_installed;
};

/* The snapshot file is intact, but the state machine rejects the state in it. The value differs from all storage and replicator results. */
#define REPLICA_E_REFUSED 1000
/* True while the state machine loads a snapshot. No entries are applied meanwhile. */
bool replica_is_restoring(const struct replica *replica);
/* Call this before applying entries. Returns false if they must wait, because the state machine is loading a snapshot. */
bool replica_make_way_for_entries(struct replica *replica);
/* When the next request for snapshot pieces is due, or UINT64_MAX if no snapshot is being received. */
uint64_t replica_receiving_deadline_us(const struct replica *replica);
int replica_on_snapshot_offer(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
int replica_on_snapshot_chunk(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
/* Loads a snapshot from the disk synchronously, when the member starts. Errors are reported as by replicator_new. Returns
 * REPLICA_E_REFUSED if the state machine rejects the snapshot's state. */
int replica_load_snapshot(struct replica *replica, uint64_t index, struct raft_config *ret_config,
			  uint64_t *ret_config_index, char *message) __attribute__((warn_unused_result));
int replica_tend_installing(struct replica *replica) __attribute__((warn_unused_result));
/* Aborts an incoming snapshot if this member has already applied the entries that it covers. */
void replica_drop_outrun(struct replica *replica);
/* Deletes a received snapshot that was never loaded. Call this before a new snapshot allows the log to be compacted. */
void replica_drop_unloaded(struct replica *replica);
void replica_installing_fini(struct replica *replica);
void replica_ahead_init(struct replica *replica);
int replica_result_from_storage(int r);

#endif
