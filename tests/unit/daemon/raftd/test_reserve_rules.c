/* Tests which writes may use the reserve of a full store (daemon/raftd/limits/reserve.h). */
#include "kv/format/http_layout.h"
#include "tests/unit/daemon/raftd/limited_leader.h"

#define STORE_MAX (16 * MIB)
#define RESERVE MIB

static void fill_store(const char *folder)
{
	leader.store_max = STORE_MAX;
	(void)fill(folder, 100 * KIB);
	(void)fill(folder, 1);
}

static uint64_t memory(void)
{
	return kv_store_memory(leader.bench.store);
}

static void leak_leases(void)
{
	char key[32];
	for (unsigned k = 0; k == 0 || offer_lock(key, 1000) == ADMISSION_ACCEPT; k++) {
		apply_all();
		(void)snprintf(key, sizeof key, "leaked-%u", k);
	}
}

static void leases_may_fill_the_reserve(void **state)
{
	(void)state;
	fill_store("page/");
	assert_int_equal(offer_lock("large", 40 * KIB), ADMISSION_FULL);
	leak_leases();
	assert_in_range(memory(), STORE_MAX + RESERVE - (2 * KIB), STORE_MAX + RESERVE);
	assert_int_equal(offer(STEP(KV_STEP_ADD, "new-counter", .first = 1)), ADMISSION_FULL);
	assert_int_equal(offer_value("leaked-0", 1000), ADMISSION_ACCEPT);
}

/* In 1.0, the numbers of a full store could grow by a twentieth of store_max. Each of these grows by 16 bytes. */
static void increments_keep_their_margin_when_the_reserve_is_used_up(void **state)
{
	enum { COUNTERS = (STORE_MAX / 20 / 16) - 100 };
	char key[32];

	(void)state;
	for (unsigned k = 0; k < COUNTERS; k++) {
		(void)snprintf(key, sizeof key, "counter-%08u", k);
		put(&leader.bench, key, "1");
	}
	fill_store("page/");
	leak_leases();
	for (unsigned k = 0; k < COUNTERS; k++) {
		(void)snprintf(key, sizeof key, "counter-%08u", k);
		assert_int_equal(offer(STEP(KV_STEP_ADD, key, .first = INT64_MAX / 2)), ADMISSION_ACCEPT);
		apply_all();
	}
	assert_in_range(memory(), STORE_MAX + RESERVE + (STORE_MAX / 25), STORE_MAX + reserve_excess_max(STORE_MAX));
}

static void a_small_folder_gets_the_reserve_while_it_holds_a_lease(void **state)
{
	(void)state;
	fill_store("page/");
	assert_int_equal(offer_value("service/sync", 100), ADMISSION_FULL);
	assert_int_equal(offer_lock("service/members/a", 100), ADMISSION_ACCEPT);
	assert_int_equal(offer_lock("page/lock", 100), ADMISSION_ACCEPT);
	apply_all();
	assert_int_equal(offer_value("service/sync", 100), ADMISSION_ACCEPT);
	assert_int_equal(offer_value("other/sync", 100), ADMISSION_FULL);
	assert_int_equal(offer_value("page/new", 100), ADMISSION_FULL);
	assert_in_range(fill("service/", 1), 250, 256);
	assert_in_range(fill("service/members/", 10 * KIB), 5, 12);
}

static void the_folders_beside_and_below_a_lock_share_its_bounds(void **state)
{
	(void)state;
	fill_store("vault/logical/");
	assert_int_equal(offer_lock("vault/core/lock", 100), ADMISSION_ACCEPT);
	assert_int_equal(offer_lock(KV_DATABASES_FOLDER "blog/@2/lock", 100), ADMISSION_ACCEPT);
	apply_all();
	assert_int_equal(offer_value("vault/core/leader/id", 100), ADMISSION_ACCEPT);
	assert_int_equal(offer_value("vault/core/lock/a/b/c", 100), ADMISSION_ACCEPT);
	assert_int_equal(offer_value("vault/core/lock/a/b/c/d", 100), ADMISSION_FULL);
	assert_int_equal(offer_value("vault/sys/new", 100), ADMISSION_FULL);
	assert_int_equal(offer_value(SESSIONS "new", 100), ADMISSION_FULL);
	assert_in_range(fill("vault/core/a/", 1), 250, 256);
	assert_int_equal(fill("vault/core/b/", 1), 0);
}

static void each_small_application_has_a_share(void **state)
{
	(void)state;
	define((struct kv_app){.name = "mail", .prefix = "mail/"});
	define((struct kv_app){.name = "shop", .prefix = "shop/"});
	define((struct kv_app){.name = "wiki", .prefix = "wiki/"});
	fill_store(SESSIONS);
	assert_int_equal(offer_value("shop/lock", 1), ADMISSION_FULL);
	assert_int_equal(offer_value("setting", 1), ADMISSION_FULL);
	const unsigned n_mail = fill(KV_DATABASES_FOLDER "mail/@3/", KIB);
	assert_in_range(n_mail * KIB, RESERVE / 32, RESERVE / 8);
	assert_int_equal(fill("mail/", KIB), 0);
	assert_in_range(fill("wiki/", KIB), n_mail, n_mail + 3);
	assert_int_equal(offer_value(KV_HTTP_APPS_FOLDER "ended/0123456789abcdef", 4), ADMISSION_ACCEPT);
	apply_all();
	assert_true(fill(KV_HTTP_SYNC_FOLDER "hosts/", KIB) > 0);
	assert_true(fill("shop/" KV_HTTP_SYNC_FOLDER "hosts/", KIB) > 0);
}

static void a_declared_cache_gets_the_reserve_only_for_leases(void **state)
{
	(void)state;
	define((struct kv_app){.name = "shop", .prefix = "shop/", .cache = MIB});
	fill_store("page/");
	assert_int_equal(offer_lock(CACHE "lock", 1), ADMISSION_ACCEPT);
	apply_all();
	assert_int_equal(offer_value(CACHE "page", 1), ADMISSION_FULL);
	assert_int_equal(offer_value(SESSIONS "user", 1), ADMISSION_ACCEPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		LEADER_TEST(leases_may_fill_the_reserve),
		LEADER_TEST(increments_keep_their_margin_when_the_reserve_is_used_up),
		LEADER_TEST(a_small_folder_gets_the_reserve_while_it_holds_a_lease),
		LEADER_TEST(the_folders_beside_and_below_a_lock_share_its_bounds),
		LEADER_TEST(each_small_application_has_a_share),
		LEADER_TEST(a_declared_cache_gets_the_reserve_only_for_leases),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
