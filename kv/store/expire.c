/* Executes KV_EXPIRE, which removes a limited number of keys whose TTL has expired or whose lease has ended. */
#include "kv/store/state.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "kv/store/http/lock_delay.h"

#define LEASES_PER_EFFORT 64u /* scanning and compacting this number of leases is one unit of work */
#define LAG_SLEW_DIVISOR 1000u

void kv_store_expire_key(struct kv_store *store, struct kv_path *path, const uint8_t *key, size_t key_size)
{
	kv_changes_record(&store->changes,
			  &(struct kv_event){.index = store->applied, .kind = KV_EVENT_EXPIRE, .key = key, .key_size = (uint16_t)key_size});
	kv_store_remove(store, path);
	store->expired++;
}

/* Watchers see a put. */
static void detach_key(struct kv_store *store, struct kv_path *path, const struct kv_due_key *key)
{
	struct kv_content content = kv_store_content(store, kv_path_record(path));

	content.revision = store->applied;
	content.lease = 0;
	content.attributes = (struct kv_attributes){.flags = content.attributes.flags, .lock_index = content.attributes.lock_index};
	kv_store_write_reported(store, path, key->bytes, key->size, &content);
}

static void release_key(struct kv_store *store, struct kv_path *path, const struct kv_due_key *key)
{
	struct kv_attributes attributes = kv_record_attributes(kv_path_record(path));
	uint64_t lease = kv_record_lease(kv_path_record(path));

	if (attributes.attachment == KV_ATTACH_DETACH)
		detach_key(store, path, key);
	else
		kv_store_expire_key(store, path, key->bytes, key->size);
	if (attributes.holder_size > 0 && kv_lease_kind(lease) == KV_LEASE_OF_CLIENT)
		kv_lock_delay_start(store, key->bytes, key->size, lease);
}

/* Removes the keys that `index` lists from `first` to `last`, in order. Returns false if the limits of the entry leave some of them. */
static bool remove_keys(struct kv_store *store, const struct kv_deadlines *index, uint64_t first, uint64_t last, struct kv_removal *removal)
{
	struct kv_due_key keys[KV_DUE_KEYS_MAX];
	struct kv_expected wanted[KV_DUE_KEYS_MAX];
	struct kv_path path;
	unsigned n;

	while ((n = kv_deadlines_list(index, first, last, keys)) > 0) {
		for (unsigned i = 0; i < n; i++)
			wanted[i] = (struct kv_expected){.bytes = keys[i].bytes, .size = keys[i].size};
		kv_tree_guess(store->tree.root, wanted, n, &store->guesses);
		for (const struct kv_due_key *key = keys; key < keys + n; key++) {
			if (!kv_removal_has_capacity(removal))
				return false;
			kv_tree_seek_guessed(store->tree.root, &store->guesses, key->bytes, key->size, &path);
			raft_assert(path.found);
			removal->keys++;
			removal->key_bytes += key->size;
			removal->bytes += kv_record_value_size(kv_path_record(&path));
			kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * key->size);
			if (index == &store->leases.keys)
				release_key(store, &path, key);
			else
				kv_store_expire_key(store, &path, key->bytes, key->size);
		}
	}
	return true;
}

/* Returns the first id under which the index of keys lists this lease. */
static uint64_t first_id(uint64_t lease)
{
	return kv_lease_kind(lease) == KV_LEASE_OF_CLIENT ? KV_ANCHOR_ID(lease) : lease;
}

bool kv_store_release(struct kv_store *store, uint64_t lease, struct kv_removal *removal)
{
	store->effort += 2;
	return remove_keys(store, &store->leases.keys, first_id(lease), lease, removal);
}

/* Removes the keys of ended leases, and then the leases themselves. Each lease counts as one key against the limit. */
static void expire_leases(struct kv_store *store, struct kv_removal *removal)
{
	struct kv_leases *leases = &store->leases;

	store->effort += leases->count / LEASES_PER_EFFORT;
	kv_leases_end(leases);
	if (leases->ended == 0)
		return;
	uint32_t slot = kv_leases_next_ended(leases, 0);
	while (slot < leases->count && kv_store_release(store, leases->slots[slot].id, removal) && removal->keys < KV_REMOVED_KEYS_MAX) {
		removal->keys++;
		slot = kv_leases_next_ended(leases, slot + 1);
	}
	kv_leases_close(leases, slot);
}

void kv_store_expire(struct kv_store *store, uint64_t time_ms)
{
	struct kv_removal removal = {.keys = 0};

	if (store->leases.count > 0)
		expire_leases(store, &removal);
	(void)remove_keys(store, &store->deadlines, 0, time_ms, &removal); /* The next entry removes the rest. */
	store->last_expiry = (struct kv_expiry_outcome){.is_behind = !kv_removal_has_capacity(&removal),
							.history_bytes = removal.key_bytes + (removal.keys * KV_HISTORY_EVENT_SIZE)};
}

uint64_t kv_store_lease_due(const struct kv_store *store)
{
	return kv_leases_due(&store->leases);
}

uint64_t kv_store_next_deadline(const struct kv_store *store)
{
	return kv_deadlines_next(&store->deadlines);
}

uint64_t kv_store_lag_ms(const struct kv_store *store, uint64_t time_ms)
{
	uint64_t slewed_ms = (max_u64(time_ms, store->lag.time_ms) - store->lag.time_ms) / LAG_SLEW_DIVISOR;

	return store->lag.ms - min_u64(store->lag.ms, slewed_ms);
}

struct kv_expiry_outcome kv_store_last_expiry(const struct kv_store *store)
{
	return store->last_expiry;
}

uint64_t kv_store_overdue_keys(const struct kv_store *store, uint64_t time_ms)
{
	const struct kv_leases *leases = &store->leases;
	uint64_t n = kv_deadlines_count_due(&store->deadlines, time_ms);

	for (uint32_t slot = kv_leases_next_ended(leases, 0); slot < leases->count; slot = kv_leases_next_ended(leases, slot + 1)) {
		uint64_t id = leases->slots[slot].id;

		n += kv_deadlines_count_due(&leases->keys, id) - kv_deadlines_count_due(&leases->keys, first_id(id) - 1);
	}
	return n;
}
