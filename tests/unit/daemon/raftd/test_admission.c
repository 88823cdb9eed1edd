/*
 * Tests the estimate of how much a command enlarges the store (kv/store/executor/growth.h), and the leader's size limit
 * (daemon/raftd/limits/admission.h). Estimates for random writes are compared with their real growth.
 */
#include "daemon/raftd/limits/admission.c"

#include "kv/format/operations.h"
#include "kv/store/tree/node.h"
#include "kv/store/scope.h"
#include "tests/unit/kv/store/random_steps.h"

#define MIB (UINT64_C(1) << 20)
#define IN_FLIGHT_MAX 64U
#define STEPS_MAX 5U

/* There are only a few keys, so that operations collide. The first three count against the quota of "a", and the next two lie in its cache.
 */
static const char *const few_keys[] = {"a",
				       "a-key-with-a-name-that-is-much-longer-than-the-others",
				       KV_DATABASES_FOLDER "a@2/1",
				       KV_DATABASES_FOLDER "a@1/1",
				       KV_DATABASES_FOLDER "a@1/a-key-with-a-name-that-is-much-longer-than-the-others",
				       "b"};
static struct step_source source = {.state = 1, .keys = few_keys, .n_keys = sizeof few_keys / sizeof few_keys[0], .size_max = 3000};

static unsigned pick(unsigned below)
{
	return draw(&source, below);
}

/* Prefers operations that add data, so that the store stays near its limit. */
static struct kv_step pick_step(void)
{
	for (;;) {
		struct kv_step step = draw_step(&source);
		enum kv_effect effect = kv_step_type(step.operation)->effect;

		if ((effect != KV_EFFECT_READ && effect != KV_EFFECT_NO_GROWTH) || pick(5) == 0)
			return step;
	}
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

static struct kv_scope quota_scope, cache_scope;

static int make_scopes(void **state)
{
	(void)state;
	kv_scope_of_cache("a", &cache_scope);
	kv_scope_of_quota("a", &quota_scope);
	kv_scope_exclude(&quota_scope, &cache_scope);
	return 0;
}

/* Returns a limit for the scope, or for the whole store if `scope` is NULL. */
static struct admission_limit limit_of(const struct kv_store *store, const struct kv_scope *scope, uint64_t max)
{
	return (struct admission_limit){
		.scope = scope, .used = scope != NULL ? kv_scope_usage(store, scope).bytes : kv_store_memory(store), .max = max};
}

static void no_command_adds_more_than_its_growth(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned round = 0; round < 200000; round++) {
		struct kv_command command = pick_command();
		const struct kv_scope *scope = (const struct kv_scope *[]){NULL, &quota_scope, &cache_scope}[pick(3)];
		const struct kv_store *known = pick(2) == 0 ? bench.store : NULL;
		struct admission_limit before = limit_of(bench.store, scope, 0);
		struct kv_growth growth = kv_command_growth(known, &command, scope);

		assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
		assert_true(limit_of(bench.store, scope, 0).used <= before.used + growth.bytes);
		free_command(&command);
	}
	bench_free(&bench);
}

/* Even with the longest keys, the memory estimate is an upper bound, and at most 20 % too high. */
static void new_keys_pay_for_their_nodes(void **state)
{
	struct bench bench = bench_new();
	uint64_t most = kv_store_memory(bench.store);
	char key[KV_KEY_SIZE_MAX + 1];

	(void)state;
	for (unsigned k = 20000; k > 0; k--) {
		(void)snprintf(key, sizeof key, "%01024u", k);
		struct kv_command command = command_of(&STEP(KV_STEP_PUT, key, .deadline = KV_DEADLINE_AFTER, .time = 1), 1);
		most += kv_command_growth(NULL, &command, NULL).bytes;
		(void)bench_apply(&bench, &command);
		assert_true(kv_store_memory(bench.store) <= most);
		free_command(&command);
	}
	assert_true(most < kv_store_heap(bench.store) / 10 * 12);
	bench_free(&bench);
}

/* Checks a write as the leader does: first against a quota, and then against the whole store, which has enough space here. */
static enum admission_verdict admit(struct admission *admission, const struct admission_limit *limit, const struct kv_store *store,
				    const struct kv_command *command)
{
	enum admission_verdict verdict = admission_check(admission, limit, store, command, 1);

	if (verdict != ADMISSION_ACCEPT || limit->scope == NULL)
		return verdict;
	return admission_check(limit->whole, &(struct admission_limit){.max = MIB * MIB}, store, command, 1);
}

/* Admits and applies random writes in a random interleaving, with occasional new terms. The store must stay within `max`, which
 * only counters may exceed by `margin`. */
static void write_within(const struct kv_scope *scope, uint64_t max, uint64_t margin)
{
	struct bench bench = bench_new();
	struct admission admission = {.term = 0}, whole = {.term = 0};
	struct kv_command log[IN_FLIGHT_MAX];
	uint64_t last = 0, term = 1;
	unsigned verdicts[ADMISSION_FULL + 1] = {0};

	for (unsigned round = 0; round < 300000; round++) {
		struct admission_limit limit = limit_of(bench.store, scope, max);

		limit.whole = &whole;
		limit.counters_margin = margin;
		assert_true(limit.used <= max + margin);
		term += pick(100) == 0;
		admission_update(&whole, term, last, bench.index);
		admission_update(&admission, term, last, bench.index);
		if (last > bench.index && (last - bench.index == IN_FLIGHT_MAX || pick(4) == 0)) {
			const struct kv_command *command = &log[bench.index % IN_FLIGHT_MAX];
			(void)bench_apply(&bench, command);
			free_command(command);
			continue;
		}
		struct kv_command command = pick_command();
		enum admission_verdict verdict = admit(&admission, &limit, bench.store, &command);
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
		assert_true(verdicts[k] > (scope != NULL ? 1000 : 10000));
	bench_free(&bench);
}

static void accepted_writes_never_exceed_the_limit(void **state)
{
	(void)state;
	write_within(NULL, 10000, 0);
	write_within(&quota_scope, 1500, 0);
	write_within(&quota_scope, 5000, 0);
	write_within(&quota_scope, 1500, 75);
	write_within(&cache_scope, 1500, 0);
}

/* Returns the store as a member has it after a restart. */
static struct kv_store *reloaded(struct kv_store *store)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	struct kv_snapshot_stream *stream = kv_snapshot_stream_new(snapshot);
	struct kv_store_loader *loader = kv_store_load_new();
	uint8_t bytes[4096];

	kv_store_free(store);
	for (size_t size; (size = kv_snapshot_stream_read(stream, bytes, sizeof bytes)) > 0;)
		assert_int_equal(kv_store_load_feed(loader, bytes, size), KV_LOAD_OK);
	assert_int_equal(kv_store_load_finish(loader, &store), KV_LOAD_OK);
	kv_store_load_free(loader);
	kv_snapshot_stream_free(stream);
	kv_snapshot_free(snapshot);
	return store;
}

/* Two members have the same log. Their trees differ in shape, because they load snapshots at different times. */
struct members {
	struct bench benches[2];
	unsigned leader;
	uint64_t store_max;
};

/* Applies the operation on both members if the leader accepts it, and returns whether it did. */
static bool commit(struct members *members, struct kv_step step)
{
	const struct kv_store *store = members->benches[members->leader].store;
	struct admission_limit limit = admission_store_limit(store, members->store_max);
	struct kv_command command = command_of(&step, 1);
	bool accepted = admission_check(&(struct admission){.term = 1}, &limit, store, &command, 1) == ADMISSION_ACCEPT;

	for (unsigned k = 0; accepted && k < 2; k++) {
		(void)bench_apply(&members->benches[k], &command);
		assert_in_range(kv_store_memory(members->benches[k].store), 0, members->store_max);
	}
	free_command(&command);
	return accepted;
}

/* Walks over the keys of one letter in a random order, and does the same to a random share of them. That leaves nodes as empty or as full
 * as they can be. Only new keys and first TTLs may be rejected. */
static void sweep(struct members *members, int digits, uint8_t operation)
{
	enum { KEYS = 4999 };
	static const unsigned strides[] = {1, KEYS - 1, 1237};
	unsigned stride = strides[pick(3)], share = 8 + pick(9), from = 'a' + pick(3), to = 'a' + pick(3);
	unsigned times = pick(2) == 0 ? 1 : 100000;
	char key[KV_KEY_SIZE_MAX + 1], other[KV_KEY_SIZE_MAX + 1];

	for (unsigned k = 0; k < KEYS; k++) {
		(void)snprintf(key, sizeof key, "%c%0*u", from, digits, k * stride % KEYS);
		(void)snprintf(other, sizeof other, "%c%0*u", to, digits, k * stride % KEYS);
		struct kv_result found = run(&members->benches[0], STEP(KV_STEP_GET, key));
		members->benches[1].index++;
		struct kv_step step = operation == KV_STEP_MOVE ? STEP(operation, other, ARGUMENT(key)) : STEP(operation, key);
		if (operation == KV_STEP_EXPIRE)
			step = STEP(operation, key, .deadline = KV_DEADLINE_AFTER, .time = 1 + pick(times));
		bool adds = operation == KV_STEP_PUT ? found.status != KV_STEP_OK : operation == KV_STEP_EXPIRE && found.number == 0;
		if (k % 16 < share)
			assert_true(commit(members, step) || adds);
	}
}

/* kv_store_check() compares kv_store_memory() with the blocks that the trees really have. */
static void no_member_exceeds_store_max_with_any_tree_shape(void **state)
{
	static const uint8_t operations[] = {KV_STEP_PUT,  KV_STEP_PUT,	   KV_STEP_PUT,	  KV_STEP_MOVE,
					     KV_STEP_MOVE, KV_STEP_EXPIRE, KV_STEP_DELETE};

	(void)state;
	for (uint64_t seed = 1; seed <= 8; seed++) {
		struct members members = {.benches = {bench_new(), bench_new()}, .store_max = 200000 + (20000 * seed)};
		int digits = seed % 4 == 0 ? (int)KV_KEY_SIZE_MAX - 1 : 4;

		source.state = seed;
		for (unsigned round = 0; round < 30; round++) {
			sweep(&members, digits, operations[pick(sizeof operations)]);
			kv_store_check(members.benches[0].store);
			kv_store_check(members.benches[1].store);
			struct bench *restarted = &members.benches[pick(2)];
			if (pick(4) == 0)
				restarted->store = reloaded(restarted->store);
			assert_in_range(kv_store_memory(restarted->store), 0, members.store_max);
			members.leader = pick(2);
		}
		bench_free(&members.benches[0]);
		bench_free(&members.benches[1]);
	}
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
	enum admission_verdict verdict = admission_check(&leader->admission, &limit, leader->bench.store, &command, leader->now_us);
	free_command(&command);
	return verdict;
}

static void a_full_store_accepts_writes_that_add_nothing(void **state)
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
		assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "large", .first = 900000, ARGUMENT("y"))), ADMISSION_ACCEPT);
	}
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_MOVE, "big", ARGUMENT("large"))), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "large", .first = 900000, ARGUMENT("y"))), ADMISSION_WAIT);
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
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_OVERWRITE, "a", .first = 500000, ARGUMENT("x"))), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, copy), ADMISSION_WAIT);
	bench_free(&leader.bench);
}

/* Every leaf of the tree is full, and one transaction puts a key into every second leaf, so that no neighbour has a free slot. */
static void nodes_that_split_stay_within_the_limit(void **state)
{
	enum { LEAVES = 200, IN_ORDER = KV_NODE_SLOTS * 7 / 8 };
	static char keys[LEAVES][16];
	struct kv_step steps[LEAVES];
	struct bench bench = bench_new();
	struct admission admission = {.term = 1};

	(void)state;
	for (unsigned pass = 0; pass < 2; pass++)
		for (unsigned k = 0; k < 2 * LEAVES * IN_ORDER; k++) {
			if (pass == 1 && k % IN_ORDER >= KV_NODE_SLOTS - IN_ORDER)
				continue;
			(void)snprintf(keys[0], sizeof keys[0], "%06u%s", k, pass == 0 ? "" : "a");
			put(&bench, keys[0], "");
		}
	for (unsigned k = 0; k < LEAVES; k++) {
		(void)snprintf(keys[k], sizeof keys[k], "%06ub", (2 * k * IN_ORDER) + 7);
		steps[k] = STEP(KV_STEP_PUT, keys[k]);
	}
	struct kv_command command = command_of(steps, LEAVES);
	uint64_t before = kv_store_memory(bench.store);
	struct admission_limit limit = admission_store_limit(bench.store, before);
	uint64_t heap_before = kv_store_heap(bench.store);
	limit.full = false;
	while (admission_check(&admission, &limit, bench.store, &command, 1) != ADMISSION_ACCEPT)
		limit.max += 1000;
	(void)bench_apply(&bench, &command);
	assert_in_range(kv_store_heap(bench.store), heap_before + (LEAVES / 2 * sizeof(struct kv_node)), limit.max);
	free_command(&command);
	bench_free(&bench);
}

/* The sessions' reply cache does not count against the store's limit, because a dead bridge leaves its replies behind and an operator
 * cannot delete them. */
static void the_reply_cache_has_its_own_limit(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = 4 * MIB};
	struct kv_command get = command_of(&STEP(KV_STEP_GET, "large", .flags = KV_STEP_VALUE), 1);

	(void)state;
	(void)run(&leader.bench, STEP(KV_STEP_OVERWRITE, "large", .first = 999999, ARGUMENT("x")));
	get.session = bench_apply(&leader.bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	for (get.sequence = get.acknowledged = 1; get.sequence < 100; get.sequence++)
		assert_int_equal(bench_apply(&leader.bench, &get).status, KV_DONE);
	assert_in_range(kv_store_kept_memory(leader.bench.store), 60 * MIB, 70 * MIB);
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "new", ARGUMENT(""))), ADMISSION_ACCEPT);

	struct admission_limit limit = admission_store_limit(leader.bench.store, leader.store_max);
	assert_int_equal(admission_check(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_ACCEPT);
	assert_int_equal(limit.kept_replies, 99);
	admission_update(&leader.admission, 1, 200, 190);
	limit.kept_replies = KV_KEPT_REPLIES_MAX - 11; /* ten entries are in flight, so one more reply fits */
	assert_int_equal(admission_check(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_ACCEPT);
	assert_int_equal(admission_check(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_WAIT);
	get.acknowledged = get.sequence;
	assert_int_equal(admission_check(&leader.admission, &limit, leader.bench.store, &get, 1), ADMISSION_ACCEPT);
	free_command(&get);
	bench_free(&leader.bench);
}

static void a_write_that_waits_twice_goes_first(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = MIB, .now_us = 1};
	const struct kv_step small = STEP(KV_STEP_APPEND, "a", ARGUMENT("1")), copy = STEP(KV_STEP_COPY, "b", ARGUMENT("a"));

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

static void writes_outside_a_quota_do_not_starve_a_copy_into_it(void **state)
{
	struct leader leader = {.bench = bench_new(), .admission = {.term = 1}, .store_max = 64 * MIB, .now_us = 1};
	struct admission quota = {.term = 1};
	struct admission_limit limit = limit_of(leader.bench.store, &quota_scope, 65536);
	const struct kv_step append = STEP(KV_STEP_APPEND, "b", ARGUMENT("1"));
	struct kv_command copy = command_of(&STEP(KV_STEP_COPY, "a", ARGUMENT("b")), 1);

	(void)state;
	limit.whole = &leader.admission;
	assert_int_equal(offer(&leader, 1, STEP(KV_STEP_PUT, "b", ARGUMENT("small"))), ADMISSION_ACCEPT);
	assert_int_equal(admit(&quota, &limit, leader.bench.store, &copy), ADMISSION_ACCEPT);
	for (unsigned k = 0; k < 2; k++) {
		assert_int_equal(offer(&leader, 1, append), ADMISSION_ACCEPT);
		assert_int_equal(admit(&quota, &limit, leader.bench.store, &copy), ADMISSION_WAIT);
	}
	assert_int_equal(offer(&leader, 1, append), ADMISSION_WAIT);
	admission_update(&leader.admission, 1, 4, 4);
	assert_int_equal(admit(&quota, &limit, leader.bench.store, &copy), ADMISSION_ACCEPT);
	assert_int_equal(offer(&leader, 1, append), ADMISSION_ACCEPT);
	free_command(&copy);
	bench_free(&leader.bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_command_adds_more_than_its_growth),
		cmocka_unit_test(new_keys_pay_for_their_nodes),
		cmocka_unit_test(accepted_writes_never_exceed_the_limit),
		cmocka_unit_test(no_member_exceeds_store_max_with_any_tree_shape),
		cmocka_unit_test(a_full_store_accepts_writes_that_add_nothing),
		cmocka_unit_test(copies_of_small_values_do_not_wait),
		cmocka_unit_test(nodes_that_split_stay_within_the_limit),
		cmocka_unit_test(the_reply_cache_has_its_own_limit),
		cmocka_unit_test(a_write_that_waits_twice_goes_first),
		cmocka_unit_test(writes_outside_a_quota_do_not_starve_a_copy_into_it),
	};
	return cmocka_run_group_tests(tests, make_scopes, NULL);
}
