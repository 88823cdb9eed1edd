/* Tests the large values, long keys and split writes of a declared cache, and the reads that take several chunks. */
#include "tests/unit/bridge/proxy/resp/long_commands.h"

#include "kv/protocol/request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define MIB ((size_t)KV_VALUE_SIZE_MAX)
#define PAGE_SIZE 50000u
#define PAGES 60u

static void send_format(struct resp_world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void send_format(struct resp_world *world, const char *format, ...)
{
	char text[256];
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	long_send(world, text);
}

/* Sends an array with the words of the text, in which "<N" stands for N times the byte 'v'. */
static void send_words(struct resp_world *world, const char *text)
{
	unsigned n = 1;
	size_t size;
	for (const char *at = text; (at = strchr(at, ' ')) != NULL; at++)
		n++;
	send_format(world, "*%u\r\n", n);
	for (const char *word = text; n-- > 0; word += size + 1) {
		size = strcspn(word, " ");
		if (word[0] == '<')
			long_send_string(world, 'v', strtoul(word + 1, NULL, 10));
		else
			send_format(world, "$%zu\r\n%.*s\r\n", size, (int)size, word);
	}
}

static void send_mset(struct resp_world *world, unsigned n, size_t size)
{
	send_format(world, "*%u\r\n$4\r\nMSET\r\n", 1 + 2 * n);
	for (unsigned k = 0; k < n; k++) {
		send_format(world, "$%u\r\n%s\r\n", LONG_NAME_SIZE_MIN, long_name(k));
		long_send_string(world, 'v', size);
	}
}

static void send_mget(struct resp_world *world, unsigned n)
{
	long_send(world, "MGET");
	for (unsigned k = 0; k < n; k++)
		send_format(world, " %s", long_name(k));
	long_send(world, "\r\n");
}

/* Values and keys ------------------------------------------------------------------------------------------ */

static void a_large_value_evicts_its_key_if_its_condition_holds(void **state)
{
	struct resp_world *world = *state;
	long_send(world, "MSET a old b old c old\r\n");
	send_words(world, "SET a <1048577 GET EX 100");
	send_words(world, "SET b <1048577 NX");
	send_words(world, "MSET c <2000000 d <1048576 e <3000000 f new");
	long_send(world, "MGET a b c e f\r\nSTRLEN d\r\n");
	long_expect(world, "+OK\r\n$3\r\nold\r\n$-1\r\n+OK\r\n*5\r\n$-1\r\n$3\r\nold\r\n$-1\r\n$-1\r\n$3\r\nnew\r\n:1048576\r\n");
	uint32_t n_rejections;
	assert_string_equal(resp_get_rejections(world->resp, &n_rejections)->name, "uncached-value");
}

static void a_large_value_is_not_buffered(void **state)
{
	struct resp_world *world = *state;
	static const uint8_t piece[65536];
	long_send(world, "SET a old\r\nMULTI\r\n*4\r\n$3\r\nSET\r\n$1\r\na\r\n$67108864\r\n");
	for (size_t size = 0; size < 64 * MIB; size += sizeof piece) {
		resp_world_feed(world, piece, sizeof piece);
		assert_in_range(world->in.capacity, 1, 4 * sizeof piece);
	}
	long_send(world, "\r\n$2\r\nXX\r\nINCR n\r\nEXEC\r\nGET a\r\n");
	long_expect(world, "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n$-1\r\n");
}

static void a_dropped_string_is_only_ever_the_value_of_a_put(void **state)
{
	static const char *const requests[] = {"APPEND a <1048577", "SETRANGE a 0 <1048577", "ECHO <1048577",	    "PUBLISH a <1048577",
					       "SET <1048577 x",    "DELIFEQ a <1048577",    "RAFT.HOLD b <1048577"};
	struct resp_world *world = *state;
	long_send(world, "SET a old\r\n");
	long_expect(world, "+OK\r\n");
	for (size_t k = 0; k < sizeof requests / sizeof *requests; k++) {
		send_words(world, requests[k]);
		long_expect_line(world, "-LIMIT ");
	}
	assert_int_equal(world->n_calls, 1);
}

static void outside_a_cache_a_large_value_changes_nothing(void **state)
{
	struct resp_world *world = *state;
	long_send(world, "SET a old\r\n");
	long_expect(world, "+OK\r\n");
	send_words(world, "SET a <1048577");
	long_expect_line(world, "-LIMIT string exceeds");
	send_words(world, "SET a new IFNE <1048577");
	long_expect_line(world, "-LIMIT string exceeds");
	send_mset(world, PAGES, PAGE_SIZE);
	long_expect_line(world, "-LIMIT the request is larger than 1 MiB");
	assert_int_equal(world->n_calls, 1);
}

static void outside_a_cache_a_long_key_is_a_recorded_rejection(void **state)
{
	struct resp_world *world = *state;
	uint32_t n_rejections;
	send_words(world, "WATCH a <1024");
	long_expect_line(world, "-LIMIT the key is longer than 1020 bytes");
	assert_string_equal(resp_get_rejections(world->resp, &n_rejections)->name, "watch");
	long_send(world, "MULTI\r\nSET a 1\r\nEXEC\r\n");
	long_expect(world, "+OK\r\n+QUEUED\r\n*-1\r\n");
}

static void long_keys_of_a_cache_stay_distinct(void **state)
{
	struct resp_world *world = *state;
	static const char *const requests[] = {"INCR <1024", "INCR <1024", "INCR <1025", "RENAME <1024 <65536", "MGET <1024 <1025 <65536"};
	for (size_t k = 0; k < sizeof requests / sizeof *requests; k++)
		send_words(world, requests[k]);
	long_expect(world, ":1\r\n:2\r\n:1\r\n+OK\r\n*3\r\n$-1\r\n$1\r\n1\r\n$1\r\n2\r\n");
}

/* Writes --------------------------------------------------------------------------------------------------- */

static void small_batches_wait_for_nothing(void **state)
{
	struct resp_world *world = *state;
	world->codec_state.busy = true;
	send_mset(world, 60, 100);
	long_send(world, "MULTI\r\nSET a 1\r\nEXPIRE a 9\r\nEXEC\r\nMULTI\r\nGET b\r\nEXISTS a\r\nEXEC\r\nMGET b c\r\n");
	long_expect(world, "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n");
	long_expect(world, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$-1\r\n:1\r\n*2\r\n$-1\r\n$-1\r\n");
	assert_int_equal(world->n_waits, 0);
	assert_int_equal(world->n_calls, 4);
}

static void a_batch_that_fits_is_one_transaction(void **state)
{
	struct resp_world *world = *state;
	send_mset(world, KV_STEPS_MAX, 100);
	long_expect(world, "+OK\r\n");
	assert_int_equal(world->n_calls, 1);
	assert_int_equal(long_count_keys(world), KV_STEPS_MAX);
}

static unsigned n_pages;

/* The old values have one byte. */
static void check_between_parts(struct resp_world *world, const struct request_call *call)
{
	const struct key_space *space = world->codec_state.space;
	uint8_t key[KV_KEY_SIZE_MAX];
	struct kv_stats stats;
	struct kv_value value;
	unsigned n_old = 0, n_new = 0;
	(void)call;
	for (unsigned k = 0; k < n_pages; k++)
		if (kv_store_get(world->store, key, key_space_add(space, (const uint8_t *)long_name(k), LONG_NAME_SIZE_MIN, key), &value))
			*(value.size == 1 ? &n_old : &n_new) += 1;
	kv_store_stats(world->store, &stats);
	assert_true(n_old == 0 || n_new == 0);
	assert_int_equal(stats.deadlines, n_new);
}

static void replace_pages(struct resp_world *world, unsigned n, size_t size)
{
	n_pages = n;
	world->n_calls = 0;
	long_put(world, 0, n, 1);
	world->before_call = check_between_parts;
	long_send(world, "MULTI\r\n");
	send_mset(world, n, size);
	for (unsigned k = 0; k <= n; k++)
		send_format(world, "EXPIRE %s 100\r\n", long_name(k));
	long_send(world, "EXEC\r\n");
	long_expect(world, "+OK\r\n");
	for (unsigned k = 0; k < n + 2; k++)
		long_expect(world, "+QUEUED\r\n");
	long_expect(world, "*%u\r\n+OK\r\n", n + 2);
	for (unsigned k = 0; k <= n; k++)
		long_expect(world, ":%d\r\n", k < n);
	assert_int_equal(world->n_calls, 3);
	assert_int_equal(long_count_keys(world), n);
	check_between_parts(world, NULL);
}

/* The parts of the first batch are limited by their size, and those of the second by their number of operations. */
static void a_split_batch_shows_no_old_value_beside_a_new_one_and_no_new_one_without_its_ttl(void **state)
{
	replace_pages(*state, PAGES, PAGE_SIZE);
	replace_pages(*state, 3000, 2);
}

static void the_commands_on_one_key_keep_their_order_and_their_replies(void **state)
{
	static const char *const requests[] = {"SET a old",  "MULTI",	       "EXPIRE a 5", "DEL a b",	       "SET a <1048576", "DEL a",
					       "EXPIRE a 6", "SET a <1048575", "SET b x",    "SET a <1048574", "EXPIRE a 7",	 "EXEC"};
	struct resp_world *world = *state;
	for (size_t k = 0; k < sizeof requests / sizeof *requests; k++)
		send_words(world, requests[k]);
	long_expect(world, "+OK\r\n+OK\r\n");
	for (unsigned k = 0; k < 9; k++)
		long_expect(world, "+QUEUED\r\n");
	long_send(world, "STRLEN a\r\nTTL a\r\nGET b\r\n");
	long_expect(world, "*9\r\n:1\r\n:1\r\n+OK\r\n:1\r\n:0\r\n+OK\r\n+OK\r\n+OK\r\n:1\r\n:1048574\r\n:7\r\n$1\r\nx\r\n");
}

static void a_large_transaction_with_a_condition_or_a_read_or_a_watch_changes_nothing(void **state)
{
	static const char *const beginnings[] = {"MULTI\r\nSET a 1 NX\r\n", "MULTI\r\nSET a 1 KEEPTTL\r\n", "MULTI\r\nSET a 1 GET\r\n",
						 "MULTI\r\nGET a\r\n", "WATCH a\r\nMULTI\r\n"};
	struct resp_world *world = *state;
	for (size_t k = 0; k < sizeof beginnings / sizeof *beginnings; k++) {
		long_send(world, beginnings[k]);
		send_mset(world, 30, PAGE_SIZE);
		long_send(world, "EXEC\r\n");
		for (unsigned line = 0; line < 3; line++)
			long_expect_line(world, "+");
		long_expect_line(world, "-LIMIT the transaction is larger than 1 MiB");
	}
	assert_int_equal(long_count_keys(world), 0);
}

static void fail_second_part(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	world->fails = world->n_calls == 2;
}

static void a_failure_between_two_parts_leaves_no_old_value(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, PAGES, 1);
	world->before_call = fail_second_part;
	world->problem = LINE_E_NO_QUORUM;
	send_mset(world, PAGES, PAGE_SIZE);
	long_expect(world, "-UNKNOWN only some keys of the large batch were changed, so it must be repeated. Its next part got the error "
			   "NOMAJORITY\r\n");
	send_format(world, "STRLEN %s\r\n", long_name(0));
	send_format(world, "EXISTS %s\r\n", long_name(PAGES - 1));
	long_expect(world, ":%u\r\n:0\r\n", PAGE_SIZE);
}

/* Reads ---------------------------------------------------------------------------------------------------- */

static void write_other_key(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	long_put(world, PAGES, PAGES + 1, 1);
}

static void unchanged_values_need_no_history(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, PAGES, PAGE_SIZE);
	world->before_call = write_other_key;
	send_mget(world, PAGES);
	long_expect(world, "*%u\r\n", PAGES);
	for (unsigned k = 0; k < PAGES; k++)
		long_expect_string(world, '\0', PAGE_SIZE);
	assert_int_equal(world->n_calls, 3);
}

/* Before each request, all values grow by a byte. */
static void grow_all_values(struct resp_world *world, const struct request_call *call)
{
	if (call->type == KV_REQUEST_READ)
		long_put(world, 0, PAGES, PAGE_SIZE + world->n_calls);
}

static void values_that_change_between_the_chunks_are_those_of_one_moment(void **state)
{
	struct resp_world *world = *state;
	world->before_call = grow_all_values;
	long_send(world, "MULTI\r\nGET missing\r\n");
	send_format(world, "EXISTS missing %s\r\n", long_name(PAGES - 1));
	send_mget(world, PAGES);
	long_send(world, "EXEC\r\n");
	long_expect(world, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n$-1\r\n:1\r\n*%u\r\n", PAGES);
	for (unsigned k = 0; k < PAGES; k++)
		long_expect_string(world, '\0', PAGE_SIZE + 3);
}

static void a_logged_read_shows_no_later_write(void **state)
{
	struct resp_world *world = *state;
	world->before_call = grow_all_values;
	world->logs_reads = true;
	send_mget(world, PAGES);
	long_expect(world, "*%u\r\n", PAGES);
	for (unsigned k = 0; k < PAGES; k++)
		long_expect_string(world, '\0', PAGE_SIZE + 1);
}

static void the_values_may_have_16_mib(void **state)
{
	struct resp_world *world = *state;
	long_put(world, 0, 17, KV_VALUE_SIZE_MAX);
	send_mget(world, 17);
	long_expect_line(world, "-LIMIT the values have more than 16 MiB together");
	send_mget(world, 16);
	long_expect(world, "*16\r\n");
	for (unsigned k = 0; k < 16; k++)
		long_expect_string(world, '\0', KV_VALUE_SIZE_MAX);
}

int main(void)
{
#define IN_CACHE(name) cmocka_unit_test_setup_teardown(name, long_set_up_cache, long_tear_down)
#define IN_DATABASE_0(name) cmocka_unit_test_setup_teardown(name, long_set_up, long_tear_down)
	const struct CMUnitTest tests[] = {
		IN_CACHE(a_large_value_evicts_its_key_if_its_condition_holds),
		IN_CACHE(a_large_value_is_not_buffered),
		IN_CACHE(a_dropped_string_is_only_ever_the_value_of_a_put),
		IN_DATABASE_0(outside_a_cache_a_large_value_changes_nothing),
		IN_DATABASE_0(outside_a_cache_a_long_key_is_a_recorded_rejection),
		IN_CACHE(long_keys_of_a_cache_stay_distinct),
		IN_CACHE(small_batches_wait_for_nothing),
		IN_CACHE(a_batch_that_fits_is_one_transaction),
		IN_CACHE(a_split_batch_shows_no_old_value_beside_a_new_one_and_no_new_one_without_its_ttl),
		IN_CACHE(the_commands_on_one_key_keep_their_order_and_their_replies),
		IN_CACHE(a_large_transaction_with_a_condition_or_a_read_or_a_watch_changes_nothing),
		IN_CACHE(a_failure_between_two_parts_leaves_no_old_value),
		IN_DATABASE_0(unchanged_values_need_no_history),
		IN_DATABASE_0(values_that_change_between_the_chunks_are_those_of_one_moment),
		IN_CACHE(a_logged_read_shows_no_later_write),
		IN_DATABASE_0(the_values_may_have_16_mib),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
