#include "kv/store/inherited_leases.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/store/anchor.h"
#include "kv/format/http_layout.h"

struct side_cursor {
	enum kv_http_folder folder;
	size_t size, prefix_size;
	uint8_t bytes[KV_KEY_SIZE_MAX];
};

/* Advances `key` to the next key of its folder, under any prefix. Returns its record, or NULL. A gateway gives each session and lock a
 * TTL, so keys without one are skipped. */
static const struct kv_record *next_side_key(const struct kv_store *store, struct side_cursor *key)
{
	struct kv_path path;

	if (store->http_converted)
		return NULL;
	kv_tree_seek(store->tree.root, key->bytes, key->size, &path);
	for (bool more = path.found ? kv_path_next(&path) : kv_path_settle(&path); more; more = kv_path_next(&path)) {
		const struct kv_record *record = kv_path_record(&path);
		size_t size = kv_record_key_size(record);

		if (kv_record_deadline(record) != 0 && kv_http_folder_of(kv_record_key(record), size, &key->prefix_size) == key->folder) {
			memcpy(key->bytes, kv_record_key(record), size);
			key->size = size;
			return record;
		}
	}
	return NULL;
}

/* Returns the record that has the same prefix and name as `key` in `folder`, or NULL. */
static const struct kv_record *find_in(const struct kv_store *store, enum kv_http_folder folder, const struct side_cursor *key)
{
	uint8_t bytes[KV_KEY_SIZE_MAX];
	const char *middle = kv_http_folder_name(folder);
	size_t name_at = key->prefix_size + strlen(kv_http_folder_name(key->folder));
	size_t folder_end = key->prefix_size + strlen(middle);

	raft_assert(folder_end <= name_at);
	put_bytes(bytes, key->bytes, key->prefix_size);
	put_bytes(bytes + key->prefix_size, (const uint8_t *)middle, strlen(middle));
	put_bytes(bytes + folder_end, key->bytes + name_at, key->size - name_at);
	return kv_tree_find(store->tree.root, bytes, folder_end + key->size - name_at);
}

static void remove_if_found(struct kv_store *store, const struct kv_record *record)
{
	struct kv_path path;

	if (record == NULL)
		return;
	kv_tree_seek(store->tree.root, kv_record_key(record), kv_record_key_size(record), &path);
	kv_store_remove(store, &path);
}

/* These are positions of words in the values of side keys. The last is 0 unless the key is deleted with its session. */
enum side_word { SIDE_SESSION_LIFE_MS = 0, SIDE_SESSION_DELAY_MS = 1, SIDE_META_LIFE_MS = 3 };

/* Returns 0 if the word is missing or is no number. */
static uint32_t number_at(const struct kv_record *record, enum side_word position)
{
	const uint8_t *text = kv_record_value(record);
	uint32_t number = 0;

	for (size_t k = 0, word = 0; k < kv_record_value_size(record); k++) {
		if (text[k] == ' ') {
			word++;
		} else if (word == position) {
			if (text[k] < '0' || text[k] > '9')
				return 0;
			number = (number * 10) + (uint32_t)(text[k] - '0');
		}
	}
	return number;
}

/* If the revisions differ, another protocol has written the key, which has broken its lock. */
static bool is_deleted_with_session(const struct kv_store *store, const struct side_cursor *lock)
{
	const struct kv_record *meta = find_in(store, KV_HTTP_META, lock);
	const struct kv_record *locked = find_in(store, KV_HTTP_NO_FOLDER, lock);
	bool is_held = meta != NULL && locked != NULL && kv_record_revision(meta) == kv_record_revision(locked);

	return is_held && number_at(meta, SIDE_META_LIFE_MS) != 0;
}

/* Removes the keys that would expire with the sessions. As after an expiry, the next HTTP read completes the release of a lock. */
static void end_side_key_sessions(struct kv_store *store)
{
	for (struct side_cursor session = {.folder = KV_HTTP_ID}; next_side_key(store, &session) != NULL;)
		remove_if_found(store, find_in(store, KV_HTTP_ID, &session));
	for (struct side_cursor lock = {.folder = KV_HTTP_LOCK}; next_side_key(store, &lock) != NULL;) {
		if (is_deleted_with_session(store, &lock)) {
			remove_if_found(store, find_in(store, KV_HTTP_NO_FOLDER, &lock));
			remove_if_found(store, find_in(store, KV_HTTP_META, &lock));
		}
		remove_if_found(store, find_in(store, KV_HTTP_WAIT, &lock));
		remove_if_found(store, find_in(store, KV_HTTP_LOCK, &lock));
	}
}

static bool is_live_client(const struct kv_lease *lease)
{
	return kv_lease_kind(lease->id) == KV_LEASE_OF_CLIENT && lease->ends != 0;
}

void kv_store_visit_leases(const struct kv_store *store, void (*visit)(void *arg, const struct kv_inherited_lease *lease), void *arg)
{
	for (uint32_t slot = 0; slot < store->leases.count; slot++) {
		const struct kv_lease *lease = &store->leases.slots[slot];

		if (!is_live_client(lease))
			continue;
		const struct kv_record *anchor = kv_anchor_of(store, lease->id);
		raft_assert(anchor != NULL);
		const struct kv_attributes attributes = kv_record_attributes(anchor);
		visit(arg, &(struct kv_inherited_lease){.name = kv_record_key(anchor),
							.name_size = kv_record_key_size(anchor),
							.ttl_ms = attributes.ttl_ms,
							.delay_ms = attributes.delay_ms});
	}
	const struct kv_record *session;
	for (struct side_cursor key = {.folder = KV_HTTP_ID}; (session = next_side_key(store, &key)) != NULL;) {
		const struct kv_inherited_lease lease = {.name = key.bytes,
							 .name_size = key.size,
							 .ttl_ms = number_at(session, SIDE_SESSION_LIFE_MS),
							 .delay_ms = number_at(session, SIDE_SESSION_DELAY_MS)};

		if (lease.ttl_ms > 0)
			visit(arg, &lease);
	}
}

void kv_store_end_timed_leases(struct kv_store *store, uint64_t index)
{
	struct kv_leases *leases = &store->leases;

	raft_assert(index > store->applied);
	end_side_key_sessions(store);
	for (uint32_t slot = 0; slot < leases->count; slot++) {
		const struct kv_lease *lease = &leases->slots[slot];

		if (is_live_client(lease) && lease->ends != KV_LEASE_ENDLESS) {
			(void)kv_leases_renew(leases, lease->id, 0);
			(void)kv_leases_renew(leases, KV_DELAY_ID(lease->id), 0); /* The lease may have no delay. */
		}
	}
	if (leases->ended == 0)
		return;
	store->applied = index;
	kv_changes_begin_after(&store->changes, index); /* No watch reaches back to these changes. */
	for (uint32_t slot = kv_leases_next_ended(leases, 0); slot < leases->count; slot = kv_leases_next_ended(leases, slot + 1))
		while (!kv_store_release(store, leases->slots[slot].id, &(struct kv_removal){.keys = 0}))
			continue;
	kv_leases_close(leases, leases->count);
}
