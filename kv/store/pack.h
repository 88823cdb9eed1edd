/*
 * Moves the store's records and nodes to new blocks of the heap, piece by piece. The state does not change.
 *
 * After many small values were removed, the remaining ones keep their neighbours' free blocks from joining, and larger values find no room.
 * The allocator gives a moved record the smallest free block that fits. So records gather, and the places that they left join.
 */
#ifndef KV_PACK_H
#define KV_PACK_H

#include "kv/store/store.h"

/* The place of a pass over the store. Zero-initialise to begin one. */
struct kv_pack {
	unsigned tree; /* 0: keys; then the indexes */
	size_t key_size;
	uint8_t key[KV_KEY_SIZE_MAX + sizeof(uint64_t)]; /* the next one to be moved */
};

/* Moves some hundred records, and adds that to kv_store_effort. What a snapshot shares stays in its place. False: the pass has ended. */
bool kv_store_pack(struct kv_store *store, struct kv_pack *pack);

#endif
