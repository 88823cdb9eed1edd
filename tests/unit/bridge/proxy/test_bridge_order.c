/* Tests that pipelined requests take effect in order. Uses a real raft-bridge process. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

static int start(void **state)
{
	return fixture_start(state, "request_timeout_ms = 1000\n");
}

static int start_impatient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 300\n");
}

static int start_patient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 9000\n");
}

static void expect_status(struct fixture *f, int fd)
{
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	fixture_expect(f, fd, "OK");
}

/* A client sends `status` and then `get`. The cluster answers `get` first, but the client must receive the status first. */
static void an_empty_value_waits_for_earlier_replies(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a \"\"\n");
	fixture_expect(f, fd, "OK 2");
	f->members[2].silent = true;
	fixture_say(f, fd, "status\nget a\n");
	for (unsigned k = 0; k < 20; k++)
		fixture_pump(f, 5);
	f->members[2].silent = false;
	expect_status(f, fd);
	fixture_expect(f, fd, "VALUE 2 \"\"");
	close(fd);
}

/* Connects and reads a small value, so that the bridge expects small values and pipelines its reads. */
static int connect_with_small_values(struct fixture *f)
{
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, fd, "VALUE ");
	return fd;
}

static void reads_among_writes_fail_with_them(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	fixture_depose_all(f);
	int64_t begin = fixture_now_ms();
	fixture_say(f, fd, "put a 2\nget a\nput a 3\nget a\n");
	for (unsigned k = 0; k < 4; k++)
		fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(fixture_now_ms() - begin, 950, 1500); /* all requests fail within a single timeout */
	close(fd);
}

/* The leader rejects the write once, but answers the read that follows it. */
static void a_read_that_is_resent_waits_for_the_writes_before_it(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[0].n_applied = 2;
	f->members[0].busy_every = 3;
	fixture_say(f, fd, "put a 2\nget a\n");
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "VALUE 3 2");
	close(fd);
}

static void pump(struct fixture *f, unsigned ms)
{
	int64_t until = fixture_now_ms() + ms;
	while (fixture_now_ms() < until)
		fixture_pump(f, 5);
}

/* The second read is answered while the first read still awaits its retry. */
static void a_read_shows_no_older_value_than_the_one_before_it(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	int other = fixture_connect(f);
	f->members[0].refuses_first = true;
	fixture_say(f, fd, "get a\nget a\n");
	pump(f, 100);
	fixture_say(f, other, "put a 2\n");
	fixture_expect(f, other, "OK 3");
	fixture_say(f, fd, "put b 1\n");
	pump(f, 100);
	f->members[0].refuses_first = false;
	fixture_expect(f, fd, "VALUE 3 2");
	fixture_expect(f, fd, "VALUE 3 2");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
	close(other);
}

/* The replies to two reads wait behind a slow status request. The leader has answered the second read before the first. */
static void a_read_that_is_outdated_does_not_see_a_later_write(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[2].silent = true;
	f->members[0].refuses_first = true;
	fixture_say(f, fd, "status\nget a\nget a\n");
	pump(f, 50);
	f->members[0].refuses_first = false;
	pump(f, 100);
	fixture_say(f, fd, "put a 2\n");
	pump(f, 50);
	f->members[2].silent = false;
	expect_status(f, fd);
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* The first leader answers only the third read. The next leader loses its reply to the second read, which therefore fails. */
static void a_read_after_a_failed_one_does_not_see_a_later_write(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[0].loses_next = 2;
	fixture_say(f, fd, "get a\nget b\nget a\nput a 2\n");
	while (f->members[0].loses_next > 0)
		fixture_pump(f, 1);
	pump(f, 10);
	f->members[1].answers_next = f->members[1].loses_next = 1;
	fixture_elect(f, 1);
	fixture_close_member(f, 0);
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect_start(f, fd, "ERR ");
	char *line = fixture_read_line(f, fd, NULL); /* the third read may fail together with the second */
	assert_true(strcmp(line, "VALUE 2 1") == 0 || strncmp(line, "ERR no_quorum ", 14) == 0);
	free(line);
	fixture_expect(f, fd, "OK 3");
	close(fd);
}

/* A client sends a read, `status` and a second read. The old leader answers only the second read. A new leader then answers the first read,
 * while `status` is still pending. */
static void a_read_after_a_status_does_not_see_a_later_write(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[2].silent = true;
	f->members[0].loses_next = 1;
	fixture_say(f, fd, "get a\nstatus\nget a\n");
	while (f->members[0].loses_next > 0)
		fixture_pump(f, 1);
	pump(f, 20);
	fixture_elect(f, 1);
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_say(f, fd, "put a 2\n");
	pump(f, 100);
	f->members[2].silent = false;
	expect_status(f, fd);
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "OK 3");
	close(fd);
}

/* The leader answers the second of two reads first. The bridge repeats the second read, because it might otherwise show an older state
 * than the first read. The client then writes another key. */
static void a_write_follows_a_read_that_is_resent(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[0].refuses_first = true;
	fixture_say(f, fd, "get a\nget a\n");
	pump(f, 60);
	uint64_t n_reads = f->members[0].n_reads;
	f->members[0].refuses_first = false;
	while (f->members[0].n_reads == n_reads)
		fixture_pump(f, 1);
	f->members[0].refuses_first = true;
	pump(f, 60);
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_say(f, fd, "put b 1\n");
	pump(f, 60);
	f->members[0].refuses_first = false;
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* Reads and writes of different keys are in flight together, and the reads add no log entries. */
static void reads_and_writes_of_other_keys_are_in_flight_together(void **state)
{
	struct fixture *f = *state;
	struct fake_member *leader = &f->members[0];
	int fd = connect_with_small_values(f);
	uint64_t n_writes = leader->n_writes, index = f->index;
	leader->loses_replies = true;
	fixture_say(f, fd, "put b 1\nget a\nput c 1\nget b\nput d 1\nget c\nput a 2\n");
	fixture_await_write(f, n_writes);
	assert_int_equal(leader->n_writes, n_writes + 3); /* `put a 2` is not sent yet, because it waits for the earlier `get a` */
	assert_int_equal(leader->n_ordered, 3);
	assert_int_equal(f->index, index + 3);
	leader->loses_replies = false;
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "OK 4");
	fixture_expect(f, fd, "VALUE 3 1");
	fixture_expect(f, fd, "OK 5");
	fixture_expect(f, fd, "VALUE 4 1");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* The bridge expects small replies, because this connection has not yet read the large value "big". The bridge's memory must stay
 * bounded while the client reads no replies. */
static void a_pipeline_of_writes_and_large_values_is_read_late(void **state)
{
	enum { PAIRS = 520 };
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	char *text = malloc(KV_VALUE_SIZE_MAX + 64);
	assert_non_null(text);
	int redis = fixture_connect(f);
	size_t size = (size_t)sprintf(text, "*3\r\n$6\r\nAPPEND\r\n$3\r\nbig\r\n$%u\r\n", KV_VALUE_SIZE_MAX);
	memset(text + size, 'x', KV_VALUE_SIZE_MAX);
	size += KV_VALUE_SIZE_MAX;
	size += (size_t)sprintf(text + size, "\r\n");
	fixture_send(f, redis, text, size);
	fixture_expect_start(f, redis, ":1048576");
	close(redis);
	fixture_say(f, fd, "put a 1\nget a\n");
	fixture_expect(f, fd, "OK 4");
	fixture_expect(f, fd, "VALUE 4 1");
	size = 0;
	for (unsigned k = 0; k < PAIRS; k++)
		size += (size_t)sprintf(text + size, "put a 1\nget big\n");
	fixture_send(f, fd, text, size);
	pump(f, 2000);
	fixture_expect_rss(f, 450 << 20);
	for (unsigned k = 0; k < PAIRS; k++) {
		fixture_expect_start(f, fd, "OK ");
		fixture_expect_start(f, fd, "VALUE ");
	}
	free(text);
	close(fd);
}

static int start_with_metrics(void **state)
{
	char keys[128];
	snprintf(keys, sizeof keys, "request_timeout_ms = 300\nmetrics_listen = /tmp/raft-bridge-test-%d.sock\n", (int)getpid());
	return fixture_start(state, keys);
}

/* Asserts that the bridge's Prometheus metrics contain `expected`. */
static void expect_metric(struct fixture *f, const char *expected)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char text[65536];
	size_t size = 0;
	ssize_t n = 1;
	snprintf(address.sun_path, sizeof address.sun_path, "/tmp/raft-bridge-test-%d.sock", (int)getpid());
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
	fixture_say(f, fd, "GET /metrics HTTP/1.0\r\n\r\n");
	while (n > 0 && size < sizeof text - 1) {
		n = recv(fd, text + size, sizeof text - 1 - size, 0);
		size += n > 0 ? (size_t)n : 0;
	}
	text[size] = '\0';
	if (strstr(text, expected) == NULL)
		fail_msg("no '%s' in %s", expected, text);
	close(fd);
}

/* A read waits behind a write whose outcome is unknown. The metrics must count only the write as unknown. */
static void a_read_that_is_answered_does_not_count_as_unknown(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[0].withholds_writes = true;
	fixture_say(f, fd, "put a 2\nget a\n");
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_expect(f, fd, "VALUE 2 1");
	expect_metric(f, "raftkv_bridge_failed_requests_total{outcome=\"unknown\"} 1\n");
	close(fd);
}

/* The bridge sends the whole pipeline before the leader rejects the first write. */
static void reads_among_writes_that_fail_are_answered(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_say(f, fd, "get a\n"); /* after reading this small value, the bridge expects small values and pipelines its reads */
	fixture_expect(f, fd, "VALUE 2 1");
	f->disk_full = true;
	fixture_say(f, fd, "put a 2\nget a\nget b\nput a 3\nttl a\nstatus\nput b 1\nget a\n");
	fixture_expect_start(f, fd, "ERR disk_full ");
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_expect_start(f, fd, "ERR disk_full ");
	fixture_expect(f, fd, "TTL 2 never");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	fixture_expect(f, fd, "OK");
	fixture_expect_start(f, fd, "ERR disk_full ");
	fixture_expect(f, fd, "VALUE 2 1");
	close(fd);
}

/* The leader rejects reads but accepts writes. The second put must wait until the get has failed. */
static void a_read_that_failed_does_not_see_a_later_write(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->members[0].refuse_reads = KV_ANSWER_BUSY;
	fixture_say(f, fd, "put a 2\nget a\nput a 3\n");
	fixture_expect(f, fd, "OK 3");
	pump(f, 100);
	assert_int_equal(f->index, 3);
	fixture_expect_start(f, fd, "ERR busy ");
	fixture_expect(f, fd, "OK 4");
	close(fd);
}

/* The first attempt of the write gets no reply. The retry is rejected because the cluster's feature level is too low. */
static void a_rejected_write_with_a_copy_in_doubt_blocks_no_other(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	f->rejects_steps = f->members[0].withholds_writes = true;
	uint64_t n_writes = f->members[0].n_writes;
	fixture_say(f, fd, "put -t 60 a 2\n");
	fixture_await_write(f, n_writes);
	f->members[0].withholds_writes = false;
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_say(f, fd, "put a 3\n");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

static void locks_that_wait_for_each_other_fail_together(void **state)
{
	struct fixture *f = *state;
	int fd = connect_with_small_values(f);
	fixture_depose_all(f);
	int64_t begin = fixture_now_ms();
	for (unsigned k = 0; k < 20; k++)
		fixture_say(f, fd, "hold lock me\n");
	for (unsigned k = 0; k < 20; k++)
		fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(fixture_now_ms() - begin, 290, 3000); /* the 20 requests must time out together, not one after another */
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_empty_value_waits_for_earlier_replies, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_among_writes_fail_with_them, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_that_is_resent_waits_for_the_writes_before_it, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_and_writes_of_other_keys_are_in_flight_together, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_pipeline_of_writes_and_large_values_is_read_late, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_shows_no_older_value_than_the_one_before_it, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_that_is_outdated_does_not_see_a_later_write, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_after_a_failed_one_does_not_see_a_later_write, start_impatient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_after_a_status_does_not_see_a_later_write, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_write_follows_a_read_that_is_resent, start_patient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_that_is_answered_does_not_count_as_unknown, start_with_metrics, fixture_stop),
		cmocka_unit_test_setup_teardown(reads_among_writes_that_fail_are_answered, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_read_that_failed_does_not_see_a_later_write, start, fixture_stop),
		cmocka_unit_test_setup_teardown(locks_that_wait_for_each_other_fail_together, start_impatient, fixture_stop),
		cmocka_unit_test_setup_teardown(a_rejected_write_with_a_copy_in_doubt_blocks_no_other, start_patient, fixture_stop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
