/* Snapshots from the state machine to the disk. */
#ifndef RAFT_KV_REPLICA_SNAPSHOT_TAKE_H
#define RAFT_KV_REPLICA_SNAPSHOT_TAKE_H

#include "daemon/replicator/replica_internal.h"

/* Bytes of a snapshot that are produced or loaded in one call of replica_process. Heartbeats wait for this long at most. */
#define REPLICA_SNAPSHOT_SLICE (256u * 1024u)

struct replica_taking {
	void *snapshot; /* the machine's; NULL: none is being taken */
	uint8_t *buf;	/* REPLICA_SNAPSHOT_SLICE bytes, while one is being taken */
	size_t filled, taken;
	uint64_t next_us; /* when the next slice is due, after this one is taken */
	bool read_all;
	bool finishing; /* the storage has all of it */
	uint64_t retry_us;
	bool no_room; /* the last one found no room, which was reported */
	bool wanted;  /* whatever the size of the log */
	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader takes no proposals until the snapshot is durable */
		REPLICA_LOG_LIMIT, /* nor does a follower take entries */
	} log_size;
	uint64_t moved_us; /* when the snapshot last made progress, or the log began to wait for one */
	uint64_t n_taken;
	uint64_t index;	      /* of the last snapshot that was begun */
	uint64_t known_index; /* of the last snapshot that this process has written, or loaded (snapshot_install.c) */
};

/* The log since the newest snapshot, in bytes, above which another one is due. */
uint64_t replica_snapshot_due_bytes(const struct replica *replica);
/* One is due at once, whatever the size of the log. */
void replica_want_snapshot(struct replica *replica);
int replica_tend_taking(struct replica *replica) __attribute__((warn_unused_result));
/* When the snapshot that is being taken needs the next call; UINT64_MAX: when the disk has done something. */
uint64_t replica_taking_deadline_us(const struct replica *replica);
/* New entries wait for a snapshot that has made no progress for an election timeout. */
bool replica_log_waits_in_vain(const struct replica *replica);
void replica_taking_fini(struct replica *replica);

#endif
