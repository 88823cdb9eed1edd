/*
 * Snapshots: taking one, dropping it, walking its keys. See store.h; its bytes are in snapshot_stream.c.
 *
 * A snapshot is a reference to the root of the tree, and a copy of the table of sessions whose rings of replies are
 * shared. The copy is bounded by KV_SESSIONS_MAX, whatever the sessions keep.
 */
#include "kv/format/extended_app_table.h"
#include "kv/store/state.h"

#include <stdlib.h>
#include <string.h>

/* False: no memory. */
static bool copy_leases(const struct kv_leases *leases, struct kv_leases *ret_copy)
{
	size_t size = leases->count * sizeof(leases->slots[0]);

	*ret_copy = (struct kv_leases){
		.count = leases->count, .granted = leases->granted, .now = leases->now, .time_ms = leases->time_ms};
	if (leases->count == 0)
		return true;
	ret_copy->slots = malloc(size);
	if (ret_copy->slots != NULL)
		memcpy(ret_copy->slots, leases->slots, size);
	return ret_copy->slots != NULL;
}

/* Returns false if out of memory. */
static bool copy_apps(const struct kv_app_table *table, struct kv_snapshot *snapshot)
{
	snapshot->has_extended_apps = kv_app_table_has_extensions(table) || snapshot->lag.ms != 0; /* version 9 has no plain encoding */
	snapshot->apps_size = snapshot->has_extended_apps ? kv_extended_apps_size(table) : kv_app_table_size(table);
	snapshot->apps = snapshot->apps_size > 0 ? malloc(snapshot->apps_size) : NULL;
	if (snapshot->apps == NULL)
		return snapshot->apps_size == 0;
	if (snapshot->has_extended_apps)
		kv_extended_apps_encode(table, snapshot->apps);
	else
		kv_app_table_encode(table, snapshot->apps);
	return true;
}

struct kv_snapshot *kv_store_snapshot(struct kv_store *store)
{
	uint32_t count = store->sessions.count;
	struct kv_snapshot *snapshot = malloc(sizeof(*snapshot) + count * sizeof(snapshot->sessions[0]));

	if (snapshot == NULL)
		return NULL;
	snapshot->lag = store->lag;
	if (!copy_apps(kv_store_apps(store), snapshot) || !copy_leases(&store->leases, &snapshot->leases)) {
		free(snapshot->apps);
		free(snapshot);
		return NULL;
	}
	snapshot->root = store->tree.root == NULL ? NULL : kv_node_ref(store->tree.root);
	snapshot->applied = store->applied;
	snapshot->hash = kv_store_hash(store);
	snapshot->keys = store->keys;
	snapshot->deadlines = store->deadlines.count;
	snapshot->shift = store->deadlines.shift;
	snapshot->record_bytes = store->keys * KV_RECORD_IMAGE_OFFSET_KEY + store->key_bytes + store->value_bytes +
				 (store->deadlines.count + store->leases.keys.count) * KV_RECORD_NUMBER_SIZE +
				 store->attributed * KV_ATTRIBUTES_SIZE;
	snapshot->has_lease_owners = store->leases.owners.n > 0;
	snapshot->extended = store->extended;
	snapshot->http_converted = store->http_converted;
	snapshot->kept_replies = store->sessions.replies;
	snapshot->session_count = count;
	kv_sessions_copy(&store->sessions, snapshot->sessions);
	snapshot->results = store->sessions.results;
	if (snapshot->results.tree.root != NULL)
		(void)kv_node_ref(snapshot->results.tree.root);
	snapshot->has_nonces = false;
	snapshot->has_transactions = false;
	for (uint32_t i = 0; i < count; i++) {
		snapshot->has_nonces |= snapshot->sessions[i].nonce != 0;
		snapshot->has_transactions |= snapshot->sessions[i].transactions > 0;
	}
	return snapshot;
}

struct kv_snapshot *kv_snapshot_free(struct kv_snapshot *snapshot)
{
	if (snapshot != NULL) {
		kv_node_unref(snapshot->root);
		kv_result_cache_fini(&snapshot->results);
		kv_leases_fini(&snapshot->leases);
		free(snapshot->apps);
		for (uint32_t i = 0; i < snapshot->session_count; i++)
			kv_ring_unref(snapshot->sessions[i].ring);
		free(snapshot);
	}
	return NULL;
}

uint64_t kv_snapshot_applied(const struct kv_snapshot *snapshot)
{
	return snapshot->applied;
}

uint64_t kv_snapshot_hash(const struct kv_snapshot *snapshot)
{
	return snapshot->hash;
}

void kv_snapshot_walk(const struct kv_snapshot *snapshot, const uint8_t *from, size_t from_size, bool after,
		      bool (*visit)(void *arg, const struct kv_item *item), void *arg)
{
	struct kv_path path;
	bool more;

	kv_tree_seek(snapshot->root, from, from_size, &path);
	more = after && path.found ? kv_path_next(&path) : kv_path_settle(&path);
	for (; more; more = kv_path_next(&path)) {
		const struct kv_record *record = kv_path_record(&path);
		struct kv_item item = {
			.key = kv_record_key(record),
			.key_size = (uint16_t)kv_record_key_size(record),
			.value = kv_record_value(record),
			.value_size = kv_record_value_size(record),
			.revision = kv_record_revision(record),
			.deadline = kv_shift_add(snapshot->shift, kv_record_deadline(record)),
			.lease = kv_record_lease(record),
			.lease_left_ms = kv_leases_left(&snapshot->leases, kv_record_lease(record), 0),
			.attributes = kv_record_attributes(record),
		};

		if (!visit(arg, &item))
			return;
	}
}
