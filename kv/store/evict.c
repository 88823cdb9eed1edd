/*
 * Executes KV_EVICT. The leader chooses the keys, but entries in flight can change them, or undeclare their cache, before the command is
 * applied. So the store checks each key itself, and no choice of a leader can delete a key that eviction must spare.
 */
#include "kv/store/state.h"

#include "kv/format/database.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"

static bool is_in_cache(const struct kv_store *store, const uint8_t *key, size_t key_size)
{
	struct kv_database_key parts;

	return kv_database_of_key(key, key_size, &parts) && parts.database == KV_CACHE_DATABASE &&
	       kv_app_table_has_cache(kv_store_apps(store), parts.owner, parts.owner_size);
}

static bool is_evictable(const struct kv_record *record, uint64_t chosen_at)
{
	return kv_record_lease(record) == 0 && kv_record_revision(record) <= chosen_at;
}

uint64_t kv_store_evict(struct kv_store *store, const struct kv_command *command)
{
	struct kv_key_list list = {.cursor = command->value, .size = command->value_size};
	struct kv_removal removal = {.keys = 0};
	struct kv_path path;
	const uint8_t *key;
	size_t key_size;

	store->last_spared_bytes = 0;
	while (kv_removal_has_capacity(&removal) && kv_key_list_next(&list, &key, &key_size)) {
		kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * key_size);
		store->effort += kv_store_apps(store)->n / KV_APPS_PER_EFFORT;
		kv_tree_seek(store->tree.root, key, key_size, &path);
		if (!path.found || !is_in_cache(store, key, key_size))
			continue;
		if (!is_evictable(kv_path_record(&path), command->expected)) {
			store->last_spared_bytes += kv_record_memory(kv_path_record(&path));
			continue;
		}
		const struct kv_event event = {.index = store->applied,
					       .kind = KV_EVENT_DELETE,
					       .cause = KV_CAUSE_EVICTION,
					       .key = key,
					       .key_size = (uint16_t)key_size};
		removal.keys++;
		removal.bytes += kv_record_value_size(kv_path_record(&path));
		kv_changes_record(&store->changes, &event);
		kv_store_remove(store, &path);
	}
	return removal.keys;
}

uint64_t kv_store_last_spared_bytes(const struct kv_store *store)
{
	return store->last_spared_bytes;
}
