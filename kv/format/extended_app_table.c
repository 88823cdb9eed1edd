#include "kv/format/extended_app_table.h"

#include "common/base/bytes.h"
#include "kv/format/app_password.h"
#include "kv/format/database.h"

#include <string.h>

#define FLAG_DATABASES 1U
#define HASH_SIZE sizeof(struct kv_password_hash)
#define HASHES_MAX (KV_APPS_MAX * KV_APP_PASSWORDS_MAX)

enum { OFFSET_CACHE = KV_APP_ROW_SIZE, OFFSET_PASSWORDS = OFFSET_CACHE + 8 };
_Static_assert(OFFSET_PASSWORDS + (KV_APP_PASSWORDS_MAX * HASH_SIZE) == KV_EXTENDED_APP_ROW_SIZE, "the hashes end the row");
_Static_assert(KV_APP_PREFIX_MAX <= KV_DATABASE_OWNER_MAX, "no application's prefix is too long for databases");

bool kv_app_table_has_extensions(const struct kv_app_table *table)
{
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++)
		if (app->cache != 0 || app->n_passwords > 0)
			return true;
	return table->has_databases;
}

bool kv_app_table_has_cache(const struct kv_app_table *table, const uint8_t *prefix, size_t prefix_size)
{
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++)
		if (app->cache != 0 && strlen(app->prefix) == prefix_size &&
		    (prefix_size == 0 || memcmp(app->prefix, prefix, prefix_size) == 0))
			return true;
	return false;
}

/* Encoding --------------------------------------------------------------------------------------------- */

void kv_extended_apps_encode(const struct kv_app_table *table, uint8_t *bytes)
{
	put_le64(bytes, table->has_databases ? FLAG_DATABASES : 0);
	bytes += KV_EXTENDED_APPS_HEADER_SIZE;
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++, bytes += KV_EXTENDED_APP_ROW_SIZE) {
		memset(bytes, 0, KV_EXTENDED_APP_ROW_SIZE);
		kv_app_row_encode(app, bytes);
		put_le64(bytes + OFFSET_CACHE, app->cache);
		memcpy(bytes + OFFSET_PASSWORDS, app->passwords, app->n_passwords * HASH_SIZE);
	}
}

static void update_versions(struct kv_app_table *table)
{
	uint8_t bytes[KV_EXTENDED_APPS_SIZE_MAX];
	kv_app_table_encode(table, bytes);
	table->version = table->extended_version = kv_app_table_version(bytes, kv_app_table_size(table));
	if (!kv_app_table_has_extensions(table))
		return;
	kv_extended_apps_encode(table, bytes);
	table->extended_version = kv_app_table_version(bytes, kv_extended_apps_size(table));
}

/* Returns the row with the name and the prefix of `app`, or NULL. */
static const struct kv_app *find_same(const struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *found = kv_app_table_find(table, app->name);
	return found != NULL && strcmp(found->prefix, app->prefix) == 0 ? found : NULL;
}

void kv_app_table_inherit(struct kv_app_table *table, const struct kv_app_table *old)
{
	table->has_databases = old->has_databases;
	for (struct kv_app *app = table->rows; app < table->rows + table->n; app++) {
		const struct kv_app *before = find_same(old, app);
		if (before == NULL)
			continue;
		app->cache = before->cache;
		app->n_passwords = before->n_passwords;
		memcpy(app->passwords, before->passwords, sizeof app->passwords);
	}
	update_versions(table);
}

void kv_app_table_keep_passwords(struct kv_app_table *table, const struct kv_app_table *confirming)
{
	for (struct kv_app *app = table->rows; app < table->rows + table->n; app++) {
		const struct kv_app *same = find_same(confirming, app);
		unsigned n_kept = 0;
		for (unsigned k = 0; same != NULL && k < app->n_passwords; k++)
			if (kv_app_has_password(same, &app->passwords[k]))
				app->passwords[n_kept++] = app->passwords[k];
		app->n_passwords = n_kept;
	}
	update_versions(table);
}

void kv_app_table_enable_databases(struct kv_app_table *table)
{
	table->has_databases = true;
	update_versions(table);
}

/* Decoding --------------------------------------------------------------------------------------------- */

static void decode_row(const uint8_t *row, struct kv_app *ret_app)
{
	kv_app_row_decode(row, ret_app);
	ret_app->cache = get_le64(row + OFFSET_CACHE);
	memcpy(ret_app->passwords, row + OFFSET_PASSWORDS, sizeof ret_app->passwords);
	while (ret_app->n_passwords < KV_APP_PASSWORDS_MAX && !all_zero(ret_app->passwords[ret_app->n_passwords].bytes, HASH_SIZE))
		ret_app->n_passwords++;
}

static bool has_valid_extensions(const struct kv_app *app)
{
	bool has_valid_cache = app->cache == 0 || (app->cache >= KV_APP_QUOTA_MIN && app->cache <= KV_APP_QUOTA_MAX);
	bool is_padded =
		all_zero((const uint8_t *)(app->passwords + app->n_passwords), (KV_APP_PASSWORDS_MAX - app->n_passwords) * HASH_SIZE);
	bool needs_databases = app->cache != 0 || app->n_passwords > 0;
	return has_valid_cache && is_padded &&
	       (!needs_databases || kv_prefix_has_databases((const uint8_t *)app->prefix, strlen(app->prefix)));
}

struct hash_set {
	unsigned n;
	struct kv_password_hash hashes[HASHES_MAX];
};

/* Returns false if one of the application's hashes is in the set already. */
static bool add_hashes(struct hash_set *set, const struct kv_app *app)
{
	for (const struct kv_password_hash *hash = app->passwords; hash < app->passwords + app->n_passwords; hash++) {
		for (unsigned k = 0; k < set->n; k++)
			if (memcmp(&set->hashes[k], hash, HASH_SIZE) == 0)
				return false;
		set->hashes[set->n++] = *hash;
	}
	return true;
}

bool kv_extended_apps_are_valid(const uint8_t *bytes, size_t size)
{
	struct hash_set set = {.n = 0};
	struct kv_app app = {.name = ""};
	if (size < KV_EXTENDED_APPS_HEADER_SIZE || size > KV_EXTENDED_APPS_SIZE_MAX ||
	    (size - KV_EXTENDED_APPS_HEADER_SIZE) % KV_EXTENDED_APP_ROW_SIZE != 0 || get_le64(bytes) > FLAG_DATABASES)
		return false;
	for (size_t at = KV_EXTENDED_APPS_HEADER_SIZE; at < size; at += KV_EXTENDED_APP_ROW_SIZE) {
		if (!kv_app_row_is_valid(bytes + at, app.name))
			return false;
		decode_row(bytes + at, &app);
		if (!has_valid_extensions(&app) || !add_hashes(&set, &app))
			return false;
	}
	return true;
}

bool kv_extended_apps_decode(const uint8_t *bytes, size_t size, struct kv_app_table *ret_table)
{
	if (!kv_extended_apps_are_valid(bytes, size))
		return false;
	ret_table->has_databases = get_le64(bytes) == FLAG_DATABASES;
	ret_table->n = 0;
	for (size_t at = KV_EXTENDED_APPS_HEADER_SIZE; at < size; at += KV_EXTENDED_APP_ROW_SIZE)
		decode_row(bytes + at, &ret_table->rows[ret_table->n++]);
	update_versions(ret_table);
	return true;
}
