/* Tests the extended table of applications (kv/format/extended_app_table.h) in commands, in the state hash, and in snapshots. */
#include "common/base/bytes.h"
#include "kv/format/extended_app_table.h"
#include "kv/store/snapshots/snapshot_format.h"
#include "tests/unit/kv/store/client_leases.h"

#include <xxhash.h>

/* These are offsets in the encoding of `sample`. */
enum { MAIL = 8, SHOP = MAIL + 368, NAME = 16, PREFIX = 40, CACHE = 296, FIRST_HASH = 304, SECOND_HASH = 336, SAMPLE_SIZE = SHOP + 368 };

static const struct kv_app_table sample = {
	.has_databases = true,
	.n = 2,
	.rows = {{.name = "mail", .prefix = "mail/", .n_passwords = 1, .passwords = {{{1}}}},
		 {.name = "shop", .prefix = "shop/", .cache = 1U << 20, .n_passwords = 2, .passwords = {{{2}}, {{3}}}}}};
static uint8_t encoded[KV_EXTENDED_APPS_SIZE_MAX + KV_EXTENDED_APP_ROW_SIZE];

static struct kv_command extended_command(const struct kv_app_table *table, uint64_t expected)
{
	kv_extended_apps_encode(table, encoded);
	return (struct kv_command){
		.operation = KV_SET_EXTENDED_APPS, .expected = expected, .value = encoded, .value_size = kv_extended_apps_size(table)};
}

static uint8_t offer_extended(struct bench *bench, const struct kv_app_table *table, uint64_t expected)
{
	const struct kv_command command = extended_command(table, expected);

	return bench_apply(bench, &command).status;
}

static void set_extended(struct bench *bench, const struct kv_app_table *table)
{
	assert_int_equal(offer_extended(bench, table, kv_store_apps(bench->store)->extended_version), KV_OK);
}

/* Replaces the table as raftctl 1.0 does. */
static void set_plain(struct bench *bench, const struct kv_app_table *table)
{
	const struct kv_command command = {.operation = KV_SET_APPS,
					   .expected = kv_store_apps(bench->store)->version,
					   .value = encoded,
					   .value_size = kv_app_table_size(table)};

	kv_app_table_encode(table, encoded);
	assert_int_equal(bench_apply(bench, &command).status, KV_OK);
}

static void expect_table(const struct bench *bench, const struct kv_app_table *wanted)
{
	const struct kv_app_table *table = kv_store_apps(bench->store);

	assert_int_equal(table->has_databases, wanted->has_databases);
	assert_int_equal(table->n, wanted->n);
	for (unsigned k = 0; k < table->n; k++) {
		const struct kv_app *app = &table->rows[k], *other = &wanted->rows[k];
		assert_string_equal(app->name, other->name);
		assert_string_equal(app->prefix, other->prefix);
		assert_int_equal(app->quota, other->quota);
		assert_int_equal(app->cache, other->cache);
		assert_int_equal(app->n_passwords, other->n_passwords);
		assert_memory_equal(app->passwords, other->passwords, app->n_passwords * sizeof app->passwords[0]);
	}
}

static unsigned snapshot_version(const struct bench *bench)
{
	struct bytes bytes = bytes_of(bench->store);
	unsigned version = get_le16(bytes.data + KV_SNAPSHOT_OFFSET_VERSION);

	free(bytes.data);
	return version;
}

static void the_table_has_the_documented_bytes(void **state)
{
	uint8_t wanted[SAMPLE_SIZE] = {
		[0] = 1, [MAIL + FIRST_HASH] = 1, [SHOP + CACHE + 2] = 0x10, [SHOP + FIRST_HASH] = 2, [SHOP + SECOND_HASH] = 3};
	struct kv_app_table table = sample;

	(void)state;
	memcpy(wanted + MAIL + NAME, "mail", sizeof "mail");
	memcpy(wanted + MAIL + PREFIX, "mail/", sizeof "mail/");
	memcpy(wanted + SHOP + NAME, "shop", sizeof "shop");
	memcpy(wanted + SHOP + PREFIX, "shop/", sizeof "shop/");
	table.rows[0].passwords[1].bytes[0] = 9; /* An ended password must not be encoded. */
	memset(encoded, 0xff, sizeof encoded);
	assert_int_equal(extended_command(&table, 0).value_size, sizeof wanted);
	assert_memory_equal(encoded, wanted, sizeof wanted);
}

static void a_malformed_table_is_rejected(void **state)
{
	static const struct {
		size_t at;
		uint8_t byte;
	} errors[] = {
		{0, 2},			  /* an unknown flag */
		{7, 1},			  /* another unknown flag */
		{MAIL + NAME, 't'},	  /* names in the wrong order */
		{MAIL + PREFIX, '@'},	  /* a password for a prefix without databases */
		{MAIL + CACHE + 1, 0xff}, /* a cache that is too small */
		{MAIL + CACHE + 5, 0x41}, /* a cache that is too large */
		{SHOP + FIRST_HASH, 0},	  /* a second password without a first */
		{SHOP + SECOND_HASH, 1},  /* the password of another application */
		{SHOP + SECOND_HASH, 2},  /* the same password twice */
	};
	struct kv_app_table table = {.n = 1, .rows = {{.name = "at", .prefix = "@", .cache = KV_APP_QUOTA_MIN}}};
	struct bench bench = bench_new();

	(void)state;
	assert_int_equal(offer_extended(&bench, &table, 0), KV_BAD_COMMAND);
	for (size_t k = 0; k < sizeof errors / sizeof errors[0]; k++) {
		const struct kv_command command = extended_command(&sample, 0);
		encoded[errors[k].at] = errors[k].byte;
		assert_int_equal(bench_apply(&bench, &command).status, KV_BAD_COMMAND);
		assert_false(kv_extended_apps_decode(encoded, SAMPLE_SIZE, &table));
		assert_string_equal(table.rows[0].name, "at");
	}
	table.rows[0].cache = 0;
	set_extended(&bench, &table);
	set_extended(&bench, &sample);
	for (size_t size = 0; size < sizeof encoded; size++)
		assert_int_equal(kv_extended_apps_are_valid(encoded, size), size == MAIL || size == SHOP || size == SAMPLE_SIZE);
	bench_free(&bench);
}

static void both_commands_need_level_10_and_come_only_from_the_leader(void **state)
{
	const struct kv_command commands[] = {extended_command(&sample, 0), {.operation = KV_START_CLUSTER}};
	uint8_t bytes[KV_COMMAND_HEADER_SIZE + SAMPLE_SIZE];
	struct kv_command decoded;

	(void)state;
	for (const struct kv_command *command = commands; command < commands + 2; command++) {
		struct kv_command with_session = *command;
		assert_false(kv_clients_may_send(command->operation));
		kv_command_encode(command, bytes);
		assert_int_equal(bytes[0], 10);
		assert_int_equal(kv_command_decode(bytes, kv_command_size(command), &decoded), KV_DECODE_OK);
		assert_int_equal(kv_command_level(&decoded), 10);
		for (bytes[0] = 1; bytes[0] < 10; bytes[0]++)
			assert_int_equal(kv_command_decode(bytes, kv_command_size(command), &decoded), KV_DECODE_FORMAT);
		with_session.session = 1;
		kv_command_encode(&with_session, bytes);
		assert_int_equal(kv_command_decode(bytes, kv_command_size(command), &decoded), KV_DECODE_FORMAT);
	}
}

static void each_extension_changes_the_hash_but_not_the_plain_version(void **state)
{
	struct kv_app_table table = {.n = 1, .rows = {{.name = "shop", .prefix = "shop/"}}};
	struct bench bench = bench_new();

	(void)state;
	set_plain(&bench, &table);
	const uint64_t plain_hash = kv_store_hash(bench.store), plain_version = kv_store_apps(bench.store)->version;
	for (unsigned extension = 0; extension < 3; extension++) {
		struct kv_app_table extended = table;
		extended.has_databases = extension == 0;
		extended.rows[0].cache = extension == 1 ? KV_APP_QUOTA_MIN : 0;
		extended.rows[0].n_passwords = extension == 2;
		extended.rows[0].passwords[0].bytes[31] = 1;
		assert_int_equal(offer_extended(&bench, &extended, plain_version), KV_OK);
		restart(&bench);
		expect_table(&bench, &extended);
		assert_int_not_equal(kv_store_hash(bench.store), plain_hash);
		assert_int_equal(kv_store_apps(bench.store)->version, plain_version);
		assert_int_equal(kv_store_level(bench.store), 10);
		assert_int_equal(snapshot_version(&bench), 8);
		assert_int_equal(offer_extended(&bench, &table, plain_version), KV_CAS_MISMATCH);

		/* Without extensions, the state is again the one that release 1.0 has and can read. */
		set_extended(&bench, &table);
		assert_int_equal(kv_store_hash(bench.store), plain_hash);
		assert_int_equal(kv_store_level(bench.store), 7);
		assert_int_equal(snapshot_version(&bench), 6);
	}
	bench_free(&bench);
}

static void the_plain_command_keeps_extensions_only_for_the_same_name_and_prefix(void **state)
{
	struct kv_app_table table = sample;
	struct bench bench = bench_new();

	(void)state;
	set_extended(&bench, &sample);
	uint64_t version = kv_store_apps(bench.store)->extended_version;
	table.rows[1].quota = KV_APP_QUOTA_MIN;
	assert_true(kv_app_table_put(&table, &(struct kv_app){.name = "a-twin", .prefix = "shop/"}));
	set_plain(&bench, &table);
	expect_table(&bench, &table);
	assert_int_equal(offer_extended(&bench, &sample, version), KV_CAS_MISMATCH);
	restart(&bench);

	assert_true(kv_app_table_put(&table, &(struct kv_app){.name = "mail", .prefix = "other/"}));
	set_plain(&bench, &table);
	expect_table(&bench, &table);

	set_plain(&bench, &(struct kv_app_table){.n = 0});
	assert_true(kv_app_table_put(&table, &(struct kv_app){.name = "shop", .prefix = "shop/"}));
	set_plain(&bench, &table);
	expect_table(&bench, &table);
	bench_free(&bench);
}

static void a_new_cluster_gets_databases_and_the_new_http_layout(void **state)
{
	const struct kv_command start = {.operation = KV_START_CLUSTER};
	struct bench bench = bench_new();
	struct kv_stats stats;

	(void)state;
	assert_int_equal(bench_apply(&bench, &start).status, KV_OK);
	restart(&bench);
	kv_store_stats(bench.store, &stats);
	assert_true(stats.http_converted);
	expect_table(&bench, &(struct kv_app_table){.has_databases = true});
	assert_int_equal(kv_store_apps(bench.store)->version, 0);

	set_extended(&bench, &sample);
	const uint64_t hash = kv_store_hash(bench.store);
	(void)bench_apply(&bench, &start);
	assert_int_equal(kv_store_hash(bench.store), hash);
	bench_free(&bench);
}

static void a_full_table_survives_a_restart_beside_leases_and_keys(void **state)
{
	struct kv_app_table table = {.n = KV_APPS_MAX};
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 0; k < KV_APPS_MAX; k++) {
		struct kv_app *app = &table.rows[k];
		*app = (struct kv_app){.cache = KV_APP_QUOTA_MAX, .n_passwords = 2, .passwords = {{{1, (uint8_t)k}}, {{2, (uint8_t)k}}}};
		(void)snprintf(app->name, sizeof app->name, "%020u", k);
		(void)snprintf(app->prefix, sizeof app->prefix, "%0255u", k);
	}
	succeed(&bench, GRANT("lease", 1000, 0));
	put(&bench, "key", "value");
	set_extended(&bench, &table);
	restart(&bench);
	expect_table(&bench, &table);
	assert_string_equal(get(&bench, "key"), "value");
	bench_free(&bench);
}

/* Makes the checksum fit, so that only the content of the snapshot is wrong. */
static int load_forged(struct bytes bytes)
{
	struct kv_store *store;
	uint64_t offset;

	put_le64(bytes.data + bytes.size - 8, XXH3_64bits(bytes.data, bytes.size - KV_SNAPSHOT_END_SIZE));
	int r = try_load(bytes, 100, &store, &offset);
	kv_store_free(store);
	return r;
}

static void a_corrupted_table_in_a_snapshot_is_rejected(void **state)
{
	enum { SIZE_AT = KV_SNAPSHOT_HEADER_SIZE + KV_SNAPSHOT_LEASES_OFFSET_APPS_SIZE, TABLE_AT = SIZE_AT + 4 };
	struct bench bench = bench_new();

	(void)state;
	set_extended(&bench, &sample);
	struct bytes bytes = bytes_of(bench.store);
	assert_memory_equal(bytes.data + TABLE_AT, encoded, SAMPLE_SIZE);
	for (size_t bit = (size_t)8 * SIZE_AT; bit < (size_t)8 * (TABLE_AT + SAMPLE_SIZE); bit++) {
		bytes.data[bit / 8] ^= (uint8_t)(1U << (bit % 8));
		assert_int_not_equal(load_forged(bytes), KV_LOAD_OK);
		bytes.data[bit / 8] ^= (uint8_t)(1U << (bit % 8));
	}
	assert_int_equal(load_forged(bytes), KV_LOAD_OK);
	bytes.data[KV_SNAPSHOT_OFFSET_VERSION] = 7;
	assert_int_equal(load_forged(bytes), KV_LOAD_APPS);
	free(bytes.data);

	/* No member writes version 8 for a table without extensions. */
	set_extended(&bench, &(struct kv_app_table){.has_databases = true});
	bytes = bytes_of(bench.store);
	bytes.data[TABLE_AT] = 0;
	assert_int_equal(load_forged(bytes), KV_LOAD_APPS);
	free(bytes.data);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_table_has_the_documented_bytes),
		cmocka_unit_test(a_malformed_table_is_rejected),
		cmocka_unit_test(both_commands_need_level_10_and_come_only_from_the_leader),
		cmocka_unit_test(each_extension_changes_the_hash_but_not_the_plain_version),
		cmocka_unit_test(the_plain_command_keeps_extensions_only_for_the_same_name_and_prefix),
		cmocka_unit_test(a_new_cluster_gets_databases_and_the_new_http_layout),
		cmocka_unit_test(a_full_table_survives_a_restart_beside_leases_and_keys),
		cmocka_unit_test(a_corrupted_table_in_a_snapshot_is_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
