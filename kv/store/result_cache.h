/*
 * Caches the results of transactions, indexed by log index, in case a client retries its request.
 *
 * The results are stored in a tree, so that a snapshot can share them without copying. At the size limit the oldest results are evicted.
 * Each session tracks which results belong to it.
 */
#ifndef RAFT_KV_KV_STORE_RESULT_CACHE_H
#define RAFT_KV_KV_STORE_RESULT_CACHE_H

#include "kv/format/limits.h"
#include "kv/store/tree/tree.h"

/* Each stored result counts as this many extra bytes towards the size limit. This approximates the overhead of the tree that stores it. */
#define KV_RESULT_CACHE_OVERHEAD 64u

struct kv_result_cache {
	struct kv_tree tree;
	uint32_t count;
	uint64_t bytes; /* total size of the results, without overhead */
};

/* Stores a transaction's results, and evicts the oldest results if needed. `index` must be greater than all earlier indexes. */
void kv_result_cache_add(struct kv_result_cache *cache, uint64_t index, const uint8_t *results, uint32_t size);
/* Returns false if no results are stored for `index`. The returned pointer is valid until the next add or remove. */
bool kv_result_cache_find(const struct kv_result_cache *cache, uint64_t index, const uint8_t **ret_results, uint32_t *ret_size);
void kv_result_cache_remove(struct kv_result_cache *cache, uint64_t index); /* Does nothing if no results are stored for `index`. */
/* Returns true if `count` results with a total size of `bytes` stay within KV_RESULT_CACHE_SIZE_MAX. */
bool kv_result_cache_fits(uint64_t count, uint64_t bytes);
/* Returns true if a result reports a lock conflict, which only programs of feature level 11 can load. */
bool kv_result_cache_has_lock_conflict(const struct kv_result_cache *cache);
void kv_result_cache_fini(struct kv_result_cache *cache);

/* The tree key of a result is its log index in big-endian order. The snapshot code uses this key too. */
#define KV_RESULT_CACHE_KEY_SIZE 8u
void kv_result_cache_key(uint64_t index, uint8_t ret_key[KV_RESULT_CACHE_KEY_SIZE]);

#endif
