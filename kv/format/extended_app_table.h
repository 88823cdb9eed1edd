/*
 * The encoding of the table of applications (app_table.h) together with the extensions of feature level 10: caches, passwords, and the
 * switch for databases.
 *
 * The encoding is a u64 of flags, in which 1 stands for has_databases, and then one of these rows for each application:
 *
 *   offset size field
 *   0      296  the row of the plain table
 *   296    8    size of the cache in bytes, or 0
 *   304    64   the hashes of up to two passwords, padded with zeros
 *
 * No hash occurs twice, so a password opens exactly one application. Only a prefix with databases can have a cache or a password.
 */
#ifndef RAFT_KV_KV_FORMAT_EXTENDED_APP_TABLE_H
#define RAFT_KV_KV_FORMAT_EXTENDED_APP_TABLE_H

#include "kv/format/app_table.h"

#define KV_EXTENDED_APPS_HEADER_SIZE 8U
#define KV_EXTENDED_APP_ROW_SIZE 368U
#define KV_EXTENDED_APPS_SIZE_MAX (KV_EXTENDED_APPS_HEADER_SIZE + (KV_APPS_MAX * KV_EXTENDED_APP_ROW_SIZE))

static inline uint32_t kv_extended_apps_size(const struct kv_app_table *table)
{
	return KV_EXTENDED_APPS_HEADER_SIZE + (table->n * KV_EXTENDED_APP_ROW_SIZE);
}

void kv_extended_apps_encode(const struct kv_app_table *table, uint8_t *bytes);
bool kv_extended_apps_are_valid(const uint8_t *bytes, size_t size);
/* Returns false, and leaves the table unchanged, if the bytes are not valid. */
bool kv_extended_apps_decode(const uint8_t *bytes, size_t size, struct kv_app_table *ret_table);

/* Returns true if the table has a cache, a password or the switch for databases, none of which release 1.0 can encode. */
bool kv_app_table_has_extensions(const struct kv_app_table *table);
/* Gives a decoded plain table the extensions of `old`. An application keeps them only if its name and its prefix are unchanged. */
void kv_app_table_inherit(struct kv_app_table *table, const struct kv_app_table *old);
/* Removes each password unless `confirming` has it for an application with the same name and prefix. */
void kv_app_table_keep_passwords(struct kv_app_table *table, const struct kv_app_table *confirming);
void kv_app_table_enable_databases(struct kv_app_table *table);

/* Returns true if an application with exactly this prefix has declared database 1 as its cache. */
bool kv_app_table_has_cache(const struct kv_app_table *table, const uint8_t *prefix, size_t prefix_size);

#endif
