/*
 * Client leases tie keys to the life of a client. When a lease ends, the keys attached to it are removed.
 *
 * Leases expire by "lease time". It advances with the timestamps of log entries, but by at most one second per entry. So an outage costs a
 * lease only one second, and no member's clock decides when a lease ends. While a lease exists, the leader writes at least one entry per
 * second (daemon/raftd/requests/expiry.h). KV_EXPIRE ends the expired leases, and removes their keys in batches.
 *
 * Without leases there is no lease time, so hashes and snapshots stay compatible with versions that lack leases.
 *
 * This code knows nothing of commands and records.
 */
#ifndef RAFT_KV_KV_STORE_LEASE_H
#define RAFT_KV_KV_STORE_LEASE_H

#include "kv/store/deadlines.h"

#include <stdbool.h>
#include <stdint.h>

#define KV_LEASE_STEP_MAX_MS 1000u

struct kv_lease {
	uint64_t id;   /* log index of the entry that opened the lease */
	uint64_t ends; /* expiry in lease time; 0 if the lease has ended but is not yet removed */
};

struct kv_leases {
	struct kv_lease *slots; /* sorted by id */
	uint32_t count, capacity;
	uint32_t ended;		  /* number of leases that have ended but are not yet removed */
	uint64_t now;		  /* the current time of the leases' own clock ("lease time"), in ms */
	uint64_t soonest;	  /* lower bound for the earliest expiry of a live lease, in lease time */
	uint64_t time_ms;	  /* timestamp of the last applied entry */
	struct kv_deadlines keys; /* index of the keys by lease; it reuses the deadline index, with the lease id in place of the deadline */
};

void kv_leases_fini(struct kv_leases *leases);

/* Advances lease time for an entry with the timestamp `time_ms`. Call this only while a lease exists. */
void kv_leases_advance(struct kv_leases *leases, uint64_t time_ms);
/* Opens a lease with the id `index`, which must exceed all earlier ids. Returns false if KV_LEASES_MAX leases exist. */
bool kv_leases_open(struct kv_leases *leases, uint64_t index, uint64_t time_ms, uint64_t lasts_ms);
/* Makes the lease expire `lasts_ms` from now, or ends it if that is 0. Returns false if the lease is unknown or has ended. */
bool kv_leases_renew(struct kv_leases *leases, uint64_t id, uint64_t lasts_ms);
bool kv_leases_contains(const struct kv_leases *leases, uint64_t id);
bool kv_leases_has(const struct kv_leases *leases, uint64_t id); /* true if the lease exists and has not ended */

/* Marks all expired leases as ended. */
void kv_leases_end(struct kv_leases *leases);
/* Returns the id of the oldest lease that has ended but is not yet removed, or 0. */
uint64_t kv_leases_ended(const struct kv_leases *leases);
/* Removes a lease that has ended and has no keys left. */
void kv_leases_close(struct kv_leases *leases, uint64_t id);

/* Returns the cluster time at which the leader must write its next entry, so that leases expire on time. That is the next possible
 * expiry, but at most one second after the last entry. If an ended lease awaits removal, the entry is due at once. Returns UINT64_MAX if
 * there are no leases. */
uint64_t kv_leases_due(const struct kv_leases *leases);

uint64_t kv_leases_hash(const struct kv_leases *leases); /* returns 0 if there are no leases */

/* Grows the table to hold `count` leases. Returns false if out of memory. */
bool kv_leases_reserve(struct kv_leases *leases, uint32_t count);
/* Appends a lease loaded from a snapshot, into space from kv_leases_reserve(). Returns false if its id is out of order or its expiry is
 * impossible. */
bool kv_leases_restore(struct kv_leases *leases, const struct kv_lease *lease);

/* Asserts that the table is sorted and its counters are correct. Used by tests. */
void kv_leases_check(const struct kv_leases *leases);

#endif
