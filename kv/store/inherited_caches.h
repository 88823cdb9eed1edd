/* The declared caches in a state from which a restore or a recovery starts a new cluster. A running member never uses this. */
#ifndef RAFT_KV_KV_STORE_INHERITED_CACHES_H
#define RAFT_KV_KV_STORE_INHERITED_CACHES_H

#include "kv/store/store.h"

/* Removes all keys of the caches that an eviction could remove, which are those without a lease. The store then counts as applied up to
 * `index`, if it has lost a key. */
void kv_store_empty_caches(struct kv_store *store, uint64_t index);

#endif
