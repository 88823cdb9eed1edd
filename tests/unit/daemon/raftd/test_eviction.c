/* Tests when the leader evicts the keys of caches, and which ones (daemon/raftd/limits/eviction.h and victims.h). */
#include "common/base/minmax.h"
#include "tests/unit/daemon/raftd/limited_leader.h"
#include "tests/unit/kv/store/random_steps.h"

#define OTHER_CACHE KV_DATABASES_FOLDER "blog/@1/"

static void declare(uint64_t size)
{
	define((struct kv_app){.name = "shop", .prefix = "shop/", .cache = size});
}

static const struct cache *cache(void)
{
	return caches_find(&leader.limits.applications.caches, (const uint8_t *)CACHE "x", sizeof CACHE);
}

/* Writes keys in batches of 100, each of which is applied with its evictions. */
static void write_keys(const char *folder, unsigned n, uint64_t size)
{
	for (unsigned k = 0; k < n; k++) {
		while (offer_new_key(folder, size) != ADMISSION_ACCEPT) {
			assert_true(leader.decision.verdict == ADMISSION_WAIT && leader.log.count > 0);
			apply_all();
		}
		if (k % 100 == 99)
			apply_all();
	}
	apply_all();
}

/* Lets the time pass until no eviction is due. */
static void finish_paced_evictions(void)
{
	for (unsigned k = 0; leader.log.count > 0 || leader.wait_us != EVICTION_NEVER; k++) {
		assert_true(k < 10000);
		leader.now_us += leader.log.count == 0 ? leader.wait_us : 0;
		apply_entries(leader.log.count);
	}
}

/* Values of very different sizes replace each other, and the leader applies a random part of its log in each iteration. */
static void the_overshoot_is_at_most_twice_the_writes_in_flight(void **state)
{
	static const uint64_t value_sizes[] = {10, 200 * KIB, 1000, 10, 20 * KIB};
	const uint64_t size = 2 * MIB, window = MIB;
	struct step_source source = {.state = 7};

	(void)state;
	declare(size);
	for (unsigned phase = 0; phase < 10; phase++) {
		const uint64_t key_bytes = value_sizes[phase % 5] + 64;
		for (uint64_t written = 0; written < 2 * size;) {
			while (leader.log.count < min_u64(window / key_bytes, 3000) &&
			       offer_new_key(CACHE, value_sizes[phase % 5]) == ADMISSION_ACCEPT)
				written += key_bytes;
			assert_int_not_equal(leader.decision.verdict, ADMISSION_FULL);
			apply_entries(1 + draw(&source, (unsigned)leader.log.count));
			assert_in_range(usage_of(CACHE).bytes, 0, size + (2 * window));
		}
		apply_all();
		assert_in_range(usage_of(CACHE).bytes, size - (size / 64) - (200 * KIB), size);
	}
	assert_int_equal(cache()->counters.evictions + usage_of(CACHE).keys, leader.bench.index - 1 - leader.n_commands);
}

static void a_client_without_a_pipeline_causes_few_evictions(void **state)
{
	(void)state;
	declare(MIB);
	write_keys(CACHE, 8000, 100);
	leader.n_commands = 0;
	for (unsigned k = 0; k < 1000; k++)
		write_keys(CACHE, 1, 100);
	assert_in_range(leader.n_commands, 1, 30);
}

static void keys_that_are_read_stay(void **state)
{
	enum { POPULAR = 200 };
	char key[64];
	struct kv_value value;

	(void)state;
	declare(MIB);
	for (unsigned round = 0; round < 60; round++) {
		for (unsigned k = 0; k < POPULAR; k++) {
			const size_t key_size = (size_t)snprintf(key, sizeof key, CACHE "%s%u", k % 2 == 0 ? "popular:" : "", k * 4999);
			const bool is_hit = kv_store_get(leader.bench.store, (const uint8_t *)key, key_size, &value);
			caches_count_get(&leader.limits.applications.caches, (const uint8_t *)key, key_size, is_hit, leader.bench.index);
			if (!is_hit)
				assert_int_equal(offer_value(key, 100), ADMISSION_ACCEPT);
		}
		write_keys(CACHE, 1000, 100);
	}
	assert_in_range(cache()->counters.misses, POPULAR, POPULAR + 10);
	assert_int_equal(cache()->counters.hits + cache()->counters.misses, 60 * POPULAR);
}

static void only_steps_that_return_a_value_count_as_reads(void **state)
{
	(void)state;
	declare(MIB);
	assert_int_equal(offer_value(CACHE "a", 1), ADMISSION_ACCEPT);
	apply_all();
	(void)offer(STEP(KV_STEP_EXPIRE, CACHE "a", .flags = KV_STEP_VALUE));
	(void)offer(STEP(KV_STEP_DELETE, CACHE "b", .flags = KV_STEP_VALUE));
	(void)offer(STEP(KV_STEP_EXPIRE, CACHE "a"));
	(void)offer(STEP(KV_STEP_DELETE, SESSIONS "b", .flags = KV_STEP_VALUE));
	assert_int_equal(cache()->counters.hits, 1);
	assert_int_equal(cache()->counters.misses, 1);
}

static void a_lowered_size_is_reached_in_steps_while_writes_continue(void **state)
{
	(void)state;
	declare(8 * MIB);
	write_keys(CACHE, 50000, 100);
	declare(MIB);
	assert_int_equal(leader.log.count, 1);
	for (uint64_t before = usage_of(CACHE).bytes, k = 0; k < 20; k++) {
		write_keys(CACHE, 100, 100);
		assert_in_range(usage_of(CACHE).bytes, 4 * MIB, before);
	}
	const uint64_t began_us = leader.now_us;
	finish_paced_evictions();
	assert_in_range(usage_of(CACHE).bytes, MIB - (MIB / 64), MIB);
	assert_in_range(leader.now_us - began_us, 100000, 1000000);
}

static void a_new_leader_finishes_the_evictions_of_the_old_one(void **state)
{
	(void)state;
	declare(MIB);
	leader.rejection = REPLICATOR_E_NOT_LEADER;
	write_keys(CACHE, 300, 10 * KIB);
	assert_true(usage_of(CACHE).bytes > 2 * MIB);
	leader.rejection = 0;
	leader.term++;
	finish_paced_evictions();
	assert_in_range(usage_of(CACHE).bytes, MIB - (32 * KIB), MIB);
}

static void writes_to_a_cache_wait_while_its_eviction_meets_a_full_queue(void **state)
{
	(void)state;
	declare(MIB);
	write_keys(CACHE, 100, 10 * KIB);
	leader.rejection = REPLICATOR_E_BUSY;
	write_keys(CACHE, 1, 100 * KIB);
	assert_int_equal(offer_new_key(CACHE, 1), ADMISSION_WAIT);
	assert_int_equal(offer_new_key(SESSIONS, 1), ADMISSION_ACCEPT);
	assert_int_equal(offer(STEP(KV_STEP_DELETE, CACHE "a")), ADMISSION_ACCEPT);
	leader.rejection = 0;
	tick();
	assert_int_equal(offer_new_key(CACHE, 1), ADMISSION_ACCEPT);
}

static void a_cache_that_is_full_of_leased_keys_rejects_writes(void **state)
{
	char key[64];
	unsigned n = 0;

	(void)state;
	declare(64 * KIB);
	write_keys(CACHE, 100, 100);
	do {
		apply_all();
		(void)snprintf(key, sizeof key, CACHE "lock%u", n++);
	} while (offer_lock(key, 10 * KIB) == ADMISSION_ACCEPT && n < 100);
	assert_int_equal(leader.decision.verdict, ADMISSION_FULL);
	assert_string_equal(leader.decision.full, CACHE);
	assert_int_equal(usage_of(CACHE).keys, 7);
	assert_int_equal(usage_of(CACHE "lock").keys, 7);
	leader.now_us += leader.wait_us;
	tick();
	assert_int_equal(offer_new_key(CACHE, 1), ADMISSION_FULL);
	assert_int_equal(offer(STEP(KV_STEP_REVOKE, CACHE "lock0")), ADMISSION_ACCEPT);
	apply_all();
	write_keys(CACHE, 1000, 100);
	assert_int_equal(usage_of(CACHE "lock").keys, 6);
}

static void the_largest_cache_gives_way_first(void **state)
{
	(void)state;
	leader.store_max = 16 * MIB;
	define((struct kv_app){.name = "blog", .prefix = "blog/", .cache = 64 * MIB});
	declare(64 * MIB);
	write_keys(OTHER_CACHE, 100, 10 * KIB);
	write_keys(CACHE, 4000, 10 * KIB);
	assert_int_equal(usage_of(OTHER_CACHE).keys, 100);
	assert_in_range(kv_store_memory(leader.bench.store), 13 * MIB, eviction_store_target(leader.store_max));
	assert_int_equal(cache()->counters.early_evictions, cache()->counters.evictions);

	for (unsigned k = 0; k < 1300; k++)
		write_keys("other/", 1, 10 * KIB);
	assert_in_range(usage_of(OTHER_CACHE).keys, 20, 50);
	assert_in_range(usage_of(CACHE).keys, 20, 50);
	(void)fill("other/", 10 * KIB);
	assert_int_equal(usage_of(KV_DATABASES_FOLDER).keys, 0);
}

static void a_burst_of_writes_to_a_cache_leaves_space_for_other_writes(void **state)
{
	(void)state;
	leader.store_max = 16 * MIB;
	declare(64 * MIB);
	for (unsigned round = 0; round < 100; round++) {
		while (offer_new_key(CACHE, 10 * KIB) == ADMISSION_ACCEPT)
			assert_true(leader.log.count < 1000);
		assert_int_equal(leader.decision.verdict, ADMISSION_WAIT);
		assert_int_equal(offer_value("other", 100 * KIB + round), ADMISSION_ACCEPT);
		apply_entries(leader.log.count);
		assert_true(kv_store_memory(leader.bench.store) < leader.store_max / 10 * 9);
	}
}

static void writes_continue_while_a_cache_gives_way_to_a_lowered_store_max(void **state)
{
	(void)state;
	declare(64 * MIB);
	write_keys(CACHE, 100000, 100);
	const uint64_t memory_before = kv_store_memory(leader.bench.store);
	leader.store_max = 4 * MIB;
	tick();
	for (unsigned round = 0; round < 20; round++) {
		assert_int_equal(offer_new_key("other/", 100 * KIB), ADMISSION_ACCEPT);
		for (unsigned k = 0; k < 100; k++)
			assert_int_equal(offer_new_key(CACHE, 100), ADMISSION_ACCEPT);
		apply_all();
		assert_in_range(kv_store_memory(leader.bench.store), 2 * leader.store_max, memory_before);
	}
	finish_paced_evictions();
	assert_true(kv_store_memory(leader.bench.store) <= eviction_store_target(leader.store_max));
}

static void other_keys_cannot_grow_beyond_a_lowered_store_max(void **state)
{
	(void)state;
	declare(64 * MIB);
	write_keys(CACHE, 50000, 100);
	write_keys("other/", 50, 100 * KIB);
	leader.store_max = 4 * MIB;
	tick();
	assert_int_not_equal(offer_new_key("other/", 100 * KIB), ADMISSION_ACCEPT);
	finish_paced_evictions();
	assert_int_equal(offer_new_key("other/", 100 * KIB), ADMISSION_FULL);
}

/* Every key that the leader chooses has a write in flight, so the store spares it. */
static void keys_that_are_rewritten_all_the_time_cannot_outgrow_the_cache(void **state)
{
	enum { KEYS = 16 };
	static const uint8_t more[500];
	char key[32];
	unsigned n_accepted = 0;

	(void)state;
	declare(64 * KIB);
	for (unsigned round = 0; round < 1000; round++) {
		const size_t n_earlier = leader.log.count;
		for (unsigned k = 0; k < KEYS; k++) {
			(void)snprintf(key, sizeof key, CACHE "%u", k);
			n_accepted += offer(STEP(KV_STEP_APPEND, key, .argument = more, .argument_size = sizeof more)) == ADMISSION_ACCEPT;
		}
		apply_entries(n_earlier);
		assert_in_range(usage_of(CACHE).bytes, 0, (64 * KIB) + (2 * 2 * KEYS * sizeof more));
	}
	assert_true(n_accepted > 1000 * KEYS / 4);
}

static void a_cache_makes_space_for_a_write_that_exceeds_the_usual_free_space(void **state)
{
	(void)state;
	leader.store_max = 4 * MIB;
	declare(64 * MIB);
	write_keys(CACHE, 400, 10 * KIB);
	assert_int_equal(offer_new_key("other/", MIB), ADMISSION_WAIT);
	tick();
	finish_paced_evictions();
	assert_int_equal(offer_new_key("other/", MIB), ADMISSION_ACCEPT);

	leader.store_max = 2 * MIB;
	leader.now_us += 2000000;
	apply_all();
	finish_paced_evictions();
	const uint64_t n_keys = usage_of(CACHE).keys;
	assert_int_equal(offer_new_key("other/", MIB), ADMISSION_FULL);
	tick();
	finish_paced_evictions();
	assert_true(n_keys > 0 && usage_of(CACHE).keys == n_keys);
}

static void a_large_value_fits_into_a_small_store(void **state)
{
	(void)state;
	leader.store_max = 8 * MIB;
	declare(64 * MIB);
	write_keys(CACHE, 30, MIB);
	assert_int_equal(usage_of(CACHE).keys, 6);
}

static void a_cache_gives_way_to_a_disk(void **state)
{
	(void)state;
	declare(64 * MIB);
	write_keys(CACHE, 800, 10 * KIB);
	leader.disk_limit = 2 * MIB;
	write_keys(CACHE, 800, 10 * KIB);
	finish_paced_evictions();
	assert_in_range(kv_store_memory(leader.bench.store), 2 * MIB - (64 * KIB), 2 * MIB);
	leader.disk_limit = 0;
	write_keys("other/", 400, 10 * KIB);
	write_keys(CACHE, 800, 10 * KIB);
	finish_paced_evictions();
	assert_int_equal(usage_of(CACHE).keys, 0);
	assert_int_equal(usage_of("other/").keys, 400);
}

static bool leaves_no_room(uint64_t target, bool before)
{
	return eviction_leaves_no_room(&leader.limits.applications.caches, leader.bench.store, target, before);
}

/* Small keys take much more memory than their cache's size counts, which must not be blamed on other keys. */
static void only_other_keys_can_leave_no_room(void **state)
{
	(void)state;
	declare(64 * MIB);
	write_keys("other/", 100, 10 * KIB);
	const uint64_t others = kv_store_memory(leader.bench.store);
	assert_true(leaves_no_room(others, false));
	assert_false(leaves_no_room(others + KIB, false));
	assert_true(leaves_no_room(others + KIB, true));
	assert_false(leaves_no_room(others + (64 * KIB), true));
	write_keys(CACHE, 20000, 1);
	assert_false(leaves_no_room(others + KIB, false));
	assert_true(leaves_no_room(others, true));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		LEADER_TEST(the_overshoot_is_at_most_twice_the_writes_in_flight),
		LEADER_TEST(a_client_without_a_pipeline_causes_few_evictions),
		LEADER_TEST(keys_that_are_read_stay),
		LEADER_TEST(only_steps_that_return_a_value_count_as_reads),
		LEADER_TEST(a_lowered_size_is_reached_in_steps_while_writes_continue),
		LEADER_TEST(a_new_leader_finishes_the_evictions_of_the_old_one),
		LEADER_TEST(writes_to_a_cache_wait_while_its_eviction_meets_a_full_queue),
		LEADER_TEST(a_cache_that_is_full_of_leased_keys_rejects_writes),
		LEADER_TEST(the_largest_cache_gives_way_first),
		LEADER_TEST(a_burst_of_writes_to_a_cache_leaves_space_for_other_writes),
		LEADER_TEST(writes_continue_while_a_cache_gives_way_to_a_lowered_store_max),
		LEADER_TEST(other_keys_cannot_grow_beyond_a_lowered_store_max),
		LEADER_TEST(keys_that_are_rewritten_all_the_time_cannot_outgrow_the_cache),
		LEADER_TEST(a_cache_makes_space_for_a_write_that_exceeds_the_usual_free_space),
		LEADER_TEST(a_large_value_fits_into_a_small_store),
		LEADER_TEST(a_cache_gives_way_to_a_disk),
		LEADER_TEST(only_other_keys_can_leave_no_room),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
