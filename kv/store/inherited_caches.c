#include "kv/store/inherited_caches.h"

#include "common/base/assert.h"
#include "kv/store/scope.h"
#include "kv/store/state.h"

#include <string.h>

/* Returns true if it has removed a key. */
static bool remove_unleased(struct kv_store *store, const struct kv_scope *cache)
{
	uint8_t key[KV_KEY_SIZE_MAX];
	struct kv_path path;
	bool has_removed = false;

	kv_tree_seek(store->tree.root, (const uint8_t *)cache->included[0].text, cache->included[0].size, &path);
	for (bool more = kv_path_settle(&path); more;) {
		const struct kv_record *record = kv_path_record(&path);
		const size_t size = kv_record_key_size(record);

		if (!kv_scope_contains(cache, kv_record_key(record), size))
			break;
		if (kv_record_lease(record) != 0) {
			more = kv_path_next(&path);
			continue;
		}
		/* A removal needs the path of a seek, and leaves it invalid. */
		memcpy(key, kv_record_key(record), size);
		kv_tree_seek(store->tree.root, key, size, &path);
		kv_store_remove(store, &path);
		kv_tree_seek(store->tree.root, key, size, &path);
		more = kv_path_settle(&path);
		has_removed = true;
	}
	return has_removed;
}

void kv_store_empty_caches(struct kv_store *store, uint64_t index)
{
	const struct kv_app_table *table = kv_store_apps(store);
	struct kv_scope cache;

	raft_assert(index >= store->applied);
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++) {
		if (app->cache == 0)
			continue;
		kv_scope_of_cache(app->prefix, &cache);
		if (!remove_unleased(store, &cache))
			continue;
		store->applied = index;
		kv_changes_begin_after(&store->changes, index); /* No watch reaches back to these changes. */
	}
}
