/*
 * The table of the cluster's applications (tenants), which `raftctl app` edits. It is part of the replicated state, but outside the keys.
 * Commands, snapshots and replies share its encodings. extended_app_table.h has the one with the extensions of feature level 10. The plain
 * encoding leaves those out, and is a sequence of these rows, sorted by name:
 *
 *   offset size field
 *   0      8    quota in bytes, or 0
 *   8      4    limit for the connections on each host, or 0
 *   12     4    1 if the application is read-only, else 0
 *   16     24   name, padded with zeros
 *   40     256  prefix, padded with zeros
 */
#ifndef RAFT_KV_KV_FORMAT_APP_TABLE_H
#define RAFT_KV_KV_FORMAT_APP_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_APPS_MAX 64U
#define KV_APP_NAME_MAX 20U /* The name is part of a group's and a user's name, which systemd limits to 31 characters. */
#define KV_APP_PREFIX_MAX 255U
#define KV_APP_QUOTA_MIN (UINT64_C(64) << 10)
#define KV_APP_QUOTA_MAX (UINT64_C(64) << 40)
#define KV_APP_PASSWORDS_MAX 2U
#define KV_APP_ROW_SIZE 296U
#define KV_APP_TABLE_SIZE_MAX (KV_APPS_MAX * KV_APP_ROW_SIZE)
/* On each host, the group with this prefix and the application's name gives access to the application. */
#define KV_APP_GROUP_PREFIX "raft-app-"

struct kv_password_hash {
	uint8_t bytes[32];
};

struct kv_app {
	uint64_t quota;
	uint32_t connections_max;
	bool read_only;
	char name[KV_APP_NAME_MAX + 1];
	char prefix[KV_APP_PREFIX_MAX + 1]; /* An empty prefix covers all keys. */
	/* The remaining fields are extensions. */
	uint64_t cache; /* the size of database 1 in bytes if it is declared as a cache, or 0 */
	unsigned n_passwords;
	struct kv_password_hash passwords[KV_APP_PASSWORDS_MAX];
};

struct kv_app_table {
	/* The decoder sets this to the hash of the plain encoding, or to 0 for an empty table. Unlike a log index, a hash also tells apart
	 * the tables of two clusters, or those from before and after a restore. */
	uint64_t version;
	uint64_t extended_version; /* the hash of the extended encoding, or `version` if the table has no extensions */
	/* The Unix sockets and redis_listen offer Redis databases, as the applications' port always does. This field is an extension. */
	bool has_databases;
	unsigned n;
	struct kv_app rows[KV_APPS_MAX];
};

/* A name has lowercase letters, digits, '-' and '_', and begins with a letter or a digit. */
bool kv_app_name_is_valid(const char *name);
/* A prefix has no control characters, because it is printed on terminals. */
bool kv_app_prefix_is_valid(const char *prefix);

const struct kv_app *kv_app_table_find(const struct kv_app_table *table, const char *name); /* returns NULL if there is none */
/* Adds the row, or replaces the one with its name. Returns false if the table is full. */
bool kv_app_table_put(struct kv_app_table *table, const struct kv_app *app) __attribute__((warn_unused_result));
void kv_app_table_remove(struct kv_app_table *table, const char *name);

static inline uint32_t kv_app_table_size(const struct kv_app_table *table)
{
	return table->n * KV_APP_ROW_SIZE;
}

/* These four functions are the parts that both encodings share. A valid row's name sorts after `previous_name`. */
void kv_app_row_encode(const struct kv_app *app, uint8_t row[KV_APP_ROW_SIZE]);
bool kv_app_row_is_valid(const uint8_t row[KV_APP_ROW_SIZE], const char *previous_name);
void kv_app_row_decode(const uint8_t row[KV_APP_ROW_SIZE], struct kv_app *ret_app);
uint64_t kv_app_table_version(const uint8_t *bytes, size_t size);

void kv_app_table_encode(const struct kv_app_table *table, uint8_t *bytes);
bool kv_app_table_is_valid(const uint8_t *bytes, size_t size);
/* Returns false, and leaves the table unchanged, if the bytes are not valid. The decoded table has no extensions. */
bool kv_app_table_decode(const uint8_t *bytes, size_t size, struct kv_app_table *ret_table);

#endif
