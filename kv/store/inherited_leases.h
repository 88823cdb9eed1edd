/* The client leases in a state from which a restore or a recovery starts a new cluster. A running member never uses this. */
#ifndef RAFT_KV_KV_STORE_INHERITED_LEASES_H
#define RAFT_KV_KV_STORE_INHERITED_LEASES_H

#include "kv/store/store.h"

struct kv_inherited_lease {
	const uint8_t *name;
	size_t name_size;
	uint32_t ttl_ms; /* The lease is endless if this is 0. */
	uint32_t delay_ms;
};

/* Visits the live client leases, oldest first, and then the HTTP sessions in side keys (kv/format/http_layout.h). */
void kv_store_visit_leases(const struct kv_store *store, void (*visit)(void *arg, const struct kv_inherited_lease *lease), void *arg);

/* Ends those of them that have a TTL, and their delays, and releases all their keys. Keys that detach get the revision `index`. */
void kv_store_end_timed_leases(struct kv_store *store, uint64_t index);

#endif
