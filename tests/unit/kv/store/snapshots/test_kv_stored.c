/*
 * Loads backups of earlier versions (tests/data). Each must be written back byte for byte, and a retried request must get its original
 * reply. tests/e2e/upgrades/test_stored_data.py opens these backups with the real programs.
 */
#include "kv/format/app_password.h"
#include "kv/protocol/backup.h"

#include "tests/unit/kv/store/kv_steps.h"
#include "tests/unit/kv/store/kv_world.h"

#include <glob.h>

/* Offset of the first session in a snapshot of format 2 or 3 (see kv/README.md). */
#define SESSION_AT 32u
#define SESSION_FACTS 5u /* a stored session has five 64-bit fields: id, last, acknowledged, used, nonce */

static struct bytes read_backup(const char *path)
{
	static uint8_t buf[1 << 20];
	struct kv_backup_header header;
	FILE *file = fopen(path, "rb");
	assert_non_null(file);
	size_t size = fread(buf, 1, sizeof buf, file);
	(void)fclose(file);
	assert_int_equal(kv_backup_header_decode(buf, size, &header), KV_BACKUP_OK);
	assert_int_equal(header.size, size - KV_BACKUP_HEADER_SIZE);
	struct bytes bytes = {.data = malloc(header.size), .size = header.size};
	assert_non_null(bytes.data);
	memcpy(bytes.data, buf + KV_BACKUP_HEADER_SIZE, bytes.size);
	return bytes;
}

static void states_are_written_as_they_were(void **state)
{
	glob_t found;
	(void)state;
	assert_int_equal(glob("tests/data/*/backup", 0, NULL, &found), 0);
	assert_true(found.gl_pathc >= 3);
	for (size_t k = 0; k < found.gl_pathc; k++) {
		struct bytes written = read_backup(found.gl_pathv[k]);
		struct kv_store *store = load(written, 1000);
		struct bytes again = bytes_of(store);
		assert_bytes_equal(again, written);
		kv_store_check(store);
		kv_store_free(store);
		free(written.data);
		free(again.data);
	}
	globfree(&found);
}

/* The backup from version 0.3 holds a transaction whose result the bridge never acknowledged. Repeating that transaction must return the
 * original result. */
static void repeated_transaction_gets_the_results_of_then(void **state)
{
	struct bytes written = read_backup("tests/data/0.3/backup");
	struct bench bench = {.store = load(written, 1000), .time_ms = NOW};
	const struct kv_step steps[] = {STEP(KV_STEP_DELETE, "after/a")};
	struct kv_result result;
	struct kv_stats stats;
	uint64_t session[SESSION_FACTS];
	size_t size = 0;
	(void)state;
	kv_store_stats(bench.store, &stats);
	assert_int_equal(stats.sessions, 1);
	bench.index = stats.applied;
	for (unsigned k = 0; k < SESSION_FACTS; k++) {
		session[k] = 0;
		for (unsigned byte = 0; byte < 8; byte++)
			session[k] |= (uint64_t)written.data[SESSION_AT + 8 * k + byte] << 8 * byte;
	}
	uint8_t *bytes = encode_steps(steps, 1, &size);
	struct kv_command command = {.operation = KV_TRANSACTION,
				     .session = session[0],
				     .sequence = session[1],
				     .acknowledged = session[2],
				     .nonce = session[4],
				     .value = bytes,
				     .value_size = (uint32_t)size};
	assert_true(command.nonce != 0);
	assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
	assert_int_equal(bench.reply.revision, stats.applied); /* a repeated transaction reports the revision of its first execution */
	assert_true(kv_results_next(&bench.results, &result));
	assert_int_equal(result.value_size, 3000);
	assert_true(kv_results_next(&bench.results, &result));
	assert_memory_equal(result.value, "1", 1);
	struct kv_value value;
	assert_true(kv_store_get(bench.store, (const uint8_t *)"after/a", 7, &value));
	assert_memory_equal(value.data, "3", 1);
	free(bytes);
	free(written.data);
	bench_free(&bench);
}

/* Finds an application by its password. Each password of the stored sample consists of a single repeated digit. */
static const struct kv_app *app_with_password(const struct kv_store *store, char digit)
{
	uint8_t password[KV_APP_PASSWORD_LENGTH];
	memset(password, digit, sizeof password);
	const struct kv_password_hash hash = kv_app_password_hash(password, sizeof password);
	return kv_app_table_find_password(kv_store_apps(store), &hash);
}

static void expect_stored_value(struct kv_store *store, const char *key, const char *expected)
{
	struct kv_value value;
	assert_true(kv_store_get(store, (const uint8_t *)key, strlen(key), &value));
	assert_int_equal(value.size, strlen(expected));
	assert_memory_equal(value.data, expected, value.size);
}

static void backup_of_level_10_has_caches_passwords_and_databases(void **state)
{
	struct bytes written = read_backup("tests/data/1.1-http/backup");
	struct kv_store *store = load(written, 1000);
	const struct kv_app_table *table = kv_store_apps(store);
	const struct kv_app *before = kv_app_table_find(table, "before"), *after = kv_app_table_find(table, "after");
	(void)state;
	assert_int_equal(kv_store_level(store), 10);
	assert_true(table->has_databases);
	assert_int_equal(table->n, 2);
	for (unsigned k = 0; k < table->n; k++)
		assert_int_equal(table->rows[k].cache, UINT64_C(2) << 30);
	assert_ptr_equal(app_with_password(store, '1'), before);
	assert_ptr_equal(app_with_password(store, '2'), before);
	assert_ptr_equal(app_with_password(store, '3'), after);
	assert_null(app_with_password(store, '4'));
	expect_stored_value(store, ".raft-http/db/@1/before", "1");
	expect_stored_value(store, ".raft-http/db/@15/after", "15");
	expect_stored_value(store, ".raft-http/db/after/@1/page", "after");
	kv_store_free(store);
	free(written.data);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(states_are_written_as_they_were),
		cmocka_unit_test(repeated_transaction_gets_the_results_of_then),
		cmocka_unit_test(backup_of_level_10_has_caches_passwords_and_databases),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
