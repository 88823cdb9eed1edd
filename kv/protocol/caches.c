#include "kv/protocol/caches.h"

#include "common/base/bytes.h"

#include <string.h>

enum {
	OFFSET_SIZE = 0,
	OFFSET_BYTES = 8,
	OFFSET_KEYS = 16,
	OFFSET_HITS = 24,
	OFFSET_MISSES = 32,
	OFFSET_EVICTIONS = 40,
	OFFSET_EARLY_EVICTIONS = 48,
	OFFSET_PREFIX = 56,
};

void kv_cache_encode(const struct kv_cache *cache, uint8_t row[KV_CACHE_ROW_SIZE])
{
	memset(row, 0, KV_CACHE_ROW_SIZE);
	put_le64(row + OFFSET_SIZE, cache->size);
	put_le64(row + OFFSET_BYTES, cache->bytes);
	put_le64(row + OFFSET_KEYS, cache->keys);
	put_le64(row + OFFSET_HITS, cache->counters.hits);
	put_le64(row + OFFSET_MISSES, cache->counters.misses);
	put_le64(row + OFFSET_EVICTIONS, cache->counters.evictions);
	put_le64(row + OFFSET_EARLY_EVICTIONS, cache->counters.early_evictions);
	memcpy(row + OFFSET_PREFIX, cache->prefix, strlen(cache->prefix));
}

static bool decode_row(const uint8_t row[KV_CACHE_ROW_SIZE], struct kv_cache *ret_cache)
{
	*ret_cache = (struct kv_cache){.size = get_le64(row + OFFSET_SIZE),
				       .bytes = get_le64(row + OFFSET_BYTES),
				       .keys = get_le64(row + OFFSET_KEYS),
				       .counters = {.hits = get_le64(row + OFFSET_HITS),
						    .misses = get_le64(row + OFFSET_MISSES),
						    .evictions = get_le64(row + OFFSET_EVICTIONS),
						    .early_evictions = get_le64(row + OFFSET_EARLY_EVICTIONS)}};
	memcpy(ret_cache->prefix, row + OFFSET_PREFIX, KV_APP_PREFIX_MAX);
	const size_t end = OFFSET_PREFIX + strlen(ret_cache->prefix);
	return all_zero(row + end, KV_CACHE_ROW_SIZE - end);
}

bool kv_caches_decode(const uint8_t *data, size_t size, struct kv_caches *ret_caches)
{
	const size_t n = size / KV_CACHE_ROW_SIZE;
	ret_caches->n = 0;
	if (size % KV_CACHE_ROW_SIZE != 0 || n > KV_APPS_MAX)
		return false;
	for (size_t k = 0; k < n; k++)
		if (!decode_row(data + (k * KV_CACHE_ROW_SIZE), &ret_caches->rows[k]))
			return false;
	ret_caches->n = (unsigned)n;
	return true;
}

const struct kv_cache *kv_caches_find(const struct kv_caches *caches, const uint8_t *prefix, size_t prefix_size)
{
	for (const struct kv_cache *cache = caches->rows; cache < caches->rows + caches->n; cache++)
		if (strlen(cache->prefix) == prefix_size && (prefix_size == 0 || memcmp(cache->prefix, prefix, prefix_size) == 0))
			return cache;
	return NULL;
}
