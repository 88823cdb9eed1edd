#include "kv/store/scope.h"

#include "common/base/assert.h"

#include <string.h>

static const uint8_t *bytes_of(const struct kv_scope_prefix *prefix)
{
	return (const uint8_t *)prefix->text;
}

static bool covers(const struct kv_scope_prefix *prefix, const uint8_t *key, size_t key_size)
{
	if (prefix->size == 0)
		return true;
	/* Each write is compared with every scope, and the folders of databases all begin alike. So a byte near the end is tried first. */
	size_t probe = prefix->size > 1 ? prefix->size - 2 : 0;
	return key_size >= prefix->size && key[probe] == bytes_of(prefix)[probe] && memcmp(key, prefix->text, prefix->size) == 0;
}

static bool is_included(const struct kv_scope *scope, const uint8_t *key, size_t key_size)
{
	for (unsigned k = 0; k < scope->n_included; k++)
		if (covers(&scope->included[k], key, key_size))
			return true;
	return false;
}

static void set_prefix(struct kv_scope_prefix *prefix, const char *folder, const char *rest)
{
	prefix->size = strlen(folder) + strlen(rest);
	memcpy(prefix->text, folder, strlen(folder) + 1);
	memcpy(prefix->text + strlen(folder), rest, strlen(rest) + 1);
}

void kv_scope_of_quota(const char *prefix, struct kv_scope *ret_scope)
{
	struct kv_scope_prefix *keys = &ret_scope->included[0], *databases = &ret_scope->included[1];

	raft_assert(strlen(prefix) <= KV_DATABASE_OWNER_MAX);
	*ret_scope = (struct kv_scope){.n_included = 1};
	set_prefix(keys, "", prefix);
	set_prefix(databases, KV_DATABASES_FOLDER, prefix);
	/* A prefix such as "" or "." covers its own databases, which must not count twice. */
	if (kv_prefix_has_databases(bytes_of(keys), keys->size) && !covers(keys, bytes_of(databases), databases->size))
		ret_scope->n_included++;
}

void kv_scope_of_cache(const char *prefix, struct kv_scope *ret_scope)
{
	struct kv_scope_prefix *folder = &ret_scope->included[0];

	*ret_scope = (struct kv_scope){.n_included = 1};
	folder->size = kv_database_folder((const uint8_t *)prefix, strlen(prefix), KV_CACHE_DATABASE, folder->text);
}

void kv_scope_exclude(struct kv_scope *scope, const struct kv_scope *cache)
{
	const struct kv_scope_prefix *folder = &cache->included[0];

	/* The last byte is left out, so that a quota on exactly the cache's folder does not become empty. */
	if (!is_included(scope, bytes_of(folder), folder->size - 1))
		return;
	raft_assert(scope->n_excluded < KV_APPS_MAX);
	scope->excluded[scope->n_excluded++] = folder;
}

bool kv_scope_contains(const struct kv_scope *scope, const uint8_t *key, size_t key_size)
{
	if (!is_included(scope, key, key_size))
		return false;
	for (unsigned k = 0; k < scope->n_excluded; k++)
		if (covers(scope->excluded[k], key, key_size))
			return false;
	return true;
}

bool kv_scope_equals(const struct kv_scope *a, const struct kv_scope *b)
{
	if (a->n_included != b->n_included || a->n_excluded != b->n_excluded || strcmp(a->included[0].text, b->included[0].text) != 0)
		return false;
	for (unsigned k = 0; k < a->n_excluded; k++)
		if (strcmp(a->excluded[k]->text, b->excluded[k]->text) != 0)
			return false;
	return true;
}

struct kv_usage kv_scope_usage(const struct kv_store *store, const struct kv_scope *scope)
{
	struct kv_usage sum = {.keys = 0};

	for (unsigned k = 0; k < scope->n_included; k++) {
		const struct kv_usage usage = kv_prefix_usage(store, bytes_of(&scope->included[k]), scope->included[k].size);
		sum.keys += usage.keys;
		sum.bytes += usage.bytes;
	}
	for (unsigned k = 0; k < scope->n_excluded; k++) {
		const struct kv_usage usage = kv_prefix_usage(store, bytes_of(scope->excluded[k]), scope->excluded[k]->size);
		sum.keys -= usage.keys;
		sum.bytes -= usage.bytes;
	}
	return sum;
}
