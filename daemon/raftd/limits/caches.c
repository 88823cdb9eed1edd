#include "daemon/raftd/limits/caches.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "daemon/raftd/limits/admission.h"
#include "kv/format/operations.h"

#include <stdlib.h>
#include <string.h>

#define CHOSEN_BYTES_MAX (UINT64_C(8) << 20) /* Evictions rarely have more keys in flight than a cache of this size can hold. */

/* The table -------------------------------------------------------------------------------------------- */

static struct cache *find_by_prefix(const struct caches *caches, const char *prefix)
{
	for (unsigned k = 0; k < caches->n; k++)
		if (strcmp(caches->rows[k].prefix, prefix) == 0)
			return &caches->rows[k];
	return NULL;
}

static struct cache *add_cache(struct caches *caches, const struct caches *before, const char *prefix)
{
	struct cache *cache = &caches->rows[caches->n++];
	const struct cache *old = find_by_prefix(before, prefix);
	if (old != NULL)
		*cache = *old;
	memcpy(cache->prefix, prefix, strlen(prefix) + 1);
	cache->id = hash_bytes(prefix, strlen(prefix));
	kv_scope_of_cache(prefix, &cache->scope);
	cache->size = UINT64_MAX;
	cache->grows_until = CACHE_COUNT_SOON;
	return cache;
}

bool caches_load(const struct caches *caches, const struct kv_app_table *table, struct caches *ret_caches)
{
	*ret_caches = (struct caches){.rows = calloc(table->n + 1, sizeof *ret_caches->rows)};
	if (ret_caches->rows == NULL)
		return false;
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++) {
		if (app->cache == 0)
			continue;
		struct cache *cache = find_by_prefix(ret_caches, app->prefix);
		if (cache == NULL)
			cache = add_cache(ret_caches, caches, app->prefix);
		if (app->cache < cache->size) {
			cache->size = app->cache;
			memcpy(cache->name, app->name, sizeof cache->name);
		}
	}
	return true;
}

bool caches_replace(struct caches *caches, const struct caches *loaded)
{
	uint64_t total_size = 0;
	for (unsigned k = 0; k < loaded->n; k++)
		total_size += loaded->rows[k].size;
	if (!last_use_resize(&caches->reads, total_size) || !last_use_resize(&caches->chosen, min_u64(total_size, CHOSEN_BYTES_MAX)))
		return false;
	free(caches->rows);
	caches->rows = loaded->rows;
	caches->n = loaded->n;
	return true;
}

void caches_fini(struct caches *caches)
{
	free(caches->rows);
	last_use_fini(&caches->reads);
	last_use_fini(&caches->chosen);
}

struct cache *caches_find(const struct caches *caches, const uint8_t *key, size_t key_size)
{
	const size_t root_size = sizeof KV_DATABASES_FOLDER - 1;
	if (key_size <= root_size || memcmp(key, KV_DATABASES_FOLDER, root_size) != 0)
		return NULL;
	for (unsigned k = 0; k < caches->n; k++)
		if (kv_scope_contains(&caches->rows[k].scope, key, key_size))
			return &caches->rows[k];
	return NULL;
}

/* Writes ----------------------------------------------------------------------------------------------- */

/* A plain GET or MGET asks for values. EXISTS, TTL and the like do not, and in Redis they do not protect a key from eviction either. */
static bool reads_value(const struct kv_step *step)
{
	return kv_step_type(step->operation)->target == KV_TARGET_KEY && kv_step_returns_stored(step);
}

/* TOUCH and STRLEN ask for the size of a value. */
static bool uses_key(const struct kv_step *step)
{
	return reads_value(step) || step->operation == KV_STEP_SIZE || kv_step_type(step->operation)->effect == KV_EFFECT_TTL;
}

static void add_written_cache(struct cache_access *access, struct cache *cache)
{
	access->grows = true;
	cache->grows_until = CACHE_COUNT_SOON;
	access->is_paused |= cache->pauses_writes_until_bytes != 0;
	if (cache->is_blocked)
		access->blocked = cache;
}

struct cache_access caches_inspect_write(struct caches *caches, const struct kv_store *store, const struct kv_command *command)
{
	struct cache_access access = {.grows = false};
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	if (caches->n == 0)
		return access;
	struct cache *cache = caches_find(caches, command->key, command->key_size);
	if (cache != NULL && command->operation != KV_DELETE)
		add_written_cache(&access, cache);
	while (command->operation == KV_TRANSACTION && kv_steps_next(&steps, &step)) {
		const enum kv_effect effect = kv_step_type(step.operation)->effect;
		cache = caches_find(caches, step.key, step.key_size);
		access.uses_keys |= cache != NULL && uses_key(&step);
		if (cache != NULL && effect != KV_EFFECT_READ && effect != KV_EFFECT_NO_GROWTH)
			add_written_cache(&access, cache);
	}
	if (access.blocked != NULL) {
		const struct admission_limit no_space = {.scope = &access.blocked->scope, .full = true, .counters_margin = UINT32_MAX};
		if (!admission_is_too_large(&no_space, store, command))
			access.blocked = NULL;
	}
	return access;
}

/* Reads ------------------------------------------------------------------------------------------------ */

static void count_read(struct cache *cache, bool is_hit)
{
	cache->counters.hits += is_hit;
	cache->counters.misses += !is_hit;
}

void caches_count_get(struct caches *caches, const uint8_t *key, size_t key_size, bool is_hit, uint64_t applied)
{
	struct cache *cache = caches_find(caches, key, key_size);
	if (cache == NULL)
		return;
	count_read(cache, is_hit);
	if (is_hit)
		last_use_record(&caches->reads, hash_bytes(key, key_size), applied);
}

uint64_t caches_count_steps(struct caches *caches, const struct kv_store *store, struct kv_steps steps, uint64_t applied)
{
	struct kv_step step;
	struct kv_value value;
	uint64_t effort = 0;
	while (kv_steps_next(&steps, &step)) {
		struct cache *cache = uses_key(&step) ? caches_find(caches, step.key, step.key_size) : NULL;
		if (cache == NULL)
			continue;
		effort++;
		const bool is_hit = kv_store_get(store, step.key, step.key_size, &value);
		if (reads_value(&step))
			count_read(cache, is_hit);
		if (is_hit)
			last_use_record(&caches->reads, hash_bytes(step.key, step.key_size), applied);
	}
	return effort;
}

struct kv_cache caches_statistics(const struct cache *cache, const struct kv_store *store)
{
	const struct kv_usage usage = kv_scope_usage(store, &cache->scope);
	struct kv_cache statistics = {.size = cache->size, .bytes = usage.bytes, .keys = usage.keys, .counters = cache->counters};
	memcpy(statistics.prefix, cache->prefix, sizeof statistics.prefix);
	return statistics;
}
