/* Tests which writes of a client that has disconnected reach a new leader. The bridge is a real process. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define INCR "INCR n\r\n"
/* This pipeline fits into a Unix socket, but the bridge does not read all of it while the first requests are unanswered. */
#define PIPELINE 10000U
#define RESEND_AFTER_MS 500 /* as in bridge/proxy/connections/clients.c */

static int start_with(void **state, const char *settings)
{
	int r = fixture_start(state, settings);
	int fd = fixture_connect(*state);
	fixture_say(*state, fd, "put n 0\n");
	fixture_expect_start(*state, fd, "OK");
	close(fd);
	return r;
}

static int start(void **state)
{
	return start_with(state, "request_timeout_ms = 60000\nredis_timeout_ms = 60000\n");
}

static int start_with_default_timeout(void **state)
{
	return start_with(state, "request_timeout_ms = 60000\n");
}

static int send_pipeline(struct fixture *f)
{
	static char text[PIPELINE * (sizeof INCR - 1)];
	for (size_t at = 0; at < sizeof text; at += sizeof INCR - 1)
		memcpy(text + at, INCR, sizeof INCR - 1);
	int fd = fixture_connect(f);
	assert_int_equal(send(fd, text, sizeof text, MSG_DONTWAIT), sizeof text);
	return fd;
}

/* Returns true if `fd` is the only connection, so that the bridge has finished with the clients that have left. */
static bool is_alone(struct fixture *f, int fd)
{
	bool is_only = false;
	fixture_say(f, fd, "INFO clients\r\nPING\r\n");
	for (bool is_last = false; !is_last;) {
		size_t size;
		char *line = fixture_read_line(f, fd, &size);
		assert_non_null(line);
		is_only |= strcmp(line, "connected_clients:1\r") == 0;
		is_last = strcmp(line, "+PONG\r") == 0;
		free(line);
	}
	return is_only;
}

static void expect_count(struct fixture *f, unsigned count)
{
	char reply[32];
	int fd = fixture_connect(f);
	for (const int64_t end_ms = fixture_now_ms() + WAIT_MS; !is_alone(f, fd); fixture_pump(f, 1))
		assert_true(fixture_now_ms() < end_ms);
	(void)snprintf(reply, sizeof reply, ":%u\r", count);
	fixture_say(f, fd, "INCRBY n 0\r\n");
	fixture_expect(f, fd, reply);
	close(fd);
}

/* Waits until the bridge has twice asked a follower who leads. So it has received one reply after this call. */
static void await_polls(struct fixture *f)
{
	const uint64_t n_probes = f->members[1].n_probes + 2;
	for (const int64_t end_ms = fixture_now_ms() + WAIT_MS; f->members[1].n_probes < n_probes; fixture_pump(f, 1))
		assert_true(fixture_now_ms() < end_ms);
}

/* Lets a client that has sent its requests wait for as long as the most impatient library does. */
static void await_timeout(struct fixture *f)
{
	for (const int64_t end_ms = fixture_now_ms() + RESEND_AFTER_MS + 1; fixture_now_ms() <= end_ms;)
		fixture_pump(f, 1);
}

static void a_working_leader_gets_the_whole_pipeline(void **state)
{
	close(send_pipeline(*state));
	expect_count(*state, PIPELINE);
}

static void a_leader_that_was_elected_earlier_gets_the_whole_pipeline(void **state)
{
	struct fixture *f = *state;
	/* The bridge must have finished its first poll of all members before the election, and in an earlier millisecond. */
	int fd = fixture_connect(f);
	fixture_say(f, fd, "status\n");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	close(fd);
	for (const int64_t end_ms = fixture_now_ms() + 20; fixture_now_ms() < end_ms;)
		fixture_pump(f, 1);
	fixture_elect(f, 1);
	close(send_pipeline(f));
	expect_count(f, PIPELINE);
}

static void a_leader_that_works_again_gets_the_whole_pipeline(void **state)
{
	struct fixture *f = *state;
	f->members[0].leads = false;
	close(send_pipeline(f));
	await_polls(f);
	await_timeout(f);
	f->members[0].leads = true;
	expect_count(f, PIPELINE);
}

static void the_successor_of_a_hung_leader_gets_nothing(void **state)
{
	struct fixture *f = *state;
	f->members[0].silent = true;
	close(send_pipeline(f));
	await_polls(f);
	await_timeout(f);
	fixture_elect(f, 1);
	expect_count(f, 0);
}

static void the_successor_of_a_dead_leader_gets_nothing(void **state)
{
	struct fixture *f = *state;
	f->members[0].withholds_writes = true;
	const uint64_t n_writes = f->members[0].n_writes;
	close(send_pipeline(f));
	fixture_await_write(f, n_writes);
	await_timeout(f);
	fixture_elect(f, 1);
	fixture_close_member(f, 0);
	expect_count(f, 0);
}

static void the_successor_after_a_brief_interruption_gets_the_whole_pipeline(void **state)
{
	struct fixture *f = *state;
	const int64_t began_ms = fixture_now_ms();
	f->members[0].withholds_writes = true;
	const uint64_t n_writes = f->members[0].n_writes;
	close(send_pipeline(f));
	fixture_await_write(f, n_writes);
	fixture_elect(f, 1);
	fixture_close_member(f, 0);
	for (const int64_t end_ms = began_ms + WAIT_MS; f->members[1].n_writes == 0; fixture_pump(f, 1))
		assert_true(fixture_now_ms() < end_ms);
	if (fixture_now_ms() - began_ms < RESEND_AFTER_MS) /* A busy machine can make the interruption a long one. */
		expect_count(f, PIPELINE);
}

static void a_leader_that_is_elected_later_gets_nothing(void **state)
{
	struct fixture *f = *state;
	fixture_depose_all(f);
	close(send_pipeline(f));
	await_polls(f);
	await_timeout(f);
	fixture_elect(f, 1);
	expect_count(f, 0);
}

/* After a timeout, a client sends a write and disconnects. It may retry that write on a new connection, so the bridge must not send it to
 * the new leader. */
static void the_successor_gets_nothing_that_follows_a_timeout(void **state)
{
	struct fixture *f = *state;
	f->members[0].silent = true;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "GET n\r\n");
	fixture_expect_start(f, fd, "-NOMAJORITY ");
	fixture_say(f, fd, INCR);
	close(fd);
	await_polls(f);
	fixture_elect(f, 1);
	expect_count(f, 0);
}

/* A client of a Unix socket that has only ended its input is still connected. */
static void a_new_leader_gets_the_writes_of_waiting_clients_and_of_the_line_protocol(void **state)
{
	struct fixture *f = *state;
	f->members[0].silent = true;
	fixture_elect(f, 1);
	int line = fixture_connect(f), redis = fixture_connect(f);
	fixture_say(f, line, "put other 1\n");
	close(line);
	fixture_say(f, redis, INCR);
	assert_int_equal(shutdown(redis, SHUT_WR), 0);
	fixture_expect(f, redis, ":1\r");
	close(redis);
	expect_count(f, 1);
	line = fixture_connect(f);
	fixture_say(f, line, "get other\n");
	fixture_expect_start(f, line, "VALUE ");
	close(line);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, fixture_stop)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_working_leader_gets_the_whole_pipeline),
		TEST(a_leader_that_was_elected_earlier_gets_the_whole_pipeline),
		TEST(a_leader_that_works_again_gets_the_whole_pipeline),
		TEST(the_successor_of_a_hung_leader_gets_nothing),
		TEST(the_successor_of_a_dead_leader_gets_nothing),
		TEST(the_successor_after_a_brief_interruption_gets_the_whole_pipeline),
		TEST(a_leader_that_is_elected_later_gets_nothing),
		cmocka_unit_test_setup_teardown(the_successor_gets_nothing_that_follows_a_timeout, start_with_default_timeout,
						fixture_stop),
		TEST(a_new_leader_gets_the_writes_of_waiting_clients_and_of_the_line_protocol),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
