/*
 * Encodes the statistics of the declared caches, for the reply to KV_REQUEST_CACHES.
 *
 * A row holds the numbers of struct kv_cache as u64, in their order. The prefix (256 bytes) follows, padded with zeros.
 */
#ifndef RAFT_KV_KV_PROTOCOL_CACHES_H
#define RAFT_KV_KV_PROTOCOL_CACHES_H

#include "kv/format/app_table.h"

/* A member counts only while it leads, and its counters begin at 0 when it starts. */
struct kv_cache_counters {
	uint64_t hits, misses;
	uint64_t evictions;
	uint64_t early_evictions; /* These evictions were due to store_max or to a disk. `evictions` includes them. */
};

struct kv_cache {
	uint64_t size;
	uint64_t bytes, keys; /* counted as in struct kv_usage */
	struct kv_cache_counters counters;
	char prefix[KV_APP_PREFIX_MAX + 1]; /* The cache is database 1 of this prefix. */
};

struct kv_caches {
	unsigned n;
	struct kv_cache rows[KV_APPS_MAX];
};

#define KV_CACHE_ROW_SIZE ((7U * 8U) + KV_APP_PREFIX_MAX + 1U)

void kv_cache_encode(const struct kv_cache *cache, uint8_t row[KV_CACHE_ROW_SIZE]);
/* Returns false, and leaves no rows, if the data are malformed. */
bool kv_caches_decode(const uint8_t *data, size_t size, struct kv_caches *ret_caches);
/* Returns NULL if the prefix has no cache. */
const struct kv_cache *kv_caches_find(const struct kv_caches *caches, const uint8_t *prefix, size_t prefix_size);

#endif
