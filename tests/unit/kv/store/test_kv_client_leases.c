/* Tests client leases and attributes in the store. */
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "kv/format/operations.h"
#include "kv/protocol/watch.h"
#include "kv/store/executor/growth.h"
#include "kv/store/range_read.h"
#include "tests/unit/kv/store/client_leases.h"
#include "tests/unit/kv/store/random_steps.h"

#define LOCK(key, lease, mode)                                                                                                             \
	STEP(KV_STEP_SET, key, ARGUMENT("v"), ANCHOR(lease),                                                                               \
	     .attributes = {                                                                                                               \
		     .flags = 7, .lock_index = 2, .holder = (const uint8_t *)"me", .holder_size = 2, .attachment = KV_ATTACH_##mode})

static uint8_t data[KV_WATCH_DATA_SIZE_MAX + KV_RANGE_DATA_SIZE_MAX];

static struct kv_reply bridge_lease(struct bench *bench, uint64_t id)
{
	static const uint8_t lasts[KV_LEASE_VALUE_SIZE] = {0, 0, 1, 0};

	return bench_apply(bench, &(struct kv_command){.operation = KV_LEASE, .expected = id, .value = lasts, .value_size = sizeof lasts});
}

static struct kv_growth growth_of(const struct bench *bench, struct kv_step step)
{
	kv_step_encode(&step, data);
	return kv_command_growth(
		bench->store, &(struct kv_command){.operation = KV_TRANSACTION, .value = data, .value_size = (uint32_t)kv_step_size(&step)},
		NULL);
}

static struct kv_range_page read_range(const struct bench *bench, uint8_t flags, const char *from)
{
	const struct kv_range range = {.flags = flags, .from = (const uint8_t *)from, .from_size = strlen(from)};
	struct kv_range_page page;

	assert_true(kv_range_page_decode(data, kv_range_read(bench->store, &range, data, &page), &page));
	return page;
}

/* Returns the last event of the last entry, which was a KV_EXPIRE, as a watcher receives it. */
static struct kv_event last_event(const struct bench *bench, uint8_t flags)
{
	const struct kv_watch watch = {.position.after = bench->index - 1, .flags = flags, .n_prefixes = 1, .prefixes = {{.bytes = data}}};
	uint8_t command[KV_COMMAND_HEADER_SIZE];
	struct kv_watch_writer writer;
	struct kv_watch_page page;
	struct kv_event event = {.index = 0};

	kv_command_encode(&(struct kv_command){.operation = KV_EXPIRE}, command);
	assert_true(kv_watch_page_begin(&writer, &watch, bench->store, 0, bench->index, data));
	assert_true(kv_watch_page_add(&writer, command, sizeof command));
	assert_true(kv_watch_page_decode(data, kv_watch_page_end(&writer), &page));
	while (kv_watch_event_decode(&page, &event))
		;
	return event;
}

static void keys_are_deleted_detached_or_linger_however_the_lease_ends(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	const struct kv_step ends[] = {STEP(KV_STEP_GET, "s"), STEP(KV_STEP_REVOKE, "s"), STEP(KV_STEP_DELETE, "s"),
				       STEP(KV_STEP_CLEAR, "s", .first = 1), STEP(KV_STEP_PUT, "s")};
	for (unsigned k = 0; k < sizeof ends / sizeof ends[0]; k++) {
		succeed(&bench, GRANT("s", 5000, 2000));
		succeed(&bench, LOCK("a", "s", DELETE));
		succeed(&bench, LOCK("b", "s", DETACH));
		succeed(&bench, LOCK("c", "s", LINGER));
		assert_int_equal(run(&bench, STEP(KV_STEP_MOVE, "moved", ARGUMENT("s"))).number, KV_KEY_IS_LEASED);
		assert_int_equal(run(&bench, STEP(KV_STEP_EXPIRE, "s", .deadline = KV_DEADLINE_AFTER, .time = 9)).number, KV_KEY_IS_LEASED);
		restart(&bench);
		pass_time(&bench, 4999);
		assert_string_equal(describe(&bench, "a"), "v 7 2 delete:me");
		assert_true(inspect(&bench, "c").details.lease_left_ms == KV_LEASE_ENDLESS);
		succeed(&bench, ends[k]);
		if (ends[k].operation != KV_STEP_REVOKE)
			pass_time(&bench, ends[k].operation == KV_STEP_GET ? 1 : 0);
		assert_string_equal(describe(&bench, "a"), "");
		assert_string_equal(describe(&bench, "b"), "v 7 2 free:");
		assert_int_equal(inspect(&bench, "b").revision, bench.index);
		assert_int_equal(run(&bench, STEP(KV_STEP_RENEW, "s")).status, KV_STEP_NO_LEASE);
		assert_int_equal(run(&bench, LOCK("a", "s", DELETE)).status, KV_STEP_NO_LEASE);
		restart(&bench);
		pass_time(&bench, 1999);
		assert_string_equal(describe(&bench, "c"), "v 7 2 linger:me");
		pass_time(&bench, 1);
		assert_string_equal(describe(&bench, "c"), "");
		assert_true(kv_store_lease_due(bench.store) == UINT64_MAX);
	}
	bench_free(&bench);
}

static void an_outage_costs_a_second_and_an_endless_lease_costs_no_entries(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("endless", 0, 1000));
	succeed(&bench, GRANT("long", KV_CLIENT_LEASE_MAX_MS, 0));
	restart(&bench);
	bench.time_ms += UINT64_C(10) * KV_CLIENT_LEASE_MAX_MS;
	expire(&bench);
	assert_int_equal(inspect(&bench, "long").details.lease_left_ms, KV_CLIENT_LEASE_MAX_MS - 1000);
	assert_int_equal(run(&bench, STEP(KV_STEP_RENEW, "long")).revision, 2);
	assert_int_equal(inspect(&bench, "long").details.lease_left_ms, KV_CLIENT_LEASE_MAX_MS);
	succeed(&bench, STEP(KV_STEP_RENEW, "endless"));
	succeed(&bench, STEP(KV_STEP_REVOKE, "long"));
	pass_time(&bench, 0);
	assert_true(kv_store_lease_due(bench.store) == UINT64_MAX);
	assert_int_equal(run(&bench, GRANT("endless", 1, 0)).status, KV_STEP_MISMATCH);
	bench_free(&bench);
}

static void the_anchor_goes_before_the_keys_of_a_large_lease(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("z", 1000, 0));
	for (unsigned k = 0; k < 1500; k++)
		succeed(&bench, LOCK(numbered(k < 100 ? "a" : "b", k), "z", DELETE));
	put(&bench, "a-plain-key", "");
	assert_int_equal(run(&bench, STEP(KV_STEP_KEYS, "", ANCHOR("z"))).number, 1500);
	struct kv_result listed =
		run(&bench, STEP(KV_STEP_KEYS, "a", ANCHOR("z"), ARGUMENT(numbered("a", 98)), .flags = KV_STEP_VALUE, .first = 9));
	assert_int_equal(listed.number, 1);
	assert_memory_equal(listed.value + 2, numbered("a", 99), 37);
	bench.time_ms += 1000;
	expire(&bench);
	assert_string_equal(describe(&bench, "z"), "");
	restart(&bench);
	/* A new lease with the same name does not inherit the remaining keys. */
	succeed(&bench, GRANT("z", 1000, 0));
	assert_int_equal(run(&bench, STEP(KV_STEP_GET, numbered("b", 1499), ANCHOR("z"), .condition = KV_IF_AVAILABLE)).status,
			 KV_STEP_MISMATCH);
	pass_time(&bench, 0);
	assert_int_equal(run(&bench, STEP(KV_STEP_KEYS, "")).number, 2);
	bench_free(&bench);
}

static void each_write_has_its_rule_for_attributes(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	const struct {
		struct kv_step step;
		const char *after;
	} cases[] = {
		{STEP(KV_STEP_PUT, "k", ARGUMENT("w")), "w 0 0 free:"},
		{STEP(KV_STEP_PUT, "k", ARGUMENT("w"), .deadline = KV_DEADLINE_KEEP), "w 7 2 detach:me"},
		{STEP(KV_STEP_APPEND, "k", ARGUMENT("w")), "vw 7 2 detach:me"},
		{STEP(KV_STEP_EXPIRE, "k"), "v 7 2 detach:me"},
		{STEP(KV_STEP_SET, "k", ARGUMENT("w"), .attributes.flags = 1), "w 1 0 free:"},
		{STEP(KV_STEP_SET, "k", ARGUMENT("www"), .flags = KV_SET_KEEP_HOLDER), "www 0 0 detach:me"},
		{STEP(KV_STEP_COPY, "copy", ARGUMENT("k")), "v 7 0 free:"},
		{STEP(KV_STEP_MOVE, "moved", ARGUMENT("copy")), "v 7 0 free:"},
	};
	succeed(&bench, GRANT("s", 0, 0));
	for (unsigned k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		succeed(&bench, LOCK("k", "s", DETACH));
		succeed(&bench, cases[k].step);
		assert_string_equal(describe(&bench, (const char *)cases[k].step.key), cases[k].after);
	}
	struct kv_step same = STEP(KV_STEP_SET, "moved", ARGUMENT("v"), .flags = KV_SET_IF_CHANGED, .attributes.flags = 7);
	uint64_t revision = bench.index;
	assert_int_equal(run(&bench, same).revision, revision);
	same.attributes.flags++;
	assert_int_equal(run(&bench, same).revision, revision + 2);
	bench_free(&bench);
}

static void conditions_tell_all_kinds_of_holders_apart(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	static const char *const keys[] = {"absent", "timed", "released", "mine", "theirs", "held", "t"};
	static const char *const holds[] = {
		[KV_IF_ALIVE] = "0000001",    [KV_IF_UNLEASED] = "1110000", [KV_IF_ATTACHED] = "0001000", [KV_IF_AVAILABLE] = "1111000",
		[KV_IF_LOCKABLE] = "1011000", [KV_IF_AT_MOST] = "1000000",  [KV_IF_PERMANENT] = "1010000"};
	succeed(&bench, GRANT("s", 0, 0));
	succeed(&bench, GRANT("t", 0, 0));
	uint64_t bridge = bridge_lease(&bench, 0).revision, client = inspect(&bench, "s").details.lease;
	succeed(&bench, STEP(KV_STEP_PUT, "timed", .deadline = KV_DEADLINE_AFTER, .time = 1000));
	succeed(&bench, STEP(KV_STEP_SET, "released", .attributes.lock_index = 1));
	succeed(&bench, LOCK("mine", "s", DELETE));
	succeed(&bench, LOCK("theirs", "t", DETACH));
	succeed(&bench, STEP(KV_STEP_PUT, "held", .flags = KV_STEP_LEASE, .lease = bridge));
	for (unsigned condition = KV_IF_ALIVE; condition <= KV_IF_PERMANENT; condition++) {
		const char *anchor = kv_condition_type((uint8_t)condition)->has_anchor ? "s" : "";

		for (unsigned k = 0; k < sizeof keys / sizeof keys[0]; k++)
			assert_int_equal(
				read_step(&bench, STEP(KV_STEP_CHECK, keys[k], .condition = (uint8_t)condition, ANCHOR(anchor))).status,
				holds[condition][k] == '1' ? KV_DONE : KV_CHECK_FAILED);
	}
	/* Neither kind of lease can be used in the way of the other. */
	assert_int_equal(bridge_lease(&bench, client).status, KV_NOT_FOUND);
	assert_int_equal(run(&bench, STEP(KV_STEP_PUT, "k", .flags = KV_STEP_LEASE, .lease = client)).status, KV_STEP_NOT_FOUND);
	assert_int_equal(run(&bench, STEP(KV_STEP_REVOKE, "held")).status, KV_STEP_NO_LEASE);
	succeed(&bench, STEP(KV_STEP_SET, "held", .flags = KV_SET_KEEP_HOLDER));
	assert_string_equal(describe(&bench, "held"), " 0 0 free:");
	bench_free(&bench);
}

static void a_full_table_rejects_whole_transactions_and_empties_in_short_entries(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 1; k < KV_CLIENT_LEASES_MAX; k++)
		succeed(&bench, GRANT(numbered("s", k), 1000, 1000));
	const struct kv_step steps[] = {STEP(KV_STEP_PUT, "k"), GRANT("last", 1000, 0), GRANT("beyond", 1000, 0)};
	assert_int_equal(bench_steps(&bench, steps, 3).status, KV_CHECK_FAILED);
	struct kv_result result = bench_next(&bench);
	assert_true(result.status == KV_STEP_TOO_MANY_LEASES && result.number == 2);
	assert_string_equal(describe(&bench, "k"), "");
	succeed(&bench, steps[1]);
	assert_int_equal(bridge_lease(&bench, 0).status, KV_OK);
	restart(&bench);
	for (bench.time_ms += 1000; kv_store_lease_due(bench.store) <= bench.time_ms;) {
		uint64_t before = kv_store_effort(bench.store);

		expire(&bench);
		assert_in_range(kv_store_effort(bench.store) - before, 1, 5 * KV_REMOVED_KEYS_MAX);
	}
	assert_int_equal(run(&bench, STEP(KV_STEP_KEYS, "")).number, 0);
	succeed(&bench, steps[2]);
	bench_free(&bench);
}

static void renewing_and_releasing_need_no_free_space(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("s", 1000, 0));
	put(&bench, "k", "v");
	assert_true(growth_of(&bench, LOCK("k", "s", DETACH)).enlarges);
	succeed(&bench, LOCK("k", "s", DETACH));
	assert_int_equal(growth_of(&bench, STEP(KV_STEP_RENEW, "s")).bytes, 0);
	assert_int_equal(growth_of(&bench, STEP(KV_STEP_REVOKE, "s")).bytes, 0);
	assert_int_equal(growth_of(&bench, STEP(KV_STEP_SET, "k", ARGUMENT("w"), .attributes.lock_index = 2)).bytes, 0);
	bench_free(&bench);
}

static void plain_keys_take_as_much_memory_as_in_0_6(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	uint64_t empty = kv_store_memory(bench.store);
	succeed(&bench, STEP(KV_STEP_SET, "k", .attributes.flags = 1));
	for (uint32_t size = 0; size < 64; size++) {
		succeed(&bench, STEP(size % 2 == 0 ? KV_STEP_PUT : KV_STEP_SET, "k", .argument = data, .argument_size = size));
		/* A record and its heap block have 26 bytes of headers, blocks grow in steps of 16, and the tree takes 48 bytes for a key.
		 */
		assert_int_equal(kv_store_memory(bench.store) - empty, (26 + 1 + size + 15) / 16 * 16 + 48);
	}
	bench_free(&bench);
}

static void only_requests_that_ask_get_details(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	struct kv_item item;
	put(&bench, "a", "");
	succeed(&bench, GRANT("s", 1000, 0));
	succeed(&bench, LOCK("k", "s", DETACH));
	assert_int_equal(read_range(&bench, 0, "k").items_size, KV_ITEM_SIZE(1, 1) + KV_ITEM_SIZE(1, 0));
	struct kv_range_page page = read_range(&bench, KV_RANGE_DETAILS | KV_RANGE_LEASED, "");
	assert_true(!page.more && page.count == 2 && kv_range_item_decode(&page, &item) && item.lease_left_ms == 1000 &&
		    item.attributes.flags == 7);
	pass_time(&bench, 1000);
	struct kv_event event = last_event(&bench, 0);
	assert_true(event.kind == KV_EVENT_PUT && event.value[0] == 'v' && !kv_details_exist(&event.details));
	event = last_event(&bench, KV_WATCH_DETAILS);
	assert_true(event.details.attributes.lock_index == 2 && event.details.lease == 0);
	bench_free(&bench);
}

/* The values have all sizes of a heap block, so that some records gain or lose their lease in place. */
static void leased_keys_are_listed_without_visiting_the_others(void **state)
{
	enum { N = 30000, WORK_PER_KEY_MAX = 400 };
	static bool is_leased[N];
	struct bench bench = bench_new();
	unsigned n_leased = 1, seed = 1;

	(void)state;
	succeed(&bench, GRANT("s", 1000, 0));
	for (unsigned k = 0; k < N; k++)
		put(&bench, numbered("a", k), "");
	for (unsigned round = 0; round < 400; round++) {
		const unsigned k = (unsigned)rand_r(&seed) % 40 * (N / 40);
		const struct kv_range range = {.flags = KV_RANGE_DETAILS | KV_RANGE_LEASED, .from = data};
		struct kv_range_page page;
		struct kv_item item;

		n_leased -= is_leased[k];
		is_leased[k] = !is_leased[k];
		n_leased += is_leased[k];
		if (is_leased[k])
			succeed(&bench, LOCK(numbered("a", k), "s", DETACH));
		else
			succeed(&bench, STEP(KV_STEP_PUT, numbered("a", k), .argument = data, .argument_size = round % 128));
		const size_t size = kv_range_read(bench.store, &range, data, &page);
		assert_in_range(page.skipped, 0, n_leased * WORK_PER_KEY_MAX);
		assert_true(kv_range_page_decode(data, size, &page) && !page.more && page.count == n_leased);
		while (kv_range_item_decode(&page, &item))
			assert_int_not_equal(item.lease, 0);
	}
	kv_store_check(bench.store);
	bench_free(&bench);
}

static void snapshots_that_no_store_writes_are_rejected(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	enum { LEASES = 32, LEASE = LEASES + 48, ATTRIBUTES = LEASE + 16 + 14 + 1 + 8 };
	static const struct {
		unsigned at;
		uint8_t byte;
		int result;
	} forgeries[] = {
		{LEASES + 24, 1, KV_LOAD_RESERVED}, /* a shift without its flag */
		{LEASES + 32, 0, KV_LOAD_LEASE},    /* a lease that was never granted */
		{LEASES + 40, 4, KV_LOAD_RESERVED},
		{LEASES + 40, 2, KV_LOAD_HASH}, /* the other HTTP layout */
		{LEASES + 44, 1, KV_LOAD_APPS},
		{LEASE, 7, KV_LOAD_LEASE},
		{LEASE + 8, 0, KV_LOAD_LEASE},
		{ATTRIBUTES + 19, 255, KV_LOAD_RECORD},
		{ATTRIBUTES + 22, KV_ATTACH_DELETE, KV_LOAD_LEASE}, /* a lease without an anchor */
		{ATTRIBUTES + 22, KV_ATTACH_LINGER, KV_LOAD_RECORD},
		{ATTRIBUTES + 23, KV_HOLDER_SIZE_MAX + 1, KV_LOAD_RECORD},
		{ATTRIBUTES + 59, 1, KV_LOAD_RECORD},
	};
	succeed(&bench, GRANT("s", 0, 0));
	assert_int_equal(kv_store_level(bench.store), 7);
	for (unsigned k = 0; k < sizeof forgeries / sizeof forgeries[0]; k++) {
		struct bytes forged = bytes_of(bench.store);
		struct kv_store *store = NULL;
		uint64_t offset;

		forged.data[forgeries[k].at] = forgeries[k].byte;
		put_le64(forged.data + forged.size - 8, hash_bytes(forged.data, forged.size - 16));
		assert_int_equal(try_load(forged, 1000, &store, &offset), forgeries[k].result);
		free(forged.data);
	}
	bench_free(&bench);
}

static void a_member_that_restarts_agrees_after_random_operations(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	static const char *const keys[] = {"a", "b", "c", "d", "e"};
	struct step_source source = {.keys = keys, .n_keys = 5, .size_max = 40};
	struct bench other = bench_new();
	for (unsigned round = 0; round < 20000; round++) {
		struct kv_step steps[3];

		for (unsigned k = 0; k < 3; k++)
			steps[k] = draw_step(&source);
		assert_int_equal(bench_steps(&bench, steps, 3).status, KV_DONE);
		assert_int_equal(bench_steps(&other, steps, 3).results_size, bench.reply.results_size);
		assert_memory_equal(other.reply.results, bench.reply.results, bench.reply.results_size);
		other.time_ms = bench.time_ms += 10;
		if (round % 3 == 0) {
			expire(&bench);
			expire(&other);
		}
		restart(&other);
		assert_int_equal(kv_store_hash(other.store), kv_store_hash(bench.store));
	}
	bench_free(&other);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(keys_are_deleted_detached_or_linger_however_the_lease_ends),
		cmocka_unit_test(an_outage_costs_a_second_and_an_endless_lease_costs_no_entries),
		cmocka_unit_test(the_anchor_goes_before_the_keys_of_a_large_lease),
		cmocka_unit_test(each_write_has_its_rule_for_attributes),
		cmocka_unit_test(conditions_tell_all_kinds_of_holders_apart),
		cmocka_unit_test(a_full_table_rejects_whole_transactions_and_empties_in_short_entries),
		cmocka_unit_test(renewing_and_releasing_need_no_free_space),
		cmocka_unit_test(plain_keys_take_as_much_memory_as_in_0_6),
		cmocka_unit_test(only_requests_that_ask_get_details),
		cmocka_unit_test(leased_keys_are_listed_without_visiting_the_others),
		cmocka_unit_test(snapshots_that_no_store_writes_are_rejected),
		cmocka_unit_test(a_member_that_restarts_agrees_after_random_operations),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
