/*
 * Leases tie keys to the life of a bridge or a client. When a lease ends, the keys attached to it are removed.
 *
 * Leases expire by "lease time". It advances with the timestamps of log entries, but by at most one second per entry, and not at all with
 * stalled entries (daemon/raftd/requests/stall.h). So an outage hardly ages a lease, and no member's clock decides when a lease ends. While
 * a lease can expire, the leader writes at least one entry per second (daemon/raftd/requests/expiry.h). KV_EXPIRE ends the expired leases,
 * and removes their keys in batches.
 *
 * Without leases there is no lease time, so hashes and snapshots stay compatible with versions that lack leases.
 *
 * This code knows nothing of commands and records.
 */
#ifndef RAFT_KV_KV_STORE_LEASE_H
#define RAFT_KV_KV_STORE_LEASE_H

#include "kv/store/deadlines.h"
#include "kv/store/lease_owners.h"

#include <stdbool.h>
#include <stdint.h>

#define KV_LEASE_STEP_MAX_MS 1000u

/*
 * The id of a bridge's lease is the log index of the entry that opened it. One entry can grant many client leases, so these are numbered
 * from KV_CLIENT_LEASE_BASE on, in steps of four. A client lease also uses the two ids next to its own:
 *
 * - The index of keys lists its anchor under the id before, so that the anchor is removed before the other keys.
 * - Its delay is a lease with the id after. That lease has the lingering keys, and is endless until the anchor is removed.
 */
#define KV_CLIENT_LEASE_BASE (UINT64_C(1) << 62)
#define KV_CLIENT_LEASE_STRIDE 4u
#define KV_ANCHOR_ID(lease) ((lease)-1)
#define KV_DELAY_ID(lease) ((lease) + 1)
#define KV_DELAYED_ID(delay) ((delay)-1)

enum kv_lease_kind { KV_LEASE_OF_BRIDGE, KV_LEASE_OF_CLIENT, KV_LEASE_OF_DELAY, KV_LEASE_KINDS };

static inline enum kv_lease_kind kv_lease_kind(uint64_t id)
{
	if (id < KV_CLIENT_LEASE_BASE)
		return KV_LEASE_OF_BRIDGE;
	return id % KV_CLIENT_LEASE_STRIDE == 0 ? KV_LEASE_OF_CLIENT : KV_LEASE_OF_DELAY;
}

struct kv_lease {
	uint64_t id;
	uint64_t ends;	/* expiry in lease time, or KV_LEASE_ENDLESS; 0 if the lease has ended but is not yet removed */
	uint32_t owner; /* 0: none */
};

struct kv_leases {
	struct kv_lease *slots; /* sorted by id */
	uint32_t count, capacity;
	uint32_t of_kind[KV_LEASE_KINDS];
	uint32_t endless;
	struct kv_lease_owners owners;
	uint64_t granted;	  /* number of client leases that were ever granted */
	uint64_t hash;		  /* sum of the hashes of the slots */
	uint32_t ended;		  /* number of leases that have ended but are not yet removed */
	uint64_t now;		  /* the current time of the leases' own clock ("lease time"), in ms */
	uint64_t soonest;	  /* lower bound for the earliest expiry of a live lease, in lease time */
	uint64_t time_ms;	  /* timestamp of the last applied entry */
	struct kv_deadlines keys; /* index of the keys by lease; it reuses the deadline index, with the lease id in place of the deadline */
};

void kv_leases_fini(struct kv_leases *leases);

/* Advances lease time for an entry with the timestamp `time_ms`. Call this only while a lease exists. */
void kv_leases_advance(struct kv_leases *leases, uint64_t time_ms, bool is_stalled);
/* Opens a bridge's lease with the new id `index`. Returns false if KV_LEASES_MAX of them exist. */
bool kv_leases_open(struct kv_leases *leases, uint64_t index, uint64_t time_ms, uint64_t lasts_ms);
bool kv_leases_can_grant(const struct kv_leases *leases, uint64_t count);
/* Opens a client lease, which must fit, and returns its id. The lease is endless if `lasts_ms` is 0. */
uint64_t kv_leases_grant(struct kv_leases *leases, uint64_t time_ms, uint64_t lasts_ms, bool has_delay, uint32_t owner);
/* Makes the lease expire `lasts_ms` from now, or ends it if that is 0. Returns false if the lease is unknown or has ended. */
bool kv_leases_renew(struct kv_leases *leases, uint64_t id, uint64_t lasts_ms);
bool kv_leases_contains(const struct kv_leases *leases, uint64_t id);
bool kv_leases_has(const struct kv_leases *leases, uint64_t id); /* true if the lease exists and has not ended */

/* Returns the lease's remaining time at the cluster time `time_ms`, or at the last entry if that is later. The result is 0 if the lease is
 * unknown or has ended, and KV_LEASE_ENDLESS if it never expires. */
uint64_t kv_leases_left(const struct kv_leases *leases, uint64_t id, uint64_t time_ms);
uint32_t kv_leases_live_clients(const struct kv_leases *leases);

/* Marks all expired leases as ended. */
void kv_leases_end(struct kv_leases *leases);
/* Returns the first slot from `slot` on whose lease has ended, or the number of leases if there is none. */
uint32_t kv_leases_next_ended(const struct kv_leases *leases, uint32_t slot);
/* Removes the ended leases before the slot `end`, which must have no keys left. */
void kv_leases_close(struct kv_leases *leases, uint32_t end);

/* Returns the cluster time at which the leader must write its next entry, so that leases expire on time. That is the next possible
 * expiry, but at most one second after the last entry. If an ended lease awaits removal, the entry is due at once. Returns UINT64_MAX if
 * no lease can expire. */
uint64_t kv_leases_due(const struct kv_leases *leases);

uint64_t kv_leases_hash(const struct kv_leases *leases); /* returns 0 if there are no leases */

/* Grows the table to hold `count` leases. Returns false if out of memory. */
bool kv_leases_reserve(struct kv_leases *leases, uint32_t count);
/* Appends a lease loaded from a snapshot, into space from kv_leases_reserve(). Returns false if its id is out of order, or its expiry or
 * owner is impossible. */
bool kv_leases_restore(struct kv_leases *leases, const struct kv_lease *lease);

/* Asserts that the table is sorted and its counters are correct. Used by tests. */
void kv_leases_check(const struct kv_leases *leases);

#endif
