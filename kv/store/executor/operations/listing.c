/* The operation that counts or lists the keys with a prefix. */
#include "kv/store/executor/step.h"

#include "common/base/bytes.h"
#include "kv/store/anchor.h"
#include "kv/store/range_read.h"

/* The keys that a KEYS step reads. In the index of leased keys, each of them follows the id of its lease. */
struct key_listing {
	struct kv_node *root;
	size_t id_size, prefix_size, after_size;
	uint8_t prefix[KV_INDEX_KEY_SIZE_MAX], after[KV_INDEX_KEY_SIZE_MAX];
};

/* Returns false if the step's anchor has no live lease. */
static bool open_listing(const struct kv_store *store, const struct kv_step *step, struct key_listing *listing)
{
	uint64_t lease = step->anchor_size > 0 ? kv_anchor_find(store, step->anchor, step->anchor_size) : 0;
	uint64_t big_endian = htobe64(lease);

	listing->root = lease != 0 ? store->leases.keys.tree.root : store->tree.root;
	listing->id_size = lease != 0 ? sizeof big_endian : 0;
	listing->prefix_size = listing->id_size + step->key_size;
	listing->after_size = listing->id_size + step->argument_size;
	memcpy(listing->prefix, &big_endian, listing->id_size);
	put_bytes(listing->prefix + listing->id_size, step->key, step->key_size);
	memcpy(listing->after, &big_endian, listing->id_size);
	put_bytes(listing->after + listing->id_size, step->argument, step->argument_size);
	return step->anchor_size == 0 || lease != 0;
}

/* Seeks the first key that sorts at or after the prefix, and strictly after the cursor. Returns false at the end of the tree. */
static bool seek_listed(const struct key_listing *listing, struct kv_path *path)
{
	kv_tree_seek(listing->root, listing->prefix, listing->prefix_size, path);
	if (!kv_path_settle(path))
		return false;
	if (kv_record_compare(kv_path_record(path), listing->after, listing->after_size, 0) > 0)
		return true;
	kv_tree_seek(listing->root, listing->after, listing->after_size, path);
	return path->found ? kv_path_next(path) : kv_path_settle(path);
}

uint8_t kv_execute_keys(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_result *result = &operation->result;
	struct key_listing listing;

	if (!open_listing(execution->store, step, &listing))
		return KV_STEP_NO_LEASE;
	if ((step->flags & KV_STEP_VALUE) == 0) {
		execution->store->effort += KV_RANGE_COUNT_EFFORT;
		result->number = (int64_t)kv_tree_usage(listing.root, listing.prefix, listing.prefix_size).keys;
		return KV_STEP_OK;
	}
	result->has_value = true;
	for (bool more = seek_listed(&listing, &operation->path); more; more = kv_path_next(&operation->path)) {
		const struct kv_record *record = kv_path_record(&operation->path);
		uint16_t key_size = (uint16_t)(kv_record_key_size(record) - listing.id_size);
		uint32_t size = (uint32_t)sizeof(key_size) + key_size;

		if (key_size < step->key_size || memcmp(kv_record_key(record), listing.prefix, listing.prefix_size) != 0)
			break;
		result->more = result->number == step->first || result->value_size + size > KV_LISTED_SIZE_MAX;
		if (result->more)
			break;
		if (size > KV_RETURNED_SIZE_MAX - execution->returned)
			return KV_STEP_LIMIT;
		uint8_t *item = kv_buffer_extend(&execution->store->results, size);
		put_le16(item, key_size);
		put_bytes(item + sizeof(key_size), kv_record_key(record) + listing.id_size, key_size);
		execution->store->effort += result->number % KV_RANGE_ITEMS_PER_EFFORT == 0;
		execution->returned += size;
		result->value_size += size;
		result->number++;
	}
	return KV_STEP_OK;
}
