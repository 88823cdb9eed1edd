/* Executes KV_EXPIRE, which removes a limited number of keys whose TTL has expired or whose lease has ended. */
#include "kv/store/state.h"

#include "common/base/assert.h"

#define LEASES_PER_EFFORT 256u /* reading or moving this number of leases is one unit of work */

/* The state of one running KV_EXPIRE command. The struct counts the removed keys and bytes against the command's limits. */
struct removal {
	struct kv_store *store;
	uint64_t index;
	unsigned keys_left;
	uint64_t bytes;
};

/* Removes `keys` in order, until the KV_EXPIRE command reaches its limit of keys or bytes. Returns the number of keys removed. */
static unsigned remove_keys(struct removal *removal, const struct kv_due_key *keys, unsigned n)
{
	struct kv_store *store = removal->store;
	struct kv_expected wanted[KV_DUE_KEYS_MAX];
	struct kv_path path;
	unsigned removed = 0;

	for (unsigned i = 0; i < n; i++)
		wanted[i] = (struct kv_expected){.bytes = keys[i].bytes, .size = keys[i].size};
	if (n > 0)
		kv_tree_guess(store->tree.root, wanted, n, &store->guesses);
	for (; removed < n && removal->keys_left > 0 && removal->bytes < KV_REMOVED_SIZE_MAX; removed++) {
		kv_tree_seek_guessed(store->tree.root, &store->guesses, keys[removed].bytes, keys[removed].size, &path);
		raft_assert(path.found);
		removal->keys_left--;
		removal->bytes += kv_record_value_size(kv_path_record(&path));
		kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * keys[removed].size);
		kv_changes_record(&store->changes, &(struct kv_event){.index = removal->index,
								      .kind = KV_EVENT_EXPIRE,
								      .key = keys[removed].bytes,
								      .key_size = (uint16_t)keys[removed].size});
		kv_store_remove(store, &path);
	}
	store->expired += removed;
	return removed;
}

/* Removes the keys of ended leases, and then the leases themselves. Each lease counts as one key against the limit. */
static void expire_leases(struct removal *removal)
{
	struct kv_leases *leases = &removal->store->leases;
	struct kv_due_key keys[KV_DUE_KEYS_MAX];
	uint64_t lease;

	removal->store->effort += leases->count / LEASES_PER_EFFORT;
	kv_leases_end(leases);
	while (removal->keys_left > 0 && (lease = kv_leases_ended(leases)) != 0) {
		unsigned n = kv_deadlines_list(&leases->keys, lease, lease, keys);

		removal->store->effort += 1 + (leases->count / LEASES_PER_EFFORT);
		if (remove_keys(removal, keys, n) < n)
			return;
		if (n == 0) {
			kv_leases_close(leases, lease);
			removal->keys_left--;
		}
	}
}

void kv_store_expire(struct kv_store *store, uint64_t index, uint64_t time_ms)
{
	struct removal removal = {.store = store, .index = index, .keys_left = KV_REMOVED_KEYS_MAX};
	struct kv_due_key keys[KV_DUE_KEYS_MAX];
	unsigned n;

	if (store->leases.count > 0)
		expire_leases(&removal);
	do
		n = kv_deadlines_list(&store->deadlines, 0, time_ms, keys);
	while (n > 0 && remove_keys(&removal, keys, n) == n);
}

uint64_t kv_store_lease_due(const struct kv_store *store)
{
	return kv_leases_due(&store->leases);
}

uint64_t kv_store_next_deadline(const struct kv_store *store, unsigned skip)
{
	return kv_deadlines_next(&store->deadlines, skip);
}
