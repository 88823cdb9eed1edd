#include "kv/format/http_layout.h"

#include "common/base/minmax.h"
#include "kv/format/command.h"

#include <string.h>

#define ROOT_SIZE (sizeof KV_RESERVED_FOLDER - 1)

static const struct {
	const char *name;
	uint8_t layout;
} folders[] = {
	[KV_HTTP_ID] = {KV_RESERVED_FOLDER "id/", KV_HTTP_SIDE_KEYS},
	[KV_HTTP_META] = {KV_RESERVED_FOLDER "meta/", KV_HTTP_SIDE_KEYS},
	[KV_HTTP_WAIT] = {KV_RESERVED_FOLDER "wait/", KV_HTTP_SIDE_KEYS},
	[KV_HTTP_LOCK] = {KV_RESERVED_FOLDER "lock/", KV_HTTP_SIDE_KEYS},
	[KV_HTTP_SESSION] = {KV_RESERVED_FOLDER "session/", KV_HTTP_LEASES},
	[KV_HTTP_LAST] = {KV_HTTP_LAST_FOLDER, KV_HTTP_LEASES},
	[KV_HTTP_NO_FOLDER] = {"", 0},
};

const char *kv_http_folder_name(enum kv_http_folder folder)
{
	return folders[folder].name;
}

static const uint8_t *find_root(const uint8_t *key, size_t size)
{
	if (size <= ROOT_SIZE)
		return NULL;
	const uint8_t *end = key + min_u64(size - ROOT_SIZE, KV_HTTP_PREFIX_SIZE_MAX + 1);
	for (const uint8_t *at = key; (at = memchr(at, KV_RESERVED_FOLDER[0], (size_t)(end - at))) != NULL; at++)
		if (memcmp(at, KV_RESERVED_FOLDER, ROOT_SIZE) == 0)
			return at;
	return NULL;
}

enum kv_http_folder kv_http_folder_of(const uint8_t *key, size_t size, size_t *ret_prefix_size)
{
	const uint8_t *root = find_root(key, size);

	*ret_prefix_size = root != NULL ? (size_t)(root - key) : 0;
	for (enum kv_http_folder folder = 0; root != NULL && folder < KV_HTTP_NO_FOLDER; folder++) {
		size_t name_size = strlen(folders[folder].name);

		if (name_size <= size - *ret_prefix_size && memcmp(root, folders[folder].name, name_size) == 0)
			return folder;
	}
	return KV_HTTP_NO_FOLDER;
}

uint8_t kv_http_layout_of(const uint8_t *key, size_t size)
{
	size_t prefix_size;

	return folders[kv_http_folder_of(key, size, &prefix_size)].layout;
}

bool kv_http_rejects(bool converted, uint8_t layouts, unsigned level)
{
	if (converted)
		return (layouts & KV_HTTP_SIDE_KEYS) != 0;
	/* A command that release 0.6 can apply must have the same effect here. */
	return (layouts & KV_HTTP_LEASES) != 0 && level >= KV_COMMAND_LEVEL_ATTRIBUTES;
}
