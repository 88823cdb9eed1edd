/*
 * A size-limited cache of transaction results, used to answer retried requests.
 */
#include "kv/store/kept_results.h"

#include "common/base/assert.h"

#include <string.h>

void kv_kept_results_key(uint64_t index, uint8_t ret_key[KV_KEPT_RESULTS_KEY_SIZE])
{
	uint64_t big_endian = htobe64(index);

	memcpy(ret_key, &big_endian, KV_KEPT_RESULTS_KEY_SIZE);
}

static void remove_at(struct kv_kept_results *kept, struct kv_path *path)
{
	raft_assert(kept->count > 0);
	kept->count--;
	kept->bytes -= kv_record_value_size(kv_path_record(path));
	kv_tree_remove(&kept->tree, path);
}

bool kv_kept_results_fit(uint64_t count, uint64_t bytes)
{
	return bytes <= KV_KEPT_RESULTS_SIZE_MAX && count <= (KV_KEPT_RESULTS_SIZE_MAX - bytes) / KV_KEPT_RESULTS_OVERHEAD;
}

void kv_kept_results_add(struct kv_kept_results *kept, uint64_t index, const uint8_t *results, uint32_t size)
{
	uint8_t key[KV_KEPT_RESULTS_KEY_SIZE];
	struct kv_path path;

	raft_assert(kv_kept_results_fit(1, size));
	while (!kv_kept_results_fit((uint64_t)kept->count + 1, kept->bytes + size)) {
		kv_tree_seek(kept->tree.root, NULL, 0, &path);
		path.found = kv_path_settle(&path); /* evict the oldest result */
		remove_at(kept, &path);
	}
	kv_kept_results_key(index, key);
	kv_tree_seek(kept->tree.root, key, sizeof(key), &path);
	raft_assert(!path.found);
	(void)kv_tree_put(&kept->tree, &path, key, sizeof(key),
			  &(struct kv_content){.value = results, .value_size = size, .revision = index});
	kept->count++;
	kept->bytes += size;
}

bool kv_kept_results_find(const struct kv_kept_results *kept, uint64_t index, const uint8_t **ret_results, uint32_t *ret_size)
{
	uint8_t key[KV_KEPT_RESULTS_KEY_SIZE];
	const struct kv_record *record;

	kv_kept_results_key(index, key);
	record = kv_tree_find(kept->tree.root, key, sizeof(key));
	if (record == NULL)
		return false;
	*ret_results = kv_record_value(record);
	*ret_size = kv_record_value_size(record);
	return true;
}

void kv_kept_results_remove(struct kv_kept_results *kept, uint64_t index)
{
	uint8_t key[KV_KEPT_RESULTS_KEY_SIZE];
	struct kv_path path;

	kv_kept_results_key(index, key);
	kv_tree_seek(kept->tree.root, key, sizeof(key), &path);
	if (path.found)
		remove_at(kept, &path);
}

void kv_kept_results_fini(struct kv_kept_results *kept)
{
	kv_node_unref(kept->tree.root);
	*kept = (struct kv_kept_results){.count = 0};
}
