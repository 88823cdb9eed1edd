/*
 * Tests the estimate of how much a command enlarges the store (kv/store/growth.h), and the leader's size limit (daemon/admission.h).
 * Estimates for random writes are compared with their real growth.
 */
#include "daemon/admission.c"

#include "kv/store/node.h"
#include "kv/store/range.h"
#include "tests/unit/kv_steps.h"

#define MIB (UINT64_C(1) << 20)
#define IN_FLIGHT_MAX 64U
#define STEPS_MAX 5U
/* Extra memory allowed for one node split in the key tree and one in the deadline index, because the estimate kv_amount.memory leaves
 * out single splits. */
#define TWO_NODES (2 * (sizeof(struct kv_node) + 16))

static uint64_t random_state = 1;

static unsigned pick(unsigned below)
{
	random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (unsigned)((random_state >> 33) % below);
}

/* Picks from only a few keys, so that steps collide. Half of the keys begin with "a". */
static const char *pick_key(void)
{
	static const char *const keys[] = {"a", "a1", "a-key-with-a-name-that-is-much-longer-than-the-others",
					   "b", "b1", "b-key-with-a-name-that-is-much-longer-than-the-others"};

	return keys[pick(sizeof keys / sizeof keys[0])];
}

static struct kv_step pick_step(void)
{
	static const char text[2000] = "1";
	const char *key = pick_key(), *other = pick_key();
	struct kv_step step = STEP((uint8_t)(KV_STEP_PUT + pick(KV_STEP_MOVE - KV_STEP_PUT + 1)), key);

	if (step.operation == KV_STEP_PUT || step.operation == KV_STEP_APPEND || step.operation == KV_STEP_OVERWRITE) {
		step.argument = (const uint8_t *)text;
		step.argument_size = pick(2) == 0 ? pick(3) : pick(sizeof text);
	}
	if (step.operation == KV_STEP_OVERWRITE)
		step.first = pick(3000);
	if (step.operation == KV_STEP_ADD)
		step.first = INT64_C(1) << pick(62);
	if (step.operation == KV_STEP_ADD_DECIMAL)
		step = STEP(KV_STEP_ADD_DECIMAL, key, ARGUMENT("1000000000000000000.00000000000000001"));
	if (step.operation == KV_STEP_COPY || step.operation == KV_STEP_MOVE)
		step = STEP(step.operation, key, ARGUMENT(other));
	if ((step.operation == KV_STEP_PUT || step.operation == KV_STEP_EXPIRE) && pick(2) == 0) {
		step.deadline = KV_DEADLINE_AFTER;
		step.time = 1000;
	}
	return step;
}

/* The caller frees the result with free_command(). */
static struct kv_command command_of(const struct kv_step *steps, unsigned n)
{
	size_t size;
	const uint8_t *bytes = encode_steps(steps, n, &size);

	return (struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size};
}

static void free_command(const struct kv_command *command)
{
	free((void *)(uintptr_t)command->value);
}

static struct kv_command pick_command(void)
{
	struct kv_step steps[STEPS_MAX];
	unsigned n = pick(2) == 0 ? 1 : 1 + pick(STEPS_MAX);

	for (unsigned k = 0; k < n; k++)
		steps[k] = pick_step();
	return command_of(steps, n);
}

static struct kv_amount amount_of(const struct kv_store *store, size_t prefix_size)
{
	struct kv_usage usage = kv_prefix_usage(store, (const uint8_t *)"a", prefix_size);
	struct kv_stats stats;

	kv_store_stats(store, &stats);
	return (struct kv_amount){usage.keys, usage.bytes, stats.memory_bytes - stats.nodes * (TWO_NODES / 2)};
}

static void no_command_adds_more_than_its_growth(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned round = 0; round < 200000; round++) {
		struct kv_command command = pick_command();
		size_t prefix_size = pick(2);
		const struct kv_store *known = pick(2) == 0 ? bench.store : NULL;
		struct kv_growth growth = kv_command_growth(known, &command, (const uint8_t *)"a", prefix_size);
		struct kv_amount most = sum(amount_of(bench.store, prefix_size), growth.most);

		assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
		struct kv_amount after = amount_of(bench.store, prefix_size);
		assert_true(after.keys <= most.keys);
		assert_true(after.bytes <= most.bytes);
		assert_true(prefix_size > 0 || after.memory <= most.memory + TWO_NODES / 2);
		free_command(&command);
	}
	bench_free(&bench);
}

/* Even with the longest keys, the memory estimate is an upper bound, and at most 20 % too high. */
static void new_keys_pay_for_their_nodes(void **state)
{
	struct bench bench = bench_new();
	uint64_t most = kv_store_memory(bench.store) + TWO_NODES;
	char key[KV_KEY_SIZE_MAX + 1];

	(void)state;
	for (unsigned k = 20000; k > 0; k--) {
		(void)snprintf(key, sizeof key, "%01024u", k);
		struct kv_command command =
			command_of(&STEP(KV_STEP_PUT, key, .deadline = KV_DEADLINE_AFTER, .time = 1), 1);
		most += kv_command_growth(NULL, &command, NULL, 0).most.memory;
		(void)bench_apply(&bench, &command);
		assert_true(kv_store_memory(bench.store) <= most);
		free_command(&command);
	}
	assert_true(most < kv_store_memory(bench.store) / 10 * 12);
	bench_free(&bench);
}

/* Returns true if the command copies or moves a key to another prefix. An application cannot send such a command, because its socket
 * reaches only its own keys. */
static bool reads_other_prefix(const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;

	while (kv_steps_next(&steps, &step))
		if (step.operation >= KV_STEP_COPY && step.key[0] != step.argument[0])
			return true;
	return false;
}

/* Admits and applies random writes in a random interleaving, with occasional new terms. The store must stay within `max`. */
static void write_within(size_t prefix_size, struct kv_amount max)
{
	struct bench bench = bench_new();
	struct admission admission = {.term = 0};
	struct kv_command log[IN_FLIGHT_MAX];
	uint64_t last = 0, term = 1;
	unsigned verdicts[ADMISSION_FULL + 1] = {0};

	for (unsigned round = 0; round < 300000; round++) {
		struct admission_limit limit = {.prefix = (const uint8_t *)"a",
						.prefix_size = prefix_size,
						.used = amount_of(bench.store, prefix_size),
						.max = max};

		assert_true(limit.used.keys <= limit.max.keys && limit.used.bytes <= limit.max.bytes);
		term += pick(100) == 0;
		admission_update(&admission, term, last, bench.index);
		if (last > bench.index && (last - bench.index == IN_FLIGHT_MAX || pick(4) == 0)) {
			const struct kv_command *command = &log[bench.index % IN_FLIGHT_MAX];
			(void)bench_apply(&bench, command);
			free_command(command);
			continue;
		}
		struct kv_command command = pick_command();
		if (prefix_size > 0 && reads_other_prefix(&command)) {
			free_command(&command);
			continue;
		}
		enum admission_verdict verdict = admission_judge(&admission, &limit, bench.store, &command, 1);
		assert_true(verdict != ADMISSION_WAIT || last > bench.index);
		verdicts[verdict]++;
		if (verdict == ADMISSION_ACCEPT)
			log[last++ % IN_FLIGHT_MAX] = command;
		else
			free_command(&command);
	}
	for (uint64_t k = bench.index; k < last; k++)
		free_command(&log[k % IN_FLIGHT_MAX]);
	for (unsigned k = 0; k <= ADMISSION_FULL; k++)
		assert_true(verdicts[k] > (prefix_size == 0 ? 10000 : 1000));
	bench_free(&bench);
}

static void accepted_writes_never_pass_the_limit(void **state)
{
	(void)state;
	write_within(0, (struct kv_amount){5, 6000, ADMISSION_UNLIMITED});
	write_within(1, (struct kv_amount){ADMISSION_UNLIMITED, 1500, ADMISSION_UNLIMITED});
}

struct leader {
	struct bench bench;
	struct admission admission;
	uint64_t store_max;
	uint64_t now_us;
};

static enum admission_verdict offer(struct leader *leader, uint64_t session, struct kv_step step)
{
	struct admission_limit limit = admission_store_limit(leader->bench.store, leader->store_max);
	struct kv_command command = command_of(&step, 1);

	command.session = session;
	command.sequence = 1;
	enum admission_verdict verdict =
		admission_judge(&leader->admission, &limit, leader->bench.store, &command, leader->now_us);
	free_command(&command);
	return verdict;
}

static void a_full_store_takes_what_enlarges_nothing(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}};

	(void)state;
	put(&leader.bench, "key", "12");
	(void)run(&leader.bench, STEP(KV_STEP_OVERWRITE, "large", .first = 999999, ARGUMENT("x")));
	leader.store_max = kv_store_memory(leader.bench.store) + 10000;
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "new", ARGUMENT(""))), ADMISSION_FULL);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "key", ARGUMENT("123"))), ADMISSION_FULL);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_MOVE, "longer", ARGUMENT("key"))), ADMISSION_FULL);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_ADD, "key", .first = 1000)), ADMISSION_ACCEPT);
	for (unsigned k = 0; k < 1000; k++) {
		assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "key", ARGUMENT("34"))), ADMISSION_ACCEPT);
		assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "large", .first = 900000, ARGUMENT("y"))),
				 ADMISSION_ACCEPT);
	}
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_MOVE, "big", ARGUMENT("large"))), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "large", .first = 900000, ARGUMENT("y"))),
			 ADMISSION_WAIT);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_DELETE, "key")), ADMISSION_ACCEPT);
	bench_free(&leader.bench);
}

/* A COPY of a small value must be admitted at once, because a waiting COPY delays all later writes from its host. */
static void copies_of_small_values_do_not_wait(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = MIB};
	const struct kv_step copy = STEP(KV_STEP_COPY, "b", ARGUMENT("a"));

	(void)state;
	put(&leader.bench, "a", "1");
	for (unsigned k = 0; k < 1000; k++)
		assert_int_equal(offer(&leader, 1, copy), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "a", .first = 400000, ARGUMENT("x"))),
			 ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, copy), ADMISSION_WAIT);
	bench_free(&leader.bench);
}

/* Every leaf of the tree is full, and one transaction puts a key into each leaf. */
static void nodes_that_split_stay_within_the_limit(void **state)
{
	enum { LEAVES = 200, IN_ORDER = KV_NODE_SLOTS * 3 / 4 };
	static char keys[LEAVES][16];
	struct kv_step steps[LEAVES];
	struct bench bench = bench_new();
	struct admission admission = {.term = 1};

	(void)state;
	for (unsigned pass = 0; pass < 2; pass++)
		for (unsigned k = 0; k < LEAVES * IN_ORDER; k += pass == 0 ? 1 : 3) {
			(void)snprintf(keys[0], sizeof keys[0], "%06u%s", k, pass == 0 ? "" : "a");
			put(&bench, keys[0], "");
		}
	for (unsigned k = 0; k < LEAVES; k++) {
		(void)snprintf(keys[k], sizeof keys[k], "%06ub", (k * IN_ORDER) + 7);
		steps[k] = STEP(KV_STEP_PUT, keys[k]);
	}
	struct kv_command command = command_of(steps, LEAVES);
	uint64_t before = kv_store_memory(bench.store);
	struct admission_limit limit = admission_store_limit(bench.store, before);
	limit.full = false;
	while (admission_judge(&admission, &limit, bench.store, &command, 1) != ADMISSION_ACCEPT)
		limit.max.memory += 1000;
	(void)bench_apply(&bench, &command);
	assert_in_range(kv_store_memory(bench.store), before + (LEAVES / 2 * sizeof(struct kv_node)), limit.max.memory);
	free_command(&command);
	bench_free(&bench);
}

/* The results that sessions keep do not count against the store's limit, because a dead bridge leaves its results behind and an operator
 * cannot delete them. */
static void what_sessions_keep_has_a_limit_of_its_own(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = 4 * MIB};
	struct kv_command get = command_of(&STEP(KV_STEP_GET, "large", .flags = KV_STEP_VALUE), 1);

	(void)state;
	(void)run(&leader.bench, STEP(KV_STEP_OVERWRITE, "large", .first = 999999, ARGUMENT("x")));
	get.session = bench_apply(&leader.bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	for (get.sequence = get.acknowledged = 1; get.sequence < 100; get.sequence++)
		assert_int_equal(bench_apply(&leader.bench, &get).status, KV_DONE);
	assert_in_range(kv_store_kept_memory(leader.bench.store), 60 * MIB, ADMISSION_KEPT_MAX - 1);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "new", ARGUMENT(""))), ADMISSION_ACCEPT);

	struct admission_limit limit = admission_store_limit(leader.bench.store, leader.store_max);
	assert_int_equal(admission_judge(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_ACCEPT);
	limit.sessions_full = true;
	assert_int_equal(admission_judge(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_WAIT);
	get.acknowledged = get.sequence;
	assert_int_equal(admission_judge(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_ACCEPT);
	free_command(&get);
	bench_free(&leader.bench);
}

static void a_write_that_waits_twice_goes_first(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = MIB, .now_us = 1};
	const struct kv_step small = STEP(KV_STEP_APPEND, "a", ARGUMENT("1")),
			     copy = STEP(KV_STEP_COPY, "b", ARGUMENT("a"));

	(void)state;
	assert_int_equal(offer(&leader, 1, small), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 2, copy), ADMISSION_WAIT);
	assert_int_equal(offer(&leader, 1, small), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 2, copy), ADMISSION_WAIT);
	assert_int_equal(offer(&leader, 1, small), ADMISSION_WAIT);
	leader.now_us += ADMISSION_PRIORITY_US; /* after this time the waiting COPY no longer has priority over other writes */
	assert_int_equal(offer(&leader, 1, small), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 2, copy), ADMISSION_WAIT);
	admission_update(&leader.admission, 1, 3, 3);
	assert_int_equal(offer(&leader, 1, small), ADMISSION_WAIT);
	assert_int_equal(offer(&leader, 2, copy), ADMISSION_ACCEPT);
	admission_update(&leader.admission, 1, 4, 4);
	assert_int_equal(offer(&leader, 1, small), ADMISSION_ACCEPT);
	bench_free(&leader.bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_command_adds_more_than_its_growth),
		cmocka_unit_test(new_keys_pay_for_their_nodes),
		cmocka_unit_test(accepted_writes_never_pass_the_limit),
		cmocka_unit_test(a_full_store_takes_what_enlarges_nothing),
		cmocka_unit_test(copies_of_small_values_do_not_wait),
		cmocka_unit_test(nodes_that_split_stay_within_the_limit),
		cmocka_unit_test(what_sessions_keep_has_a_limit_of_its_own),
		cmocka_unit_test(a_write_that_waits_twice_goes_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
