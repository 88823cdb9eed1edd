/* Tests that from feature level 11 on, no write ends a lock or a lease that it does not name. */
#include "tests/unit/kv/store/client_leases.h"

#include "kv/format/http_layout.h"
#include "kv/format/lock_conflict.h"
#include "kv/format/operations.h"

#define LOCK(key, lease)                                                                                                                   \
	STEP(KV_STEP_SET, key, ARGUMENT("1"), ANCHOR(lease), .condition = KV_IF_LOCKABLE, .flags = KV_SET_IF_CHANGED,                      \
	     .attributes.attachment = KV_ATTACH_DELETE)
#define PUT_UNDER(key, lease, value) STEP(KV_STEP_SET, key, ARGUMENT(value), ANCHOR(lease), .attributes.attachment = KV_ATTACH_DELETE)
#define CLEAR(prefix) STEP(KV_STEP_CLEAR, prefix, .first = KV_REMOVED_KEYS_MAX)
#define OLD_LEVEL KV_COMMAND_LEVEL_STRICT
#define NEW_LEVEL KV_COMMAND_LEVEL_LOCKS

static const char *const lock_names[] = {
	[KV_LOCK_HELD] = "k/held", [KV_LOCK_LEASE] = "k/leased", [KV_LOCK_SESSION] = "k/session", [KV_LOCK_ANCHOR] = "k/anchor"};

static struct kv_reply apply_at(struct bench *bench, unsigned level, struct kv_command command)
{
	command.is_strict = true;
	command.protects_locks = level >= NEW_LEVEL;
	return bench_apply(bench, &command);
}

static struct kv_reply transact(struct bench *bench, unsigned level, const struct kv_step *steps, unsigned n)
{
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);

	(void)apply_at(bench, level, (struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
	return bench->reply;
}

static struct kv_result write_at(struct bench *bench, unsigned level, struct kv_step step)
{
	assert_int_equal(transact(bench, level, &step, 1).status, KV_DONE);
	const struct kv_result result = bench_next(bench);
	assert_int_equal(result.status, KV_STEP_OK);
	return result;
}

static bool is_rejected(struct kv_reply reply)
{
	return reply.status == KV_CHECK_FAILED && kv_lock_conflict_decode(reply.results, reply.results_size, &(struct kv_lock_conflict){0});
}

static uint64_t open_bridge_lease(struct bench *bench)
{
	static const uint8_t ten_seconds[KV_LEASE_VALUE_SIZE] = {0x10, 0x27};

	return bench_apply(bench, &(struct kv_command){.operation = KV_LEASE, .value = ten_seconds, .value_size = sizeof ten_seconds})
		.revision;
}

/* The store has a lock of each kind with the value 1, the lease "other" and the plain key "plain". The bridge's lease has the id 1. */
static struct bench bench_with_locks(void)
{
	struct bench bench = bench_new();
	const uint64_t lease = open_bridge_lease(&bench);
	struct kv_step anchor = GRANT("k/anchor", 1000, 1000);

	anchor.argument = (const uint8_t *)"1";
	anchor.argument_size = 1;
	(void)write_at(&bench, NEW_LEVEL, anchor);
	(void)write_at(&bench, NEW_LEVEL, GRANT("other", 0, 0));
	(void)write_at(&bench, NEW_LEVEL, STEP(KV_STEP_PUT, "k/held", ARGUMENT("1"), .flags = KV_STEP_LEASE, .lease = lease));
	(void)write_at(&bench, NEW_LEVEL, LOCK("k/leased", "k/anchor"));
	(void)write_at(
		&bench, NEW_LEVEL,
		STEP(KV_STEP_SET, "k/session", ARGUMENT("1"), ANCHOR("k/anchor"),
		     .attributes = {.attachment = KV_ATTACH_DETACH, .lock_index = 1, .holder = (const uint8_t *)"id", .holder_size = 2}));
	put(&bench, "plain", "2");
	return bench;
}

/* The walk --------------------------------------------------------------------------------------------------- */

/* Applies the steps to a new store, and returns true if the lock lasts. A bridge gives up a held key whose revision has changed. */
static bool lasts(enum kv_lock_kind kind, unsigned level, const struct kv_step *steps, unsigned n)
{
	struct bench bench = bench_with_locks();
	const struct kv_result before = inspect(&bench, lock_names[kind]);
	const uint64_t hash = kv_store_hash(bench.store);

	if (is_rejected(transact(&bench, level, steps, n)))
		assert_true(kv_store_hash(bench.store) == hash);
	const struct kv_result after = inspect(&bench, lock_names[kind]);
	bool is_kept = after.details.lease == before.details.lease && after.details.lease_left_ms > 0 && after.number == 0 &&
		       kv_lock_kind_of(&after.details.attributes) == kind;
	bench_free(&bench);
	return is_kept && (kind != KV_LOCK_HELD || after.revision == before.revision);
}

/* Tries the step alone, after another write, and in an atomic transaction. Returns true if it ends the lock at level 10. */
static bool check_step(enum kv_lock_kind kind, struct kv_step step)
{
	struct kv_step steps[] = {STEP(KV_STEP_PUT, "plain", ARGUMENT("3")), step};

	assert_true(lasts(kind, NEW_LEVEL, &step, 1));
	assert_true(lasts(kind, NEW_LEVEL, steps, 2));
	steps[0].flags |= KV_STEP_ATOMIC;
	assert_true(lasts(kind, NEW_LEVEL, steps, 2));
	return !lasts(kind, OLD_LEVEL, &step, 1);
}

static bool is_valid(const struct kv_step *step)
{
	size_t size;
	uint8_t *bytes = encode_steps(step, 1, &size);
	const bool valid = kv_steps_valid(bytes, size);

	free(bytes);
	return valid;
}

/* Each value of `variant` selects one combination of a step's fields. Most combinations are invalid for an operation. */
#define N_VARIANTS (2U * 3U * 4U * 5U * 5U)

static struct kv_step make_step(uint8_t operation, const char *lock, unsigned variant)
{
	static const uint8_t conditions[] = {KV_IF_ANY, KV_IF_PRESENT, KV_IF_DIFFERENT};
	static const uint8_t flags[] = {0, KV_STEP_LEASE, KV_SET_KEEP_HOLDER, KV_SET_IF_CHANGED, KV_SET_KEEP_HOLDER | KV_SET_IF_CHANGED};
	const struct kv_step_type *type = kv_step_type(operation);
	const bool is_second = variant % 2 == 1;
	struct kv_step step = STEP(operation, lock, .condition = conditions[variant / 2 % 3], .deadline = (uint8_t)(variant / 24 % 5),
				   .flags = flags[variant / 120], .lease = 1, .first = 1);
	const char *argument = is_second ? "2" : "1";

	step.time = step.deadline == KV_DEADLINE_AT ? 1 : 5000;
	step.attributes.attachment = (uint8_t)(variant / 6 % 4);
	if (step.attributes.attachment != KV_ATTACH_NONE) {
		step.anchor = (const uint8_t *)"other";
		step.anchor_size = 5;
	}
	if (type->argument == KV_ARGUMENT_SOURCE) {
		argument = is_second ? lock : "plain";
		step.key = (const uint8_t *)(is_second ? "plain" : lock);
		step.key_size = (uint16_t)strlen((const char *)step.key);
	}
	if (type->argument != KV_ARGUMENT_NONE) {
		step.argument = (const uint8_t *)argument;
		step.argument_size = (uint32_t)strlen(argument);
	}
	return step;
}

/* The operations come from the table, so a new one is tried too. The same steps at level 10 show that the walk reaches the locks. */
static void no_operation_ends_a_lock_that_it_does_not_name(void **state)
{
	(void)state;
	for (unsigned operation = KV_STEP_CHECK + 1; operation <= kv_operation_count; operation++) {
		const struct kv_step_type *type = kv_step_type((uint8_t)operation);
		unsigned n_ended = 0;

		if (operation == KV_STEP_REVOKE) /* A REVOKE names the lease that it ends. */
			continue;
		for (enum kv_lock_kind kind = KV_LOCK_HELD; kind <= KV_LOCK_ANCHOR; kind++) {
			for (unsigned variant = 0; variant < N_VARIANTS; variant++) {
				const struct kv_step step = make_step((uint8_t)operation, lock_names[kind], variant);

				n_ended += is_valid(&step) && check_step(kind, step);
			}
		}
		const bool is_harmless = operation == KV_STEP_PUBLISH || operation == KV_STEP_GRANT || operation == KV_STEP_RENEW;
		assert_int_equal(n_ended > 0, type->writes && !is_harmless);
	}
}

/* Single rules ----------------------------------------------------------------------------------------------- */

static struct kv_command plain(uint8_t operation, const char *key, uint64_t expected)
{
	return (struct kv_command){
		.operation = operation, .key = (const uint8_t *)key, .key_size = (uint16_t)strlen(key), .expected = expected};
}

static void a_plain_write_needs_the_token_and_is_told_the_holder(void **state)
{
	static const char *const holders[] = {
		[KV_LOCK_HELD] = "1", [KV_LOCK_LEASE] = "k/anchor", [KV_LOCK_SESSION] = "id", [KV_LOCK_ANCHOR] = ""};

	(void)state;
	for (unsigned k = 0; k < 2 * KV_LOCK_ANCHOR; k++) {
		const enum kv_lock_kind kind = KV_LOCK_HELD + (k / 2);
		const uint8_t operation = k % 2 == 0 ? KV_PUT : KV_DELETE;
		struct bench bench = bench_with_locks();
		const uint64_t token = inspect(&bench, lock_names[kind]).revision;
		struct kv_lock_conflict conflict;

		const struct kv_reply reply = apply_at(&bench, NEW_LEVEL, plain(operation, lock_names[kind], token + 1));
		assert_true(kv_lock_conflict_decode(reply.results, reply.results_size, &conflict));
		assert_true(conflict.kind == kind && conflict.token == token && conflict.holder_size == strlen(holders[kind]));
		assert_int_equal(memcmp(conflict.holder, holders[kind], conflict.holder_size), 0);
		assert_memory_equal(conflict.key, lock_names[kind], strlen(lock_names[kind]));
		assert_int_equal(inspect(&bench, lock_names[kind]).revision, token);
		assert_int_equal(apply_at(&bench, NEW_LEVEL, plain(operation, lock_names[kind], token)).status, KV_OK);
		assert_int_equal(inspect(&bench, lock_names[kind]).details.lease, 0);
		bench_free(&bench);
	}
}

static bool deletes_after(struct kv_step first, const char *key)
{
	struct bench bench = bench_with_locks();
	struct kv_step steps[] = {first, STEP(KV_STEP_DELETE, key)};

	if (first.condition == KV_IF_REVISION)
		steps[0].revision = inspect(&bench, (const char *)first.key).revision;
	const bool is_done = transact(&bench, NEW_LEVEL, steps, 2).status == KV_DONE;
	assert_int_equal(get(&bench, key)[0] == '\0', is_done);
	bench_free(&bench);
	return is_done;
}

static void only_the_revision_the_value_or_the_lease_names_a_lock(void **state)
{
	(void)state;
	for (enum kv_lock_kind kind = KV_LOCK_HELD; kind <= KV_LOCK_ANCHOR; kind++) {
		const char *key = lock_names[kind];

		assert_true(deletes_after(STEP(KV_STEP_CHECK, key, .condition = KV_IF_REVISION), key));
		assert_true(deletes_after(STEP(KV_STEP_CHECK, key, .condition = KV_IF_EQUAL, WANTED("1")), key));
		assert_true(deletes_after(STEP(KV_STEP_GET, key, .condition = KV_IF_EQUAL, WANTED("1")), key));
		assert_int_equal(deletes_after(STEP(KV_STEP_CHECK, "k/anchor", .condition = KV_IF_ALIVE), key), kind != KV_LOCK_HELD);
		assert_false(deletes_after(STEP(KV_STEP_GET, key, .condition = KV_IF_EQUAL, WANTED("2")), key));
		assert_false(deletes_after(STEP(KV_STEP_CHECK, key, .condition = KV_IF_PRESENT), key));
		assert_false(deletes_after(STEP(KV_STEP_CHECK, "other", .condition = KV_IF_ALIVE), key));
		assert_false(deletes_after(STEP(KV_STEP_CHECK, "plain", .condition = KV_IF_REVISION), key));
	}
	assert_false(deletes_after(STEP(KV_STEP_APPEND, "k/leased", ARGUMENT("0")), "k/leased"));
}

static void an_older_lock_is_protected_from_its_next_acquisition(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	succeed(&bench, GRANT("l", 1000, 0));
	const uint64_t token = write_at(&bench, OLD_LEVEL, LOCK("k", "l")).revision;
	assert_int_equal(inspect(&bench, "k").details.attributes.lock_index, 0);
	assert_int_equal(write_at(&bench, NEW_LEVEL, LOCK("k", "l")).revision, token);
	assert_string_equal(describe(&bench, "k"), "1 0 0 delete:");
	assert_true(is_rejected(apply_at(&bench, NEW_LEVEL, plain(KV_DELETE, "k", 0))));
	assert_int_equal(write_at(&bench, NEW_LEVEL, LOCK("k", "l")).revision, token);
	(void)write_at(&bench, NEW_LEVEL, PUT_UNDER("k", "l", "2"));
	restart(&bench);
	assert_true(is_rejected(apply_at(&bench, NEW_LEVEL, plain(KV_DELETE, "k", 0))));

	(void)write_at(&bench, NEW_LEVEL, PUT_UNDER("no-lock", "l", "1"));
	assert_int_equal(apply_at(&bench, NEW_LEVEL, plain(KV_DELETE, "no-lock", 0)).status, KV_OK);
	bench_free(&bench);
}

static void a_clear_spares_locks_and_their_delays(void **state)
{
	struct bench bench = bench_with_locks();
	struct kv_step delay = PUT_UNDER(KV_HTTP_LAST_FOLDER "k/session", "k/anchor", "id");

	(void)state;
	assert_int_equal(bench_apply(&bench, &(struct kv_command){.operation = KV_CONVERT_HTTP}).status, KV_OK);
	delay.attributes.attachment = KV_ATTACH_LINGER;
	(void)write_at(&bench, NEW_LEVEL, delay);
	(void)write_at(&bench, NEW_LEVEL, PUT_UNDER("k/no-lock", "k/anchor", "1"));
	for (unsigned k = 0; k < KV_REMOVED_KEYS_MAX; k++)
		put(&bench, numbered(k % 2 == 0 ? "k/b" : "k/i", k), "1");
	struct kv_result result = write_at(&bench, NEW_LEVEL, CLEAR(""));
	assert_true(result.number == KV_REMOVED_KEYS_MAX && result.more);
	result = write_at(&bench, NEW_LEVEL, CLEAR(""));
	assert_true(result.number == 2 && !result.more && result.revision == 5);
	assert_string_equal(get(&bench, KV_HTTP_LAST_FOLDER "k/session"), "id");

	const struct kv_step named[] = {STEP(KV_STEP_CHECK, "k/session", .condition = KV_IF_EQUAL, WANTED("1")), CLEAR("k/")};
	assert_int_equal(transact(&bench, NEW_LEVEL, named, 2).status, KV_DONE);
	result = bench_next(&bench);
	assert_true(result.number == 1 && result.revision == 3);
	bench_free(&bench);
}

static void a_clear_fails_if_it_cannot_get_past_the_locks(void **state)
{
	struct bench bench = bench_new();

	(void)state;
	const uint64_t lease = open_bridge_lease(&bench);
	for (unsigned k = 0; k < KV_SPARED_KEYS_MAX; k++)
		succeed(&bench, STEP(KV_STEP_PUT, numbered("k/", k), .flags = KV_STEP_LEASE, .lease = lease));
	put(&bench, "k/z", "1");
	assert_int_equal(write_at(&bench, NEW_LEVEL, CLEAR("k/")).number, 1);
	succeed(&bench, STEP(KV_STEP_PUT, "k/y", .flags = KV_STEP_LEASE, .lease = lease));
	put(&bench, "k/z", "1");
	assert_int_equal(transact(&bench, NEW_LEVEL, &CLEAR("k/"), 1).status, KV_DONE);
	assert_int_equal(bench_next(&bench).status, KV_STEP_LIMIT);
	bench_free(&bench);
}

/* A retry must not be executed after the lock has ended, because its client may have seen the rejection. */
static void a_retry_gets_the_same_rejection(void **state)
{
	struct bench bench = bench_with_locks();
	struct kv_command command = plain(KV_PUT, "k/leased", 0);

	(void)state;
	command.session = bench_apply(&bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	command.sequence = 1;
	assert_true(kv_store_level(bench.store) < NEW_LEVEL);
	assert_true(is_rejected(apply_at(&bench, NEW_LEVEL, command)));
	assert_int_equal(kv_store_level(bench.store), NEW_LEVEL);
	succeed(&bench, STEP(KV_STEP_REVOKE, "k/anchor"));
	restart(&bench);
	assert_true(is_rejected(apply_at(&bench, NEW_LEVEL, command)));
	assert_string_equal(get(&bench, "k/leased"), "");
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_operation_ends_a_lock_that_it_does_not_name),
		cmocka_unit_test(a_plain_write_needs_the_token_and_is_told_the_holder),
		cmocka_unit_test(only_the_revision_the_value_or_the_lease_names_a_lock),
		cmocka_unit_test(an_older_lock_is_protected_from_its_next_acquisition),
		cmocka_unit_test(a_clear_spares_locks_and_their_delays),
		cmocka_unit_test(a_clear_fails_if_it_cannot_get_past_the_locks),
		cmocka_unit_test(a_retry_gets_the_same_rejection),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
