#include "kv/format/app_table.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"

#include <string.h>

enum { OFFSET_QUOTA = 0, OFFSET_CONNECTIONS = 8, OFFSET_READ_ONLY = 12, OFFSET_NAME = 16, OFFSET_PREFIX = 40 };
_Static_assert(OFFSET_PREFIX + KV_APP_PREFIX_MAX + 1 == KV_APP_ROW_SIZE, "the prefix ends the row");

bool kv_app_name_is_valid(const char *name)
{
	size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");

	return size > 0 && size <= KV_APP_NAME_MAX && name[size] == '\0' && name[0] != '-' && name[0] != '_';
}

bool kv_app_prefix_is_valid(const char *prefix)
{
	size_t size = 0;

	while ((uint8_t)prefix[size] >= ' ' && prefix[size] != 0x7f)
		size++;
	return size <= KV_APP_PREFIX_MAX && prefix[size] == '\0';
}

/* Returns the position that a row with this name has or would get. */
static unsigned position_of(const struct kv_app_table *table, const char *name)
{
	unsigned k = 0;

	while (k < table->n && strcmp(table->rows[k].name, name) < 0)
		k++;
	return k;
}

const struct kv_app *kv_app_table_find(const struct kv_app_table *table, const char *name)
{
	unsigned k = position_of(table, name);

	return k < table->n && strcmp(table->rows[k].name, name) == 0 ? &table->rows[k] : NULL;
}

bool kv_app_table_put(struct kv_app_table *table, const struct kv_app *app)
{
	kv_app_table_remove(table, app->name);
	if (table->n == KV_APPS_MAX)
		return false;
	unsigned k = position_of(table, app->name);
	memmove(table->rows + k + 1, table->rows + k, (table->n - k) * sizeof *app);
	table->rows[k] = *app;
	table->n++;
	return true;
}

void kv_app_table_remove(struct kv_app_table *table, const char *name)
{
	unsigned k = position_of(table, name);

	if (kv_app_table_find(table, name) == NULL)
		return;
	table->n--;
	memmove(table->rows + k, table->rows + k + 1, (table->n - k) * sizeof table->rows[0]);
}

void kv_app_row_encode(const struct kv_app *app, uint8_t row[KV_APP_ROW_SIZE])
{
	memset(row, 0, KV_APP_ROW_SIZE);
	put_le64(row + OFFSET_QUOTA, app->quota);
	put_le32(row + OFFSET_CONNECTIONS, app->connections_max);
	put_le32(row + OFFSET_READ_ONLY, app->read_only);
	memcpy(row + OFFSET_NAME, app->name, strlen(app->name) + 1);
	memcpy(row + OFFSET_PREFIX, app->prefix, strlen(app->prefix) + 1);
}

void kv_app_table_encode(const struct kv_app_table *table, uint8_t *bytes)
{
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++, bytes += KV_APP_ROW_SIZE)
		kv_app_row_encode(app, bytes);
}

static bool is_padded_text(const uint8_t *field, size_t size)
{
	size_t length = strnlen((const char *)field, size - 1);

	return all_zero(field + length, size - length);
}

bool kv_app_row_is_valid(const uint8_t row[KV_APP_ROW_SIZE], const char *previous_name)
{
	uint64_t quota = get_le64(row + OFFSET_QUOTA);
	const char *name = (const char *)row + OFFSET_NAME;

	return (quota == 0 || (quota >= KV_APP_QUOTA_MIN && quota <= KV_APP_QUOTA_MAX)) && get_le32(row + OFFSET_READ_ONLY) <= 1 &&
	       is_padded_text(row + OFFSET_NAME, OFFSET_PREFIX - OFFSET_NAME) && kv_app_name_is_valid(name) &&
	       strcmp(previous_name, name) < 0 && is_padded_text(row + OFFSET_PREFIX, KV_APP_PREFIX_MAX + 1) &&
	       kv_app_prefix_is_valid((const char *)row + OFFSET_PREFIX);
}

bool kv_app_table_is_valid(const uint8_t *bytes, size_t size)
{
	const char *previous = "";

	if (size % KV_APP_ROW_SIZE != 0 || size > KV_APP_TABLE_SIZE_MAX)
		return false;
	for (size_t at = 0; at < size; at += KV_APP_ROW_SIZE) {
		if (!kv_app_row_is_valid(bytes + at, previous))
			return false;
		previous = (const char *)bytes + at + OFFSET_NAME;
	}
	return true;
}

void kv_app_row_decode(const uint8_t row[KV_APP_ROW_SIZE], struct kv_app *ret_app)
{
	*ret_app = (struct kv_app){.quota = get_le64(row + OFFSET_QUOTA),
				   .connections_max = get_le32(row + OFFSET_CONNECTIONS),
				   .read_only = get_le32(row + OFFSET_READ_ONLY) != 0};
	memcpy(ret_app->name, row + OFFSET_NAME, sizeof ret_app->name);
	memcpy(ret_app->prefix, row + OFFSET_PREFIX, sizeof ret_app->prefix);
}

uint64_t kv_app_table_version(const uint8_t *bytes, size_t size)
{
	return size > 0 ? hash_bytes(bytes, size) | 1 : 0;
}

bool kv_app_table_decode(const uint8_t *bytes, size_t size, struct kv_app_table *ret_table)
{
	if (!kv_app_table_is_valid(bytes, size))
		return false;
	ret_table->version = ret_table->extended_version = kv_app_table_version(bytes, size);
	ret_table->has_databases = false;
	ret_table->n = (unsigned)(size / KV_APP_ROW_SIZE);
	for (struct kv_app *app = ret_table->rows; app < ret_table->rows + ret_table->n; app++, bytes += KV_APP_ROW_SIZE)
		kv_app_row_decode(bytes, app);
	return true;
}
