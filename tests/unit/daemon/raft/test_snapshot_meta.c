/*
 * What the replica keeps in a snapshot (daemon/raft/snapshot_meta.h): read back, cut, too long.
 */
#include "daemon/raft/snapshot_meta.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static const struct raft_config config = {
	.level = 2, .n_members = 1, .members = {{.id = 3, .role = RAFT_MEMBER_VOTER, .peer_endpoint = "p"}}};

static void time_and_configuration_are_read_back(void **state)
{
	uint8_t bytes[SNAPSHOT_META_SIZE_MAX];
	struct raft_config decoded;
	uint64_t time_ms;
	(void)state;
	uint32_t size = snapshot_meta_encode(0x0102030405060708, &config, bytes);
	assert_int_equal(bytes[0], 8);
	assert_true(snapshot_meta_decode(bytes, size, &time_ms, &decoded));
	assert_true(time_ms == 0x0102030405060708);
	assert_memory_equal(&decoded, &config, sizeof config);
	size = snapshot_meta_encode(7, NULL, bytes);
	assert_int_equal(size, SNAPSHOT_META_HEADER_SIZE);
	assert_true(snapshot_meta_decode(bytes, size, &time_ms, &decoded));
	assert_int_equal(time_ms, 7);
	assert_int_equal(decoded.n_members, 0);
}

static void other_lengths_are_refused(void **state)
{
	uint8_t bytes[SNAPSHOT_META_SIZE_MAX + 1] = {0};
	struct raft_config decoded;
	uint64_t time_ms;
	(void)state;
	uint32_t size = snapshot_meta_encode(7, &config, bytes);
	for (uint32_t cut = 0; cut <= size + 1; cut++)
		assert_int_equal(snapshot_meta_decode(bytes, cut, &time_ms, &decoded),
				 cut == size || cut == SNAPSHOT_META_HEADER_SIZE);
}

static void runs_are_read_back_whole_or_refused(void **state)
{
	const struct snapshot_runs runs = {.n = 2, .at = {{7, 8, 9}, {4, 5, 6}}};
	uint8_t bytes[SNAPSHOT_META_SIZE_MAX + sizeof runs] = {0};
	struct snapshot_runs got;
	struct raft_config decoded;
	uint64_t time_ms;
	(void)state;
	uint32_t size = snapshot_meta_encode_with_runs(7, &runs, &config, bytes);
	for (uint32_t cut = 0; cut <= size + 1; cut++)
		assert_int_equal(snapshot_meta_decode(bytes, cut, &time_ms, &decoded),
				 cut == size || cut == 8 || cut == 8 + 2 + 2 * 24);
	assert_true(snapshot_meta_decode_with_runs(bytes, size, &time_ms, &got, &decoded));
	assert_int_equal(got.n, 2);
	assert_memory_equal(got.at, runs.at, 2 * sizeof *runs.at);
	assert_memory_equal(&decoded, &config, sizeof config);
	bytes[9] = SNAPSHOT_RUNS_MAX + 1;
	assert_false(snapshot_meta_decode(bytes, 8 + 2 + bytes[9] * 24u, &time_ms, &decoded));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(time_and_configuration_are_read_back),
		cmocka_unit_test(other_lengths_are_refused),
		cmocka_unit_test(runs_are_read_back_whole_or_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
