/*
 * Admission control decides whether a leader may accept a write without the state exceeding a limit. The simulator's members use it too.
 *
 * An accepted write reserves memory until it is applied. It reserves the most that it can add, whatever the writes in flight do first
 * (kv/store/executor/growth.h). Far from the limit, computing this needs no lookup except for the source of a copy or move.
 *
 * If the reservation does not fit, the write is checked against the current store, without any reservations. If it does not fit there, it
 * gets ADMISSION_FULL. If it fits, it is accepted when it adds no memory or when nothing is reserved. Otherwise it gets ADMISSION_WAIT.
 *
 * When a write must wait a second time, the writes of other sessions wait until it is decided, so that no write starves.
 *
 * A quota sees only the writes to its scope. A copy from outside depends on all writes in flight, so it takes their largest value from the
 * admission of the whole store, and waits for all of them if necessary.
 *
 * A new leader does not know how much the entries of earlier terms add. So writes that can add data wait until those entries are applied.
 *
 * This module must not depend on clients, sockets or the event loop.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_ADMISSION_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_ADMISSION_H

#include "kv/store/executor/growth.h"

/* A limit for the whole store, or for the keys of a scope (kv/store/scope.h). */
struct admission_limit {
	const struct kv_scope *scope; /* NULL: the whole store */
	struct admission *whole; /* A limit with a scope needs the admission of the whole store, which every write passes afterwards. */
	uint64_t used, max;	 /* bytes, counted as by kv_command_growth */
	uint64_t kept_replies;	 /* the size of the reply cache (kv_store_kept_replies); 0 for a scope */
	/* if true, every write that enlarges the stored data is rejected, even a write that would stay within the limit */
	bool full;
	uint64_t counters_margin; /* the bytes by which increments of stored numbers may exceed `max` */
};

#define ADMISSION_WAITED_SLOTS 64U
/* A session whose write was told to wait twice goes before other sessions for this long. The time is double the longest pause before a
 * bridge retries a write. */
#define ADMISSION_PRIORITY_US 100000U

/* The memory that accepted, unapplied writes have reserved against one limit. Zero-initialise. */
struct admission {
	uint64_t term; /* the term in which this member leads; 0: it does not lead */
	/* index of the last log entry that this leader may have inherited from earlier terms; 0 once that entry is applied */
	uint64_t inherited;
	/* The memory reserved for accepted writes, summed in two generations. Once the log is applied up to index older_until, `older`
	 * is released and `newer` takes its place. */
	struct kv_growth older, newer;
	uint64_t older_until;
	uint64_t unapplied; /* at least the number of entries that are not applied yet; each may add a reply to a session */
	uint64_t waited[ADMISSION_WAITED_SLOTS]; /* hashes of requests that were told to wait */
	uint64_t priority_session;
	uint64_t priority_until_us; /* the time at which the priority of priority_session ends; 0 if no session has priority */
};

/* Releases the reservations of applied writes. Call it only when no accepted write is still waiting to be proposed. `term` is 0 if this
 * member does not lead. */
void admission_update(struct admission *admission, uint64_t term, uint64_t last_index, uint64_t applied);

enum admission_verdict {
	ADMISSION_ACCEPT = 0,
	ADMISSION_WAIT = 1, /* the write is rejected for now, and the client must send it again */
	ADMISSION_FULL = 2,
};
/* Decides whether a write fits within `limit`, and reserves memory for an accepted write. Only a leader may call this function. */
enum admission_verdict admission_check(struct admission *admission, const struct admission_limit *limit, const struct kv_store *store,
				       const struct kv_command *command, uint64_t now_us);
/* Returns true if the write would exceed `limit` in the store as it is now, even without the memory reserved for other writes. */
bool admission_is_too_large(const struct admission_limit *limit, const struct kv_store *store, const struct kv_command *command);

/* Returns the memory usage at which a store counts as full, a little below store_max. The margin is for the last accepted writes, and for
 * numbers that get longer when they are incremented. */
uint64_t admission_full_from(uint64_t store_max);
/* Returns the limit on the memory of the whole store. */
struct admission_limit admission_store_limit(const struct kv_store *store, uint64_t store_max);

#endif
