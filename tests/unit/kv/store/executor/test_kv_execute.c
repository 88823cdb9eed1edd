/*
 * Tests the effect of each kind of transaction step on the store (kv/store/executor/).
 */
#include "kv/store/executor/growth.h"
#include "tests/unit/kv/store/kv_steps.h"

#include <xxhash.h>

static void checks_end_a_transaction_before_it_writes(void **state)
{
	struct bench bench = bench_new();
	struct kv_result result;

	(void)state;
	put(&bench, "a", "1");
	const struct kv_step steps[] = {STEP(KV_STEP_CHECK, "a", .condition = KV_IF_EQUAL, WANTED("1")),
					STEP(KV_STEP_CHECK, "a", .condition = KV_IF_REVISION, .revision = 7),
					STEP(KV_STEP_PUT, "b", ARGUMENT("2"))};
	uint64_t hash = kv_store_hash(bench.store);
	assert_int_equal(bench_steps(&bench, steps, 3).status, KV_CHECK_FAILED);
	assert_int_equal(bench.reply.revision, 2);
	result = bench_next(&bench);
	assert_int_equal(result.status, KV_STEP_MISMATCH);
	assert_int_equal(result.number, 1);
	assert_int_equal(result.revision, 1);
	assert_false(kv_results_next(&bench.results, &result));
	assert_true(kv_store_hash(bench.store) == hash);
	assert_int_equal(bench_steps(&bench, steps + 2, 1).status, KV_DONE);
	assert_string_equal(get(&bench, "b"), "2");
	bench_free(&bench);
}

static void operations_see_what_came_before_and_fail_alone(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step steps[] = {STEP(KV_STEP_CHECK, "a", .condition = KV_IF_ABSENT),
					STEP(KV_STEP_PUT, "a", ARGUMENT("x")),
					STEP(KV_STEP_ADD, "a", .first = 1),
					STEP(KV_STEP_APPEND, "a", ARGUMENT("y")),
					STEP(KV_STEP_DELETE, "b"),
					STEP(KV_STEP_GET, "a", .flags = KV_STEP_VALUE)};

	(void)state;
	assert_int_equal(bench_steps(&bench, steps, 6).status, KV_DONE);
	assert_int_equal(bench.results.time_ms, NOW);
	assert_int_equal(bench_next(&bench).status, KV_STEP_OK);
	assert_int_equal(bench_next(&bench).status, KV_STEP_NO_NUMBER);
	assert_int_equal(bench_next(&bench).number, 2);
	assert_int_equal(bench_next(&bench).status, KV_STEP_NOT_FOUND);
	assert_value(bench_next(&bench), "xy");
	bench_free(&bench);
}

/* Each condition is tried on an absent key, on the value "abc" and on the value "abd". */
static void each_condition_holds_when_it_should(void **state)
{
	const uint64_t digest = XXH3_64bits("abc", 3);
	const struct {
		struct kv_step step;
		bool absent, same, other;
	} cases[] = {
		{STEP(0, "k", .condition = KV_IF_ANY), true, true, true},
		{STEP(0, "k", .condition = KV_IF_ABSENT), true, false, false},
		{STEP(0, "k", .condition = KV_IF_PRESENT), false, true, true},
		{STEP(0, "k", .condition = KV_IF_REVISION, .revision = 0), true, false, false},
		{STEP(0, "k", .condition = KV_IF_REVISION, .revision = 2), false, true, false},
		{STEP(0, "k", .condition = KV_IF_UNCHANGED), true, false, false},
		{STEP(0, "k", .condition = KV_IF_UNCHANGED, .revision = 2), false, true, false},
		{STEP(0, "k", .condition = KV_IF_UNCHANGED, .revision = 2, .wanted_deadline = 1), false, false, false},
		{STEP(0, "k", .condition = KV_IF_UNCHANGED, .wanted_deadline = 1), false, false, false},
		{STEP(0, "k", .condition = KV_IF_EQUAL, WANTED("abc")), false, true, false},
		{STEP(0, "k", .condition = KV_IF_EQUAL, WANTED("ab")), false, false, false},
		{STEP(0, "k", .condition = KV_IF_EQUAL | KV_OR_ABSENT, WANTED("abc")), true, true, false},
		{STEP(0, "k", .condition = KV_IF_DIFFERENT, WANTED("abc")), true, false, true},
		{STEP(0, "k", .condition = KV_IF_BEGINS, WANTED("ab")), false, true, true},
		{STEP(0, "k", .condition = KV_IF_BEGINS, WANTED("abc")), false, true, false},
		{STEP(0, "k", .condition = KV_IF_BEGINS, WANTED("abcd")), false, false, false},
		{STEP(0, "k", .condition = KV_IF_DIGEST, .revision = digest), false, true, false},
		{STEP(0, "k", .condition = KV_IF_OTHER_DIGEST, .revision = digest), true, false, true},
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const bool holds[] = {cases[i].absent, cases[i].same, cases[i].other};

		for (unsigned k = 0; k < 3; k++) {
			struct bench bench = bench_new();
			struct kv_step step = cases[i].step;

			put(&bench, "other", "abc");
			if (k > 0)
				put(&bench, "k", "abc"); /* at revision 2 */
			if (k > 1)
				put(&bench, "k", "abd");
			step.operation = KV_STEP_DELETE;
			struct kv_result result = run(&bench, step);
			if (holds[k])
				assert_int_equal(result.status, k > 0 ? KV_STEP_OK : KV_STEP_NOT_FOUND);
			else
				assert_int_equal(result.status, KV_STEP_MISMATCH);
			assert_string_equal(get(&bench, "k"), k == 0 || holds[k] ? "" : k == 1 ? "abc" : "abd");
			bench_free(&bench);
		}
	}
}

static void put_returns_the_old_value_written_or_not(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	assert_value(run(&bench, STEP(KV_STEP_PUT, "k", .flags = KV_STEP_VALUE, ARGUMENT("one"))), NULL);
	assert_value(run(&bench, STEP(KV_STEP_PUT, "k", .flags = KV_STEP_VALUE, ARGUMENT("two"))), "one");
	struct kv_result result = run(&bench, STEP(KV_STEP_PUT, "k", .condition = KV_IF_ABSENT, .flags = KV_STEP_VALUE, ARGUMENT("three")));
	assert_int_equal(result.status, KV_STEP_MISMATCH);
	assert_value(result, "two");
	assert_int_equal(result.revision, 2);
	assert_value(run(&bench, STEP(KV_STEP_DELETE, "k", .flags = KV_STEP_VALUE)), "two");
	assert_string_equal(get(&bench, "k"), "");
	bench_free(&bench);
}

static void numbers_are_added(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = 5)).number, 5);
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = -7)).number, -2);
	assert_string_equal(get(&bench, "n"), "-2");
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = INT64_MIN)).status, KV_STEP_OVERFLOW);
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = INT64_MAX)).number, INT64_MAX - 2);
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = 3)).status, KV_STEP_OVERFLOW);
	assert_string_equal(get(&bench, "n"), "9223372036854775805");
	put(&bench, "n", "10 ");
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD, "n", .first = 1)).status, KV_STEP_NO_NUMBER);
	assert_value(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "d", ARGUMENT("10.50"))), "10.5");
	assert_value(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "d", ARGUMENT("0.1"))), "10.6");
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "d", ARGUMENT("x"))).status, KV_STEP_NO_NUMBER);
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "n", ARGUMENT("1"))).status, KV_STEP_NO_NUMBER);
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "d", ARGUMENT("1e20"))).status, KV_STEP_NO_NUMBER);
	put(&bench, "d", "99999999999999999999");
	assert_int_equal(run(&bench, STEP(KV_STEP_ADD_DECIMAL, "d", ARGUMENT("1"))).status, KV_STEP_OVERFLOW);
	assert_string_equal(get(&bench, "d"), "99999999999999999999");
	bench_free(&bench);
}

static void parts_of_values_are_written(void **state)
{
	struct bench bench = bench_new();
	struct kv_value value;

	(void)state;
	assert_int_equal(run(&bench, STEP(KV_STEP_APPEND, "k", ARGUMENT("Hello"))).number, 5);
	assert_int_equal(run(&bench, STEP(KV_STEP_APPEND, "k", ARGUMENT(" World"))).number, 11);
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "k", .first = 6, ARGUMENT("Redis"))).number, 11);
	assert_string_equal(get(&bench, "k"), "Hello Redis");
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "k", .first = 99)).number, 11);
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "none", .first = 0)).number, 0);
	assert_string_equal(get(&bench, "none"), "");
	assert_int_equal(run(&bench, STEP(KV_STEP_APPEND, "empty")).number, 0);
	assert_string_equal(get(&bench, "empty"), "-");
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "gap", .first = 3, ARGUMENT("x"))).number, 4);
	assert_true(kv_store_get(bench.store, (const uint8_t *)"gap", 3, &value));
	assert_memory_equal(value.data, "\0\0\0x", 4);
	assert_int_equal(run(&bench, STEP(KV_STEP_SIZE, "gap")).number, 4);
	assert_int_equal(run(&bench, STEP(KV_STEP_SIZE, "none")).status, KV_STEP_NOT_FOUND);
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "gap", .first = KV_VALUE_SIZE_MAX, ARGUMENT("x"))).status, KV_STEP_VALUE_SIZE);
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "gap", .first = INT64_MAX, ARGUMENT("x"))).status, KV_STEP_VALUE_SIZE);
	assert_int_equal(run(&bench, STEP(KV_STEP_OVERWRITE, "gap", .first = KV_VALUE_SIZE_MAX - 1, ARGUMENT("x"))).number,
			 KV_VALUE_SIZE_MAX);
	assert_int_equal(run(&bench, STEP(KV_STEP_APPEND, "gap", ARGUMENT("x"))).status, KV_STEP_VALUE_SIZE);
	bench_free(&bench);
}

static void parts_of_values_are_read_as_redis_does(void **state)
{
	static const struct {
		int64_t first, last;
		const char *part;
	} cases[] = {
		{0, 3, "This"},
		{-3, -1, "ing"},
		{0, -1, "This is a string"},
		{10, 100, "string"},
		{5, 3, ""},
		{20, 30, ""},
		{-100, 1, "Th"},
		{-1, -5, ""},
		{-100, -90, "T"},
		{15, 15, "g"},
		{16, 16, ""},
		{INT64_MIN, 0, "T"},
		{0, INT64_MAX, "This is a string"},
		{0, INT64_MIN, "T"},
	};
	struct bench bench = bench_new();

	(void)state;
	put(&bench, "k", "This is a string");
	put(&bench, "empty", "");
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		assert_value(run(&bench, STEP(KV_STEP_PART, "k", .first = cases[i].first, .last = cases[i].last)), cases[i].part);
	assert_value(run(&bench, STEP(KV_STEP_PART, "empty", .last = -1)), "");
	assert_int_equal(run(&bench, STEP(KV_STEP_PART, "none", .last = -1)).status, KV_STEP_NOT_FOUND);
	bench_free(&bench);
}

static void keys_are_copied_and_moved_with_their_deadline(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	put(&bench, "a", "1");
	put(&bench, "b", "2");
	(void)run(&bench, STEP(KV_STEP_EXPIRE, "a", .deadline = KV_DEADLINE_AFTER, .time = 50));
	assert_int_equal(run(&bench, STEP(KV_STEP_COPY, "b", .condition = KV_IF_ABSENT, ARGUMENT("a"))).status, KV_STEP_MISMATCH);
	assert_int_equal(run(&bench, STEP(KV_STEP_COPY, "b", .condition = KV_IF_ABSENT, ARGUMENT("none"))).status, KV_STEP_NOT_FOUND);
	assert_int_equal(run(&bench, STEP(KV_STEP_COPY, "b", ARGUMENT("a"))).status, KV_STEP_OK);
	assert_string_equal(get(&bench, "b"), "1");
	assert_int_equal(run(&bench, STEP(KV_STEP_GET, "b")).number, NOW + 50);
	struct kv_result moved = run(&bench, STEP(KV_STEP_MOVE, "c", ARGUMENT("a")));
	assert_int_equal(moved.revision, bench.index);
	assert_string_equal(get(&bench, "a"), "");
	assert_int_equal(run(&bench, STEP(KV_STEP_GET, "c")).number, NOW + 50);
	uint64_t hash = kv_store_hash(bench.store);
	assert_int_equal(run(&bench, STEP(KV_STEP_MOVE, "c", ARGUMENT("c"))).status, KV_STEP_OK);
	assert_true(kv_store_hash(bench.store) == hash);
	bench_free(&bench);
}

static void keys_with_a_prefix_are_removed_in_steps(void **state)
{
	struct bench bench = bench_new();
	char key[16];

	(void)state;
	for (unsigned i = 0; i < 1500; i++) {
		(void)snprintf(key, sizeof(key), "p%04u", i);
		put(&bench, key, "x");
	}
	put(&bench, "o", "x");
	put(&bench, "q", "x");
	const struct kv_step steps[] = {STEP(KV_STEP_CLEAR, "p", .first = 700), STEP(KV_STEP_CLEAR, "p", .first = 700)};
	assert_int_equal(bench_steps(&bench, steps, 2).status, KV_DONE);
	struct kv_result result = bench_next(&bench);
	assert_true(result.number == 700 && result.more);
	result = bench_next(&bench);
	assert_true(result.number == 300 && result.more); /* one log entry removes at most 1000 keys, and the first step has removed 700 */
	assert_string_equal(get(&bench, "p0999"), "");
	assert_string_equal(get(&bench, "p1000"), "x");
	result = run(&bench, STEP(KV_STEP_CLEAR, "p", .first = KV_REMOVED_KEYS_MAX));
	assert_true(result.number == 500 && !result.more);
	result = run(&bench, STEP(KV_STEP_CLEAR, "", .first = 2));
	assert_true(result.number == 2 && !result.more);
	bench_free(&bench);
}

static void limits_of_a_transaction_are_exact(void **state)
{
	struct bench bench = bench_new();
	const uint32_t size = KV_VALUE_SIZE_MAX;
	char key[8];

	(void)state;
	(void)run(&bench, STEP(KV_STEP_OVERWRITE, "big", .first = size - 1, ARGUMENT("x")));
	put(&bench, "rest", "x");
	const struct kv_step reads[] = {
		STEP(KV_STEP_GET, "big", .flags = KV_STEP_VALUE),
		STEP(KV_STEP_PART, "big", .last = 4095),
		STEP(KV_STEP_DELETE, "rest", .flags = KV_STEP_VALUE),
		STEP(KV_STEP_PART, "big", .first = 1, .last = 0),
	};
	assert_int_equal(bench_steps(&bench, reads, 4).status, KV_DONE);
	assert_int_equal(bench_next(&bench).value_size, size);
	assert_int_equal(bench_next(&bench).value_size, 4096);
	assert_int_equal(bench_next(&bench).status, KV_STEP_LIMIT);
	assert_string_equal(get(&bench, "rest"), "x");
	assert_int_equal(bench_next(&bench).status, KV_STEP_OK);

	struct kv_step copies[40];
	char keys[40][sizeof(key)];
	for (unsigned i = 0; i < 40; i++) {
		(void)snprintf(keys[i], sizeof(key), "c%u", i);
		copies[i] = STEP(KV_STEP_COPY, keys[i], ARGUMENT("big"));
	}
	assert_int_equal(bench_steps(&bench, copies, 40).status, KV_DONE);
	for (unsigned i = 0; i < 40; i++) /* each copy counts 2 MiB against the limit of 64 MiB */
		assert_int_equal(bench_next(&bench).status, i < 32 ? KV_STEP_OK : KV_STEP_LIMIT);
	bench_free(&bench);
}

static void a_read_changes_nothing_and_rejects_writes(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step steps[] = {STEP(KV_STEP_CHECK, "k", .condition = KV_IF_PRESENT),
					STEP(KV_STEP_GET, "k", .flags = KV_STEP_VALUE), STEP(KV_STEP_DELETE, "k")};
	size_t size, all;
	uint8_t *bytes = encode_steps(steps, 3, &all);
	struct kv_reply reply;

	(void)state;
	free(encode_steps(steps, 2, &size));
	put(&bench, "k", "v");
	reply = kv_store_read(bench.store, 5, bytes, size);
	assert_int_equal(reply.status, KV_DONE);
	assert_int_equal(reply.revision, 1);
	assert_true(kv_results_decode(reply.results, reply.results_size, &bench.results));
	assert_int_equal(bench.results.time_ms, 5);
	assert_value(bench_next(&bench), "v");
	assert_int_equal(kv_store_read(bench.store, 5, bytes, all).status, KV_BAD_COMMAND);
	assert_int_equal(kv_store_read(bench.store, 5, bytes, size - 1).status, KV_BAD_COMMAND);
	free(bytes);
	bench_free(&bench);
}

static struct kv_command transaction(const uint8_t *bytes, size_t size, uint64_t session, uint64_t sequence)
{
	return (struct kv_command){.operation = KV_TRANSACTION,
				   .value = bytes,
				   .value_size = (uint32_t)size,
				   .session = session,
				   .sequence = sequence,
				   .acknowledged = 1,
				   .nonce = 77};
}

/* A retried transaction returns its original results and is not executed again. */
static void a_repeated_transaction_takes_effect_once(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step steps[] = {STEP(KV_STEP_ADD, "n", .first = 1),
					STEP(KV_STEP_PUT, "k", .flags = KV_STEP_VALUE, ARGUMENT("new"))};
	const struct kv_step check = STEP(KV_STEP_CHECK, "n", .condition = KV_IF_ABSENT);
	size_t size, check_size;
	uint8_t *bytes = encode_steps(steps, 2, &size), *check_bytes = encode_steps(&check, 1, &check_size);

	(void)state;
	put(&bench, "k", "old");
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER, .nonce = 77});
	uint64_t session = bench.reply.revision;
	struct kv_command add = transaction(bytes, size, session, 1);
	struct kv_command fails = transaction(check_bytes, check_size, session, 2);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(bench_apply(&bench, &add).status, KV_DONE);
		assert_int_equal(bench.reply.revision, 3);
		assert_int_equal(bench_next(&bench).number, 1);
		assert_value(bench_next(&bench), "old");
		assert_int_equal(bench_apply(&bench, &fails).status, KV_CHECK_FAILED);
		assert_int_equal(bench.reply.revision, 4);
		assert_int_equal(bench_next(&bench).revision, 3);
	}
	assert_string_equal(get(&bench, "n"), "1");
	kv_store_check(bench.store);
	add.sequence = 3;
	add.acknowledged = 3;
	assert_int_equal(bench_apply(&bench, &add).status, KV_DONE);
	assert_int_equal(bench_next(&bench).number, 2);
	add.sequence = 2;
	assert_int_equal(bench_apply(&bench, &add).status, KV_ALREADY_ACKNOWLEDGED);
	free(bytes);
	free(check_bytes);
	bench_free(&bench);
}

static void the_oldest_results_are_evicted(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step read = STEP(KV_STEP_GET, "big", .flags = KV_STEP_VALUE);
	size_t size;
	uint8_t *bytes = encode_steps(&read, 1, &size);

	(void)state;
	(void)run(&bench, STEP(KV_STEP_OVERWRITE, "big", .first = KV_VALUE_SIZE_MAX - 1, ARGUMENT("x")));
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER, .nonce = 77});
	uint64_t session = bench.reply.revision;
	for (unsigned i = 1; i <= 70; i++) {
		struct kv_command command = transaction(bytes, size, session, i);

		assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
	}
	assert_true(kv_store_memory(bench.store) < 70u * KV_VALUE_SIZE_MAX);
	for (unsigned i = 1; i <= 70; i++) { /* only 63 results of slightly over 1 MiB fit in 64 MiB */
		struct kv_command command = transaction(bytes, size, session, i);

		assert_int_equal(bench_apply(&bench, &command).status, i <= 7 ? KV_RESULTS_GONE : KV_DONE);
		assert_int_equal(bench.reply.revision, session + i);
	}
	kv_store_check(bench.store);
	struct kv_command last = transaction(bytes, size, session, 71);
	last.acknowledged = 71;
	assert_int_equal(bench_apply(&bench, &last).status, KV_DONE);
	assert_true(kv_store_memory(bench.store) < 3u * KV_VALUE_SIZE_MAX);
	free(bytes);
	bench_free(&bench);
}

/* Writing a key again after moving it away counts as growth, so a full store rejects the transaction. */
static void a_key_that_is_moved_and_written_again_adds_to_the_store(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step steps[] = {STEP(KV_STEP_PUT, "a", ARGUMENT("new")), STEP(KV_STEP_MOVE, "b", ARGUMENT("a")),
					STEP(KV_STEP_PUT, "a", ARGUMENT("new"))};
	struct kv_command command = {.operation = KV_TRANSACTION};

	(void)state;
	put(&bench, "a", "old");
	for (unsigned n = 1; n <= 3; n++) {
		size_t size;
		uint8_t *bytes = encode_steps(steps, n, &size);

		command.value = bytes;
		command.value_size = (uint32_t)size;
		assert_int_equal(kv_command_growth(bench.store, &command, NULL).enlarges, n == 3);
		free(bytes);
	}
	bench_free(&bench);
}

static void the_size_of_a_reply_is_known_in_advance(void **state)
{
	struct bench bench = bench_new();
	const struct kv_step get = STEP(KV_STEP_GET, "a", .flags = KV_STEP_VALUE);
	const struct {
		struct kv_step step;
		uint64_t size;
	} cases[] = {
		{STEP(KV_STEP_GET, "a"), 0},
		{get, 10},
		{STEP(KV_STEP_GET, "none", .flags = KV_STEP_VALUE), 0},
		{STEP(KV_STEP_DELETE, "a", .flags = KV_STEP_VALUE), 10},
		{STEP(KV_STEP_PUT, "a", ARGUMENT("new")), 0},
		{STEP(KV_STEP_PART, "a", .first = 2, .last = 4), 3},
		{STEP(KV_STEP_PART, "a", .first = 2, .last = 400), 10},
		{STEP(KV_STEP_PART, "a", .first = -3, .last = -1), 3},
		{STEP(KV_STEP_PART, "a", .first = 4, .last = 2), 0},
		{STEP(KV_STEP_PART, "a", .first = INT64_MIN, .last = INT64_MAX), 10},
	};

	(void)state;
	put(&bench, "a", "0123456789");
	for (size_t k = 0; k < sizeof(cases) / sizeof(cases[0]); k++) {
		const struct kv_step steps[] = {cases[k].step, get};
		size_t size;
		uint8_t *bytes = encode_steps(steps, 2, &size);
		struct kv_command command = {.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size};

		assert_int_equal(kv_command_traffic(bench.store, &command).returned, cases[k].size + 10);
		command.operation = KV_PUT;
		assert_int_equal(kv_command_traffic(bench.store, &command).returned, 0);
		free(bytes);
	}
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_size_of_a_reply_is_known_in_advance),
		cmocka_unit_test(a_key_that_is_moved_and_written_again_adds_to_the_store),
		cmocka_unit_test(checks_end_a_transaction_before_it_writes),
		cmocka_unit_test(operations_see_what_came_before_and_fail_alone),
		cmocka_unit_test(each_condition_holds_when_it_should),
		cmocka_unit_test(put_returns_the_old_value_written_or_not),
		cmocka_unit_test(numbers_are_added),
		cmocka_unit_test(parts_of_values_are_written),
		cmocka_unit_test(parts_of_values_are_read_as_redis_does),
		cmocka_unit_test(keys_are_copied_and_moved_with_their_deadline),
		cmocka_unit_test(keys_with_a_prefix_are_removed_in_steps),
		cmocka_unit_test(limits_of_a_transaction_are_exact),
		cmocka_unit_test(a_read_changes_nothing_and_rejects_writes),
		cmocka_unit_test(a_repeated_transaction_takes_effect_once),
		cmocka_unit_test(the_oldest_results_are_evicted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
