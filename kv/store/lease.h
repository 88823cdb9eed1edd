/*
 * Leases: what lasts as long as a client lives. A key that belongs to a lease is removed after the lease has ended.
 *
 * Lease time is the sum of the steps between entries, each counted as one second at most. So an outage costs a lease a second, and no
 * member's clock decides when one ends. While a lease exists the leader writes an entry a second (daemon/expiry.h). KV_EXPIRE ends the
 * leases whose time is over and removes their keys, some at a time.
 *
 * A store without leases has no lease time: its hash and its snapshots are those of a store that knows none.
 *
 * Knows nothing of commands and records.
 */
#ifndef KV_LEASE_H
#define KV_LEASE_H

#include "kv/store/deadlines.h"

#include <stdbool.h>
#include <stdint.h>

#define KV_LEASE_STEP_MAX_MS 1000u

struct kv_lease {
	uint64_t id;   /* index of the entry that opened it */
	uint64_t ends; /* lease time; 0: it has ended, and some of its keys are still to be removed */
};

struct kv_leases {
	struct kv_lease *slots; /* ascending by id */
	uint32_t count, capacity;
	uint32_t ended;		  /* among them */
	uint64_t now;		  /* lease time */
	uint64_t soonest;	  /* no lease ends before this lease time, unless it has ended */
	uint64_t time_ms;	  /* of the entry that was applied last */
	struct kv_deadlines keys; /* the keys of each lease: its id stands for the deadline */
};

void kv_leases_fini(struct kv_leases *leases);

/* An entry is applied, and a lease exists. */
void kv_leases_pass(struct kv_leases *leases, uint64_t time_ms);
/* Opens a lease whose id is the index, greater than every id before. False: there are KV_LEASES_MAX. */
bool kv_leases_open(struct kv_leases *leases, uint64_t index, uint64_t time_ms, uint64_t lasts_ms);
/* The lease ends so long after this entry; 0: at once. False: there is no such lease, or it has ended. */
bool kv_leases_renew(struct kv_leases *leases, uint64_t id, uint64_t lasts_ms);
bool kv_leases_know(const struct kv_leases *leases, uint64_t id);
bool kv_leases_has(const struct kv_leases *leases, uint64_t id); /* and it has not ended */

/* Ends the leases whose time is over. */
void kv_leases_end(struct kv_leases *leases);
/* The first one that has ended and is not forgotten; 0: there is none. */
uint64_t kv_leases_ended(const struct kv_leases *leases);
/* Forgets a lease that has ended and has no keys left. */
void kv_leases_close(struct kv_leases *leases, uint64_t id);

/* When the next entry is due, by the time of entries: when a lease may end, after a second at the latest, and at once while one has ended.
 * UINT64_MAX: there is no lease. */
uint64_t kv_leases_due(const struct kv_leases *leases);

uint64_t kv_leases_hash(const struct kv_leases *leases); /* 0 without leases */

/* Makes room. False: no memory. */
bool kv_leases_reserve(struct kv_leases *leases, uint32_t count);
/* Adds a lease of a snapshot, after those with lower ids; there is room for it. False: its numbers cannot be those of a lease. */
bool kv_leases_restore(struct kv_leases *leases, const struct kv_lease *lease);

/* Aborts when the order or a count is wrong. For tests. */
void kv_leases_check(const struct kv_leases *leases);

#endif
