/* Tests pipelines that keep writing the keys that they read, whose reads go through the log. Uses a real raft-bridge process. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define PAIRS 100U

static int start(void **state)
{
	return fixture_start(state, "request_timeout_ms = 600\n");
}

static int start_patient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 60000\n");
}

/* Connects, and gives the key a the value 0. */
static int connect_with_key(struct fixture *f)
{
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 0\n");
	fixture_expect(f, fd, "OK 2");
	return fd;
}

/* Sends pairs of a get and a put in one piece. The puts write the values 1, 2 and so on. */
static void send_pairs(struct fixture *f, int fd, unsigned n)
{
	char text[PAIRS * 32];
	size_t size = 0;
	for (unsigned k = 1; k <= n; k++)
		size += (size_t)snprintf(text + size, sizeof text - size, "get a\nput a %u\n", k);
	fixture_send(f, fd, text, size);
}

/* Expects the replies to the pairs, of which some puts may fail with the error, unless that is NULL. Each get must return the value and the
 * revision of the last put that succeeded before it. Returns the number of failed puts. */
static unsigned expect_pairs(struct fixture *f, int fd, unsigned n, const char *error)
{
	char expected[64] = "VALUE 2 0";
	unsigned n_failed = 0;
	size_t size;
	for (unsigned k = 1; k <= n; k++) {
		fixture_expect(f, fd, expected);
		char *line = fixture_read_line(f, fd, &size);
		assert_non_null(line);
		if (strncmp(line, "OK ", 3) == 0) {
			(void)snprintf(expected, sizeof expected, "VALUE %s %u", line + 3, k);
		} else {
			assert_true(error != NULL && strncmp(line, error, strlen(error)) == 0);
			n_failed++;
		}
		free(line);
	}
	return n_failed;
}

static void the_writes_wait_for_few_reads(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	send_pairs(f, fd, PAIRS);
	(void)expect_pairs(f, fd, PAIRS, NULL);
	assert_in_range(f->members[0].n_reads, 1, 4);
	close(fd);
}

static void a_missing_key_and_an_empty_value_are_told_apart(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	fixture_say(f, fd, "get a\ndelete a\nget a\nput a \"\"\nget a\n");
	fixture_expect(f, fd, "VALUE 2 0");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_expect(f, fd, "OK 5");
	fixture_expect(f, fd, "VALUE 5 \"\"");
	assert_int_equal(f->members[0].n_reads, 1);
	close(fd);
}

/* The bridge must accept the result of a logged read whatever its size, so it logs only a few reads of keys that it has not seen. */
static void few_values_of_unknown_size_are_read_through_the_log(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	char text[1024] = "get a\nput a 1\n";
	f->members[0].withholds_writes = true;
	const uint64_t n_writes = f->members[0].n_writes;
	for (unsigned k = 0; k < 20; k++)
		(void)snprintf(text + strlen(text), sizeof text - strlen(text), "get b%u\nping\nput c 1\n", k);
	fixture_say(f, fd, text);
	while (f->members[0].n_reads < 2 && f->members[0].n_writes - n_writes <= 1 + 20 + 6) /* the puts, and the logged reads */
		fixture_pump(f, 5);
	assert_true(f->members[0].n_reads >= 2);
	close(fd);
}

#define LARGE_SIZE 600000U

static void put_large(struct fixture *f, int fd, char key)
{
	static char text[LARGE_SIZE + sizeof "put k \n"];
	const size_t size = (size_t)snprintf(text, sizeof text, "put %c ", key);
	memset(text + size, key, LARGE_SIZE);
	text[size + LARGE_SIZE] = '\n';
	fixture_send(f, fd, text, size + LARGE_SIZE + 1);
	fixture_expect_start(f, fd, "OK ");
}

/* The store skips the second value, and the bridge reads it after the later writes have been executed. */
static void a_logged_mget_gets_the_values_that_do_not_fit(void **state)
{
	static const char *const replies[] = {"$1\r",	   "0\r", "+OK\r", "*2\r", "$600000\r", "bbb",
					      "$600000\r", "ccc", "+OK\r", "$1\r", "2\r"};
	struct fixture *f = *state;
	int fd = connect_with_key(f), redis = fixture_connect(f);
	put_large(f, fd, 'b');
	put_large(f, fd, 'c');
	const uint64_t n_writes = f->members[0].n_writes;
	fixture_say(f, redis, "GET a\r\nSET a 1\r\nMGET b c\r\nSET a 2\r\nGET a\r\n");
	for (size_t k = 0; k < sizeof replies / sizeof *replies; k++)
		fixture_expect_start(f, redis, replies[k]);
	assert_true(f->members[0].n_writes - n_writes >= 3);
	close(redis);
	close(fd);
}

static void reads_succeed_on_a_full_disk(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	f->disk_full = true;
	send_pairs(f, fd, PAIRS);
	assert_int_equal(expect_pairs(f, fd, PAIRS, "ERR disk_full "), PAIRS);
	close(fd);
}

/* A logged read reaches its timeout while a later put is still pending. The disk then recovers, and the read must return the old value. */
static void a_read_outlasts_the_later_writes(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	f->disk_full = true;
	fixture_say(f, fd, "get a\nput a 1\nget a\n");
	fixture_expect(f, fd, "VALUE 2 0");
	for (const int64_t end_ms = fixture_now_ms() + 300; fixture_now_ms() < end_ms;)
		fixture_pump(f, 5);
	fixture_say(f, fd, "put a 2\n");
	fixture_expect_start(f, fd, "ERR disk_full ");
	for (const int64_t end_ms = fixture_now_ms() + 30; fixture_now_ms() < end_ms;)
		fixture_pump(f, 5);
	f->disk_full = false;
	fixture_expect(f, fd, "VALUE 2 0");
	close(fd);
}

static void reads_succeed_in_a_full_store(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	f->store_full = true;
	send_pairs(f, fd, 20);
	assert_int_equal(expect_pairs(f, fd, 20, "ERR store_full "), 11); /* the values with two digits */
	close(fd);
}

static void reads_keep_their_values_through_a_change_of_leader(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	const uint64_t n_writes = f->members[0].n_writes;
	f->members[0].answers_next = 1;
	f->members[0].loses_next = 2 * PAIRS;
	send_pairs(f, fd, PAIRS);
	fixture_await_write(f, n_writes);
	for (unsigned k = 0; k < 10; k++)
		fixture_pump(f, 1);
	fixture_close_member(f, 0);
	fixture_elect(f, 1);
	(void)expect_pairs(f, fd, PAIRS, NULL);
	close(fd);
}

/* A plain read could see the put after it, which is in doubt. The last read has no such put. */
static void a_read_before_a_write_in_doubt_gets_the_error_of_a_read(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_key(f);
	f->members[0].withholds_writes = true;
	fixture_say(f, fd, "get a\nput a 1\nget a\nput a 2\nget a\n");
	fixture_expect(f, fd, "VALUE 2 0");
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_expect_start(f, fd, "ERR no_quorum no leader with a quorum replied within request_timeout_ms; try again");
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_expect(f, fd, "VALUE 2 0");
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_writes_wait_for_few_reads, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_missing_key_and_an_empty_value_are_told_apart, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(few_values_of_unknown_size_are_read_through_the_log, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_logged_mget_gets_the_values_that_do_not_fit, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_succeed_on_a_full_disk, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_outlasts_the_later_writes, start, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_succeed_in_a_full_store, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_keep_their_values_through_a_change_of_leader, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_before_a_write_in_doubt_gets_the_error_of_a_read, start, fixture_stop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
