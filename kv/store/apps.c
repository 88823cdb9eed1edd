#include "kv/store/apps.h"

#include "common/base/assert.h"
#include "kv/format/extended_app_table.h"
#include "kv/store/state.h"

#include <stdlib.h>
#include <string.h>

#define TABLE_EFFORT 512U /* the work to allocate, validate and decode a full table */

const struct kv_app_table *kv_store_apps(const struct kv_store *store)
{
	static const struct kv_app_table empty;

	return store->apps != NULL ? &store->apps->table : &empty;
}

/* Returns false if one of the key's applications is beyond its limit afterwards. */
static bool count_anchor(const struct kv_app_table *table, struct kv_app_anchors *anchors, const uint8_t *key, size_t key_size, int change)
{
	bool fits = true;

	for (unsigned k = 0; k < table->n; k++) {
		const struct kv_app *app = &table->rows[k];
		size_t size = strlen(app->prefix);

		if (app->read_only || size == 0 || size > key_size || memcmp(key, app->prefix, size) != 0)
			continue;
		anchors->of_row[k] = (uint32_t)((int)anchors->of_row[k] + change);
		fits &= anchors->of_row[k] <= KV_APP_LEASES_MAX;
	}
	return fits;
}

static struct kv_app_anchors count_all_anchors(const struct kv_store *store)
{
	struct kv_app_anchors anchors = {{0}};
	struct kv_due_key keys[KV_DUE_KEYS_MAX];

	for (uint32_t k = 0; k < store->leases.count; k++) {
		uint64_t lease = store->leases.slots[k].id;

		if (kv_lease_kind(lease) == KV_LEASE_OF_CLIENT &&
		    kv_deadlines_list(&store->leases.keys, KV_ANCHOR_ID(lease), KV_ANCHOR_ID(lease), keys) > 0)
			(void)count_anchor(kv_store_apps(store), &anchors, keys[0].bytes, keys[0].size, 1);
	}
	return anchors;
}

bool kv_apps_replace(struct kv_store *store, const struct kv_app_table *table)
{
	if (store->apps == NULL)
		store->apps = calloc(1, sizeof *store->apps);
	if (store->apps == NULL)
		return false;
	store->apps->table = *table;
	store->apps->anchors = count_all_anchors(store);
	store->extended = true;
	return true;
}

static void apply_table(struct kv_store *store, const struct kv_app_table *table)
{
	bool has_memory = kv_apps_replace(store, table);
	raft_assert(has_memory);
	store->effort += TABLE_EFFORT + (uint64_t)store->leases.count * (1 + table->n / KV_APPS_PER_EFFORT);
}

struct kv_reply kv_apps_apply(struct kv_store *store, const struct kv_command *command)
{
	const struct kv_app_table *old = kv_store_apps(store);
	const bool is_extended = command->operation == KV_SET_EXTENDED_APPS;
	struct kv_app_table table = {0};

	if (command->expected != (is_extended ? old->extended_version : old->version))
		return (struct kv_reply){.status = KV_CAS_MISMATCH};
	bool is_valid = is_extended ? kv_extended_apps_decode(command->value, command->value_size, &table)
				    : kv_app_table_decode(command->value, command->value_size, &table);
	raft_assert(is_valid); /* kv_command_decode has validated the table. */
	if (!is_extended)
		kv_app_table_inherit(&table, old);
	apply_table(store, &table);
	return (struct kv_reply){.status = KV_OK, .revision = store->applied};
}

void kv_apps_enable_databases(struct kv_store *store)
{
	struct kv_app_table table = *kv_store_apps(store);

	kv_app_table_enable_databases(&table);
	apply_table(store, &table);
}

void kv_store_keep_passwords(struct kv_store *store, const struct kv_app_table *confirming)
{
	if (store->apps != NULL)
		kv_app_table_keep_passwords(&store->apps->table, confirming);
}

void kv_apps_count(struct kv_apps *apps, const struct kv_record *record, int change)
{
	if (apps != NULL && kv_record_attributes(record).attachment == KV_ATTACH_ANCHOR)
		(void)count_anchor(&apps->table, &apps->anchors, kv_record_key(record), kv_record_key_size(record), change);
}

struct kv_app_anchors kv_apps_anchors(const struct kv_store *store)
{
	return store->apps != NULL ? store->apps->anchors : (struct kv_app_anchors){{0}};
}

bool kv_apps_reserve_lease(const struct kv_store *store, struct kv_app_anchors *anchors, const uint8_t *key, size_t key_size)
{
	return count_anchor(kv_store_apps(store), anchors, key, key_size, 1);
}

static void keep_higher(struct kv_app_leases *top, uint32_t owner, uint32_t count)
{
	if (count > top->count)
		*top = (struct kv_app_leases){.owner = owner, .count = count};
}

struct kv_app_leases kv_store_top_app_leases(const struct kv_store *store)
{
	const struct kv_app_table *table = kv_store_apps(store);
	const struct kv_app_anchors anchors = kv_apps_anchors(store);
	const struct kv_lease_owners *owners = &store->leases.owners;
	struct kv_app_leases top = {0};

	for (unsigned k = 0; k < table->n; k++)
		keep_higher(&top, kv_lease_owner_id(table->rows[k].name, strlen(table->rows[k].name)), anchors.of_row[k]);
	for (uint32_t k = 0; k < owners->n; k++) {
		keep_higher(&top, owners->rows[k].id, owners->rows[k].counts[KV_OWNED_LIVE]);
		keep_higher(&top, owners->rows[k].id, owners->rows[k].counts[KV_OWNED_ENDING]);
	}
	return top;
}

void kv_apps_check(const struct kv_store *store)
{
	if (store->apps == NULL)
		return;
	const struct kv_app_anchors counted = count_all_anchors(store);
	raft_assert(memcmp(&counted, &store->apps->anchors, sizeof counted) == 0);
}
