/*
 * Frees large trees incrementally. A snapshot may hold the last references to a million keys, and freeing them at once would take as
 * long as an election timeout.
 */
#ifndef RAFT_KV_KV_STORE_GARBAGE_H
#define RAFT_KV_KV_STORE_GARBAGE_H

#include "kv/store/store.h"

/* Capacity of the queue of nodes to free, enough for a depth-first walk of several trees. Nodes that do not fit are freed at once. */
#define KV_GARBAGE_NODES_MAX 2048U

struct kv_node;

/* A stack of tree nodes waiting to be freed. Zero-initialise it before use. */
struct kv_garbage {
	struct kv_node *nodes[KV_GARBAGE_NODES_MAX]; /* each element owns one reference to its node */
	unsigned n;
};

/* These two free a snapshot or a store, but leave its trees for kv_garbage_collect(). Call them only on the store's thread. */
void kv_snapshot_discard(struct kv_snapshot *snapshot, struct kv_garbage *garbage);
void kv_store_discard(struct kv_store *store, struct kv_garbage *garbage);

/* Frees queued nodes until the queue is empty or the work reaches `effort_max`. Returns the work done, in the units of
 * kv_store_effort(). */
uint64_t kv_garbage_collect(struct kv_garbage *garbage, uint64_t effort_max);

#endif
