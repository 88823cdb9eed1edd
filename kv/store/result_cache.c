/* A size-limited cache of transaction results, from which retried requests are served. */
#include "kv/store/result_cache.h"

#include "common/base/assert.h"
#include "kv/format/lock_conflict.h"

#include <string.h>

void kv_result_cache_key(uint64_t index, uint8_t ret_key[KV_RESULT_CACHE_KEY_SIZE])
{
	uint64_t big_endian = htobe64(index);

	memcpy(ret_key, &big_endian, KV_RESULT_CACHE_KEY_SIZE);
}

static void remove_at(struct kv_result_cache *cache, struct kv_path *path)
{
	raft_assert(cache->count > 0);
	cache->count--;
	cache->bytes -= kv_record_value_size(kv_path_record(path));
	kv_tree_remove(&cache->tree, path);
}

bool kv_result_cache_fits(uint64_t count, uint64_t bytes)
{
	return bytes <= KV_RESULT_CACHE_SIZE_MAX && count <= (KV_RESULT_CACHE_SIZE_MAX - bytes) / KV_RESULT_CACHE_OVERHEAD;
}

void kv_result_cache_add(struct kv_result_cache *cache, uint64_t index, const uint8_t *results, uint32_t size)
{
	uint8_t key[KV_RESULT_CACHE_KEY_SIZE];
	struct kv_path path;

	raft_assert(kv_result_cache_fits(1, size));
	while (!kv_result_cache_fits((uint64_t)cache->count + 1, cache->bytes + size)) {
		kv_tree_seek(cache->tree.root, NULL, 0, &path);
		path.found = kv_path_settle(&path); /* evict the oldest result */
		remove_at(cache, &path);
	}
	kv_result_cache_key(index, key);
	kv_tree_seek(cache->tree.root, key, sizeof(key), &path);
	raft_assert(!path.found);
	(void)kv_tree_put(&cache->tree, &path, key, sizeof(key),
			  &(struct kv_content){.value = results, .value_size = size, .revision = index});
	cache->count++;
	cache->bytes += size;
}

bool kv_result_cache_find(const struct kv_result_cache *cache, uint64_t index, const uint8_t **ret_results, uint32_t *ret_size)
{
	uint8_t key[KV_RESULT_CACHE_KEY_SIZE];
	const struct kv_record *record;

	kv_result_cache_key(index, key);
	record = kv_tree_find(cache->tree.root, key, sizeof(key));
	if (record == NULL)
		return false;
	*ret_results = kv_record_value(record);
	*ret_size = kv_record_value_size(record);
	return true;
}

void kv_result_cache_remove(struct kv_result_cache *cache, uint64_t index)
{
	uint8_t key[KV_RESULT_CACHE_KEY_SIZE];
	struct kv_path path;

	kv_result_cache_key(index, key);
	kv_tree_seek(cache->tree.root, key, sizeof(key), &path);
	if (path.found)
		remove_at(cache, &path);
}

bool kv_result_cache_has_lock_conflict(const struct kv_result_cache *cache)
{
	struct kv_lock_conflict conflict;
	struct kv_path path;

	kv_tree_seek(cache->tree.root, NULL, 0, &path);
	for (bool more = kv_path_settle(&path); more; more = kv_path_next(&path))
		if (kv_lock_conflict_decode(kv_record_value(kv_path_record(&path)), kv_record_value_size(kv_path_record(&path)), &conflict))
			return true;
	return false;
}

void kv_result_cache_fini(struct kv_result_cache *cache)
{
	kv_node_unref(cache->tree.root);
	*cache = (struct kv_result_cache){.count = 0};
}
