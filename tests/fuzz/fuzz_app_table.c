/*
 * Fuzzes the extended table of applications (kv/format/extended_app_table.h) and the parser of database folders (kv/format/database.h).
 * No bytes may crash them, and what they accept must be encoded as the same bytes again.
 */
#include "common/base/assert.h"
#include "kv/format/app_password.h"
#include "kv/format/database.h"
#include "kv/format/extended_app_table.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_table(const uint8_t *data, size_t size)
{
	static struct kv_app_table table, plain;
	static uint8_t again[KV_EXTENDED_APPS_SIZE_MAX];

	if (!kv_extended_apps_decode(data, size, &table))
		return;
	kv_extended_apps_encode(&table, again);
	raft_assert(kv_extended_apps_size(&table) == size && memcmp(again, data, size) == 0);
	for (const struct kv_app *app = table.rows; app < table.rows + table.n; app++)
		for (unsigned k = 0; k < app->n_passwords; k++)
			raft_assert(kv_app_table_find_password(&table, &app->passwords[k]) == app);

	/* A program of release 1.0 must be able to read the table, and to write it back without a loss. */
	kv_app_table_encode(&table, again);
	raft_assert(kv_app_table_decode(again, kv_app_table_size(&table), &plain));
	kv_app_table_inherit(&plain, &table);
	raft_assert(plain.version == table.version && plain.extended_version == table.extended_version);
}

static void try_key(const uint8_t *data, size_t size)
{
	struct kv_database_key key;
	char folder[KV_DATABASE_FOLDER_SIZE];

	if (!kv_database_of_key(data, size, &key))
		return;
	raft_assert(kv_database_folder(key.owner, key.owner_size, key.database, folder) == key.folder_size);
	raft_assert(key.folder_size <= size && memcmp(folder, data, key.folder_size) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	try_table(data, size);
	try_key(data, size);
	return 0;
}
