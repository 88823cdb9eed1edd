/* Tests KV_EVICT, and the samples from which a leader chooses its keys. */
#include "kv/format/database.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"
#include "kv/store/sample.h"
#include "tests/unit/kv/store/kv_steps.h"

#define CACHE KV_DATABASES_FOLDER "shop/@1/"
#define KEY_SIZE_MAX 48U

static void declare(struct bench *bench, uint64_t size)
{
	const struct kv_app_table table = {
		.n = 2, .rows = {{.name = "mail", .prefix = "mail/"}, {.name = "shop", .prefix = "shop/", .cache = size}}};
	uint8_t bytes[KV_EXTENDED_APPS_HEADER_SIZE + (2 * KV_EXTENDED_APP_ROW_SIZE)];
	kv_extended_apps_encode(&table, bytes);
	const struct kv_command command = {.operation = KV_SET_EXTENDED_APPS,
					   .expected = kv_store_apps(bench->store)->extended_version,
					   .value = bytes,
					   .value_size = sizeof bytes};
	assert_int_equal(bench_apply(bench, &command).status, KV_OK);
}

static struct kv_reply evict(struct bench *bench, uint64_t chosen_at, const char *const *keys, unsigned n)
{
	static uint8_t list[KV_STEPS_MAX * KV_KEY_LIST_ITEM_SIZE(KEY_SIZE_MAX)];
	uint32_t size = 0;
	for (unsigned k = 0; k < n; k++) {
		kv_key_list_encode((const uint8_t *)keys[k], strlen(keys[k]), list + size);
		size += (uint32_t)KV_KEY_LIST_ITEM_SIZE(strlen(keys[k]));
	}
	return bench_apply(bench, &(struct kv_command){.operation = KV_EVICT, .expected = chosen_at, .value = list, .value_size = size});
}

static void only_unchanged_keys_of_a_declared_cache_without_a_lease_are_evicted(void **state)
{
	static const char *const keys[] = {CACHE "old",
					   CACHE "rewritten",
					   "shop/a",
					   KV_DATABASES_FOLDER "shop/@2/a",
					   KV_DATABASES_FOLDER "shop/@11/a",
					   KV_DATABASES_FOLDER "shop/admin/@1/a",
					   KV_DATABASES_FOLDER "mail/@1/a",
					   KV_DATABASES_FOLDER "@1/a",
					   CACHE "lock",
					   CACHE "missing"};
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 0; k < 8; k++)
		put(&bench, keys[k], "1");
	assert_int_equal(run(&bench, STEP(KV_STEP_GRANT, CACHE "lock", ARGUMENT("1"), .attributes.attachment = KV_ATTACH_ANCHOR)).status,
			 KV_STEP_OK);
	const uint64_t chosen_at = bench.index;
	put(&bench, CACHE "rewritten", "1");
	assert_int_equal(evict(&bench, chosen_at, keys, 10).revision, 0);
	declare(&bench, KV_APP_QUOTA_MIN);
	declare(&bench, 0);
	assert_int_equal(evict(&bench, chosen_at, keys, 10).revision, 0);
	declare(&bench, KV_APP_QUOTA_MIN);
	assert_int_equal(evict(&bench, chosen_at, keys, 10).revision, 1);
	for (unsigned k = 0; k < 9; k++)
		assert_string_equal(get(&bench, keys[k]), k == 0 ? "" : "1");

	assert_int_equal(evict(&bench, 0, keys, 10).status, KV_BAD_COMMAND);
	assert_int_equal(evict(&bench, chosen_at, keys, 0).status, KV_BAD_COMMAND);
	assert_false(kv_clients_may_send(KV_EVICT));
	bench_free(&bench);
}

static void one_command_evicts_a_limited_number_of_keys(void **state)
{
	static char names[KV_STEPS_MAX][KEY_SIZE_MAX];
	static const char *keys[KV_STEPS_MAX];
	struct bench bench = bench_new();

	(void)state;
	declare(&bench, KV_APP_QUOTA_MIN);
	for (unsigned k = 0; k < KV_STEPS_MAX; k++) {
		(void)snprintf(names[k], sizeof names[k], CACHE "%u", k);
		keys[k] = names[k];
		put(&bench, keys[k], "1");
	}
	assert_int_equal(evict(&bench, bench.index, keys, KV_STEPS_MAX).revision, KV_REMOVED_KEYS_MAX);
	bench_free(&bench);
}

/* The keys are numbered, and other keys surround their prefix. Every seventh has a lease. */
static void a_sample_has_different_keys_and_reaches_all_of_them(void **state)
{
	enum { KEYS = 7000 };
	static struct kv_sampled_key sampled[KEYS];
	static unsigned visits[KEYS], visited_in[KEYS];
	static const unsigned sizes[] = {1, 32, 65, 700, KEYS - 1, KEYS + 1};
	struct bench bench = bench_new();
	struct kv_sample sample = {.prefix = (const uint8_t *)"m/", .prefix_size = 2, .size = 10};
	char key[KEY_SIZE_MAX];

	(void)state;
	assert_int_equal(kv_prefix_sample(bench.store, &sample, sampled), 0);
	for (unsigned k = 0; k < 3 * KEYS; k++) {
		(void)snprintf(key, sizeof key, "%c/%04u.", "amz"[k % 3], k / 3);
		(void)run(&bench,
			  k / 3 % 7 == 0 ? STEP(KV_STEP_GRANT, key, .attributes.attachment = KV_ATTACH_ANCHOR) : STEP(KV_STEP_PUT, key));
	}
	for (unsigned round = 1; round <= 600; round++) {
		sample.size = sizes[round % 6];
		sample.random = round * UINT64_C(0x9e3779b97f4a7c15);
		const unsigned n = kv_prefix_sample(bench.store, &sample, sampled);
		assert_in_range(n, sample.size > KEYS ? KEYS / 7 * 6 : 0, sample.size);
		for (unsigned k = 0; k < n; k++) {
			const unsigned long number = strtoul((const char *)sampled[k].key + 2, NULL, 10);
			assert_true(sampled[k].key[0] == 'm' && number % 7 != 0 && visited_in[number] != round);
			visited_in[number] = round;
			visits[number] += sample.size == 700;
		}
	}
	for (unsigned k = 1; k < KEYS; k += 7)
		assert_in_range(visits[k], 1, 30);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_unchanged_keys_of_a_declared_cache_without_a_lease_are_evicted),
		cmocka_unit_test(one_command_evicts_a_limited_number_of_keys),
		cmocka_unit_test(a_sample_has_different_keys_and_reaches_all_of_them),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
