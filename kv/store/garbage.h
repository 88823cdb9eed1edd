/*
 * Trees that are freed piece by piece. A snapshot of a million keys may be the last holder of all of them, and freeing those at once takes
 * as long as an election timeout.
 */
#ifndef KV_GARBAGE_H
#define KV_GARBAGE_H

#include "kv/store/store.h"

/* Enough for the paths of several trees. What does not fit is freed at once. */
#define KV_GARBAGE_NODES_MAX 2048U

struct kv_node;

/* Zero-initialise. */
struct kv_garbage {
	struct kv_node *nodes[KV_GARBAGE_NODES_MAX]; /* a reference to each */
	unsigned n;
};

/* As kv_snapshot_free and kv_store_free, but the trees are left to kv_garbage_collect. Only on the thread of the store. */
void kv_snapshot_discard(struct kv_snapshot *snapshot, struct kv_garbage *garbage);
void kv_store_discard(struct kv_store *store, struct kv_garbage *garbage);

/* Frees until nothing is left, or the effort (kv_store_effort) has reached effort_max. Returns the effort. */
uint64_t kv_garbage_collect(struct kv_garbage *garbage, uint64_t effort_max);

#endif
