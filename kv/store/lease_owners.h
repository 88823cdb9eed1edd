/*
 * Counts the client leases of each application, so that none can fill the table of leases.
 *
 * The owner of a lease is the application through whose socket it was granted, which the author of the entry names. That also covers
 * applications that exist only in the raft.conf of one host, and leases that have lost their anchor. A lease has no owner if it was granted
 * through the main socket, below feature level 8, or while KV_LEASE_OWNERS_MAX other applications had leases.
 */
#ifndef RAFT_KV_KV_STORE_LEASE_OWNERS_H
#define RAFT_KV_KV_STORE_LEASE_OWNERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_LEASE_OWNERS_MAX 256U

/* Returns the number that stands for an application in the replicated state. It is 0 only for the empty name. */
uint32_t kv_lease_owner_id(const char *application, size_t size);

enum kv_owned_state {
	KV_OWNED_LIVE,	 /* a live client lease */
	KV_OWNED_UNUSED, /* a delay that has not begun */
	KV_OWNED_ENDING, /* a delay that has begun, or an ended lease that is not yet removed */
	KV_OWNED_STATES,
};

struct kv_lease_owner {
	uint32_t id;
	uint32_t counts[KV_OWNED_STATES];
};

struct kv_lease_owners {
	struct kv_lease_owner *rows; /* Their order is not part of the replicated state. */
	uint32_t n;
};

/* Call this before kv_lease_owners_add. Returns false if out of memory. */
bool kv_lease_owners_reserve(struct kv_lease_owners *owners);
void kv_lease_owners_fini(struct kv_lease_owners *owners);

bool kv_lease_owners_can_add(const struct kv_lease_owners *owners, uint32_t id);
void kv_lease_owners_add(struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state);
void kv_lease_owners_remove(struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state);
uint32_t kv_lease_owners_count(const struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state);

#endif
