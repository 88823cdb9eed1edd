/*
 * Tests the store's memory upkeep between commands: defragmentation (kv/store/pack.h) and incremental freeing
 * (kv/store/garbage.h).
 */
#include "kv/store/garbage.h"
#include "kv/store/pack.h"
#include "tests/unit/kv/store/kv_steps.h"

#include <malloc.h>

#define KEYS 20000U

static const char *key_of(unsigned number)
{
	static char key[16];

	(void)snprintf(key, sizeof key, "key-%06u", number);
	return key;
}

static void fill(struct bench *bench, unsigned n, const char *value)
{
	for (unsigned k = 0; k < n; k++)
		(void)run(bench, STEP(KV_STEP_PUT, key_of(k), ARGUMENT(value), .deadline = KV_DEADLINE_AFTER, .time = 1));
}

static const uint8_t *place_of(const struct bench *bench, unsigned number)
{
	struct kv_value value;

	assert_true(kv_store_get(bench->store, (const uint8_t *)key_of(number), strlen(key_of(number)), &value));
	return value.data;
}

static bool count_old(void *arg, const struct kv_item *item)
{
	*(unsigned *)arg += item->value_size == 3 && memcmp(item->value, "old", 3) == 0;
	return true;
}

static void packing_moves_what_no_snapshot_shares(void **state)
{
	static const uint8_t *places[KEYS];
	struct bench bench = bench_new();
	struct kv_pack pack = {.tree = 0};
	unsigned calls = 0, old = 0;

	(void)state;
	fill(&bench, KEYS, "old");
	struct kv_snapshot *snapshot = kv_store_snapshot(bench.store);
	fill(&bench, KEYS / 2, "new");
	uint64_t hash = kv_store_hash(bench.store);
	for (unsigned k = 0; k < KEYS; k++)
		places[k] = place_of(&bench, k);
	while (kv_store_pack(bench.store, &pack))
		calls++;
	assert_in_range(calls, 2 * KEYS / 1024, 2 * KEYS / 512);
	for (unsigned k = 0; k < KEYS; k++)
		assert_int_equal(place_of(&bench, k) != places[k], k < KEYS / 2);
	assert_true(kv_store_hash(bench.store) == hash);
	kv_snapshot_walk(snapshot, NULL, 0, false, count_old, &old);
	assert_int_equal(old, KEYS);
	kv_snapshot_free(snapshot);
	bench_free(&bench);
}

static void collect(struct kv_garbage *garbage)
{
	unsigned calls = 0;

	for (; garbage->n > 0; calls++)
		assert_true(kv_garbage_collect(garbage, 100) < 110);
	assert_true(calls > 10);
}

static void garbage_is_freed_in_chunks_and_completely(void **state)
{
	static struct kv_garbage garbage;
	size_t before = mallinfo2().uordblks;
	struct bench bench = bench_new();

	(void)state;
	fill(&bench, KEYS, "old");
	struct kv_snapshot *snapshot = kv_store_snapshot(bench.store);
	fill(&bench, KEYS / 2, "new");
	kv_snapshot_discard(snapshot, &garbage);
	collect(&garbage);
	kv_store_check(bench.store);
	kv_store_discard(bench.store, &garbage);
	collect(&garbage);
	/* 50000 bytes of slack, because the allocator counts the freed blocks in its cache as used */
	assert_true(mallinfo2().uordblks < before + 50000);
}

/* Takes each part of kv_store_kept_memory to its worst case, with no more replies than a leader allows. */
static void what_is_kept_for_clients_has_a_limit(void **state)
{
	enum { KEPT = (KV_SESSION_WINDOW / 4) + 1, LARGE_VALUES = 63 };
	static char keys[LARGE_VALUES][8];
	struct kv_step steps[LARGE_VALUES];
	struct bench bench = bench_new();
	size_t size;

	(void)state;
	put(&bench, "a", "fifteen bytes..");
	uint8_t *get = encode_steps(&STEP(KV_STEP_GET, "a", .flags = KV_STEP_VALUE), 1, &size);
	while (kv_store_kept_replies(bench.store) + KV_SESSION_WINDOW < KV_KEPT_REPLIES_MAX) {
		struct kv_command command = {.operation = KV_NOTHING};
		bool has_results = kv_store_kept_replies(bench.store) < KV_KEPT_REPLIES_MAX / 6;

		command.session = bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
		/* Grow the session's ring of replies to its largest size, and leave just enough replies that it does not shrink. */
		for (command.sequence = 1; command.sequence <= 2 * KEPT; command.sequence++) {
			if (command.sequence == KEPT + 1 && has_results) {
				command.operation = KV_TRANSACTION;
				command.value = get;
				command.value_size = (uint32_t)size;
			}
			command.acknowledged = command.sequence == 2 * KEPT ? KEPT : 1;
			(void)bench_apply(&bench, &command);
		}
	}
	for (unsigned k = 0; k < 300000; k++)
		(void)run(&bench, STEP(KV_STEP_PUT, "a", ARGUMENT("fills the history")));
	for (unsigned k = 0; k < LARGE_VALUES; k++) {
		(void)snprintf(keys[k], sizeof keys[k], "%u", k);
		steps[k] = STEP(KV_STEP_OVERWRITE, keys[k], .first = KV_VALUE_SIZE_MAX - 1, ARGUMENT("x"));
	}
	(void)bench_steps(&bench, steps, LARGE_VALUES);
	assert_in_range(kv_store_kept_memory(bench.store), KV_KEPT_MEMORY_MAX / 4 * 3, KV_KEPT_MEMORY_MAX);
	free(get);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(packing_moves_what_no_snapshot_shares),
		cmocka_unit_test(what_is_kept_for_clients_has_a_limit),
		cmocka_unit_test(garbage_is_freed_in_chunks_and_completely),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
