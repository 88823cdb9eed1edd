#include "kv/store/anchor.h"

static bool is_anchor(const struct kv_record *record)
{
	return record != NULL && kv_record_attributes(record).attachment == KV_ATTACH_ANCHOR;
}

uint64_t kv_anchor_lease(const struct kv_store *store, const struct kv_record *record)
{
	return is_anchor(record) && kv_leases_has(&store->leases, kv_record_lease(record)) ? kv_record_lease(record) : 0;
}

uint64_t kv_anchor_find(const struct kv_store *store, const uint8_t *key, size_t key_size)
{
	return kv_anchor_lease(store, kv_tree_find(store->tree.root, key, key_size));
}

const struct kv_record *kv_anchor_of(const struct kv_store *store, uint64_t lease)
{
	struct kv_due_key keys[KV_DUE_KEYS_MAX];

	if (kv_deadlines_list(&store->leases.keys, KV_ANCHOR_ID(lease), KV_ANCHOR_ID(lease), keys) == 0)
		return NULL;
	return kv_tree_find(store->tree.root, keys[0].bytes, keys[0].size);
}

void kv_anchor_attach(const struct kv_store *store, uint64_t lease, struct kv_content *content)
{
	struct kv_attributes *attributes = &content->attributes;

	if (attributes->attachment == KV_ATTACH_LINGER && !kv_leases_has(&store->leases, KV_DELAY_ID(lease)))
		attributes->attachment = KV_ATTACH_DELETE;
	content->lease = attributes->attachment == KV_ATTACH_LINGER ? KV_DELAY_ID(lease) : lease;
}

void kv_anchor_drop(struct kv_store *store, const struct kv_record *record)
{
	uint64_t lease = kv_record_lease(record), delay = KV_DELAY_ID(lease);
	struct kv_due_key keys[KV_DUE_KEYS_MAX];

	if (!is_anchor(record))
		return;
	/* A delay without keys ends at once, so that short sessions do not fill the table. */
	bool lingers = kv_deadlines_list(&store->leases.keys, delay, delay, keys) > 0;
	/* The lease may have expired already, and it may have no delay. */
	(void)kv_leases_renew(&store->leases, lease, 0);
	(void)kv_leases_renew(&store->leases, delay, lingers ? kv_record_attributes(record).delay_ms : 0);
	store->effort++;
}

bool kv_record_is_orphaned(const struct kv_store *store, const struct kv_record *record)
{
	uint64_t lease = kv_record_lease(record);

	if (kv_lease_kind(lease) == KV_LEASE_OF_DELAY)
		lease = KV_DELAYED_ID(lease);
	return lease != 0 && !kv_leases_has(&store->leases, lease);
}

uint64_t kv_record_index_id(const struct kv_record *record)
{
	return is_anchor(record) ? KV_ANCHOR_ID(kv_record_lease(record)) : kv_record_lease(record);
}

bool kv_record_is_attached_properly(const struct kv_record *record)
{
	struct kv_attributes attributes = kv_record_attributes(record);
	enum kv_lease_kind kind = kv_lease_kind(kv_record_lease(record));

	if (kv_record_has_attributes(record) != kv_attributes_exist(&attributes))
		return false;
	if (attributes.attachment == KV_ATTACH_NONE)
		return kind == KV_LEASE_OF_BRIDGE;
	return kind == (attributes.attachment == KV_ATTACH_LINGER ? KV_LEASE_OF_DELAY : KV_LEASE_OF_CLIENT);
}
