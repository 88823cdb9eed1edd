/*
 * Defragments the heap incrementally, by reallocating the store's records and tree nodes. The store's contents do not change.
 *
 * After many small values are deleted, the remaining values separate the free blocks, so each free block is too small for larger values.
 * The allocator puts a moved record into the smallest free block that fits. So records end up close together, and their old blocks
 * merge.
 */
#ifndef RAFT_KV_KV_STORE_PACK_H
#define RAFT_KV_KV_STORE_PACK_H

#include "kv/store/store.h"

/* The progress of a defragmentation pass over the store. Zero-initialise it to start a pass. */
struct kv_pack {
	unsigned tree; /* the tree being processed: 0 keys, 1 expiry index, 2 lease index */
	size_t key_size;
	uint8_t key[KV_KEY_SIZE_MAX + sizeof(uint64_t)]; /* the key of the next record to move */
};

/* Moves up to about a thousand records, and adds the work to kv_store_effort(). Records shared with a snapshot are skipped. Returns
 * false when the pass is complete. */
bool kv_store_pack(struct kv_store *store, struct kv_pack *pack);

#endif
