/* Tests TTLs: how they are set and cleared, which keys KV_EXPIRE removes, and how snapshots store them. */
#include "tests/unit/kv/store/kv_steps.h"

#include "common/base/bytes.h"

#include <xxhash.h>

static struct kv_step expire_step(const char *key, uint8_t deadline, uint64_t time, unsigned flags)
{
	return STEP(KV_STEP_EXPIRE, key, .deadline = deadline, .time = time, .flags = (uint8_t)flags);
}

/* Returns the key's deadline, 0 if it has no deadline, or -1 if the key does not exist. */
static int64_t deadline_of(struct bench *bench, const char *key)
{
	struct kv_result result = run(bench, STEP(KV_STEP_GET, key));

	return result.status == KV_STEP_OK ? result.number : -1;
}

static void operations_keep_a_deadline_and_put_removes_it(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	(void)run(&bench, STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_AFTER, .time = 70, ARGUMENT("1")));
	assert_int_equal(deadline_of(&bench, "k"), NOW + 70);
	(void)run(&bench, STEP(KV_STEP_ADD, "k", .first = 1));
	(void)run(&bench, STEP(KV_STEP_ADD_DECIMAL, "k", ARGUMENT("0.5")));
	(void)run(&bench, STEP(KV_STEP_APPEND, "k", ARGUMENT("a longer value that needs another block")));
	(void)run(&bench, STEP(KV_STEP_OVERWRITE, "k", ARGUMENT("x")));
	(void)run(&bench, STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_KEEP, ARGUMENT("2")));
	assert_int_equal(deadline_of(&bench, "k"), NOW + 70);
	assert_string_equal(get(&bench, "k"), "2");
	(void)run(&bench, STEP(KV_STEP_PUT, "k", ARGUMENT("3")));
	assert_int_equal(deadline_of(&bench, "k"), 0);
	(void)run(&bench, expire_step("k", KV_DEADLINE_AT, NOW + 9, 0));
	put(&bench, "k", "4");
	assert_int_equal(deadline_of(&bench, "k"), 0);
	assert_true(kv_store_next_deadline(bench.store) == UINT64_MAX);
	(void)run(&bench, STEP(KV_STEP_PUT, "new", .deadline = KV_DEADLINE_KEEP, ARGUMENT("2")));
	assert_int_equal(deadline_of(&bench, "new"), 0);
	bench_free(&bench);
}

static void expire_changes_the_deadline_only(void **state)
{
	struct bench bench = bench_new();
	struct kv_result result;

	(void)state;
	put(&bench, "k", "v");
	result = run(&bench, expire_step("k", KV_DEADLINE_AFTER, 100, KV_STEP_VALUE));
	assert_int_equal(result.status, KV_STEP_OK);
	assert_int_equal(result.revision, 1);
	assert_int_equal(result.number, NOW + 100);
	assert_value(result, "v");
	result = run(&bench, expire_step("k", KV_DEADLINE_LATER, 5, 0));
	assert_int_equal(result.number, NOW + 105);
	result = run(&bench, expire_step("k", KV_DEADLINE_NONE, 0, KV_STEP_IF_DEADLINE));
	assert_int_equal(result.status, KV_STEP_OK);
	assert_int_equal(run(&bench, expire_step("k", KV_DEADLINE_NONE, 0, KV_STEP_IF_DEADLINE)).status, KV_STEP_MISMATCH);
	assert_int_equal(run(&bench, expire_step("k", KV_DEADLINE_LATER, 5, 0)).number, NOW + 5);
	assert_int_equal(run(&bench, expire_step("none", KV_DEADLINE_AFTER, 1, 0)).status, KV_STEP_NOT_FOUND);
	assert_int_equal(run(&bench, expire_step("k", KV_DEADLINE_AT, KV_TIME_MAX, 0)).number, INT64_MAX);
	assert_int_equal(run(&bench, expire_step("k", KV_DEADLINE_LATER, KV_TIME_MAX, 0)).number, INT64_MAX);
	assert_int_equal(run(&bench, expire_step("k", KV_DEADLINE_AFTER, KV_TIME_MAX, 0)).number, INT64_MAX);
	assert_string_equal(get(&bench, "k"), "v");
	bench_free(&bench);
}

/* A key without a deadline counts as expiring later than any time. */
static void rules_compare_deadlines_as_redis_does(void **state)
{
	static const struct {
		uint64_t flags;
		uint64_t old, new; /* deadlines in ms after NOW; 0: none */
		bool sets;
	} cases[] = {
		{KV_STEP_IF_NO_DEADLINE, 0, 5, true},
		{KV_STEP_IF_NO_DEADLINE, 9, 5, false},
		{KV_STEP_IF_DEADLINE, 0, 5, false},
		{KV_STEP_IF_DEADLINE, 9, 5, true},
		{KV_STEP_IF_LATER, 0, 5, false},
		{KV_STEP_IF_LATER, 9, 5, false},
		{KV_STEP_IF_LATER, 9, 9, false},
		{KV_STEP_IF_LATER, 9, 10, true},
		{KV_STEP_IF_LATER, 9, 0, true},
		{KV_STEP_IF_EARLIER, 0, 5, true},
		{KV_STEP_IF_EARLIER, 9, 5, true},
		{KV_STEP_IF_EARLIER, 9, 9, false},
		{KV_STEP_IF_EARLIER, 9, 10, false},
		{KV_STEP_IF_EARLIER, 9, 0, false},
		{KV_STEP_IF_EARLIER | KV_STEP_IF_DEADLINE, 0, 5, false},
		{KV_STEP_IF_LATER | KV_STEP_IF_DEADLINE, 9, 10, true},
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bench bench = bench_new();
		uint64_t old = cases[i].old, new = cases[i].new;

		put(&bench, "k", "v");
		if (old != 0)
			(void)run(&bench, expire_step("k", KV_DEADLINE_AFTER, old, 0));
		struct kv_result result =
			run(&bench, expire_step("k", new != 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_NONE, new, (unsigned)cases[i].flags));
		assert_int_equal(result.status, cases[i].sets ? KV_STEP_OK : KV_STEP_MISMATCH);
		uint64_t expected = cases[i].sets ? new : old;
		assert_int_equal(deadline_of(&bench, "k"), expected != 0 ? NOW + expected : 0);
		bench_free(&bench);
	}
}

static void a_deadline_that_is_not_in_the_future_removes_the_key(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned i = 0; i < 4; i++) {
		put(&bench, "k", "v");
		struct kv_step steps[] = {
			expire_step("k", KV_DEADLINE_AT, NOW, 0),
			expire_step("k", KV_DEADLINE_AFTER, 0, 0),
			expire_step("k", KV_DEADLINE_AT, 0, 0),
			STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_AT, .time = NOW - 1, ARGUMENT("w")),
		};
		struct kv_result result = run(&bench, steps[i]);
		assert_int_equal(result.status, KV_STEP_OK);
		assert_int_equal(result.revision, 0);
		assert_string_equal(get(&bench, "k"), "");
	}
	(void)run(&bench, STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_AT, .time = NOW - 1, ARGUMENT("w")));
	assert_true(kv_store_hash(bench.store) == 0);
	bench_free(&bench);
}

/* An expired key stays visible to reads and writes until a KV_EXPIRE entry removes it. */
static void only_the_command_removes_keys_that_are_due(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	put(&bench, "k", "1");
	put(&bench, "stays", "1");
	(void)run(&bench, expire_step("k", KV_DEADLINE_AT, NOW + 10, 0));
	assert_true(kv_store_next_deadline(bench.store) == NOW + 10);
	bench.time_ms = NOW + 9;
	expire(&bench);
	assert_string_equal(get(&bench, "k"), "1");
	bench.time_ms = NOW + 99;
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "k", .first = 1)).number, 2);
	assert_int_equal(deadline_of(&bench, "k"), NOW + 10);
	put(&bench, "other", "1");
	assert_string_equal(get(&bench, "k"), "2");
	bench.time_ms = NOW + 10;
	expire(&bench);
	assert_string_equal(get(&bench, "k"), "");
	assert_string_equal(get(&bench, "stays"), "1");
	assert_true(kv_store_next_deadline(bench.store) == UINT64_MAX);
	bench_free(&bench);
}

static void the_earliest_are_removed_first_and_at_most_a_thousand(void **state)
{
	struct bench bench = bench_new();
	struct kv_stats stats;
	char key[16];

	(void)state;
	for (unsigned i = 0; i < 2500; i++) { /* the second half of the keys expires first */
		(void)snprintf(key, sizeof(key), "k%04u", i);
		(void)run(&bench, STEP(KV_STEP_PUT, key, .deadline = KV_DEADLINE_AFTER, .time = i < 1250 ? 20 : 10));
	}
	bench.time_ms = NOW + 20;
	expire(&bench);
	kv_store_stats(bench.store, &stats);
	assert_int_equal(stats.keys, 1500);
	assert_int_equal(stats.deadlines, 1500);
	assert_true(kv_store_next_deadline(bench.store) == NOW + 10);
	assert_int_equal(kv_store_overdue_keys(bench.store, NOW + 9), 0);
	assert_int_equal(kv_store_overdue_keys(bench.store, NOW + 10), 250);
	assert_int_equal(kv_store_overdue_keys(bench.store, NOW + 20), 1500);
	assert_string_equal(get(&bench, "k1250"), "");
	assert_string_equal(get(&bench, "k2249"), "");
	assert_string_equal(get(&bench, "k2250"), "-");
	assert_string_equal(get(&bench, "k0000"), "-");
	expire(&bench);
	assert_string_equal(get(&bench, "k0749"), "");
	assert_string_equal(get(&bench, "k0750"), "-");
	expire(&bench);
	assert_true(kv_store_hash(bench.store) == 0);
	bench_free(&bench);
}

static void large_values_are_removed_in_more_steps(void **state)
{
	struct bench bench = bench_new();
	struct kv_stats stats;
	char key[8];

	(void)state;
	for (unsigned i = 0; i < 20; i++) {
		(void)snprintf(key, sizeof(key), "k%u", i);
		(void)run(&bench, STEP(KV_STEP_OVERWRITE, key, .first = KV_VALUE_SIZE_MAX - 1, ARGUMENT("x")));
		(void)run(&bench, expire_step(key, KV_DEADLINE_AFTER, 1, 0));
	}
	bench.time_ms = NOW + 1;
	expire(&bench);
	kv_store_stats(bench.store, &stats);
	assert_int_equal(stats.keys, 4);
	bench_free(&bench);
}

/* Snapshots ---------------------------------------------------------------------------------------------------- */

static uint8_t *write_snapshot(struct kv_store *store, size_t *ret_size)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	struct kv_snapshot_stream *stream = kv_snapshot_stream_new(snapshot);
	size_t size = (size_t)kv_snapshot_stream_size(snapshot), at = 0, n;
	uint8_t *bytes = malloc(size);

	assert_non_null(bytes);
	while ((n = kv_snapshot_stream_read(stream, bytes + at, size - at < 61 ? size - at + 1 : 61)) > 0)
		at += n;
	assert_int_equal(at, size);
	kv_snapshot_stream_free(stream);
	kv_snapshot_free(snapshot);
	*ret_size = size;
	return bytes;
}

static int load(const uint8_t *bytes, size_t size, struct kv_store **ret_store)
{
	struct kv_store_loader *loader = kv_store_load_new();
	int r = KV_LOAD_OK;

	assert_non_null(loader);
	for (size_t at = 0; at < size && r == KV_LOAD_OK; at += 7)
		r = kv_store_load_feed(loader, bytes + at, size - at < 7 ? size - at : 7);
	if (r == KV_LOAD_OK)
		r = kv_store_load_finish(loader, ret_store);
	kv_store_load_free(loader);
	return r;
}

/* Builds a store with a key that has a deadline, and a session that keeps a transaction's results. */
static struct bench known_state(void)
{
	struct bench bench = bench_new();
	const struct kv_step step = expire_step("b", KV_DEADLINE_AT, 0x0102030405060708, 0);
	size_t size;
	uint8_t *bytes = encode_steps(&step, 1, &size);
	struct kv_command command = {
		.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size, .session = 3, .sequence = 1, .acknowledged = 1};

	put(&bench, "a", "v");
	put(&bench, "b", "w");
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER});
	assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
	free(bytes);
	return bench;
}

enum { HEADER = 0, SESSION = 32, REPLY = SESSION + 40, RESULTS = REPLY + 8, A = RESULTS + 12 + 32, B = A + 16, END = B + 24 };

static const uint8_t golden[END] = {
	'R',	 'K',  'V',  'S', 3, 0, 0, 0, 4,  0, 0, 0, 0, 0, 0,   0,   2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0,	0,   0, /* header */
	3,	 0,    0,    0,	  0, 0, 0, 0, 1,  0, 0, 0, 0, 0, 0,   0,   1, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0,	0,   0, /* session
																 */
	0,	 0,    0,    0,	  0, 0, 0, 0,							   /* session nonce */
	KV_DONE, 4,    0,    0,	  0, 0, 0, 0,							   /* session reply */
	4,	 0,    0,    0,	  0, 0, 0, 0, 32, 0, 0, 0,					   /* results of entry 4 */
	0x40,	 0x42, 0x0f, 0,	  0, 0, 0, 0,							   /* time */
	0,	 0,    0,    0,	  0, 0, 0, 0, 2,  0, 0, 0, 0, 0, 0,   0,   8, 7, 6, 5, 4, 3, 2, 1, /* status, revision, deadline */
	1,	 0,    0,    0,	  1, 0, 0, 0, 0,  0, 0, 0, 1, 0, 'a', 'v', 1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0x80, 'b', 'w', 8,
	7,	 6,    5,    4,	  3, 2, 1,
};

static void snapshot_has_the_documented_bytes(void **state)
{
	struct bench bench = known_state();
	size_t size;
	uint8_t *bytes = write_snapshot(bench.store, &size);

	(void)state;
	assert_int_equal(size, END + 16);
	assert_memory_equal(bytes, golden, END);
	assert_true(get_le64(bytes + END) == kv_store_hash(bench.store));
	assert_int_equal(kv_store_level(bench.store), KV_COMMAND_LEVEL_NONCE);
	free(bytes);
	bench_free(&bench);
}

/* Members compare this hash, so it may change only with a new format version. */
static void hash_of_the_known_state_never_changes(void **state)
{
	struct bench bench = known_state();

	(void)state;
	assert_true(kv_store_hash(bench.store) == UINT64_C(0x5f19618e834aa002));
	bench_free(&bench);
}

static void loaded_state_goes_on_as_the_written_one(void **state)
{
	struct bench bench = known_state(), loaded = {.time_ms = 0x0102030405060708, .index = bench.index};
	size_t size;
	uint8_t *bytes = write_snapshot(bench.store, &size);

	(void)state;
	bench.time_ms = loaded.time_ms;
	assert_int_equal(load(bytes, size, &loaded.store), KV_LOAD_OK);
	kv_store_check(loaded.store);
	struct bench *both[] = {&bench, &loaded};
	for (unsigned i = 0; i < 2; i++) {
		struct kv_command again = {.operation = KV_NOTHING, .session = 3, .sequence = 1, .acknowledged = 1};

		assert_int_equal(bench_apply(both[i], &again).status, KV_DONE);
		assert_int_equal(bench_next(both[i]).revision, 2);
		expire(both[i]);
		assert_string_equal(get(both[i], "b"), "");
		assert_string_equal(get(both[i], "a"), "v");
	}
	assert_true(kv_store_hash(bench.store) == kv_store_hash(loaded.store));
	free(bytes);
	bench_free(&bench);
	bench_free(&loaded);
}

static void seal(uint8_t *bytes)
{
	put_le64(bytes + END + 8, XXH3_64bits(bytes, END));
}

static void what_no_store_writes_is_rejected(void **state)
{
	static const struct {
		size_t at;
		uint8_t byte;
		int result;
	} forgeries[] = {
		{HEADER + 28, 4, KV_LOAD_COUNTS},  /* the snapshot's header declares more transaction results than log entries */
		{HEADER + 28, 0, KV_LOAD_RECORD},  /* the header declares no results, so their bytes are parsed as keys */
		{HEADER + 4, 2, KV_LOAD_RESERVED}, /* a snapshot format that cannot hold transaction results */
		{REPLY, KV_RESULTS_GONE, KV_LOAD_REPLY},
		{REPLY, KV_OK, KV_LOAD_RESULTS}, /* the snapshot has transaction results that no stored reply refers to */
		{REPLY + 1, 3, KV_LOAD_RESULTS},
		{RESULTS, 5, KV_LOAD_RESULTS}, /* the transaction results have a log index beyond the snapshot's last entry */
		{RESULTS, 0, KV_LOAD_RESULTS},
		{RESULTS + 8, 31, KV_LOAD_RESULTS},  /* a truncated result */
		{RESULTS + 11, 1, KV_LOAD_RESULTS},  /* oversized results */
		{RESULTS + 20, 99, KV_LOAD_RESULTS}, /* an unknown status */
		{A + 13, 0x40, KV_LOAD_RECORD},	     /* the reserved bit */
		{B + 23, 0x80, KV_LOAD_RECORD},	     /* a deadline out of range */
		{B + 23, 2, KV_LOAD_HASH},
	};
	struct bench bench = known_state();
	size_t size;
	uint8_t *bytes = write_snapshot(bench.store, &size);
	struct kv_store *store = NULL;

	(void)state;
	for (unsigned i = 0; i < sizeof(forgeries) / sizeof(forgeries[0]); i++) {
		uint8_t *forged = malloc(size);

		assert_non_null(forged);
		memcpy(forged, bytes, size);
		forged[forgeries[i].at] = forgeries[i].byte;
		seal(forged);
		assert_int_equal(load(forged, size, &store), forgeries[i].result);
		free(forged);
	}
	for (size_t bit = 0; bit < 8 * size; bit++) {
		bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_int_not_equal(load(bytes, size, &store), KV_LOAD_OK);
		bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	free(bytes);
	bench_free(&bench);
}

/* A state without deadlines or transaction results is written in snapshot format 1. It has the same hash as a state that never used
 * those features. */
static void unused_features_leave_no_trace(void **state)
{
	struct bench bench = bench_new(), plain = bench_new();
	size_t size, plain_size;

	(void)state;
	(void)run(&bench, STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_AFTER, .time = 5, ARGUMENT("v")));
	(void)run(&bench, STEP(KV_STEP_PUT, "k", ARGUMENT("w")));
	plain.index = 1;
	put(&plain, "k", "w");
	assert_true(kv_store_hash(bench.store) == kv_store_hash(plain.store));
	uint8_t *bytes = write_snapshot(bench.store, &size), *plain_bytes = write_snapshot(plain.store, &plain_size);
	assert_int_equal(size, plain_size);
	assert_memory_equal(bytes, plain_bytes, size);
	assert_int_equal(bytes[4], 1);
	assert_int_equal(kv_store_level(bench.store), RAFT_LEVEL_MIN);
	free(bytes);
	free(plain_bytes);
	bench_free(&bench);
	bench_free(&plain);
}

static void move_deadlines(struct bench *bench, int64_t step_ms)
{
	const struct kv_command command = {.operation = KV_MOVE_DEADLINES, .expected = (uint64_t)step_ms};

	assert_int_equal(kv_command_level(&command), 5);
	assert_int_equal(bench_apply(bench, &command).status, KV_OK);
	kv_store_check(bench->store);
}

static void moving_changes_every_deadline_once_and_nothing_else(void **state)
{
	struct bench bench = bench_new();
	char key[16];

	(void)state;
	move_deadlines(&bench, 5);
	put(&bench, "plain", "1");
	for (unsigned i = 1; i <= 500; i++) {
		(void)snprintf(key, sizeof(key), "%u", i);
		(void)run(&bench, STEP(KV_STEP_PUT, key, .deadline = KV_DEADLINE_AFTER, .time = i, ARGUMENT("v")));
	}
	uint64_t revision = run(&bench, STEP(KV_STEP_GET, "7")).revision;
	uint64_t effort = kv_store_effort(bench.store), hash = kv_store_hash(bench.store);
	move_deadlines(&bench, 100);
	move_deadlines(&bench, -30);
	/* each shift of all deadlines costs 1, regardless of the number of keys */
	assert_int_equal(kv_store_effort(bench.store), effort + 2);
	assert_true(kv_store_hash(bench.store) != hash);
	assert_int_equal(kv_store_next_deadline(bench.store), NOW + 71);
	assert_int_equal(kv_store_level(bench.store), 5);
	for (unsigned i = 1; i <= 500; i++) {
		(void)snprintf(key, sizeof(key), "%u", i);
		assert_int_equal(deadline_of(&bench, key), NOW + i + 70);
		assert_string_equal(get(&bench, key), "v");
	}
	assert_int_equal(run(&bench, STEP(KV_STEP_GET, "7")).revision, revision);
	assert_int_equal(deadline_of(&bench, "plain"), 0);
	move_deadlines(&bench, INT64_MAX);
	assert_int_equal(deadline_of(&bench, "7"), KV_TIME_MAX);
	move_deadlines(&bench, INT64_MIN);
	move_deadlines(&bench, INT64_MIN);
	assert_int_equal(deadline_of(&bench, "7"), 1);
	bench_free(&bench);
}

static void deadlines_after_a_move_are_exact_and_survive_a_snapshot(void **state)
{
	struct bench bench = bench_new();
	struct kv_store_loader *loader = kv_store_load_new();
	size_t size;

	(void)state;
	(void)run(&bench, STEP(KV_STEP_PUT, "old", .deadline = KV_DEADLINE_AFTER, .time = 50));
	move_deadlines(&bench, -30);
	(void)run(&bench, STEP(KV_STEP_PUT, "new", .deadline = KV_DEADLINE_AFTER, .time = 25));
	(void)run(&bench, STEP(KV_STEP_PUT, "last", .deadline = KV_DEADLINE_AT, .time = KV_TIME_MAX));
	uint8_t *bytes = write_snapshot(bench.store, &size);
	assert_int_equal(get_le16(bytes + 4), 5);
	assert_true(all_zero(bytes + 32, 24) && (int64_t)get_le64(bytes + 56) == -30);
	kv_store_free(bench.store);
	assert_int_equal(kv_store_load_feed(loader, bytes, size), KV_LOAD_OK);
	assert_int_equal(kv_store_load_finish(loader, &bench.store), KV_LOAD_OK);
	assert_int_equal(deadline_of(&bench, "last"), KV_TIME_MAX);
	bench.time_ms = NOW + 24;
	expire(&bench);
	assert_int_equal(deadline_of(&bench, "old"), -1);
	assert_int_equal(deadline_of(&bench, "new"), NOW + 25);
	put(&bench, "new", "");
	put(&bench, "last", "");
	/* once no key has a deadline, the store forgets that deadlines were shifted, and needs no higher feature level */
	assert_int_equal(kv_store_level(bench.store), RAFT_LEVEL_MIN);
	kv_store_load_free(loader);
	free(bytes);
	bench_free(&bench);
}

static void a_recorded_lag_shrinks_and_survives_a_snapshot(void **state)
{
	struct bench bench = bench_new();
	struct kv_store_loader *loader = kv_store_load_new();
	size_t size;

	(void)state;
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_RECORD_LAG, .expected = 100000});
	uint8_t *bytes = write_snapshot(bench.store, &size);
	assert_int_equal(get_le16(bytes + 4), 9);
	assert_true(get_le64(bytes + 80) == 100000 && get_le64(bytes + 88) == NOW);
	kv_store_free(bench.store);
	assert_int_equal(kv_store_load_feed(loader, bytes, size), KV_LOAD_OK);
	assert_int_equal(kv_store_load_finish(loader, &bench.store), KV_LOAD_OK);
	assert_int_equal(kv_store_level(bench.store), 11);
	assert_int_equal(kv_store_lag_ms(bench.store, NOW - 5000), 100000);
	assert_int_equal(kv_store_lag_ms(bench.store, NOW + 5000), 99995);
	assert_int_equal(kv_store_lag_ms(bench.store, NOW + 200000000), 0);

	uint64_t hash = kv_store_hash(bench.store);
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_RECORD_LAG});
	assert_true(kv_store_hash(bench.store) != hash && kv_store_level(bench.store) < 11);
	kv_store_load_free(loader);
	free(bytes);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(operations_keep_a_deadline_and_put_removes_it),
		cmocka_unit_test(expire_changes_the_deadline_only),
		cmocka_unit_test(rules_compare_deadlines_as_redis_does),
		cmocka_unit_test(a_deadline_that_is_not_in_the_future_removes_the_key),
		cmocka_unit_test(only_the_command_removes_keys_that_are_due),
		cmocka_unit_test(the_earliest_are_removed_first_and_at_most_a_thousand),
		cmocka_unit_test(large_values_are_removed_in_more_steps),
		cmocka_unit_test(snapshot_has_the_documented_bytes),
		cmocka_unit_test(hash_of_the_known_state_never_changes),
		cmocka_unit_test(loaded_state_goes_on_as_the_written_one),
		cmocka_unit_test(what_no_store_writes_is_rejected),
		cmocka_unit_test(unused_features_leave_no_trace),
		cmocka_unit_test(moving_changes_every_deadline_once_and_nothing_else),
		cmocka_unit_test(deadlines_after_a_move_are_exact_and_survive_a_snapshot),
		cmocka_unit_test(a_recorded_lag_shrinks_and_survives_a_snapshot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
