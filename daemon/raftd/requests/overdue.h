/*
 * Keeps linearizable reads from seeing an overdue key, which is still stored although its TTL has run out.
 *
 * Such a read waits until the log has removed the key. Hiding the key instead could end a TTL early, because the leader's clock alone would
 * decide, and a later read or write could see the key again. The leader collects the keys of the waiting reads for a KV_EXPIRE_KEYS, the
 * "removal", so that no read waits behind a mass expiry. Only one removal is in flight, so reads cannot fill a log that commits nothing.
 *
 * The simulator's members use this module too, so it must not depend on timers, request ids or clients.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_OVERDUE_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_OVERDUE_H

#include "daemon/replicator/replicator.h"
#include "kv/format/transaction.h"
#include "kv/protocol/request.h"
#include "kv/store/store.h"

/* When a removal has taken this long, reads are rejected instead of waiting, because a waiting read occupies the byte window of its bridge.
 * The bridge retries them, so they still succeed on slow disks. */
#define OVERDUE_WAIT_MAX_US 500000U

struct overdue {
	bool is_in_flight;
	int rejection;		  /* why the last proposal was rejected, or 0 */
	uint64_t since_us;	  /* when the removal in flight was proposed, or when the rejections began */
	uint64_t n_finished;	  /* the number of removals that were applied or dropped */
	uint64_t stepped_back_ms; /* the sum of the steps back of the cluster time that are proposed, but not yet applied */
	/* A step moves the expiry times, so a read cannot keep a time from before it. `floor_ms` is the first time that a read has got in
	 * this term, and after this number of steps. */
	uint64_t floor_ms, term, n_steps;

	/* The following fields hold the keys of the next removal. */
	unsigned n_keys;
	uint32_t keys_size;
	uint64_t hash_seed;	       /* Each removal has a new seed, so `hashes` need not be cleared. */
	uint64_t hashes[KV_STEPS_MAX]; /* This table filters out most repeated keys. */
	uint8_t keys[KV_STEPS_SIZE_MAX];
};

/* Returns the time by which a read must check its keys. `earlier_ms` is 0, or an earlier
 * result from when the read already existed. A read keeps that time, so that keys which expire one after another cannot starve it. */
uint64_t overdue_time_ms(struct overdue *overdue, const struct replicator_status *status, uint64_t earlier_ms);
/* Returns true if the read names a key that is overdue at `time_ms`, and collects such keys as far as the next removal has space. `type` is
 * an enum kv_request_type, and `bytes` are the key of a get or the steps of a transaction. */
bool overdue_collect(struct overdue *overdue, struct kv_store *store, uint64_t time_ms, uint8_t type, const uint8_t *bytes, size_t size);
/* Returns false if reads of overdue keys must be rejected at once. */
bool overdue_may_wait(const struct overdue *overdue, const struct replicator_status *status, uint64_t now_us);
/* Returns the reply to such a read, which points into `data`. */
struct kv_answer_body overdue_rejection(const struct overdue *overdue, const struct replicator_status *status, uint64_t now_us,
					uint8_t data[KV_OVERDUE_DATA_SIZE]);

static inline bool overdue_is_due(const struct overdue *overdue)
{
	return overdue->n_keys > 0 && !overdue->is_in_flight;
}

/* Encodes the removal that is due. `ret_command` must hold KV_COMMAND_HEADER_SIZE + overdue->keys_size bytes. */
struct replicator_command overdue_encode(const struct overdue *overdue, uint8_t *ret_command);
/* Records that the removal was proposed. `result` is 0, or the reason why the proposal was rejected. */
void overdue_proposed(struct overdue *overdue, int result, uint64_t now_us);
/* Records that the removal was applied or dropped. The waiting reads should then be tried again. */
void overdue_finished(struct overdue *overdue);

#endif
