/* Tests that the keys of a declared cache count against no application's quota (daemon/raftd/limits/applications.h). */
#include "common/base/minmax.h"
#include "tests/unit/daemon/raftd/limited_leader.h"
#include "tests/unit/kv/store/random_steps.h"

#define IN_FLIGHT_MAX 16U
#define VALUE_SIZE (64 * KIB)

/* Returns a limit that has space for this many keys with VALUE_SIZE. */
static uint64_t space_for(unsigned keys)
{
	return keys * (VALUE_SIZE + KIB);
}

static uint64_t listed_keys(const char *name)
{
	static struct kv_applications list;

	applications_list(&leader.limits.applications, leader.bench.store, 1, &list);
	return kv_applications_add(&list, name, "")->keys;
}

/* Returns the number of keys that stay in the cache. */
static uint64_t overflow_cache(void)
{
	for (unsigned k = 0; k < 20; k++) {
		assert_int_equal(offer_new_key(CACHE, VALUE_SIZE), ADMISSION_ACCEPT);
		apply_all();
	}
	return usage_of(CACHE).keys;
}

static void a_full_cache_takes_no_space_from_any_quota(void **state)
{
	(void)state;
	leader.config.sockets[leader.config.n_sockets++] = (struct config_socket){.name = "all", .max = space_for(4)};
	define((struct kv_app){.name = "shop", .prefix = "shop/", .quota = space_for(3), .cache = space_for(8)});
	assert_int_equal(overflow_cache(), 8);
	assert_int_equal(fill(SESSIONS, VALUE_SIZE), 3);
	assert_string_equal(leader.decision.full, "shop");
	assert_int_equal(fill("shop/", VALUE_SIZE), 0);
	assert_int_equal(fill("other/", VALUE_SIZE), 1);
	assert_string_equal(leader.decision.full, "all");
	assert_int_equal(overflow_cache(), 8);
	assert_int_equal(applications_rejected(&leader.limits.applications, "shop"), 2);
	assert_int_equal(listed_keys("shop"), 3);
	assert_int_equal(listed_keys("all"), 4);

	define((struct kv_app){.name = "shop", .prefix = "shop/", .quota = space_for(3)});
	assert_int_equal(listed_keys("shop"), 11);
	assert_int_equal(fill(CACHE, VALUE_SIZE), 0);
	assert_int_equal(applications_rejected(&leader.limits.applications, "shop"), 3);
}

static void the_smallest_size_of_a_shared_cache_applies(void **state)
{
	(void)state;
	define((struct kv_app){.name = "a", .prefix = "shop/", .cache = space_for(5)});
	define((struct kv_app){.name = "b", .prefix = "shop/", .cache = space_for(2)});
	define((struct kv_app){.name = "c", .prefix = "shop/", .cache = space_for(7)});
	define((struct kv_app){.name = "d", .prefix = "shop/", .quota = space_for(1)});
	assert_int_equal(overflow_cache(), 2);
	assert_string_equal(leader.limits.applications.caches.rows[0].name, "b");
	assert_int_equal(fill(SESSIONS, VALUE_SIZE), 1);
	assert_int_equal(listed_keys("d"), 1);
}

static void a_key_that_moves_out_of_the_cache_needs_space_in_the_quota(void **state)
{
	(void)state;
	define((struct kv_app){.name = "shop", .prefix = "shop/", .quota = space_for(1), .cache = space_for(1)});
	assert_int_equal(offer_value(CACHE "a", VALUE_SIZE), ADMISSION_ACCEPT);
	assert_int_equal(offer_value(SESSIONS "a", VALUE_SIZE), ADMISSION_ACCEPT);
	apply_all();
	assert_int_equal(offer(STEP(KV_STEP_MOVE, SESSIONS "x", ARGUMENT(CACHE "a"))), ADMISSION_FULL);
	assert_int_equal(offer(STEP(KV_STEP_MOVE, "shop/x", ARGUMENT(SESSIONS "a"))), ADMISSION_ACCEPT);
}

static void only_a_quota_whose_keys_change_waits_for_the_writes_in_flight(void **state)
{
	(void)state;
	define((struct kv_app){.name = "mail", .prefix = "mail/", .quota = space_for(5)});
	define((struct kv_app){.name = "shop", .prefix = "shop/", .quota = space_for(2), .cache = space_for(5)});
	propose_app((struct kv_app){.name = "shop", .prefix = "shop/", .quota = space_for(2)});
	assert_int_equal(offer_new_key(CACHE, VALUE_SIZE), ADMISSION_ACCEPT);
	assert_int_equal(offer_new_key(CACHE, VALUE_SIZE), ADMISSION_ACCEPT);
	apply_entries(1);
	assert_int_equal(offer_new_key(SESSIONS, VALUE_SIZE), ADMISSION_WAIT);
	assert_int_equal(offer_new_key("mail/", VALUE_SIZE), ADMISSION_ACCEPT);
	apply_entries(2);
	assert_int_equal(offer_new_key(SESSIONS, VALUE_SIZE), ADMISSION_FULL);
}

/* Undeclaring a cache adds its keys and its writes in flight to the quota, which can then be exceeded. Writes that the leader accepts
 * afterwards must not raise the usage further. */
static void random_writes_respect_the_quota_while_a_cache_comes_and_goes(void **state)
{
	static const char *const keys[] = {"shop/a", "shop/b", SESSIONS "a", CACHE "a", CACHE "b", CACHE "a-much-longer-name", "other"};
	struct step_source source = {.state = 1, .keys = keys, .n_keys = sizeof keys / sizeof *keys, .size_max = 2000};
	struct kv_app app = {.name = "shop", .prefix = "shop/"};
	uint64_t ceiling = 0, version = 0, changed_at = 0;
	unsigned verdicts[ADMISSION_FULL + 1] = {0};

	(void)state;
	leader.config.sockets[leader.config.n_sockets++] = (struct config_socket){.name = "shop", .prefix = "shop/", .max = 3000};
	define(app);
	assert_true(applications_configure(&leader.limits.applications, &leader.config));
	for (unsigned round = 0; round < 100000; round++) {
		if (round % 50 == 0) {
			app.cache = app.cache == 0 ? KV_APP_QUOTA_MIN : 0;
			propose_app(app);
		} else if (leader.log.count > draw(&source, IN_FLIGHT_MAX)) {
			apply_entries(1);
		} else {
			verdicts[offer(draw_step(&source))]++;
		}
		const struct admission_limit *limit = &leader.limits.applications.quotas[0].limit;
		const uint64_t used = kv_scope_usage(leader.bench.store, limit->scope).bytes;
		if (version != leader.limits.applications.table.extended_version || round == 0)
			changed_at = leader.bench.index + leader.log.count;
		version = leader.limits.applications.table.extended_version;
		if (leader.bench.index <= changed_at)
			ceiling = max_u64(used, limit->max + limit->counters_margin);
		assert_in_range(used, 0, ceiling);
	}
	for (unsigned k = 0; k <= ADMISSION_FULL; k++)
		assert_true(verdicts[k] > 300);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		LEADER_TEST(a_full_cache_takes_no_space_from_any_quota),
		LEADER_TEST(the_smallest_size_of_a_shared_cache_applies),
		LEADER_TEST(a_key_that_moves_out_of_the_cache_needs_space_in_the_quota),
		LEADER_TEST(only_a_quota_whose_keys_change_waits_for_the_writes_in_flight),
		LEADER_TEST(random_writes_respect_the_quota_while_a_cache_comes_and_goes),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
