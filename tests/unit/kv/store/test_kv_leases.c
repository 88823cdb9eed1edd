/* Tests leases: how they expire, when their keys are removed, and how snapshots store them. */
#include "tests/unit/kv/store/kv_steps.h"

#include "common/base/bytes.h"
#include "kv/format/limits.h"

static struct kv_reply lease(struct bench *bench, uint64_t id, uint32_t lasts_ms)
{
	uint8_t value[KV_LEASE_VALUE_SIZE];

	put_le32(value, lasts_ms);
	return bench_apply(bench, &(struct kv_command){.operation = KV_LEASE, .expected = id, .value = value, .value_size = sizeof(value)});
}

static uint64_t open_lease(struct bench *bench, uint32_t lasts_ms)
{
	struct kv_reply reply = lease(bench, 0, lasts_ms);

	assert_int_equal(reply.status, KV_OK);
	assert_int_equal(reply.revision, bench->index);
	return reply.revision;
}

static struct kv_step hold_step(const char *key, const char *value, uint64_t id)
{
	return STEP(KV_STEP_PUT, key, .condition = KV_IF_ABSENT, .flags = KV_STEP_LEASE | KV_STEP_VALUE, .lease = id, ARGUMENT(value));
}

static struct kv_result hold(struct bench *bench, const char *key, const char *value, uint64_t id)
{
	return run(bench, hold_step(key, value, id));
}

static uint64_t count_leases(const struct bench *bench)
{
	struct kv_stats stats;

	kv_store_stats(bench->store, &stats);
	return stats.leases;
}

static void pass(struct bench *bench, uint64_t ms)
{
	bench->time_ms += ms;
	expire(bench);
}

static void a_key_goes_when_its_lease_ends(void **state)
{
	struct bench bench = bench_new();
	uint64_t id = open_lease(&bench, 2500);
	struct kv_result result = hold(&bench, "k", "mine", id);

	(void)state;
	assert_int_equal(result.status, KV_STEP_OK);
	assert_int_equal(result.revision, bench.index);
	put(&bench, "other", "stays");
	pass(&bench, 1000);
	pass(&bench, 1000);
	pass(&bench, 499);
	assert_string_equal(get(&bench, "k"), "mine");
	pass(&bench, 1);
	assert_string_equal(get(&bench, "k"), "");
	assert_string_equal(get(&bench, "other"), "stays");
	assert_int_equal(count_leases(&bench), 0);
	assert_int_equal(hold(&bench, "k", "late", id).status, KV_STEP_NOT_FOUND);
	assert_int_equal(lease(&bench, id, 1000).status, KV_NOT_FOUND);
	bench_free(&bench);
}

static void an_outage_costs_a_lease_a_second(void **state)
{
	struct bench bench = bench_new();
	uint64_t id = open_lease(&bench, 2500);

	(void)state;
	(void)hold(&bench, "k", "mine", id);
	pass(&bench, 3600000);
	pass(&bench, 3600000);
	assert_string_equal(get(&bench, "k"), "mine");
	bench.time_ms -= 3600000; /* setting the clock back does not shorten the lease */
	expire(&bench);
	assert_string_equal(get(&bench, "k"), "mine");
	pass(&bench, 500);
	assert_string_equal(get(&bench, "k"), "");
	bench_free(&bench);
}

static void a_renewal_counts_from_its_entry(void **state)
{
	struct bench bench = bench_new();
	uint64_t id = open_lease(&bench, 1000);

	(void)state;
	(void)hold(&bench, "k", "mine", id);
	for (int i = 0; i < 20; i++) {
		bench.time_ms += 900;
		assert_int_equal(lease(&bench, id, 1000).status, KV_OK);
		expire(&bench);
		assert_string_equal(get(&bench, "k"), "mine");
	}
	assert_int_equal(lease(&bench, id, 0).revision, id);
	assert_true(kv_store_lease_due(bench.store) <= bench.time_ms);
	assert_int_equal(lease(&bench, id, 1000).status, KV_NOT_FOUND);
	assert_int_equal(hold(&bench, "new", "v", id).status, KV_STEP_NOT_FOUND);
	expire(&bench);
	assert_string_equal(get(&bench, "k"), "");
	assert_int_equal(count_leases(&bench), 0);
	bench_free(&bench);
}

static void who_comes_too_late_learns_who_holds(void **state)
{
	struct bench bench = bench_new();
	uint64_t first = open_lease(&bench, 5000), second = open_lease(&bench, 5000);
	uint64_t token = hold(&bench, "k", "first", first).revision;
	struct kv_result result = hold(&bench, "k", "second", second);

	(void)state;
	assert_int_equal(result.status, KV_STEP_MISMATCH);
	assert_int_equal(result.revision, token);
	assert_int_equal(result.number, first);
	assert_value(result, "first");
	bench_free(&bench);
}

static void keys_keep_their_lease_until_a_plain_put(void **state)
{
	struct bench bench = bench_new();
	uint64_t id = open_lease(&bench, 5000);
	const struct kv_step mine = STEP(KV_STEP_CHECK, "k", .condition = KV_IF_LEASED, .revision = id);

	(void)state;
	(void)hold(&bench, "k", "1", id);
	(void)run(&bench, STEP(KV_STEP_ADD, "k", .first = 1));
	(void)run(&bench, STEP(KV_STEP_APPEND, "k", ARGUMENT("0")));
	(void)run(&bench, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_AFTER, .time = 9000));
	(void)run(&bench, STEP(KV_STEP_PUT, "k", .deadline = KV_DEADLINE_KEEP, ARGUMENT("7")));
	(void)run(&bench, STEP(KV_STEP_COPY, "copy", ARGUMENT("k")));
	assert_int_equal(bench_steps(&bench, &mine, 1).status, KV_DONE);
	kv_store_check(bench.store);
	put(&bench, "k", "theirs");
	assert_int_equal(bench_steps(&bench, &mine, 1).status, KV_CHECK_FAILED);
	(void)lease(&bench, id, 0);
	expire(&bench);
	assert_string_equal(get(&bench, "k"), "theirs");
	assert_string_equal(get(&bench, "copy"), "7");
	bench_free(&bench);
}

static void the_next_entry_is_due_within_a_second(void **state)
{
	struct bench bench = bench_new();
	uint64_t id;

	(void)state;
	assert_true(kv_store_lease_due(bench.store) == UINT64_MAX);
	id = open_lease(&bench, 1300);
	assert_int_equal(kv_store_lease_due(bench.store), NOW + 1000);
	pass(&bench, 1000);
	assert_int_equal(kv_store_lease_due(bench.store), NOW + 1300);
	(void)lease(&bench, id, 10000);
	pass(&bench, 300);
	assert_int_equal(kv_store_lease_due(bench.store), NOW + 2300);
	bench_free(&bench);
}

static void many_keys_go_in_several_entries(void **state)
{
	struct bench bench = bench_new();
	uint64_t id = open_lease(&bench, 500);
	char key[16];
	struct kv_stats stats;

	(void)state;
	for (unsigned i = 0; i < KV_REMOVED_KEYS_MAX + 10; i++) {
		(void)snprintf(key, sizeof(key), "key-%u", i);
		(void)hold(&bench, key, "v", id);
	}
	pass(&bench, 500);
	kv_store_stats(bench.store, &stats);
	assert_int_equal(stats.keys, 10);
	assert_int_equal(stats.leases, 1);
	assert_true(kv_store_lease_due(bench.store) <= bench.time_ms);
	expire(&bench);
	kv_store_stats(bench.store, &stats);
	assert_int_equal(stats.keys + stats.leases, 0);
	bench_free(&bench);
}

static void the_number_of_leases_is_limited(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned i = 0; i < KV_LEASES_MAX; i++)
		(void)open_lease(&bench, 500);
	assert_int_equal(lease(&bench, 0, 500).status, KV_NOT_FOUND);
	for (unsigned i = 0; i < 1 + KV_LEASES_MAX / KV_REMOVED_KEYS_MAX; i++)
		pass(&bench, 500);
	assert_int_equal(count_leases(&bench), 0);
	(void)open_lease(&bench, 500);
	bench_free(&bench);
}

/* Copies the store by writing and loading a snapshot. */
static struct kv_store *copy_of(struct kv_store *store, size_t *ret_size, uint8_t ret_header[8])
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	size_t size = kv_snapshot_stream_size(snapshot), at = 0, n;
	struct kv_snapshot_stream *stream = kv_snapshot_stream_new(snapshot);
	struct kv_store_loader *loader = kv_store_load_new();
	struct kv_store *copy = NULL;
	uint8_t *bytes = malloc(size);

	while (at < size && (n = kv_snapshot_stream_read(stream, bytes + at, size - at)) > 0)
		at += n;
	assert_int_equal(at, size);
	assert_int_equal(kv_store_load_feed(loader, bytes, size), KV_LOAD_OK);
	assert_int_equal(kv_store_load_finish(loader, &copy), KV_LOAD_OK);
	memcpy(ret_header, bytes, 8);
	*ret_size = size;
	free(bytes);
	(void)kv_store_load_free(loader);
	(void)kv_snapshot_stream_free(stream);
	(void)kv_snapshot_free(snapshot);
	return copy;
}

static void snapshots_have_leases_and_those_without_have_the_old_bytes(void **state)
{
	struct bench bench = bench_new(), copy;
	uint64_t id = open_lease(&bench, 2000);
	uint8_t header[8];
	size_t size;

	(void)state;
	(void)hold(&bench, "k", "mine", id);
	(void)run(&bench, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_AFTER, .time = 9000));
	(void)lease(&bench, open_lease(&bench, 9000), 0);
	bench.time_ms += 700;
	put(&bench, "other", "v");
	copy = bench;
	copy.store = copy_of(bench.store, &size, header);
	assert_int_equal(header[4], 4);
	assert_int_equal(kv_store_level(bench.store), 4);
	assert_true(kv_store_hash(copy.store) == kv_store_hash(bench.store));
	for (int i = 0; i < 4; i++) {
		pass(&bench, 650);
		pass(&copy, 650);
		assert_true(kv_store_hash(copy.store) == kv_store_hash(bench.store));
		assert_string_equal(get(&copy, "k"), i < 1 ? "mine" : "");
	}
	bench_free(&copy);
	copy.store = copy_of(bench.store, &size, header);
	assert_int_equal(header[4], 1);
	assert_int_equal(kv_store_level(bench.store), 1);
	bench_free(&copy);
	bench_free(&bench);
}

/* The snapshot under test has a header, a lease, a key with that lease, and a trailer. */
static void forged_leases_are_rejected(void **state)
{
	enum { LEASES = 32, LEASE = 56, RECORD = 72, KEY_LEASE = RECORD + 14 + 2 };
	static const struct {
		size_t at;
		size_t width;
		uint64_t value;
		int result;
	} forgeries[] = {
		{LEASES, 8, KV_LEASE_TIME_MAX + 1, KV_LOAD_LEASE},
		{LEASES + 16, 4, 0, KV_LOAD_LEASE},
		{LEASES + 16, 4, KV_LEASES_MAX + 1, KV_LOAD_LEASE},
		{LEASES + 20, 4, 1, KV_LOAD_RESERVED},
		{LEASE, 8, 0, KV_LOAD_LEASE},
		{LEASE, 8, 9, KV_LOAD_LEASE},
		{LEASE + 8, 8, KV_LEASE_MAX_MS + 1, KV_LOAD_LEASE},
		{KEY_LEASE, 8, 0, KV_LOAD_LEASE},
		{KEY_LEASE, 8, 2, KV_LOAD_LEASE},
		{4, 2, 3, KV_LOAD_RECORD},
	};
	struct bench bench = bench_new();
	struct kv_snapshot *snapshot;
	struct kv_snapshot_stream *stream;
	uint8_t bytes[KEY_LEASE + 8 + 16], forged[sizeof(bytes)];

	(void)state;
	(void)hold(&bench, "k", "v", open_lease(&bench, 900));
	snapshot = kv_store_snapshot(bench.store);
	stream = kv_snapshot_stream_new(snapshot);
	assert_int_equal(kv_snapshot_stream_size(snapshot), sizeof(bytes));
	for (size_t at = 0; at < sizeof(bytes);)
		at += kv_snapshot_stream_read(stream, bytes + at, sizeof(bytes) - at);
	for (size_t i = 0; i < sizeof(forgeries) / sizeof(forgeries[0]); i++) {
		struct kv_store_loader *loader = kv_store_load_new();

		memcpy(forged, bytes, sizeof(bytes));
		memcpy(forged + forgeries[i].at, &forgeries[i].value, forgeries[i].width);
		assert_int_equal(kv_store_load_feed(loader, forged, sizeof(forged)), forgeries[i].result);
		(void)kv_store_load_free(loader);
	}
	(void)kv_snapshot_stream_free(stream);
	(void)kv_snapshot_free(snapshot);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_key_goes_when_its_lease_ends),
		cmocka_unit_test(an_outage_costs_a_lease_a_second),
		cmocka_unit_test(a_renewal_counts_from_its_entry),
		cmocka_unit_test(who_comes_too_late_learns_who_holds),
		cmocka_unit_test(keys_keep_their_lease_until_a_plain_put),
		cmocka_unit_test(the_next_entry_is_due_within_a_second),
		cmocka_unit_test(many_keys_go_in_several_entries),
		cmocka_unit_test(the_number_of_leases_is_limited),
		cmocka_unit_test(snapshots_have_leases_and_those_without_have_the_old_bytes),
		cmocka_unit_test(forged_leases_are_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
