/* Tests KEYS with more names than one page holds, also under concurrent writes and faults. */
#include "tests/unit/bridge/proxy/resp/long_commands.h"

#include "kv/protocol/request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define TOO_MANY "-LIMIT KEYS returns at most 100000 names of 8 MiB together; use SCAN\r\n"
#define CHURN_KEYS 6000u

static void expect_name(struct resp_world *world, unsigned number)
{
	const char *name = long_name(number);
	long_expect(world, "$%zu\r\n%s\r\n", strlen(name), name);
}

static void expect_names(struct resp_world *world, unsigned first, unsigned end)
{
	long_expect(world, "*%u\r\n", end - first);
	for (unsigned k = first; k < end; k++)
		expect_name(world, k);
}

static void one_page_is_one_request_that_waits_for_nothing(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 100, 0);
	world->codec_state.busy = true;
	long_send(world, "KEYS *\r\nKEYS k000001*\r\n");
	expect_names(world, 0, 100);
	expect_names(world, 10, 20);
	assert_int_equal(world->n_calls, 2);
	assert_int_equal(world->n_waits, 0);
}

static void a_hundred_thousand_names_are_returned_and_one_more_is_rejected(void **state)
{
	struct resp_world *world = *state;
	uint32_t n_rejections;
	long_put(world, 0, 100000, 0);
	long_send(world, "KEYS *\r\n");
	expect_names(world, 0, 100000);
	long_put(world, 100000, 100001, 0);
	world->n_calls = 0;
	long_send(world, "KEYS k*\r\n");
	long_expect(world, TOO_MANY);
	assert_int_equal(world->n_calls, 2); /* The first page and the count suffice. */
	long_send(world, "KEYS k?*\r\n");
	long_expect(world, TOO_MANY);
	assert_int_equal(resp_get_rejections(world->resp, &n_rejections)->count, 2);
}

static void a_pattern_finds_few_of_more_keys_than_the_limit(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 300000, 0);
	long_send(world, "KEYS *99999\r\n");
	long_expect(world, "*3\r\n");
	for (unsigned k = 99999; k < 300000; k += 100000)
		expect_name(world, k);
	unsigned n_for_all = world->n_calls;
	long_send(world, "KEYS *k*\r\n");
	long_expect(world, TOO_MANY);
	assert_in_range(world->n_calls - n_for_all, 3, n_for_all / 2);
}

static void the_names_may_have_8_mib(void **state)
{
	struct resp_world *world = *state;
	long_set_name_size(512);
	long_put(world, 0, 16384, 0);
	long_send(world, "KEYS *\r\n");
	expect_names(world, 0, 16384);
	long_put(world, 16384, 16385, 0);
	long_send(world, "KEYS *\r\n");
	long_expect(world, TOO_MANY);
}

/* Concurrent writes ---------------------------------------------------------------------------------------- */

static struct {
	uint64_t random;
	bool exists[CHURN_KEYS];
	bool at_last_page[CHURN_KEYS];
	unsigned n_pages_of_changes;
} churn;

static unsigned draw(unsigned n)
{
	churn.random = churn.random * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(churn.random >> 33) % n;
}

static void write_randomly(struct resp_world *world, const struct request_call *call)
{
	for (unsigned n = 0; n < 8; n++) {
		unsigned first = draw(CHURN_KEYS - 500), end = first + 1 + draw(500);
		bool exists = draw(3) > 0;
		if (exists)
			long_put(world, first, end, 10);
		else
			long_delete(world, first, end);
		memset(churn.exists + first, exists, end - first);
	}
	if (call->type == KV_REQUEST_RANGE)
		memcpy(churn.at_last_page, churn.exists, sizeof churn.exists);
	churn.n_pages_of_changes += call->type == KV_REQUEST_WATCH;
}

/* The pattern matches the keys with an even number. */
static void list_during_writes(struct resp_world *world)
{
	unsigned n = 0;
	churn.n_pages_of_changes = 0;
	long_send(world, "KEYS k*[02468]-*\r\n");
	for (unsigned k = 0; k < CHURN_KEYS; k += 2)
		n += churn.at_last_page[k];
	long_expect(world, "*%u\r\n", n);
	for (unsigned k = 0; k < CHURN_KEYS; k += 2)
		if (churn.at_last_page[k])
			expect_name(world, k);
	assert_true(churn.n_pages_of_changes > 2);
}

static void the_reply_is_the_state_at_the_last_page(void **state)
{
	struct resp_world *world = *state;
	long_set_name_size(200);
	long_put(world, 0, CHURN_KEYS, 0);
	memset(churn.exists, true, sizeof churn.exists);
	world->before_call = write_randomly;
	for (unsigned round = 0; round < 12; round++) {
		long_send(world, round % 2 == 0 ? "READWRITE\r\n" : "READONLY\r\n");
		long_expect(world, "+OK\r\n");
		list_during_writes(world);
	}
}

/* The store has 100,000 keys before each request, but the pages together see more. */
static void move_first_key_to_the_end(struct resp_world *world, const struct request_call *call)
{
	if (call->type != KV_REQUEST_RANGE || world->n_calls > 5)
		return;
	long_delete(world, world->n_calls - 1, world->n_calls);
	long_put(world, 100000 + world->n_calls - 1, 100000 + world->n_calls, 0);
}

static void the_limit_applies_to_the_reply_and_not_to_the_pages(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 100000, 0);
	world->before_call = move_first_key_to_the_end;
	long_send(world, "KEYS *\r\n");
	expect_names(world, 5, 100005);
}

static void overwrite_the_log(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	for (unsigned k = 0; k < RESP_WORLD_LOG_MAX; k++)
		long_put(world, 0, 1, 0);
}

static void lost_changes_are_an_error(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 20000, 0);
	world->before_call = overwrite_the_log;
	long_send(world, "KEYS *\r\n");
	long_expect_line(world, "-OVERLOADED the keys could not be read at a single revision");
}

/* Faults --------------------------------------------------------------------------------------------------- */

static unsigned failing_call;

static void write_and_fail(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	long_put(world, 0, 1, 0);
	world->fails = world->n_calls >= failing_call;
	if (world->n_calls > 1)
		assert_true(resp_client_memory(world->resp, &world->codec_state) > (size_t)5000 * LONG_NAME_SIZE_MIN);
}

static void a_failure_of_any_read_is_the_only_reply(void **state)
{
	struct resp_world *world = *state;
	const unsigned n_reads = 5; /* The reads are three pages, the count, and the changes. */
	long_put(world, 0, 20000, 0);
	world->before_call = write_and_fail;
	world->problem = LINE_E_NO_QUORUM;
	for (failing_call = 1; failing_call <= n_reads; failing_call++) {
		world->n_calls = 0;
		long_send(world, "KEYS *\r\nPING\r\n");
		long_expect(world, "-NOMAJORITY no leader with a quorum replied in time\r\n+PONG\r\n");
		assert_int_equal(resp_total_memory(world->resp), 0);
	}
}

static void keys_inside_multi_has_one_page(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 40000, 0);
	long_send(world, "MULTI\r\nKEYS *\r\nEXEC\r\n");
	long_expect(world, "+OK\r\n+QUEUED\r\n*1\r\n");
	long_expect_line(world, "-LIMIT there are too many keys for KEYS inside MULTI");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, long_set_up, long_tear_down)
	const struct CMUnitTest tests[] = {
		TEST(one_page_is_one_request_that_waits_for_nothing),
		TEST(a_hundred_thousand_names_are_returned_and_one_more_is_rejected),
		TEST(a_pattern_finds_few_of_more_keys_than_the_limit),
		TEST(the_names_may_have_8_mib),
		TEST(the_reply_is_the_state_at_the_last_page),
		TEST(the_limit_applies_to_the_reply_and_not_to_the_pages),
		TEST(lost_changes_are_an_error),
		TEST(a_failure_of_any_read_is_the_only_reply),
		TEST(keys_inside_multi_has_one_page),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
