/* Tests transactions with KV_STEP_ATOMIC. The expected outcome comes from running the same transaction without the flag. */
#include "tests/unit/kv/store/client_leases.h"

#include "kv/format/operations.h"
#include "kv/store/executor/forecast.h"
#include "tests/unit/kv/store/random_steps.h"

#define PUT(key, value) STEP(KV_STEP_PUT, key, ARGUMENT(value))
#define GET(key) STEP(KV_STEP_GET, key, .flags = KV_STEP_VALUE)
#define CLEAR(prefix) STEP(KV_STEP_CLEAR, prefix, .first = KV_REMOVED_KEYS_MAX)
#define EXPIRE(key) STEP(KV_STEP_EXPIRE, key, .deadline = KV_DEADLINE_AFTER, .time = 1000)
#define ATTACH(key, lease) STEP(KV_STEP_SET, key, ARGUMENT("1"), ANCHOR(lease), .attributes.attachment = KV_ATTACH_DELETE)
#define STEPS(...) (const struct kv_step[]){__VA_ARGS__}, sizeof(const struct kv_step[]){__VA_ARGS__} / sizeof(struct kv_step)

#define NONE (-1)
#define LEFT_OVER 4096U /* what the random transactions leave of a size limit for their random operations */
#define RANDOM_STEPS_MAX 6U
#define PADDING_STEPS (KV_TOUCHED_SIZE_MAX / KV_VALUE_SIZE_MAX)

static struct kv_reply apply(struct bench *bench, const struct kv_step *steps, unsigned n, bool is_atomic)
{
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);

	kv_steps_set_atomic(bytes, is_atomic);
	(void)bench_apply(bench, &(struct kv_command){.operation = KV_TRANSACTION,
						      .value = bytes,
						      .value_size = (uint32_t)size,
						      .is_marked = true,
						      .keeps_lock_ttl = true});
	free(bytes);
	return bench->reply;
}

static bool is_forecast(struct bench *bench, const struct kv_step *steps, unsigned n)
{
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);
	bool completes = kv_operations_surely_complete(bench->store, (struct kv_steps){.cursor = bytes, .size = size}, 0);

	free(bytes);
	return completes;
}

/* Returns the index of the step that has failed, or NONE. A transaction that fails must leave no trace. */
static int64_t run_atomic(struct bench *bench, const struct kv_step *steps, unsigned n)
{
	(void)bench_apply(bench, &(struct kv_command){.operation = KV_NOTHING}); /* This advances the time of leases. */
	bench->store->extended = true; /* Any transaction of level 7 sets this, even one that fails. */
	uint64_t hash = kv_store_hash(bench->store), memory = kv_store_memory(bench->store);

	if (apply(bench, steps, n, true).status == KV_DONE)
		return NONE;
	assert_int_equal(bench->reply.status, KV_CHECK_FAILED);
	assert_int_equal(bench->reply.results_size, KV_RESULTS_HEADER_SIZE + KV_RESULT_HEADER_SIZE);
	assert_int_equal(kv_store_hash(bench->store), hash);
	assert_int_equal(kv_store_memory(bench->store), memory);
	struct kv_result result = bench_next(bench);
	assert_int_not_equal(result.status, KV_STEP_OK);
	return result.number;
}

static void put_sized(struct bench *bench, const char *key, uint32_t size)
{
	static const uint8_t zeros[KV_VALUE_SIZE_MAX];
	struct kv_value value;

	if (!kv_store_get(bench->store, (const uint8_t *)key, strlen(key), &value))
		succeed(bench, STEP(KV_STEP_PUT, key, .argument = zeros, .argument_size = size));
}

static void a_ttl_for_a_leased_key_fails_the_whole_transaction(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	assert_int_equal(run_atomic(&bench, STEPS(GRANT("l", 0, 0), ATTACH("job", "l"))), NONE);
	const struct kv_step check = STEP(KV_STEP_CHECK, "job", .condition = KV_IF_PRESENT);
	assert_int_equal(run_atomic(&bench, STEPS(check, PUT("from", "90"), EXPIRE("job"), PUT("to", "110"))), 2);
	assert_int_equal(run_atomic(&bench, STEPS(ATTACH("new", "l"), EXPIRE("new"))), 1);
	assert_int_equal(run_atomic(&bench, STEPS(GRANT("m", 100, 100), STEP(KV_STEP_REVOKE, "l"), EXPIRE("m"))), 2);
	assert_int_equal(apply(&bench, STEPS(PUT("from", "90"), EXPIRE("job")), false).status, KV_DONE);
	assert_string_equal(get(&bench, "from"), "90");
	bench_free(&bench);
}

static void earlier_operations_can_free_a_key_for_a_ttl(void **state)
{
	const struct kv_step frees[] = {PUT("job", "2"), STEP(KV_STEP_DELETE, "job"), CLEAR("j"), STEP(KV_STEP_REVOKE, "l")};

	(void)state;
	for (size_t k = 0; k < sizeof frees / sizeof *frees; k++) {
		struct bench bench = bench_new();

		assert_int_equal(run_atomic(&bench, STEPS(GRANT("l", 0, 0), ATTACH("job", "l"))), NONE);
		assert_int_equal(run_atomic(&bench, STEPS(frees[k], EXPIRE("job"), PUT("done", "1"))), NONE);
		assert_string_equal(get(&bench, "done"), "1");
		bench_free(&bench);
	}
}

static void a_clear_must_be_complete_but_a_revoke_need_not(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("l", 0, 0));
	for (unsigned k = 0; k < KV_REMOVED_KEYS_MAX; k++) {
		succeed(&bench, ATTACH(numbered("leased/", k), "l"));
		put(&bench, numbered("a/", k), "1");
	}
	put(&bench, "b/1", "1");
	assert_int_equal(run_atomic(&bench, STEPS(CLEAR("a/"), CLEAR("b/"))), 1);
	assert_int_equal(run_atomic(&bench, STEPS(PUT("a/new", "1"), CLEAR("a/"))), 1);
	assert_int_equal(run_atomic(&bench, STEPS(STEP(KV_STEP_REVOKE, "l"), CLEAR("b/"))), 1);
	assert_int_equal(run_atomic(&bench, STEPS(STEP(KV_STEP_DELETE, "b/1"), CLEAR("a/"), CLEAR("b/"), STEP(KV_STEP_REVOKE, "l"))), NONE);
	assert_string_equal(get(&bench, "l"), "");
	assert_string_equal(get(&bench, numbered("leased/", 0)), "1");
	bench_free(&bench);
}

static void the_size_limits_follow_earlier_operations(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	put_sized(&bench, "big", KV_VALUE_SIZE_MAX);
	assert_int_equal(run_atomic(&bench, STEPS(PUT("a", "1"), GET("big"), GET("big"))), 2);
	put_sized(&bench, "rest", KV_RETURNED_SIZE_MAX - KV_VALUE_SIZE_MAX);
	assert_int_equal(run_atomic(&bench, STEPS(GET("big"), GET("rest"))), NONE);
	assert_int_equal(run_atomic(&bench, STEPS(GET("big"), STEP(KV_STEP_INSPECT, "rest", .flags = KV_STEP_VALUE))), 1);
	assert_int_equal(run_atomic(&bench, STEPS(GET("big"), PUT("big", "small"), GET("big"))), NONE);
	for (unsigned k = 0; k <= KV_REMOVED_SIZE_MAX / KV_VALUE_SIZE_MAX; k++)
		put_sized(&bench, numbered("large/", k), KV_VALUE_SIZE_MAX);
	assert_int_equal(run_atomic(&bench, STEPS(CLEAR("large/"))), 0);
	bench_free(&bench);
}

static void the_usual_transactions_need_no_trial(void **state)
{
	static struct kv_step many[KV_STEPS_MAX];
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("l", 0, 0));
	put(&bench, "a", "1");
	assert_true(is_forecast(&bench, STEPS(PUT("a", "2"), STEP(KV_STEP_DELETE, "b"), GET("a"))));
	assert_true(is_forecast(&bench, STEPS(GET("a"), GET("b"), EXPIRE("a"))));
	assert_true(is_forecast(&bench, STEPS(STEP(KV_STEP_RENEW, "l"), ATTACH("a", "l"), ATTACH("b", "l"))));
	assert_true(is_forecast(&bench, STEPS(GRANT("m", 100, 0), ATTACH("a", "m"))));
	assert_true(is_forecast(&bench, STEPS(STEP(KV_STEP_DELETE, "a"), STEP(KV_STEP_REVOKE, "l"))));
	assert_true(is_forecast(&bench, STEPS(CLEAR("a"), PUT("a", "2"))));
	for (unsigned k = 0; k < KV_STEPS_MAX; k++)
		many[k] = PUT("a", "a value of a usual size");
	assert_true(is_forecast(&bench, many, KV_STEPS_MAX));
	bench_free(&bench);
}

/* Random transactions ---------------------------------------------------------------------------------------- */

static bool is_of_line_protocol(const struct kv_step *step)
{
	enum kv_effect effect = kv_step_type(step->operation)->effect;
	bool computes = effect != KV_EFFECT_READ && effect != KV_EFFECT_NO_GROWTH && effect != KV_EFFECT_STORE && effect != KV_EFFECT_TTL;

	return !computes && step->condition == KV_IF_ANY && (step->flags & KV_STEP_LEASE) == 0;
}

/* Some transactions begin with operations that nearly use up a size limit, and that are cheap because they change nothing. */
static unsigned draw_transaction(struct step_source *source, struct kv_step *ret_steps)
{
	unsigned n = 0, kind = draw(source, 16);

	if (kind == 0)
		ret_steps[n++] = GET("~largest");
	for (; kind <= 4 && kind > 0 && n < PADDING_STEPS; n++)
		ret_steps[n] = STEP(KV_STEP_EXPIRE, n > 0 ? "~largest" : "~large");
	for (unsigned end = n + 1 + draw(source, RANDOM_STEPS_MAX); n < end;) {
		ret_steps[n] = draw_step(source);
		if (ret_steps[n].operation == KV_STEP_CLEAR)
			ret_steps[n].first = 1 + draw(source, 4);
		bool clears_padding = ret_steps[n].key_size == 0;
		if (!clears_padding && (is_of_line_protocol(&ret_steps[n]) || draw(source, 16) == 0))
			n++;
	}
	return n;
}

/* Returns the index of the first operation that the last transaction has skipped or cut short, or NONE. */
static int64_t find_incomplete(struct bench *bench, const struct kv_step *steps, unsigned n)
{
	for (unsigned k = 0; k < n; k++) {
		struct kv_result result = bench_next(bench);
		uint8_t operation = steps[k].operation;
		bool accepts_missing_key = operation != KV_STEP_PUT && operation != KV_STEP_COPY && operation != KV_STEP_MOVE;

		if (result.status == KV_STEP_NOT_FOUND && accepts_missing_key)
			continue;
		if (result.status != KV_STEP_OK || (result.more && operation == KV_STEP_CLEAR))
			return k;
	}
	return NONE;
}

/* Returns true if the transaction has failed. Both stores have the same state before and after. */
static bool compare_transaction(struct bench *atomic, struct bench *plain, const struct kv_step *steps, unsigned n)
{
	int64_t failed = run_atomic(atomic, steps, n);

	while (plain->index < atomic->index - (failed == NONE ? 1 : 0))
		(void)bench_apply(plain, &(struct kv_command){.operation = KV_NOTHING});
	assert_int_equal(apply(plain, steps, n, false).status, KV_DONE);
	assert_int_equal(find_incomplete(plain, steps, n), failed);
	if (failed != NONE)
		(void)apply(atomic, steps, n, false);
	assert_int_equal(atomic->reply.results_size, plain->reply.results_size);
	assert_true(memcmp(atomic->reply.results, plain->reply.results, plain->reply.results_size) == 0);
	assert_int_equal(kv_store_hash(atomic->store), kv_store_hash(plain->store));
	return failed != NONE;
}

static void prepare_round(struct bench *bench, unsigned round)
{
	bench->store->extended = true; /* Any transaction of level 7 sets this, even one that fails. */
	bench->time_ms += 20;
	put_sized(bench, "~largest", KV_VALUE_SIZE_MAX);
	put_sized(bench, "~large", KV_VALUE_SIZE_MAX - LEFT_OVER);
	if (round % 4 == 0)
		expire(bench);
	if (round % 3 == 0)
		(void)apply(bench, STEPS(STEP(KV_STEP_DELETE, "l"), GRANT("l", 300, 100), ATTACH("ab", "l")), false);
}

static void random_transactions_fail_exactly_if_they_were_partial(void **state)
{
	static const char *const keys[] = {"a", "ab", "b", "l", "l", "m"};
	struct step_source source = {.state = 9, .keys = keys, .n_keys = sizeof keys / sizeof *keys, .size_max = LEFT_OVER};
	struct bench atomic = bench_new(), plain = bench_new();
	struct kv_step steps[PADDING_STEPS + RANDOM_STEPS_MAX];
	unsigned n_failed = 0, n_forecast = 0, n_rounds = 20000;

	(void)state;
	for (unsigned round = 0; round < n_rounds; round++) {
		unsigned n = draw_transaction(&source, steps);

		prepare_round(&atomic, round);
		prepare_round(&plain, round);
		n_forecast += is_forecast(&atomic, steps, n);
		n_failed += compare_transaction(&atomic, &plain, steps, n);
	}
	unsigned n_tried_and_done = n_rounds - n_failed - n_forecast;
	assert_true(n_failed > n_rounds / 20 && n_forecast > n_rounds / 20 && n_tried_and_done > n_rounds / 20);
	bench_free(&atomic);
	bench_free(&plain);
}

/* Formats ---------------------------------------------------------------------------------------------------- */

static void the_flag_is_valid_only_on_the_first_step_of_a_write(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	assert_int_equal(apply(&bench, STEPS(PUT("a", "1"), STEP(KV_STEP_DELETE, "b", .flags = KV_STEP_ATOMIC)), true).status,
			 KV_BAD_COMMAND);
	assert_int_equal(read_step(&bench, STEP(KV_STEP_GET, "a", .flags = KV_STEP_ATOMIC)).status, KV_BAD_COMMAND);
	bench_free(&bench);
}

static void the_flag_is_logged_from_level_9_on(void **state)
{
	const uint8_t fingerprint[KV_FINGERPRINT_SIZE] = {1};
	uint8_t request[128], entry[128];
	struct kv_command decoded, logged;
	size_t size;
	uint8_t *steps = encode_steps(STEPS(STEP(KV_STEP_DELETE, "a", .flags = KV_STEP_ATOMIC)), &size);
	const struct kv_command command = {.operation = KV_TRANSACTION, .value = steps, .value_size = (uint32_t)size};

	(void)state;
	kv_command_encode(&command, request);
	assert_int_equal(kv_command_decode(request, kv_command_size(&command), &decoded), KV_DECODE_OK);
	assert_false(kv_command_has_leaders_mark(&decoded));
	for (unsigned level = RAFT_LEVEL_ATOMIC; level <= RAFT_LEVEL_ATOMIC + 1; level++)
		for (unsigned stalls = 0; stalls <= 1; stalls++) {
			size = kv_command_make_entry(&decoded, request, fingerprint, entry);
			kv_command_mark(entry, level, stalls);
			assert_int_equal(kv_command_decode(entry, size, &logged), KV_DECODE_OK);
			assert_true(kv_command_level(&logged) <= level);
			assert_true(logged.is_atomic);
			assert_true(logged.is_stalled == (stalls != 0));
			assert_true(kv_command_has_leaders_mark(&logged) == (logged.is_stalled || level >= KV_COMMAND_LEVEL_STRICT));
		}
	request[0] = KV_COMMAND_LEVEL_MARK; /* A log of an older level cannot have the flag. */
	assert_int_equal(kv_command_decode(request, kv_command_size(&command), &decoded), KV_DECODE_FORMAT);
	free(steps);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_ttl_for_a_leased_key_fails_the_whole_transaction),
		cmocka_unit_test(earlier_operations_can_free_a_key_for_a_ttl),
		cmocka_unit_test(a_clear_must_be_complete_but_a_revoke_need_not),
		cmocka_unit_test(the_size_limits_follow_earlier_operations),
		cmocka_unit_test(the_usual_transactions_need_no_trial),
		cmocka_unit_test(random_transactions_fail_exactly_if_they_were_partial),
		cmocka_unit_test(the_flag_is_valid_only_on_the_first_step_of_a_write),
		cmocka_unit_test(the_flag_is_logged_from_level_9_on),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
