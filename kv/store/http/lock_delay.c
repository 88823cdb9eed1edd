#include "kv/store/http/lock_delay.h"

#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "kv/format/http_layout.h"

#define FOLDER_SIZE (sizeof KV_HTTP_LAST_FOLDER - 1)
#define RUNNING_FLAGS 1u
#define EFFORT_PER_LOOKUP 2u

/* The store does not know the prefixes of the gateways, so a search tries the folder at each position in the locked key. */
struct delay_search {
	const uint8_t *key;
	size_t key_size, n_tried;
	struct kv_path path;
	uint8_t name[KV_KEY_SIZE_MAX];
};

static size_t count_positions(size_t key_size)
{
	return key_size + FOLDER_SIZE <= KV_KEY_SIZE_MAX ? min_u64(key_size, KV_HTTP_PREFIX_SIZE_MAX + 1) : 0;
}

/* Returns NULL after the last candidate. */
static const struct kv_record *find_next(const struct kv_store *store, struct delay_search *search)
{
	while (search->n_tried < count_positions(search->key_size)) {
		size_t at = search->n_tried++;

		put_bytes(search->name, search->key, at);
		put_bytes(search->name + at, (const uint8_t *)KV_HTTP_LAST_FOLDER, FOLDER_SIZE);
		put_bytes(search->name + at + FOLDER_SIZE, search->key + at, search->key_size - at);
		kv_tree_seek(store->tree.root, search->name, search->key_size + FOLDER_SIZE, &search->path);
		if (search->path.found)
			return kv_path_record(&search->path);
	}
	return NULL;
}

void kv_lock_delay_start(struct kv_store *store, const uint8_t *key, size_t key_size, uint64_t lease)
{
	if (!kv_leases_has(&store->leases, KV_DELAY_ID(lease)))
		return;
	struct delay_search search = {.key = key, .key_size = key_size};
	const struct kv_record *record = find_next(store, &search);

	while (record != NULL && kv_record_lease(record) != KV_DELAY_ID(lease))
		record = find_next(store, &search);
	store->effort += EFFORT_PER_LOOKUP * search.n_tried;
	/* A gateway stores only the session's ID. Rewriting larger values would exceed the limits of an entry. */
	if (record == NULL || kv_record_value_size(record) > KV_HOLDER_SIZE_MAX)
		return;
	struct kv_content content = kv_store_content(store, record);
	content.attributes.flags = RUNNING_FLAGS;
	content.revision = store->applied;
	kv_store_write_reported(store, &search.path, search.name, key_size + FOLDER_SIZE, &content);
}

bool kv_lock_delay_runs(const struct kv_store *store, const uint8_t *key, size_t key_size)
{
	struct delay_search search = {.key = key, .key_size = key_size};

	for (const struct kv_record *record; (record = find_next(store, &search)) != NULL;) {
		struct kv_attributes attributes = kv_record_attributes(record);

		/* A delay that was running during the conversion is the anchor of its own lease. */
		if (attributes.attachment == KV_ATTACH_ANCHOR ||
		    (attributes.attachment == KV_ATTACH_LINGER && attributes.flags == RUNNING_FLAGS))
			return true;
	}
	return false;
}

uint64_t kv_lock_delay_effort(size_t key_size)
{
	return EFFORT_PER_LOOKUP * count_positions(key_size);
}
