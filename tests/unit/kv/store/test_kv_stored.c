/*
 * Loads backups of earlier versions (tests/data). Each must be written back byte for byte, and a retried request must get its original
 * reply. tests/e2e/upgrades/test_stored_data.py opens these backups with the real programs.
 */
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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(states_are_written_as_they_were),
		cmocka_unit_test(repeated_transaction_gets_the_results_of_then),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
