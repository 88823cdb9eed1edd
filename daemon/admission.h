/*
 * Decides whether a leader may accept a write without the state exceeding a limit. The simulator's members use this too.
 *
 * Until it is applied, an accepted write reserves the most memory that it can add after the writes in flight (kv/store/growth.h). Far
 * from the limit, this needs no lookup except for the source of a copy or move. If the reservation does not fit, the write is checked
 * against the applied state.
 *
 * A write that does not fit the applied state either gets ADMISSION_FULL. A write is accepted if it enlarges no key, or if nothing is
 * reserved. Any other write gets ADMISSION_WAIT. When a write must wait a second time, the writes of other sessions wait until it is
 * decided, so that no write starves.
 *
 * A new leader does not know how much the entries of earlier terms add. So writes that can add data wait until those entries are
 * applied.
 *
 * What this must not know: clients, sockets, the event loop.
 */
#ifndef RAFT_KV_DAEMON_ADMISSION_H
#define RAFT_KV_DAEMON_ADMISSION_H

#include "kv/store/growth.h"

/* A limit for all keys with one prefix, and their usage in the applied state. */
struct admission_limit {
	const uint8_t *prefix;
	size_t prefix_size;
	struct kv_amount used;
	struct kv_amount max; /* ADMISSION_UNLIMITED: this amount has no limit */
	uint64_t used_slots;  /* kv_store_slots; needed only for a limit on memory */
	bool sessions_full;   /* the replies that sessions keep have reached ADMISSION_KEPT_MAX */
	bool full;	      /* refuse every write that enlarges the data, even if it fits */
	uint64_t counters_below; /* while used.bytes is below this, counters may gain digits beyond the limit */
};
#define ADMISSION_UNLIMITED UINT64_MAX

/* The limit of kv_store_kept_memory. Transaction results take at most KV_KEPT_RESULTS_SIZE_MAX of it, and the rest is for kept replies. */
#define ADMISSION_KEPT_MAX ((uint64_t)128 * 1024 * 1024)

#define ADMISSION_WAITED_SLOTS 64U
/* How long a starving session keeps its priority. This is twice a bridge's longest pause before it retries a write. */
#define ADMISSION_PRIORITY_US 100000U

/* The reservations under one limit. Zero-initialise. */
struct admission {
	uint64_t term;	    /* the term in which this member leads; 0: it does not lead */
	uint64_t inherited; /* index of the last entry that may be from an earlier term; 0: that entry is applied */
	/* Reservations are released in two groups. When entry older_until is applied, `older` is released and `newer` becomes `older`. */
	struct kv_growth older, newer;
	uint64_t older_until;
	uint64_t waited[ADMISSION_WAITED_SLOTS]; /* hashes of requests that were told to wait */
	uint64_t priority_session;
	uint64_t priority_until_us; /* 0: no session has priority */
};

/* Releases the reservations of applied writes. Call it only when no accepted write is still waiting to be proposed. `term` is 0 if this
 * member does not lead. */
void admission_update(struct admission *admission, uint64_t term, uint64_t last_index, uint64_t applied);

enum admission_verdict {
	ADMISSION_ACCEPT = 0,
	ADMISSION_WAIT = 1, /* the client sends the write again */
	ADMISSION_FULL = 2,
};
/* Decides on a write, and reserves memory for it if it is accepted. Only a leader may call this. */
enum admission_verdict admission_judge(struct admission *admission, const struct admission_limit *limit,
				       const struct kv_store *store, const struct kv_command *command, uint64_t now_us);
/* Returns true if the write would exceed the limit in the applied state, even without any reservations. */
bool admission_is_too_large(const struct admission_limit *limit, const struct kv_store *store,
			    const struct kv_command *command);

/* Returns the memory usage from which a store counts as full. The margin up to store_max is for the last writes, for counters that gain
 * digits, and for tree nodes of keys that get a new deadline or name. */
uint64_t admission_full_from(uint64_t store_max);
/* Returns the limit on the memory of the whole store. */
struct admission_limit admission_store_limit(const struct kv_store *store, uint64_t store_max);

#endif
