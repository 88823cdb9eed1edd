/* Tests the deletions that are split in a declared cache, and rejected elsewhere. */
#include "tests/unit/bridge/proxy/resp/long_commands.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define TOO_LARGE "-LIMIT a batch has at most 16 MiB, and 100000 keys in one command or 200000 in one MULTI; nothing was written"
#define MULTI_TOO_BIG "-LIMIT the transaction is too big"
#define ABORTED "-EXECABORT Transaction discarded because of previous errors.\r\n"

static void send_word(struct resp_world *world, const char *word)
{
	char text[KV_KEY_SIZE_MAX + 32];
	(void)snprintf(text, sizeof text, "$%zu\r\n%s\r\n", strlen(word), word);
	long_send(world, text);
}

/* Sends the command with the keys from `first` up to `end`, and then with `last` unless that is NULL. */
static void send_keys(struct resp_world *world, const char *command, unsigned first, unsigned end, const char *last)
{
	char header[16];
	(void)snprintf(header, sizeof header, "*%u\r\n", 1 + end - first + (last != NULL));
	long_send(world, header);
	send_word(world, command);
	for (unsigned k = first; k < end; k++)
		send_word(world, long_name(k));
	if (last != NULL)
		send_word(world, last);
}

/* Begins a transaction with one DEL for each key, as delete_pattern() of django-redis does. */
static void queue_deletions(struct resp_world *world, unsigned n)
{
	long_send(world, "MULTI\r\n");
	long_expect(world, "+OK\r\n");
	for (unsigned k = 0; k < n; k++) {
		send_keys(world, "DEL", k, k + 1, NULL);
		long_expect(world, "+QUEUED\r\n");
	}
}

static void a_hundred_thousand_keys_are_deleted_and_one_more_is_rejected(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 1000, 100001, 0);
	send_keys(world, "DEL", 0, 100001, NULL);
	long_expect_line(world, TOO_LARGE);
	assert_int_equal(world->n_calls, 0);
	send_keys(world, "UNLINK", 0, 99999, "k0001000");
	long_send(world, "DBSIZE\r\n");
	long_expect(world, ":98999\r\n:2\r\n");
	assert_int_equal(world->n_calls, 1 + (100000 + KV_STEPS_MAX - 1) / KV_STEPS_MAX);
}

static void the_names_may_have_16_mib(void **state)
{
	struct resp_world *world = *state;
	long_set_name_size(512);
	long_put(world, 0, 32768, 0);
	send_keys(world, "DEL", 0, 40000, NULL);
	long_expect_line(world, "-LIMIT the request is too big");
	assert_int_equal(world->n_calls, 0);
	send_keys(world, "DEL", 0, 32768, NULL);
	long_expect(world, ":32768\r\n");
	assert_int_equal(long_count_keys(world), 0);
}

/* The small values after the skipped ones are deleted by the first part, and must not be counted again or be lost. */
static void large_values_are_deleted_in_several_parts(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 3500, 20000);
	long_put(world, 3600, 4000, 0);
	send_keys(world, "DEL", 0, 4000, "k0003499");
	long_expect(world, ":3900\r\n");
	assert_int_equal(world->n_calls, 2);
	long_put(world, 0, 65, KV_VALUE_SIZE_MAX);
	queue_deletions(world, 66);
	long_send(world, "EXEC\r\n");
	long_expect(world, "*66\r\n");
	for (unsigned k = 0; k < 66; k++)
		long_expect(world, ":%d\r\n", k < 65);
	assert_int_equal(long_count_keys(world), 0);
}

static void a_short_deletion_waits_for_nothing_and_one_that_fits_is_atomic(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 64, KV_VALUE_SIZE_MAX);
	world->codec_state.busy = true;
	send_keys(world, "DEL", 0, 64, NULL);
	long_expect(world, ":64\r\n");
	assert_int_equal(world->n_waits, 0);
	long_put(world, 0, KV_STEPS_MAX, 0);
	send_keys(world, "DEL", 0, KV_STEPS_MAX, NULL);
	long_expect(world, ":%u\r\n", KV_STEPS_MAX);
	assert_int_equal(world->n_calls, 2);
}

static void each_command_of_a_transaction_gets_its_own_count(void **state)
{
	struct resp_world *world = *state;
	long_set_name_size(80);
	long_put(world, 10, 70000, 0);
	queue_deletions(world, 60000);
	send_keys(world, "UNLINK", 50000, 90000, NULL);
	long_send(world, "EXEC\r\nMULTI\r\nPING\r\nEXEC\r\n");
	long_expect(world, "+QUEUED\r\n*60001\r\n");
	for (unsigned k = 0; k < 60000; k++)
		long_expect(world, ":%d\r\n", k >= 10);
	long_expect(world, ":10000\r\n+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
	assert_int_equal(long_count_keys(world), 0);
}

static void a_transaction_beyond_the_limit_deletes_nothing(void **state)
{
	struct resp_world *world = *state;
	queue_deletions(world, 200000);
	long_send(world, "DEL a\r\nEXEC\r\n");
	long_expect_line(world, TOO_LARGE);
	long_expect(world, ABORTED);
	assert_int_equal(world->n_calls, 0);
}

static void other_transactions_are_not_split(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 5000, 0);
	queue_deletions(world, 5000);
	long_send(world, "INCR a\r\nEXEC\r\nMULTI\r\nPING\r\n");
	long_expect_line(world, MULTI_TOO_BIG);
	long_expect(world, ABORTED "+OK\r\n+QUEUED\r\n");
	send_keys(world, "DEL", 0, 5000, NULL);
	long_send(world, "EXEC\r\nWATCH a\r\nMULTI\r\n");
	long_expect(world, "+QUEUED\r\n");
	long_expect_line(world, MULTI_TOO_BIG);
	send_keys(world, "DEL", 0, 5000, NULL);
	long_send(world, "EXEC\r\n");
	long_expect(world, "+OK\r\n+OK\r\n+QUEUED\r\n");
	long_expect_line(world, MULTI_TOO_BIG);
	send_keys(world, "MSETNX", 0, 10000, NULL);
	long_expect_line(world, "-LIMIT the request has more than 4096 keys");
	assert_int_equal(long_count_keys(world), 5000);
}

static void expect_no_split(struct resp_world *world)
{
	send_keys(world, "DEL", 0, 5000, NULL);
	long_expect_line(world, "-LIMIT only a declared cache changes more than 4096 keys at once; nothing was written");
	send_keys(world, "DEL", 0, 20000, NULL);
	long_expect_line(world, "-LIMIT the request is too big");
	queue_deletions(world, KV_STEPS_MAX);
	long_send(world, "DEL a\r\nEXEC\r\n");
	long_expect_line(world, MULTI_TOO_BIG);
	long_expect(world, ABORTED);
	assert_int_equal(world->n_calls, 0);
}

static void nothing_is_split_outside_a_declared_cache(void **state)
{
	struct resp_world *world = *state;
	queue_deletions(world, 5000);
	world->has_cache = false;
	long_send(world, "EXEC\r\n");
	long_expect_line(world, MULTI_TOO_BIG);
	expect_no_split(world);
	world->has_cache = true;
	long_send(world, "SELECT 0\r\n");
	long_expect(world, "+OK\r\n");
	expect_no_split(world);

	long_send(world, "SELECT 2\r\n");
	long_expect(world, "+OK\r\n");
	expect_no_split(world);
}

static void a_transaction_that_is_meant_for_another_database_deletes_nothing(void **state)
{
	struct resp_world *world = *state;
	long_send(world, "SELECT 16\r\n");
	long_expect_line(world, "-ERR");
	queue_deletions(world, 100);
	long_send(world, "EXEC\r\n");
	long_expect(world, "*100\r\n");
	for (unsigned k = 0; k < 100; k++)
		long_expect_line(world, "-UNSUPPORTED");
	assert_int_equal(world->n_calls, 0);
}

static void an_invalid_key_is_found_before_the_first_part(void **state)
{
	struct resp_world *world = *state;
	send_keys(world, "DEL", 0, 10000, "");
	long_expect_line(world, "-LIMIT the key is empty");
	queue_deletions(world, 10000);
	long_send(world, "*2\r\n$3\r\nDEL\r\n");
	long_send_string(world, 'x', 65537);
	long_send(world, "EXEC\r\n");
	long_expect(world, "+QUEUED\r\n");
	long_expect_line(world, "-LIMIT nothing was written, because command 10001 of the transaction exceeds a limit: the key is longer");
	assert_int_equal(world->n_calls, 0);
}

static unsigned failing_call;

static void fail_one_part(struct resp_world *world, const struct request_call *call)
{
	assert_int_equal(call->kind, REQUEST_WRITE);
	assert_true(resp_client_memory(world->resp, &world->codec_state) > (size_t)10000 * LONG_NAME_SIZE_MIN);
	world->fails = world->n_calls == failing_call;
}

static void only_a_failure_of_the_first_part_says_that_nothing_was_written(void **state)
{
	struct resp_world *world = *state;
	world->before_call = fail_one_part;
	world->problem = LINE_E_NO_QUORUM;
	for (failing_call = 1; failing_call <= 3; failing_call++) {
		long_put(world, 0, 10000, 0);
		world->n_calls = 0;
		send_keys(world, "DEL", 0, 10000, NULL);
		long_send(world, "PING\r\n");
		long_expect_line(world, failing_call == 1 ? "-NOMAJORITY no leader with a quorum replied in time; nothing was written\r\n"
							  : "-UNKNOWN ");
		long_expect(world, "+PONG\r\n");
		assert_int_equal(long_count_keys(world), 10000 - (failing_call - 1) * KV_STEPS_MAX);
	}
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, long_set_up_cache, long_tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_hundred_thousand_keys_are_deleted_and_one_more_is_rejected),
		TEST(the_names_may_have_16_mib),
		TEST(large_values_are_deleted_in_several_parts),
		TEST(a_short_deletion_waits_for_nothing_and_one_that_fits_is_atomic),
		TEST(each_command_of_a_transaction_gets_its_own_count),
		TEST(a_transaction_beyond_the_limit_deletes_nothing),
		TEST(other_transactions_are_not_split),
		TEST(nothing_is_split_outside_a_declared_cache),
		TEST(a_transaction_that_is_meant_for_another_database_deletes_nothing),
		TEST(an_invalid_key_is_found_before_the_first_part),
		TEST(only_a_failure_of_the_first_part_says_that_nothing_was_written),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
