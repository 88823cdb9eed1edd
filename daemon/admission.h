/*
 * Whether a leader may accept a write, so that the state stays within a limit. The simulator's members use this too.
 *
 * An accepted write reserves the most that it can add after the writes in flight (kv/store/growth.h) until it is applied. Far from the limit that is
 * all, and only the source of a copy or move is looked up. A write whose reservation does not fit is judged by the present state:
 *
 * - it does not fit that state either: ADMISSION_FULL;
 * - it makes no key larger than it is, or nothing is reserved: it is accepted;
 * - else ADMISSION_WAIT. If it has to wait a second time, the writes of other sessions wait too, until it was judged. So no write starves.
 *
 * A new leader does not know what the entries of earlier terms add. Writes that can add something wait until those are applied.
 *
 * What this must not know: clients, sockets, the event loop.
 */
#ifndef RAFT_KV_DAEMON_ADMISSION_H
#define RAFT_KV_DAEMON_ADMISSION_H

#include "kv/store/growth.h"

/* The keys that begin with a prefix, what they take in the applied state, and what they may take. */
struct admission_limit {
	const uint8_t *prefix;
	size_t prefix_size;
	struct kv_amount used;
	struct kv_amount max; /* ADMISSION_UNLIMITED: this amount has no limit */
	uint64_t used_slots;  /* kv_store_slots, for a limit of memory */
	bool sessions_full;   /* sessions keep so many replies that none may keep more */
	bool full;	      /* no write that enlarges is accepted, even if it fits */
	uint64_t counters_below; /* while used.bytes is below this, the digits that numbers may gain need not fit */
};
#define ADMISSION_UNLIMITED UINT64_MAX

/* Of kv_store_kept_memory. Results alone stay below it (KV_KEPT_RESULTS_SIZE_MAX); the rest is for the replies. */
#define ADMISSION_KEPT_MAX ((uint64_t)128 * 1024 * 1024)

#define ADMISSION_WAITED_SLOTS 64U
/* Others wait for a session at most this long: twice the longest pause of a bridge before it sends a write again. */
#define ADMISSION_PRIORITY_US 100000U

/* The reservations under one limit. Zero-initialise. */
struct admission {
	uint64_t term;	    /* in which this member leads; 0: it does not */
	uint64_t inherited; /* the last entry that may be of an earlier term; 0: it is applied */
	/* Reservations end in groups: the older one when entry older_until is applied. Then the newer one takes its place. */
	struct kv_growth older, newer;
	uint64_t older_until;
	uint64_t waited[ADMISSION_WAITED_SLOTS]; /* hashes of requests that were told to wait */
	uint64_t priority_session;
	uint64_t priority_until_us; /* 0: no session has priority */
};

/* Ends the reservations of applied writes. All accepted writes have been proposed, or never will be. term: 0 if this member does not lead. */
void admission_update(struct admission *admission, uint64_t term, uint64_t last_index, uint64_t applied);

enum admission_verdict {
	ADMISSION_ACCEPT = 0,
	ADMISSION_WAIT = 1, /* the client sends the write again */
	ADMISSION_FULL = 2,
};
/* For a leader only. Reserves for a write that it accepts. */
enum admission_verdict admission_judge(struct admission *admission, const struct admission_limit *limit,
				       const struct kv_store *store, const struct kv_command *command, uint64_t now_us);
/* Whether the write does not fit the present state, whatever is reserved. */
bool admission_is_too_large(const struct admission_limit *limit, const struct kv_store *store,
			    const struct kv_command *command);

/* The memory from which a store counts as full. The rest up to store_max is for the last writes, for numbers that gain digits,
 * and for the nodes of keys that get another deadline or name. */
uint64_t admission_full_from(uint64_t store_max);
/* The limit of the whole store's memory. */
struct admission_limit admission_store_limit(const struct kv_store *store, uint64_t store_max);

#endif
