/*
 * The keys of Redis databases. Database 0 of a client is its key prefix P. Database N, from 1 to 15, is the folder
 * KV_DATABASES_FOLDER + P + "@N/".
 *
 * Databases thus belong to a prefix, and not to an application's name. A prefix that contains '@' has none, because its folders could lie
 * inside a database of a shorter prefix.
 */
#ifndef RAFT_KV_KV_FORMAT_DATABASE_H
#define RAFT_KV_KV_FORMAT_DATABASE_H

#include "kv/format/reserved_folder.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_DATABASES 16U
#define KV_CACHE_DATABASE 1U /* Only this database can be declared as a cache. */
#define KV_DATABASES_FOLDER KV_RESERVED_FOLDER "db/"
#define KV_DATABASE_OWNER_MAX 255U /* A longer prefix has no databases. */
/* A buffer of this size holds any folder of a database, and a final zero. */
#define KV_DATABASE_FOLDER_SIZE (sizeof KV_DATABASES_FOLDER + KV_DATABASE_OWNER_MAX + sizeof "@15/" - 1)

bool kv_prefix_has_databases(const uint8_t *prefix, size_t prefix_size);

/* Both functions require a prefix that has databases, write a string to `folder`, and return its length. The first writes the folder of
 * one database from 1 to 15. The second writes the start that these 15 folders share with no other folder. */
size_t kv_database_folder(const uint8_t *prefix, size_t prefix_size, unsigned database, char folder[KV_DATABASE_FOLDER_SIZE]);
size_t kv_all_databases_folder(const uint8_t *prefix, size_t prefix_size, char folder[KV_DATABASE_FOLDER_SIZE]);

struct kv_database_key {
	const uint8_t *owner; /* the prefix to which the database belongs; it points into the key */
	size_t owner_size;
	size_t folder_size; /* the offset of the name that the database's clients see */
	unsigned database;
};
/* Returns true if the whole key lies in a database from 1 to 15. */
bool kv_database_of_key(const uint8_t *key, size_t key_size, struct kv_database_key *ret);

#endif
