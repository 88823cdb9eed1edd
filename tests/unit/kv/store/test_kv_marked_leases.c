/* Tests the rules of the feature levels 8 and 9 for leases, and that entries with an older mark or none keep their rules. */
#include "tests/unit/kv/store/client_leases.h"

#include "kv/format/http_layout.h"
#include "kv/store/lease_owners.h"

#define UPDATE(key, value) STEP(KV_STEP_SET, key, ARGUMENT(value), .flags = KV_SET_KEEP_HOLDER | KV_SET_IF_CHANGED)
#define ATTACH(key, mode)                                                                                                                  \
	STEP(KV_STEP_SET, key, ARGUMENT("1"), ANCHOR("l"),                                                                                 \
	     .attributes = {.attachment = (mode), .holder = (const uint8_t *)"me", .holder_size = 2})

/* Applies the step as a leader at level 8 would log it for this application. */
static struct kv_result run_marked(struct bench *bench, const char *application, struct kv_step step)
{
	const struct kv_user user = {.application = application, .application_size = (uint8_t)strlen(application)};
	uint8_t author[KV_AUTHOR_SIZE_MAX];
	size_t size;
	uint8_t *steps = encode_steps(&step, 1, &size);

	(void)bench_apply(bench, &(struct kv_command){.operation = KV_TRANSACTION,
						      .value = steps,
						      .value_size = (uint32_t)size,
						      .author = author,
						      .author_size = kv_author_encode(&user, author),
						      .is_marked = true});
	free(steps);
	return bench_next(bench);
}

static void write_marked(struct bench *bench, struct kv_step step)
{
	assert_int_equal(run_marked(bench, "", step).status, KV_STEP_OK);
}

/* Returns the limit that rejects the grant, or KV_LIMIT_NONE. */
static uint64_t try_grant(struct bench *bench, const char *application, const char *name, uint16_t delay_ms)
{
	struct kv_result result = run_marked(bench, application, GRANT(name, 0, delay_ms));

	if (result.status == KV_STEP_OK)
		return KV_LIMIT_NONE;
	assert_true(result.status == KV_STEP_TOO_MANY_LEASES && result.revision != KV_LIMIT_NONE);
	return result.revision;
}

/* Returns true if the key keeps its holder, and so does not outlast the lease unchanged. */
static bool keeps_holder(struct kv_step write, uint8_t mode, bool has_ended, bool is_marked)
{
	struct bench bench = bench_new();

	succeed(&bench, GRANT("l", 1000, 1000));
	succeed(&bench, ATTACH("k", mode));
	if (has_ended)
		succeed(&bench, STEP(KV_STEP_DELETE, "l"));
	uint64_t revision = (is_marked ? run_marked(&bench, "", write) : run(&bench, write)).revision;
	bool keeps = strstr(describe(&bench, "k"), ":me") != NULL;
	pass_time(&bench, 3000);
	assert_int_equal(inspect(&bench, "k").revision != revision, keeps);
	bench_free(&bench);
	return keeps;
}

static void every_write_keeps_a_live_lease_and_no_other(void **state)
{
	const struct kv_step writes[] = {
		UPDATE("k", "2"),
		UPDATE("k", "1"),
		STEP(KV_STEP_EXPIRE, "k"),
		STEP(KV_STEP_PUT, "k", ARGUMENT("2"), .deadline = KV_DEADLINE_KEEP),
		STEP(KV_STEP_APPEND, "k", ARGUMENT("2")),
		STEP(KV_STEP_OVERWRITE, "k", ARGUMENT("2")),
		STEP(KV_STEP_ADD, "k", .first = 1),
		STEP(KV_STEP_ADD_DECIMAL, "k", ARGUMENT("1")),
	};

	(void)state;
	for (size_t k = 0; k < sizeof writes / sizeof *writes; k++) {
		for (unsigned mode = KV_ATTACH_DELETE; mode <= KV_ATTACH_LINGER; mode++) {
			bool at_level_7 = writes[k].operation != KV_STEP_SET || mode != KV_ATTACH_LINGER;

			assert_true(keeps_holder(writes[k], (uint8_t)mode, false, true));
			assert_false(keeps_holder(writes[k], (uint8_t)mode, true, true));
			assert_int_equal(keeps_holder(writes[k], (uint8_t)mode, false, false), at_level_7);
			assert_int_equal(keeps_holder(writes[k], (uint8_t)mode, true, false), at_level_7);
		}
	}
}

static void only_a_changed_anchor_ends_its_lease(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	uint64_t revision = run(&bench, GRANT("l", 1000, 0)).revision;
	assert_int_equal(run_marked(&bench, "", UPDATE("l", "")).revision, revision);
	succeed(&bench, STEP(KV_STEP_RENEW, "l"));
	write_marked(&bench, UPDATE("l", "other"));
	assert_int_equal(run(&bench, STEP(KV_STEP_RENEW, "l")).status, KV_STEP_NO_LEASE);
	succeed(&bench, GRANT("unmarked", 1000, 0));
	succeed(&bench, UPDATE("unmarked", ""));
	assert_int_equal(run(&bench, STEP(KV_STEP_RENEW, "unmarked")).status, KV_STEP_NO_LEASE);
	bench_free(&bench);
}

static void a_write_that_releases_a_lock_starts_its_delay(void **state)
{
	const struct kv_step undelayed = STEP(KV_STEP_CHECK, "k", .condition = KV_IF_UNDELAYED);
	struct bench bench = bench_new();

	(void)state;
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_CONVERT_HTTP});
	succeed(&bench, GRANT("l", 0, 1000));
	succeed(&bench, ATTACH("k", KV_ATTACH_DETACH));
	succeed(&bench, ATTACH(KV_HTTP_LAST_FOLDER "k", KV_ATTACH_LINGER));
	succeed(&bench, STEP(KV_STEP_DELETE, "l"));
	write_marked(&bench, UPDATE("k", "2"));
	assert_int_equal(read_step(&bench, undelayed).status, KV_CHECK_FAILED);
	pass_time(&bench, 1000);
	assert_int_equal(read_step(&bench, undelayed).status, KV_DONE);
	bench_free(&bench);
}

static void stalled_entries_age_no_lease(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("l", 1000, 0));
	bench.time_ms += 5000;
	(void)bench_apply(&bench, &(struct kv_command){.operation = KV_EXPIRE, .is_marked = true, .is_stalled = true});
	bench.time_ms += 300;
	expire(&bench);
	assert_int_equal(inspect(&bench, "l").details.lease_left_ms, 700);
	bench_free(&bench);
}

/* Holds a key with a TTL, and applies the write as a leader at this level would log it. Returns true if the key still has its TTL. */
static bool keeps_ttl_of_lock(struct kv_step write, unsigned level, bool has_ended)
{
	static const uint8_t minute[KV_LEASE_VALUE_SIZE] = {0x60, 0xea}, none[KV_LEASE_VALUE_SIZE];
	struct bench bench = bench_new();
	struct kv_command command = {.operation = KV_LEASE, .value = minute, .value_size = sizeof minute};
	uint64_t lease = bench_apply(&bench, &command).revision;
	uint8_t entry[256];
	size_t size;
	uint8_t *steps = encode_steps(&write, 1, &size);

	succeed(&bench,
		STEP(KV_STEP_PUT, "k", ARGUMENT("1"), .flags = KV_STEP_LEASE, .lease = lease, .deadline = KV_DEADLINE_AFTER, .time = 3000));
	if (has_ended)
		(void)bench_apply(&bench,
				  &(struct kv_command){.operation = KV_LEASE, .expected = lease, .value = none, .value_size = sizeof none});
	command = (struct kv_command){.operation = KV_TRANSACTION, .value = steps, .value_size = (uint32_t)size};
	kv_command_encode(&command, entry);
	kv_command_mark(entry, level, false);
	assert_int_equal(kv_store_apply(bench.store, ++bench.index, bench.time_ms, entry, kv_command_size(&command)).status, KV_DONE);
	bool has_ttl = inspect(&bench, "k").number == NOW + 3000;
	free(steps);
	bench_free(&bench);
	return has_ttl;
}

static void an_unchanged_put_keeps_the_ttl_of_a_lock_from_level_9_on(void **state)
{
	(void)state;
	assert_true(keeps_ttl_of_lock(UPDATE("k", "1"), KV_COMMAND_LEVEL_LOCK_TTL, false));
	assert_false(keeps_ttl_of_lock(UPDATE("k", "1"), KV_COMMAND_LEVEL_MARK, false));
	assert_false(keeps_ttl_of_lock(UPDATE("k", "1"), KV_COMMAND_LEVEL_LOCK_TTL, true));
	assert_false(keeps_ttl_of_lock(UPDATE("k", "2"), KV_COMMAND_LEVEL_LOCK_TTL, false));
	assert_false(keeps_ttl_of_lock(STEP(KV_STEP_EXPIRE, "k"), KV_COMMAND_LEVEL_LOCK_TTL, false));
}

static void an_owner_gets_a_quarter_of_the_leases(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 0; k < KV_APP_LEASES_MAX; k++)
		assert_int_equal(try_grant(&bench, "shop", numbered("", k), 1), KV_LIMIT_NONE);
	restart(&bench);
	assert_int_equal(kv_store_level(bench.store), KV_COMMAND_LEVEL_MARK);
	assert_int_equal(try_grant(&bench, "shop", "a", 0), KV_LIMIT_APP_LEASES);
	assert_int_equal(try_grant(&bench, "billing", "b", 0), KV_LIMIT_NONE);
	assert_int_equal(kv_store_top_app_leases(bench.store).owner, kv_lease_owner_id("shop", 4));
	succeed(&bench, STEP(KV_STEP_REVOKE, numbered("", 0)));
	assert_int_equal(try_grant(&bench, "shop", "a", 0), KV_LIMIT_NONE);
	bench_free(&bench);
}

/* Grants and revokes leases with a running delay, until a limit rejects one. */
static uint64_t churn(struct bench *bench, const char *application)
{
	for (unsigned n = 1;; n++) {
		uint64_t limit = try_grant(bench, application, "l", 1000);

		if (limit != KV_LIMIT_NONE)
			return limit;
		succeed(bench, ATTACH("last", KV_ATTACH_LINGER));
		succeed(bench, STEP(KV_STEP_REVOKE, "l"));
		if (n % KV_REMOVED_KEYS_MAX == 0)
			expire(bench);
	}
}

static void ended_leases_count_for_their_owner(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	assert_int_equal(churn(&bench, "shop"), KV_LIMIT_APP_ENDING);
	restart(&bench);
	assert_int_equal(try_grant(&bench, "billing", "b", 1), KV_LIMIT_NONE);
	assert_int_equal(churn(&bench, ""), KV_LIMIT_DELAYS);
	assert_int_equal(try_grant(&bench, "billing", "without a delay", 0), KV_LIMIT_NONE);
	assert_int_equal(bench_steps(&bench, &GRANT("unmarked", 0, 0), 1).status, KV_CHECK_FAILED);
	assert_int_equal(bench_next(&bench).revision, KV_LIMIT_NONE);
	pass_time(&bench, 1000);
	assert_int_equal(try_grant(&bench, "shop", "a", 1), KV_LIMIT_NONE);
	bench_free(&bench);
}

static void applications_beyond_the_table_of_owners_get_leases(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	for (unsigned k = 0; k < 2 * KV_LEASE_OWNERS_MAX; k++)
		assert_int_equal(try_grant(&bench, numbered("", k), numbered("", k), 1), KV_LIMIT_NONE);
	restart(&bench);
	succeed(&bench, STEP(KV_STEP_CLEAR, "", .first = KV_REMOVED_KEYS_MAX));
	pass_time(&bench, 1);
	assert_int_equal(kv_store_level(bench.store), KV_COMMAND_LEVEL_ATTRIBUTES);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_write_keeps_a_live_lease_and_no_other),
		cmocka_unit_test(only_a_changed_anchor_ends_its_lease),
		cmocka_unit_test(a_write_that_releases_a_lock_starts_its_delay),
		cmocka_unit_test(stalled_entries_age_no_lease),
		cmocka_unit_test(an_unchanged_put_keeps_the_ttl_of_a_lock_from_level_9_on),
		cmocka_unit_test(an_owner_gets_a_quarter_of_the_leases),
		cmocka_unit_test(ended_leases_count_for_their_owner),
		cmocka_unit_test(applications_beyond_the_table_of_owners_get_leases),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
