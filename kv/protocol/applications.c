#include "kv/protocol/applications.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <string.h>

enum {
	OFFSET_MAX = 0,
	OFFSET_BYTES = 8,
	OFFSET_KEYS = 16,
	OFFSET_CONNECTIONS = 24,
	OFFSET_REQUESTS = 32,
	OFFSET_NAME = 40,
	OFFSET_PREFIX = OFFSET_NAME + KV_APPLICATION_NAME_SIZE,
};

struct kv_application *kv_applications_add(struct kv_applications *applications, const char *name, const char *prefix)
{
	size_t name_size = strlen(name) + 1, prefix_size = strlen(prefix) + 1;
	raft_assert(name_size <= KV_APPLICATION_NAME_SIZE && prefix_size <= KV_APPLICATION_PREFIX_SIZE);
	for (unsigned k = 0; k < applications->n; k++)
		if (memcmp(applications->rows[k].name, name, name_size) == 0)
			return &applications->rows[k];
	if (applications->n == KV_APPLICATIONS_MAX)
		return NULL;
	struct kv_application *row = &applications->rows[applications->n++];
	memset(row, 0, sizeof *row);
	memcpy(row->name, name, name_size);
	memcpy(row->prefix, prefix, prefix_size);
	return row;
}

void kv_applications_encode(uint8_t *data, const struct kv_applications *applications)
{
	for (unsigned k = 0; k < applications->n; k++, data += KV_APPLICATION_SIZE) {
		const struct kv_application *row = &applications->rows[k];
		put_le64(data + OFFSET_MAX, row->max);
		put_le64(data + OFFSET_BYTES, row->bytes);
		put_le64(data + OFFSET_KEYS, row->keys);
		put_le64(data + OFFSET_CONNECTIONS, row->connections);
		put_le64(data + OFFSET_REQUESTS, row->requests_per_s);
		memcpy(data + OFFSET_NAME, row->name, sizeof row->name);
		memcpy(data + OFFSET_PREFIX, row->prefix, sizeof row->prefix);
	}
}

/* Names and prefixes are printed on terminals, so control characters are rejected. */
static bool decode_text(char *text, const uint8_t *data, size_t size)
{
	size_t len = 0;
	while (len < size - 1 && (data[len] >= ' ' || data[len] == '\t') && data[len] != 0x7f)
		len++;
	memcpy(text, data, size);
	return all_zero(data + len, size - len);
}

bool kv_applications_decode(const uint8_t *data, size_t size, struct kv_applications *ret_applications)
{
	ret_applications->n = 0;
	if (size % KV_APPLICATION_SIZE != 0 || size / KV_APPLICATION_SIZE > KV_APPLICATIONS_MAX)
		return false;
	unsigned n = (unsigned)(size / KV_APPLICATION_SIZE);
	for (unsigned k = 0; k < n; k++, data += KV_APPLICATION_SIZE) {
		struct kv_application *row = &ret_applications->rows[k];
		row->max = get_le64(data + OFFSET_MAX);
		row->bytes = get_le64(data + OFFSET_BYTES);
		row->keys = get_le64(data + OFFSET_KEYS);
		row->connections = get_le64(data + OFFSET_CONNECTIONS);
		row->requests_per_s = get_le64(data + OFFSET_REQUESTS);
		if (!decode_text(row->name, data + OFFSET_NAME, sizeof row->name) ||
		    !decode_text(row->prefix, data + OFFSET_PREFIX, sizeof row->prefix))
			return false;
	}
	ret_applications->n = n;
	return true;
}
