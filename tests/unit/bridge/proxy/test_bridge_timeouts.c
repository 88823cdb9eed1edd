/* Tests the timeouts of requests that wait for each other or for a leader. Uses a real raft-bridge process. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static int start(void **state)
{
	return fixture_start(state, "request_timeout_ms = 300\n");
}

static int start_patient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 3000\n");
}

static int start_with_short_redis_timeout(void **state)
{
	return fixture_start(state, "redis_timeout_ms = 300\n");
}

static void say_pairs(struct fixture *f, int fd, unsigned n)
{
	for (unsigned k = 0; k < n; k++)
		fixture_say(f, fd, "put a 1\nget a\n");
}

/* Connects a client, then leaves the cluster without a leader. */
static int connect_and_depose(struct fixture *f, int64_t *ret_begin)
{
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_depose_all(f);
	*ret_begin = fixture_now_ms();
	return fd;
}

/* Reads and writes on a connection wait for each other, but their timeouts must not add up. */
static void requests_that_wait_for_each_other_fail_together(void **state)
{
	struct fixture *f = *state;
	int64_t begin;
	int fd = connect_and_depose(f, &begin);
	say_pairs(f, fd, 10);
	for (unsigned k = 0; k < 20; k++)
		fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(fixture_now_ms() - begin, 290, 3000); /* the 20 requests must time out together, not one after another */
	fixture_elect(f, 0);
	f->members[0].busy_every = 1;
	begin = fixture_now_ms();
	say_pairs(f, fd, 10);
	for (unsigned k = 0; k < 10; k++) {
		fixture_expect_start(f, fd, "ERR "); /* It is "busy", or "unknown" if a retry is in flight at the timeout. */
		fixture_expect(f, fd, "VALUE 2 1");
	}
	assert_in_range(fixture_now_ms() - begin, 290, 1500); /* the 10 rejected writes must time out together, not one after another */
	close(fd);
}

/* Requests that arrive while earlier requests wait for a leader must not get a second timeout period. */
static void requests_sent_meanwhile_fail_with_the_others(void **state)
{
	struct fixture *f = *state;
	int64_t begin;
	int fd = connect_and_depose(f, &begin);
	say_pairs(f, fd, 1);
	while (fixture_now_ms() < begin + 100)
		fixture_pump(f, 5);
	say_pairs(f, fd, 10);
	for (unsigned k = 0; k < 22; k++)
		fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(fixture_now_ms() - begin, 2900, 5500); /* all requests fail within a single timeout */
	close(fd);
}

/* The request timeout applies to each request, so a pipeline that makes steady progress may take longer than that timeout. */
static void a_long_pipeline_that_makes_progress_does_not_fail(void **state)
{
	enum { PAIRS = 4000, SIZE = sizeof "put a 1\nget a\n" - 1 };
	static char pipeline[PAIRS][SIZE];
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].busy_every = 64;
	for (unsigned k = 0; k < PAIRS; k++)
		memcpy(pipeline[k], "put a 1\nget a\n", SIZE);
	fixture_send(f, fd, (const char *)pipeline, sizeof pipeline);
	for (unsigned k = 0; k < PAIRS; k++) {
		fixture_expect_start(f, fd, "OK ");
		fixture_expect_start(f, fd, "VALUE ");
		(void)usleep(1000); /* The members run in this thread, so this sets their speed. */
	}
	close(fd);
}

static bool is_answered(int fd)
{
	char byte;
	return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 1;
}

/* Lets the fake members answer only every 20 ms, until the client has a reply. Returns the longest actual interval between replies, in
 * ms. */
static int64_t answer_slowly(struct fixture *f, int fd)
{
	int64_t longest = 0;
	while (!is_answered(fd)) {
		int64_t begin = fixture_now_ms();
		(void)usleep(20000);
		fixture_pump(f, 0);
		int64_t took = fixture_now_ms() - begin;
		longest = took > longest ? took : longest;
	}
	return longest;
}

/* The bridge must not retry a write so late that the reply cannot arrive before the timeout, because the write's outcome would then be
 * unknown. */
static void a_write_that_a_slow_leader_has_no_capacity_for_is_not_in_doubt(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	for (unsigned k = 0; k < 20; k++) {
		f->members[0].busy_every = 0;
		fixture_say(f, fd, "put a 1\n");
		fixture_expect_start(f, fd, "OK ");
		f->members[0].busy_every = 1;
		fixture_say(f, fd, "put a 2\nput a 3\n");
		/* an interval above 40 ms between replies means that the test machine was overloaded */
		bool is_slower = answer_slowly(f, fd) > 40;
		for (unsigned n = 0; n < 2; n++)
			fixture_expect_start(f, fd, is_slower ? "ERR " : "ERR busy ");
	}
	close(fd);
}

/* A get is queued behind slow status requests while the cluster has no leader. A new leader answers another client before the bridge
 * sends the get. The bridge must then give the get time to succeed, although the get has already waited long. */
static void a_request_that_waited_for_a_leader_gets_a_full_timeout_when_others_succeed(void **state)
{
	/* The status requests run one after another and take 500 ms each. The election comes early, because the bridge must find the leader
	 * before the other client's timeout, and polls for it only every 250 ms in a long outage. */
	enum { STATUSES = 8, BEFORE_ELECTION = 2 };
	struct fixture *f = *state;
	int fd = fixture_connect(f), other = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[2].silent = true;
	for (unsigned k = 0; k < STATUSES; k++)
		fixture_say(f, fd, "status\n");
	fixture_say(f, fd, "get a\n");
	fixture_depose_all(f);
	fixture_say(f, other, "get a\n");
	for (unsigned k = 0; k < BEFORE_ELECTION * (FAKE_MEMBERS + 1); k++)
		free(fixture_read_line(f, fd, NULL));
	for (unsigned k = 0; k < 10; k++)
		fixture_pump(f, 5);
	f->members[0].answers_next = f->members[0].loses_next = 1;
	fixture_elect(f, 0);
	fixture_expect(f, other, "VALUE 2 1");
	for (unsigned k = 0; k < (STATUSES - BEFORE_ELECTION) * (FAKE_MEMBERS + 1); k++)
		free(fixture_read_line(f, fd, NULL));
	fixture_expect(f, fd, "VALUE 2 1");
	assert_int_equal(f->members[0].loses_next, 0);
	close(fd);
	close(other);
}

static void pump_until(struct fixture *f, int64_t until)
{
	while (fixture_now_ms() < until)
		fixture_pump(f, 5);
}

/* Redis clients retry quickly, so new requests must not delay the errors for earlier requests. The first client's errors must arrive
 * before the second client's error. */
static void a_client_that_keeps_sending_is_not_answered_later(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f), other = fixture_connect(f);
	fixture_say(f, fd, "put a 1\nget a\n");
	fixture_expect(f, fd, "OK 2");
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_depose_all(f);
	int64_t begin = fixture_now_ms();
	fixture_say(f, fd, "get a\n");
	pump_until(f, begin + 1000);
	fixture_say(f, fd, "put a 2\n");
	pump_until(f, begin + 1500);
	fixture_say(f, other, "put b 1\n");
	pump_until(f, begin + 2000);
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, other, "ERR no_quorum ");
	for (unsigned k = 0; k < 2; k++) {
		assert_true(is_answered(fd));
		fixture_expect_start(f, fd, "ERR no_quorum ");
	}
	close(fd);
	close(other);
}

static void expect_overloaded(struct fixture *f, const char *error)
{
	int fd = fixture_connect(f);
	fixture_say(f, fd, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
	fixture_await_write(f, 0);
	fixture_expect_start(f, fd, error);
	close(fd);
}

static void a_redis_error_names_the_redis_timeout(void **state)
{
	struct fixture *f = *state;
	f->members[0].busy_every = 1;
	expect_overloaded(f, "-OVERLOADED the leader stayed overloaded for all of redis_timeout_ms;");
}

static void a_redis_error_names_the_request_timeout_if_that_is_shorter(void **state)
{
	struct fixture *f = *state;
	f->members[0].busy_every = 1;
	expect_overloaded(f, "-OVERLOADED the leader stayed overloaded for all of request_timeout_ms;");
}

int main(void)
{
#define TEST(name, start) cmocka_unit_test_setup_teardown(name, start, fixture_stop)
	const struct CMUnitTest tests[] = {
		TEST(requests_that_wait_for_each_other_fail_together, start),
		TEST(requests_sent_meanwhile_fail_with_the_others, start_patient),
		TEST(a_long_pipeline_that_makes_progress_does_not_fail, start_patient),
		TEST(a_write_that_a_slow_leader_has_no_capacity_for_is_not_in_doubt, start),
		TEST(a_request_that_waited_for_a_leader_gets_a_full_timeout_when_others_succeed, start_patient),
		TEST(a_client_that_keeps_sending_is_not_answered_later, start_patient),
		TEST(a_redis_error_names_the_redis_timeout, start_with_short_redis_timeout),
		TEST(a_redis_error_names_the_request_timeout_if_that_is_shorter, start),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
