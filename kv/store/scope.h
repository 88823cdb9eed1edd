/*
 * A scope is the set of keys that a quota or the size of a cache limits.
 *
 * The scope of a quota for the prefix P has the keys under P, and those under KV_DATABASES_FOLDER + P, which are the databases of P and of
 * all longer prefixes. Declared caches are excluded, because each has a size of its own. So a full cache cannot crowd out sessions.
 */
#ifndef RAFT_KV_KV_STORE_SCOPE_H
#define RAFT_KV_KV_STORE_SCOPE_H

#include "kv/format/app_table.h"
#include "kv/format/database.h"
#include "kv/store/range_read.h"

struct kv_scope_prefix {
	size_t size;
	char text[KV_DATABASE_FOLDER_SIZE];
};

/* The included prefixes have no key in common, and neither have the excluded ones. Each excluded prefix lies within an included one. */
struct kv_scope {
	unsigned n_included, n_excluded;
	struct kv_scope_prefix included[2];
	const struct kv_scope_prefix *excluded[KV_APPS_MAX];
};

/* Makes the scope of a quota for `prefix`, which has at most KV_DATABASE_OWNER_MAX bytes. No cache is excluded yet. */
void kv_scope_of_quota(const char *prefix, struct kv_scope *ret_scope);
/* Makes the scope of the cache of `prefix`, which must have databases. */
void kv_scope_of_cache(const char *prefix, struct kv_scope *ret_scope);
/* Excludes a cache if it lies within the scope. Call this once for each cache. The scope keeps a pointer into `cache`. */
void kv_scope_exclude(struct kv_scope *scope, const struct kv_scope *cache);

bool kv_scope_contains(const struct kv_scope *scope, const uint8_t *key, size_t key_size);
/* Returns true if both scopes were made for the same prefix, and have excluded the same caches in the same order. */
bool kv_scope_equals(const struct kv_scope *a, const struct kv_scope *b);
/* Calls kv_prefix_usage once for each included and each excluded prefix. */
struct kv_usage kv_scope_usage(const struct kv_store *store, const struct kv_scope *scope);

#endif
