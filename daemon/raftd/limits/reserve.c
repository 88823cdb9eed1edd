#include "daemon/raftd/limits/reserve.h"

#include "common/base/minmax.h"
#include "kv/format/http_layout.h"
#include "kv/format/operations.h"

#include <string.h>

#define RESERVE_PARTS 16U
#define RESERVE_MAX (UINT64_C(32) << 20)
#define WRITE_SIZE_MAX (32U * 1024U) /* The largest record of an agent fits. */
#define WRITE_STEPS_MAX 16U
#define FOLDER_PARTS 8U /* A folder that holds a leased key may grow to the reserve's size divided by this number. */
#define FOLDER_KEYS_MAX 256U
/* The folders of a key are tried up to this number, beginning with its own. Vault locks core/lock, and writes core/leader/ID and
 * core/cluster/local/info. */
#define FOLDER_LEVELS_MAX 4U

/* A write's claim on the reserve. The functions below return a ceiling, which is the memory to which the write may fill the store. */
struct claim {
	struct applications *applications;
	const struct kv_store *store;
	uint64_t used, store_max, size;
};

uint64_t reserve_size(uint64_t store_max)
{
	return min_u64(store_max / RESERVE_PARTS, RESERVE_MAX);
}

static uint64_t counters_margin(uint64_t store_max)
{
	return store_max - admission_full_from(store_max);
}

uint64_t reserve_excess_max(uint64_t store_max)
{
	return reserve_size(store_max) + counters_margin(store_max);
}

/* Returns the ceiling at which keys with this usage would take `share` bytes, or 0 if they do already. */
static uint64_t share_ceiling(const struct claim *claim, struct kv_usage usage, uint64_t share)
{
	const uint64_t memory = usage_memory_max(usage);
	claim->applications->effort += KV_RANGE_COUNT_EFFORT;
	return memory < share ? claim->used + share - memory : 0;
}

static uint64_t tenant_ceiling(const struct claim *claim, struct kv_usage usage)
{
	const unsigned n_tenants = claim->applications->table.n + claim->applications->config->n_sockets + 1;
	return min_u64(share_ceiling(claim, usage, claim->size / 2 / n_tenants), claim->store_max + (claim->size / 2));
}

/* `name` is the key, or the prefix that owns the key's database. */
static uint64_t application_ceiling(const struct claim *claim, const char *prefix, const uint8_t *name, size_t name_size)
{
	struct kv_scope scope;
	const size_t size = strlen(prefix);
	if (name_size < size || memcmp(name, prefix, size) != 0)
		return 0;
	applications_scope(claim->applications, prefix, &scope);
	claim->applications->effort += (uint64_t)KV_RANGE_COUNT_EFFORT * (scope.n_included + scope.n_excluded);
	return tenant_ceiling(claim, kv_scope_usage(claim->store, &scope));
}

/* A sync that uses an application's socket has its folder below that application's prefix. */
static uint64_t sync_ceiling(const struct claim *claim, const uint8_t *key, size_t key_size)
{
	const uint8_t *folder = memmem(key, key_size, KV_HTTP_SYNC_FOLDER, sizeof KV_HTTP_SYNC_FOLDER - 1);
	if (folder == NULL)
		return 0;
	return tenant_ceiling(claim, kv_prefix_usage(claim->store, key, (size_t)(folder - key) + sizeof KV_HTTP_SYNC_FOLDER - 1));
}

/* `raftctl app` records there that it has ended a password or removed an application, which must last even if that one has filled the
 * store. */
static uint64_t app_records_ceiling(const struct claim *claim, const uint8_t *key, size_t key_size)
{
	const size_t size = strlen(KV_HTTP_APPS_FOLDER);
	if (key_size < size || memcmp(key, KV_HTTP_APPS_FOLDER, size) != 0)
		return 0;
	return tenant_ceiling(claim, kv_prefix_usage(claim->store, key, size));
}

/* Returns the ceiling of the innermost of the key's folders that holds a leased key, if that folder is small. */
static uint64_t folder_ceiling(const struct claim *claim, const uint8_t *key, size_t key_size, unsigned n_levels)
{
	for (const uint8_t *slash = memrchr(key, '/', key_size); slash != NULL && n_levels > 0; n_levels--) {
		const size_t size = (size_t)(slash - key) + 1;
		const struct kv_usage usage = kv_prefix_usage(claim->store, key, size);
		const uint64_t ceiling = share_ceiling(claim, usage, claim->size / FOLDER_PARTS);
		if (ceiling == 0 || usage.keys > FOLDER_KEYS_MAX)
			return 0;
		claim->applications->effort += KV_RANGE_COUNT_EFFORT;
		if (kv_prefix_has_lease(claim->store, key, size))
			return ceiling;
		slash = memrchr(key, '/', size - 1);
	}
	return 0;
}

/* Returns the ceiling for a write of this key without a lease. */
static uint64_t key_ceiling(const struct claim *claim, const uint8_t *key, size_t key_size)
{
	const struct applications *applications = claim->applications;
	struct kv_database_key parts = {.owner = key, .owner_size = key_size};
	if (caches_find(&applications->caches, key, key_size) != NULL)
		return 0;
	/* A key outside the databases is compared with the prefixes itself. A key inside gets only its own folder, because the outer ones
	 * hold the leases of unrelated programs. */
	const unsigned n_levels = kv_database_of_key(key, key_size, &parts) ? 1 : FOLDER_LEVELS_MAX;
	uint64_t ceiling = max_u64(folder_ceiling(claim, key, key_size, n_levels), sync_ceiling(claim, key, key_size));
	ceiling = max_u64(ceiling, app_records_ceiling(claim, key, key_size));
	for (unsigned k = 0; k < applications->table.n; k++)
		ceiling = max_u64(ceiling, application_ceiling(claim, applications->table.rows[k].prefix, parts.owner, parts.owner_size));
	for (unsigned k = 0; k < applications->config->n_sockets; k++)
		ceiling = max_u64(ceiling,
				  application_ceiling(claim, applications->config->sockets[k].prefix, parts.owner, parts.owner_size));
	return ceiling;
}

static bool attaches_lease(const struct kv_step *step)
{
	return (step->flags & KV_STEP_LEASE) != 0 || step->attributes.attachment != KV_ATTACH_NONE;
}

static uint64_t command_ceiling(const struct claim *claim, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	uint64_t ceiling = claim->store_max + claim->size;
	if (command->value_size > WRITE_SIZE_MAX || command->n_steps > WRITE_STEPS_MAX)
		return 0;
	if (command->operation != KV_TRANSACTION)
		return min_u64(ceiling, key_ceiling(claim, command->key, command->key_size));
	while (ceiling > 0 && kv_steps_next(&steps, &step)) {
		const enum kv_effect effect = kv_step_type(step.operation)->effect;
		if (effect != KV_EFFECT_READ && effect != KV_EFFECT_NO_GROWTH && !attaches_lease(&step))
			ceiling = min_u64(ceiling, key_ceiling(claim, step.key, step.key_size));
	}
	return ceiling;
}

struct admission_limit reserve_limit(const struct admission_limit *ordinary, uint64_t size, struct applications *applications,
				     const struct kv_store *store, const struct kv_command *command)
{
	const struct claim claim = {
		.applications = applications, .store = store, .used = ordinary->used, .store_max = ordinary->max, .size = size};
	struct admission_limit limit = *ordinary;
	limit.max = command_ceiling(&claim, command);
	limit.full = false;
	limit.counters_margin = ordinary->max + size + counters_margin(ordinary->max) - limit.max;
	return limit;
}
