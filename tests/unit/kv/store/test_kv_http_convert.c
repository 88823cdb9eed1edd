/* Tests the conversion of the side keys of release 0.6, and the rejection of the wrong layout (kv/store/http/). */
#include "kv/store/changes.h"
#include "kv/store/range_read.h"
#include "tests/unit/kv/store/client_leases.h"

#define LIVE "11111111-1111-1111-1111-111111111111"
#define GONE "22222222-2222-2222-2222-222222222222"
#define ROOT "app.raft-http/"
#define PUT(key, value, ttl)                                                                                                               \
	STEP(KV_STEP_PUT, key, ARGUMENT(value), .deadline = (ttl) > 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_NONE, .time = (ttl))

static uint8_t convert(struct bench *bench)
{
	return bench_apply(bench, &(struct kv_command){.operation = KV_CONVERT_HTTP}).status;
}

/* Writes a key and its meta key as a gateway with the prefix "app" does, and returns their revision. */
static uint64_t write_with_meta(struct bench *bench, const char *name, const char *meta, uint64_t ttl_ms)
{
	char key[100], side[100];

	(void)snprintf(key, sizeof key, "app%s", name);
	(void)snprintf(side, sizeof side, ROOT "meta/%s", name);
	return bench_steps(bench, (struct kv_step[]){PUT(key, "v", ttl_ms), PUT(side, meta, ttl_ms)}, 2).revision;
}

static bool is_range_rejected(const struct bench *bench, uint8_t flags, const char *from, const char *end)
{
	return kv_range_is_rejected(bench->store, &(struct kv_range){.flags = flags,
								     .from = (const uint8_t *)from,
								     .from_size = strlen(from),
								     .end = (const uint8_t *)end,
								     .end_size = strlen(end)});
}

static void held_keys_keep_their_holder_and_lose_the_ttl_of_the_gateway(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, PUT(ROOT "id/" LIVE, "20000 3000 delete 0 10s node name /k", 500));
	uint64_t revision = write_with_meta(&bench, "/k", "18446744073709551615 4 " LIVE " 20000", 1500);
	succeed(&bench, PUT(ROOT "lock//k", LIVE, 500));
	succeed(&bench, PUT(ROOT "wait//k", LIVE, 3500));
	assert_int_equal(convert(&bench), KV_OK);
	assert_int_equal(bench.reply.revision, 4);
	restart(&bench);
	pass_time(&bench, 19999);
	assert_string_equal(describe(&bench, "app/k"), "v 18446744073709551615 4 delete:" LIVE);
	assert_int_equal(inspect(&bench, "app/k").revision, revision);
	assert_int_equal(inspect(&bench, ROOT "session/" LIVE).revision, 1);
	pass_time(&bench, 3000);
	assert_string_equal(describe(&bench, "app/k"), "");
	assert_string_equal(describe(&bench, ROOT "last//k"), LIVE " 1 0 linger:");
	pass_time(&bench, 1);
	assert_int_equal(run(&bench, STEP(KV_STEP_KEYS, "")).number, 0);
	bench_free(&bench);
}

static void pending_releases_are_completed_and_broken_locks_dropped(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, PUT(ROOT "id/" LIVE, "20000 3000 release 0 10s node name /broken", 500));
	write_with_meta(&bench, "/released", "5 1 " GONE " 0", 0);
	succeed(&bench, PUT(ROOT "wait//released", GONE, 2500));
	write_with_meta(&bench, "/deleted", "5 1 " GONE " 20000", 900);
	write_with_meta(&bench, "/flags", "5 0", 7000);
	write_with_meta(&bench, "/broken", "5 1 " LIVE " 0", 0);
	succeed(&bench, PUT(ROOT "lock//broken", LIVE, 500));
	succeed(&bench, PUT(ROOT "wait//broken", LIVE, 3500));
	put(&bench, "app/broken", "w");
	put(&bench, ROOT "meta//gone", "5 0");
	assert_int_equal(convert(&bench), KV_OK);
	assert_string_equal(describe(&bench, "app/released"), "v 5 1 free:");
	assert_int_equal(inspect(&bench, "app/released").revision, bench.index);
	assert_int_equal(inspect(&bench, ROOT "last//released").details.lease_left_ms, 2500);
	assert_string_equal(describe(&bench, "app/deleted"), "");
	assert_string_equal(describe(&bench, "app/flags"), "v 5 0 free:");
	assert_int_equal(inspect(&bench, "app/flags").number, NOW + 7000);
	assert_string_equal(describe(&bench, "app/broken"), "w 0 0 free:");
	assert_int_equal(run(&bench, STEP(KV_STEP_KEYS, ROOT)).number, 2);
	bench_free(&bench);
}

static void values_that_no_gateway_wrote_are_kept(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	static const char *const keys[] = {(ROOT "id/" LIVE), ROOT "id/", ROOT "meta/k", ROOT "lock/k", ROOT "wait/k", ROOT "other/k"};
	for (unsigned k = 0; k < sizeof keys / sizeof keys[0]; k++)
		put(&bench, keys[k], "1 99999999999999999999");
	assert_int_equal(convert(&bench), KV_OK);
	for (unsigned k = 0; k < sizeof keys / sizeof keys[0]; k++)
		assert_string_equal(get(&bench, keys[k]), "1 99999999999999999999");
	bench_free(&bench);
}

static void nothing_changes_if_the_leases_do_not_fit(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 0; k < KV_CLIENT_LEASES_MAX; k++)
		put(&bench, numbered(k % 2 == 0 ? ROOT "id/" : ".raft-http/id/", k), "20000 15000");
	succeed(&bench, PUT(ROOT "wait/k", GONE, 100));
	uint64_t hash = kv_store_hash(bench.store);
	assert_int_equal(convert(&bench), KV_NOT_FOUND);
	assert_int_equal(kv_store_hash(bench.store), hash);
	succeed(&bench, STEP(KV_STEP_DELETE, ROOT "wait/k"));
	assert_int_equal(convert(&bench), KV_OK);
	assert_int_equal(bench.reply.revision, KV_CLIENT_LEASES_MAX);
	assert_int_equal(kv_changes_begin(bench.store), bench.index);
	restart(&bench);
	bench_free(&bench);
}

static void a_lock_loses_any_ttl_and_stays_a_lock_without_an_index(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, PUT(ROOT "id/" LIVE, "20000 0 release 0 10s node name /k", 500));
	write_with_meta(&bench, "/k", "0 0 " LIVE " 0", 1500);
	succeed(&bench, PUT(ROOT "lock//k", LIVE, 500));
	assert_int_equal(convert(&bench), KV_OK);
	assert_int_equal(inspect(&bench, "app/k").number, 0);
	pass_time(&bench, 20000);
	assert_int_not_equal(inspect(&bench, "app/k").details.attributes.lock_index, 0);
	bench_free(&bench);
}

static void the_wrong_layout_fails_as_a_whole(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	const struct kv_step old[] = {PUT("old", "v", 0), STEP(KV_STEP_GET, ROOT "lock/k")};
	const struct kv_step new[] = {PUT("new", "v", 0), STEP(KV_STEP_INSPECT, ROOT "session/")};
	assert_int_equal(bench_steps(&bench, new, 2).status, KV_BAD_COMMAND);
	assert_int_equal(read_step(&bench, new[1]).status, KV_BAD_COMMAND);
	assert_true(is_range_rejected(&bench, KV_RANGE_DETAILS, ROOT "session/", ROOT "session0"));
	assert_string_equal(describe(&bench, "new"), "");
	succeed(&bench, PUT(ROOT "last/k", "a member of 0.6 applies this", 0));
	assert_int_equal(kv_store_level(bench.store), 1);
	assert_int_equal(convert(&bench), KV_OK);
	restart(&bench);
	assert_int_equal(bench_steps(&bench, old, 2).status, KV_BAD_COMMAND);
	assert_int_equal(read_step(&bench, old[1]).status, KV_BAD_COMMAND);
	assert_true(is_range_rejected(&bench, 0, ROOT "lock/", ROOT "lock0"));
	assert_false(is_range_rejected(&bench, KV_RANGE_AFTER, ROOT "lock/k", "apq"));
	assert_string_equal(describe(&bench, "old"), "");
	assert_int_equal(bench_steps(&bench, new, 2).status, KV_DONE);
	assert_false(kv_clients_may_send(KV_CONVERT_HTTP));
	bench_free(&bench);
}

static void a_retry_across_the_conversion_gets_its_first_reply(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	size_t size;
	uint8_t *bytes = encode_steps(&PUT(ROOT "lock/k", LIVE, 0), 1, &size);
	struct kv_command command = {
		.operation = KV_TRANSACTION, .session = 1, .sequence = 1, .value = bytes, .value_size = (uint32_t)size};
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER});
	assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
	assert_int_equal(convert(&bench), KV_OK);
	assert_int_equal(bench_apply(&bench, &command).status, KV_DONE);
	command.sequence++;
	assert_int_equal(bench_apply(&bench, &command).status, KV_BAD_COMMAND);
	restart(&bench);
	assert_int_equal(bench_apply(&bench, &(struct kv_command){.operation = KV_NOTHING, .session = 1, .sequence = 2}).status, KV_OK);
	free(bytes);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(held_keys_keep_their_holder_and_lose_the_ttl_of_the_gateway),
		cmocka_unit_test(pending_releases_are_completed_and_broken_locks_dropped),
		cmocka_unit_test(values_that_no_gateway_wrote_are_kept),
		cmocka_unit_test(nothing_changes_if_the_leases_do_not_fit),
		cmocka_unit_test(a_lock_loses_any_ttl_and_stays_a_lock_without_an_index),
		cmocka_unit_test(the_wrong_layout_fails_as_a_whole),
		cmocka_unit_test(a_retry_across_the_conversion_gets_its_first_reply),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
