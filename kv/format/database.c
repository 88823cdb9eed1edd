#include "kv/format/database.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <string.h>

#define ROOT_SIZE (sizeof KV_DATABASES_FOLDER - 1)

bool kv_prefix_has_databases(const uint8_t *prefix, size_t prefix_size)
{
	return prefix_size == 0 || (prefix_size <= KV_DATABASE_OWNER_MAX && memchr(prefix, '@', prefix_size) == NULL);
}

size_t kv_all_databases_folder(const uint8_t *prefix, size_t prefix_size, char folder[KV_DATABASE_FOLDER_SIZE])
{
	raft_assert(kv_prefix_has_databases(prefix, prefix_size));
	memcpy(folder, KV_DATABASES_FOLDER, sizeof KV_DATABASES_FOLDER);
	put_bytes((uint8_t *)folder + ROOT_SIZE, prefix, prefix_size);
	memcpy(folder + ROOT_SIZE + prefix_size, "@", sizeof "@");
	return ROOT_SIZE + prefix_size + 1;
}

size_t kv_database_folder(const uint8_t *prefix, size_t prefix_size, unsigned database, char folder[KV_DATABASE_FOLDER_SIZE])
{
	raft_assert(database > 0 && database < KV_DATABASES);
	size_t size = kv_all_databases_folder(prefix, prefix_size, folder);
	if (database >= 10)
		folder[size++] = '1';
	folder[size++] = (char)('0' + (database % 10));
	memcpy(folder + size, "/", sizeof "/");
	return size + 1;
}

bool kv_database_of_key(const uint8_t *key, size_t key_size, struct kv_database_key *ret)
{
	if (key_size <= ROOT_SIZE || memcmp(key, KV_DATABASES_FOLDER, ROOT_SIZE) != 0)
		return false;
	const uint8_t *owner = key + ROOT_SIZE, *end = key + key_size;
	const uint8_t *at = memchr(owner, '@', (size_t)(end - owner));
	if (at == NULL || (size_t)(at - owner) > KV_DATABASE_OWNER_MAX)
		return false;
	const uint8_t *digit = at + 1;
	unsigned database = 0;
	for (; digit < end && *digit >= '0' && *digit <= '9' && database < KV_DATABASES; digit++)
		database = (10 * database) + (unsigned)(*digit - '0');
	if (digit == end || *digit != '/' || database == 0 || database >= KV_DATABASES || at[1] == '0')
		return false;
	*ret = (struct kv_database_key){
		.owner = owner, .owner_size = (size_t)(at - owner), .folder_size = (size_t)(digit + 1 - key), .database = database};
	return true;
}
