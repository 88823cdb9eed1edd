/* Snapshots: take, send, install. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H
#define RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H

#include "daemon/replicator/common.h"

struct replica_ahead {
	uint64_t index; /* of the snapshot; 0: the state machine is not being loaded */
	uint64_t term;
	uint64_t until;	   /* the state machine has the file up to this offset */
	uint64_t checksum; /* the file's chained checksum at that offset */
};

/* take.c ---------------------------------------------------------------------------------------------- */

/* The file that other members are being sent. */
struct replica_sending {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index, term, total;
	uint64_t used_us;
	uint8_t *buf; /* WIRE_CHUNK_BYTES_MAX */
};

/* Bytes of a snapshot that are produced or loaded in one turn. This bounds the delay of heartbeats. */
#define REPLICA_SNAPSHOT_SLICE (256u * 1024u)

struct replica_taking {
	void *snapshot; /* the machine's; NULL: none is being taken */
	uint8_t *buf;	/* REPLICA_SNAPSHOT_SLICE bytes, while one is being taken */
	size_t filled, taken;
	uint64_t next_us; /* when the next slice is due, after this one is taken */
	bool read_all;
	bool finishing; /* the storage has all bytes, and makes them durable */
	uint64_t retry_us;
	bool no_room;	   /* the last snapshot found no room, and the journal says so */
	bool wanted;	   /* a snapshot is due, whatever the size of the log */
	uint64_t moved_us; /* when the snapshot last made progress, or the log began to wait for one */
	uint64_t n_taken;
	uint64_t index;	      /* of the last snapshot that was begun */
	uint64_t known_index; /* of the last snapshot that this process has written or loaded */
};

void replica_on_snapshot_request(struct replica *replica, const struct wire_message *wire);
void replica_tend_sending(struct replica *replica);
/* The log since the newest snapshot, in bytes, above which another one is due. */
uint64_t replica_snapshot_due_bytes(const struct replica *replica);
int replica_tend_taking(struct replica *replica) __attribute__((warn_unused_result));
/* When the snapshot that is being taken needs the next call; UINT64_MAX: when the disk has done something. */
uint64_t replica_taking_deadline_us(const struct replica *replica);
/* New entries wait for a snapshot that has made no progress for an election timeout. */
bool replica_log_waits_in_vain(const struct replica *replica);
void replica_taking_fini(struct replica *replica);

/* install.c ------------------------------------------------------------------------------------------- */

/* A snapshot of the leader on its way to this disk. */
struct replica_receiving {
	uint64_t index; /* 0: none */
	uint64_t term;
	uint64_t total;
	uint64_t from;
	uint64_t leader_term;
	uint64_t requested; /* the pieces up to this offset were requested */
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
	struct replica_receiving
		received;	    /* the transfer that brought the file; index 0: it was on the disk at the start */
	struct replica_ahead ahead; /* the part that the state machine got while it was received */
};

/* The last received snapshot that this member could not load, since it installed one. */
struct replica_refused {
	uint64_t index, from; /* index 0: there was none */
	unsigned times;	      /* refusals of this snapshot in a row */
	uint64_t term;	      /* of the sender's leadership: a new term counts as a new sender */
	uint64_t after_us;    /* the sender's offers of this snapshot are ignored until then */
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_ahead ahead;
	struct replica_restoring restoring;
	uint8_t *keys; /* what restoring.config.keys points to: the core gets it after the reader is closed */
	struct replica_refused refused;
	uint64_t receive_after_us; /* no snapshot is received before then, after a lack of room or a refusal */
	uint64_t unloaded_index;   /* a received snapshot that was not loaded, as the log has overtaken it; 0: none */
	uint64_t n_installed;
};

/* The snapshot is as it was written, and the state machine rejects the state in it. Other results are those of storage and replicator.h. */
#define REPLICA_E_REFUSED 1000
/* The state machine is being loaded: nothing is applied meanwhile. */
bool replica_is_restoring(const struct replica *replica);
/* Before committed entries are applied. False: they must wait, because the state machine is loading a snapshot. */
bool replica_make_way_for_entries(struct replica *replica);
/* When the next request is due; UINT64_MAX: no snapshot is being received. */
uint64_t replica_receiving_deadline_us(const struct replica *replica);
int replica_on_snapshot_offer(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
int replica_on_snapshot_chunk(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
/* Loads that snapshot of the disk whole, before anything else happens. Results and message as replicator_new, or REPLICA_E_REFUSED. */
int replica_load_snapshot(struct replica *replica, uint64_t index, struct raft_config *ret_config,
			  uint64_t *ret_config_index, char *message) __attribute__((warn_unused_result));
int replica_tend_installing(struct replica *replica) __attribute__((warn_unused_result));
/* Gives up the snapshot that this member is receiving if its own log already leads as far. */
void replica_drop_outrun(struct replica *replica);
/* Deletes a received snapshot that was never loaded. Called before another snapshot lets the log before it go. */
void replica_drop_unloaded(struct replica *replica);
void replica_installing_fini(struct replica *replica);
void replica_ahead_init(struct replica *replica);
int replica_result_from_storage(int r);

#endif
