/* Tests the rules of feature level 10 for overdue keys and size limits. The expected outcomes come from entries of level 9. */
#include "tests/unit/kv/store/client_leases.h"

#include "kv/format/key_list.h"
#include "kv/store/state.h"
#include "tests/unit/kv/store/random_steps.h"

#define LEFT_OVER 4096U /* what the random transactions leave of a size limit for their random operations */
#define RANDOM_STEPS_MAX 5U
#define N_LARGEST (KV_TOUCHED_SIZE_MAX / KV_VALUE_SIZE_MAX) /* This many of the largest values reach the limit of an entry. */
#define N_TOO_MANY (N_LARGEST + 2)

static const char *const keys[] = {"a", "b", "c", "d"};
#define N_KEYS (sizeof keys / sizeof *keys)

static struct kv_reply apply(struct bench *bench, const struct kv_step *steps, unsigned n, bool is_strict)
{
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);
	const struct kv_command command = {
		.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size, .keeps_lock_ttl = true, .is_strict = is_strict};

	(void)bench_apply(bench, &command);
	free(bytes);
	return bench->reply;
}

/* A `ttl_ms` of 0 sets no TTL. */
static void put_sized(struct bench *bench, const char *key, uint32_t size, uint64_t ttl_ms)
{
	static const uint8_t value[KV_VALUE_SIZE_MAX] = "7";

	succeed(bench, STEP(KV_STEP_PUT, key, .argument = value, .argument_size = size,
			    .deadline = ttl_ms > 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_NONE, .time = ttl_ms));
}

static unsigned count_results(const struct bench *bench, uint8_t status)
{
	struct kv_results results = bench->results;
	struct kv_result result;
	unsigned n = 0;

	while (kv_results_next(&results, &result))
		n += result.status == status;
	return n;
}

static void assert_same_outcome(const struct bench *a, const struct bench *b)
{
	assert_int_equal(a->reply.status, b->reply.status);
	assert_int_equal(a->reply.results_size, b->reply.results_size);
	assert_true(memcmp(a->reply.results, b->reply.results, a->reply.results_size) == 0);
}

/* Stores N_TOO_MANY of the largest values, and returns a step with this operation for each of them. */
static struct kv_step *put_too_many(struct bench *bench, uint64_t ttl_ms, uint8_t operation)
{
	static char names[N_TOO_MANY][4];
	static struct kv_step steps[N_TOO_MANY];

	for (unsigned k = 0; k < N_TOO_MANY; k++) {
		(void)snprintf(names[k], sizeof names[k], "%u", k);
		put_sized(bench, names[k], KV_VALUE_SIZE_MAX, ttl_ms);
		steps[k] = STEP(operation, names[k]);
	}
	return steps;
}

/* Overdue keys ----------------------------------------------------------------------------------------------- */

/* The steps come from the tables of operations and conditions, so a new row is covered too. */
static void no_step_tells_an_overdue_key_from_a_removed_one(void **state)
{
	struct step_source source = {.state = 10, .keys = keys, .n_keys = N_KEYS, .size_max = 8};

	(void)state;
	for (unsigned round = 0; round < 10000; round++) {
		const struct kv_step step = draw_step(&source);
		if (kv_step_type(step.operation)->target == KV_TARGET_PREFIX)
			continue;
		struct bench late = bench_new(), punctual = bench_new();
		for (unsigned k = 0; k < N_KEYS; k++) {
			uint64_t ttl_ms = draw(&source, 4);
			put_sized(&late, keys[k], 1, ttl_ms);
			put_sized(&punctual, keys[k], 1, ttl_ms);
		}
		late.time_ms = punctual.time_ms = NOW + 2;
		expire(&punctual);
		late.index = punctual.index;
		(void)apply(&late, &step, 1, true);
		(void)apply(&punctual, &step, 1, false);
		assert_same_outcome(&late, &punctual);
		expire(&late);
		assert_int_equal(kv_store_hash(late.store), kv_store_hash(punctual.store));
		assert_int_equal(late.store->expired, punctual.store->expired);
		bench_free(&late);
		bench_free(&punctual);
	}
}

static bool append_event(void *arg, const struct kv_event *event)
{
	char *text = arg;

	assert_int_equal(event->key[0], 'k');
	assert_true(event->kind != KV_EVENT_PUT || (event->value_size == 3 && memcmp(event->value, "new", 3) == 0));
	text[strlen(text)] = " PDE"[event->kind];
	return true;
}

static void plain_commands_expire_their_key_once(void **state)
{
	static const struct {
		const char *events; /* Each letter stands for a put, a delete or an expiry. */
		uint8_t operation, expected, level, status;
	} cases[] = {
		{"EP", KV_PUT, 0, 10, KV_OK},	       {"EP", KV_CAS, 0, 10, KV_OK}, {"E", KV_CAS, 1, 10, KV_CAS_MISMATCH},
		{"E", KV_DELETE, 0, 10, KV_NOT_FOUND}, {"P", KV_PUT, 0, 9, KV_OK},   {"P", KV_CAS, 1, 9, KV_OK},
		{"D", KV_DELETE, 0, 9, KV_OK},
	};

	(void)state;
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct bench bench = bench_new();
		const struct kv_command command = {.operation = cases[k].operation,
						   .expected = cases[k].expected,
						   .key = (const uint8_t *)"k",
						   .key_size = 1,
						   .value = (const uint8_t *)"new",
						   .value_size = cases[k].operation == KV_DELETE ? 0 : 3};
		struct kv_changes_reader reader;
		uint8_t entry[64];
		char events[4] = "";

		put_sized(&bench, "k", 1, 10);
		kv_command_encode(&command, entry);
		kv_command_mark(entry, cases[k].level, k % 2 == 0);
		assert_int_equal(kv_store_apply(bench.store, 2, NOW + 10, entry, kv_command_size(&command)).status, cases[k].status);
		kv_changes_read(bench.store, 1, &reader);
		assert_true(kv_changes_visit(&reader, 2, entry, kv_command_size(&command), append_event, events));
		assert_string_equal(events, cases[k].events);
		bench_free(&bench);
	}
}

static uint8_t expire_keys(struct bench *bench, const void *list, size_t size)
{
	return bench_apply(bench, &(struct kv_command){.operation = KV_EXPIRE_KEYS, .value = list, .value_size = (uint32_t)size}).status;
}

static void a_removal_takes_only_its_overdue_keys(void **state)
{
	static uint8_t longest[KV_STEPS_MAX + 1][KV_KEY_LIST_ITEM_SIZE(1)];
	struct bench bench = bench_new();

	(void)state;
	put_sized(&bench, "older", 1, 1);
	put_sized(&bench, "x", 1, 10);
	put_sized(&bench, "y", 1, 11);
	for (unsigned k = 0; k <= KV_STEPS_MAX; k++)
		kv_key_list_encode((const uint8_t *)"xyz" + (k % 3), 1, longest[k]);
	bench.time_ms += 10;
	assert_int_equal(expire_keys(&bench, longest, sizeof longest), KV_BAD_COMMAND);
	for (size_t size = 0; size < sizeof longest[0]; size++)
		assert_int_equal(expire_keys(&bench, longest, size), KV_BAD_COMMAND);
	assert_int_equal(expire_keys(&bench, "\0\0", 2), KV_BAD_COMMAND);
	assert_int_equal(expire_keys(&bench, longest, sizeof longest - sizeof longest[0]), KV_OK);
	assert_string_equal(get(&bench, "x"), "");
	assert_int_equal(bench.store->keys, 2);
	assert_false(kv_clients_may_send(KV_EXPIRE_KEYS));
	bench_free(&bench);
}

static void too_many_overdue_bytes_fail_a_transaction_until_they_are_gone(void **state)
{
	(void)state;
	for (unsigned is_atomic = 0; is_atomic <= 1; is_atomic++) {
		struct bench bench = bench_new();
		struct kv_step *persists = put_too_many(&bench, 1, KV_STEP_EXPIRE);

		persists[0].flags = is_atomic ? KV_STEP_ATOMIC : 0;
		bench.time_ms++;
		assert_int_equal(apply(&bench, persists, N_TOO_MANY, true).status, is_atomic ? KV_CHECK_FAILED : KV_DONE);
		assert_int_equal(count_results(&bench, KV_STEP_LIMIT), is_atomic ? 1 : N_TOO_MANY);
		assert_int_equal(bench.store->keys, N_TOO_MANY - N_LARGEST);
		assert_int_equal(apply(&bench, persists, N_TOO_MANY, true).status, KV_DONE);
		assert_int_equal(count_results(&bench, KV_STEP_NOT_FOUND), N_TOO_MANY);
		bench_free(&bench);
	}
}

/* Size limits ------------------------------------------------------------------------------------------------ */

static void only_plain_deletes_take_effect_in_part(void **state)
{
	struct bench bench = bench_new();
	struct kv_step *deletes = put_too_many(&bench, 0, KV_STEP_DELETE);

	(void)state;
	restart(&bench); /* A loaded store must also know its largest value. */
	deletes[1].condition = KV_IF_PRESENT;
	(void)apply(&bench, deletes, N_TOO_MANY, true);
	assert_int_equal(bench.store->keys, N_TOO_MANY);
	deletes[1].condition = KV_IF_ANY;
	(void)apply(&bench, deletes, N_TOO_MANY, true);
	assert_int_equal(bench.store->keys, N_TOO_MANY - N_LARGEST);
	(void)apply(&bench, deletes, N_TOO_MANY, true);
	assert_int_equal(bench.store->keys, 0);
	bench_free(&bench);
}

/* Each transaction writes, and nearly uses up one of the size limits before its random operations. */
static unsigned draw_near_limit(struct step_source *source, struct kv_step *ret_steps)
{
	unsigned n = 0, kind = draw(source, 16);

	ret_steps[n++] = STEP(KV_STEP_ADD, "~count", .first = 1);
	if (kind == 0)
		ret_steps[n++] = STEP(KV_STEP_COPY, keys[0], ARGUMENT("~largest"));
	else if (kind < 8)
		ret_steps[n++] = STEP(KV_STEP_GET, "~largest", .flags = KV_STEP_VALUE);
	for (unsigned k = 0; kind >= 12 && k < N_LARGEST; k++)
		ret_steps[n++] = STEP(KV_STEP_EXPIRE, k > 0 ? "~largest" : "~large");
	for (unsigned end = n + 1 + draw(source, RANDOM_STEPS_MAX); n < end;) {
		ret_steps[n] = draw_step(source);
		n += ret_steps[n].key_size > 0; /* A CLEAR of all keys would remove the large values. */
	}
	return n;
}

static void random_transactions_write_nothing_exactly_if_they_exceed_a_limit(void **state)
{
	struct step_source source = {.state = 11, .keys = keys, .n_keys = N_KEYS, .size_max = LEFT_OVER};
	struct bench benches[] = {bench_new(), bench_new()}, *strict = &benches[0], *old = &benches[1];
	struct kv_step steps[1 + N_LARGEST + RANDOM_STEPS_MAX];
	unsigned n_exceeded = 0, n_rounds = 4000;

	(void)state;
	for (unsigned k = 0; k < 2; k++) {
		put_sized(&benches[k], "~largest", KV_VALUE_SIZE_MAX, 0);
		put_sized(&benches[k], "~large", KV_VALUE_SIZE_MAX - LEFT_OVER, 0);
		benches[k].store->extended = true; /* Any transaction of level 7 sets this, even one that fails. */
	}
	for (unsigned round = 0; round < n_rounds; round++) {
		unsigned n = draw_near_limit(&source, steps);
		uint64_t hash = kv_store_hash(strict->store);

		old->index++; /* This leaves an index for a failed attempt of the other store. */
		(void)apply(old, steps, n, false);
		bool exceeds = count_results(old, KV_STEP_LIMIT) + count_results(old, KV_STEP_VALUE_SIZE) > 0;
		if (exceeds) {
			assert_int_equal(apply(strict, steps, n, true).status, KV_DONE);
			assert_int_equal(count_results(strict, KV_STEP_LIMIT), n);
			assert_int_equal(kv_store_hash(strict->store), hash);
			n_exceeded++;
		}
		strict->index = old->index - 1;
		(void)apply(strict, steps, n, !exceeds);
		assert_same_outcome(strict, old);
		assert_int_equal(kv_store_hash(strict->store), kv_store_hash(old->store));
	}
	assert_in_range(n_exceeded, n_rounds / 20, n_rounds / 2);
	bench_free(strict);
	bench_free(old);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_step_tells_an_overdue_key_from_a_removed_one),
		cmocka_unit_test(plain_commands_expire_their_key_once),
		cmocka_unit_test(a_removal_takes_only_its_overdue_keys),
		cmocka_unit_test(too_many_overdue_bytes_fail_a_transaction_until_they_are_gone),
		cmocka_unit_test(only_plain_deletes_take_effect_in_part),
		cmocka_unit_test(random_transactions_write_nothing_exactly_if_they_exceed_a_limit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
