/* The group "snapshots": taking, sending and installing snapshots. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H
#define RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H

#include "daemon/replicator/common.h"

struct replica_ahead {
	uint64_t index; /* the snapshot that is loaded while it arrives; 0: none */
	uint64_t term;
	uint64_t until;	   /* the state machine was fed the file up to this offset */
	uint64_t checksum; /* the file's chained checksum at the offset `until` */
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
	uint64_t next_us; /* when the next slice may be produced */
	bool read_all;
	bool finishing; /* the storage has received all bytes and is making them durable */
	uint64_t retry_us;
	bool no_room;	   /* the last snapshot failed for lack of room, and that was logged */
	bool wanted;	   /* a snapshot is due, whatever the size of the log */
	uint64_t moved_us; /* time of the snapshot's last progress, or at which new entries began to wait for a snapshot */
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
	uint64_t requested; /* the pieces up to this offset were requested */
	uint64_t again_us;  /* when the request for pieces is retried */
	bool in_vain;	    /* the last request got no answer */
	uint64_t first_us;  /* time of the first request for bytes; 0 once some have arrived */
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
	/* The transfer that brought the file; index 0: it was on the disk at the start. */
	struct replica_receiving received;
	struct replica_ahead ahead; /* the part that was fed to the state machine during the transfer */
};

/* The last received snapshot that failed to load. A successful installation clears this record. */
struct replica_refused {
	uint64_t index, from; /* index 0: there was none */
	unsigned times;	      /* refusals of this snapshot in a row */
	uint64_t term;	      /* the sender's term; a new term ends the pause */
	uint64_t after_us;    /* the sender's offers of this snapshot are ignored until then */
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_ahead ahead;
	struct replica_restoring restoring;
	uint8_t *keys; /* holds restoring.config.keys, which the core needs after the reader is closed */
	struct replica_refused refused;
	uint64_t receive_after_us; /* no snapshot is received before then, after a lack of room or a refusal */
	uint64_t unloaded_index;   /* a received snapshot that was not loaded because the log caught up; 0: none */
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
/* Loads a snapshot from the disk synchronously, at the start. Results and message are as for replicator_new, or REPLICA_E_REFUSED. */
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
