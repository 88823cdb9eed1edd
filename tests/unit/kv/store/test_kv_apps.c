/* Tests the table of applications in the store, and the limit for their leases. */
#include "tests/unit/kv/store/client_leases.h"

static uint8_t rows[KV_APP_TABLE_SIZE_MAX];

static uint8_t store_table(struct bench *bench, const struct kv_app_table *table)
{
	kv_app_table_encode(table, rows);
	const struct kv_command command = {
		.operation = KV_SET_APPS, .expected = table->version, .value = rows, .value_size = kv_app_table_size(table)};
	return bench_apply(bench, &command).status;
}

static void define(struct bench *bench, struct kv_app app)
{
	struct kv_app_table table = *kv_store_apps(bench->store);

	assert_true(kv_app_table_put(&table, &app));
	assert_int_equal(store_table(bench, &table), KV_OK);
}

static void a_full_table_is_part_of_the_hash_and_of_snapshots(void **state)
{
	struct bench bench = bench_new();
	struct kv_app app = {.quota = KV_APP_QUOTA_MAX, .connections_max = 3, .read_only = true};

	(void)state;
	memset(app.prefix, 'p', KV_APP_PREFIX_MAX);
	for (unsigned k = KV_APPS_MAX; k > 0; k--) {
		uint64_t hash = kv_store_hash(bench.store);

		(void)snprintf(app.name, sizeof app.name, "%020u", k);
		define(&bench, app);
		assert_int_not_equal(kv_store_hash(bench.store), hash);
	}
	restart(&bench);
	struct kv_app_table table = *kv_store_apps(bench.store);
	assert_int_equal(kv_store_level(bench.store), KV_COMMAND_LEVEL_APPS);
	assert_true(table.rows[0].quota == app.quota && table.rows[0].connections_max == 3 && table.rows[0].read_only);
	assert_string_equal(table.rows[0].name, app.name);
	assert_string_equal(table.rows[0].prefix, app.prefix);
	assert_false(kv_app_table_put(&table, &(struct kv_app){.name = "beyond"}));
	assert_true(kv_app_table_put(&table, &app));

	table.n = 0;
	assert_int_equal(store_table(&bench, &table), KV_OK);
	table.n = 1;
	assert_int_equal(store_table(&bench, &table), KV_CAS_MISMATCH);
	restart(&bench);
	assert_int_equal(kv_store_apps(bench.store)->n, 0);
	bench_free(&bench);
}

static void a_malformed_table_is_rejected(void **state)
{
	static const struct kv_app_table valid = {.n = 2, .rows = {{.name = "a", .prefix = "a/"}, {.name = "b"}}};
	static const struct {
		size_t at;
		uint8_t byte;
	} errors[] = {{0, 1}, {7, 1}, {12, 2}, {16, 0}, {16, '-'}, {16, 'A'}, {16, 'b'}, {16, 'c'}, {39, 'x'}, {40, '\033'}, {295, 'x'}};
	struct bench bench = bench_new();
	const struct kv_command command = {.operation = KV_SET_APPS, .value = rows, .value_size = kv_app_table_size(&valid)};

	(void)state;
	for (size_t k = 0; k < sizeof errors / sizeof errors[0]; k++) {
		kv_app_table_encode(&valid, rows);
		rows[errors[k].at] = errors[k].byte;
		assert_int_equal(bench_apply(&bench, &command).status, KV_BAD_COMMAND);
	}
	assert_int_equal(store_table(&bench, &valid), KV_OK);
	assert_false(kv_app_table_is_valid(rows, KV_APP_ROW_SIZE + 1));
	assert_false(kv_clients_may_send(KV_SET_APPS));
	bench_free(&bench);
}

static void an_application_gets_a_quarter_of_the_leases(void **state)
{
	const struct kv_step steps[] = {GRANT("a/last", 1000, 0), GRANT("b/other", 1000, 0), GRANT("a/beyond", 1000, 0)};
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("a/before", 0, 0));
	define(&bench, (struct kv_app){.name = "a", .prefix = "a/"});
	define(&bench, (struct kv_app){.name = "all"});
	define(&bench, (struct kv_app){.name = "reader", .prefix = "a", .read_only = true});
	for (unsigned k = 2; k < KV_APP_LEASES_MAX; k++)
		succeed(&bench, GRANT(numbered("a/", k), 1000, 0));
	restart(&bench);
	assert_int_equal(bench_steps(&bench, steps, 3).status, KV_CHECK_FAILED);
	struct kv_result result = bench_next(&bench);
	assert_true(result.status == KV_STEP_TOO_MANY_LEASES && result.number == 2);
	assert_int_equal(bench_steps(&bench, steps, 2).status, KV_DONE);
	succeed(&bench, GRANT("another", 1000, 0));

	succeed(&bench, STEP(KV_STEP_REVOKE, "a/before"));
	succeed(&bench, steps[2]);
	for (bench.time_ms += 1000; kv_store_lease_due(bench.store) <= bench.time_ms;)
		expire(&bench);
	assert_int_equal(bench_steps(&bench, steps, 3).status, KV_DONE);
	kv_store_check(bench.store);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_full_table_is_part_of_the_hash_and_of_snapshots),
		cmocka_unit_test(a_malformed_table_is_rejected),
		cmocka_unit_test(an_application_gets_a_quarter_of_the_leases),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
