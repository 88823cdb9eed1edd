/* raft-bridge as a process: the conversation, the order of answers, bounds, the end. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define KEYS "request_timeout_ms = 400\n"
#define PATIENT_KEYS "request_timeout_ms = 9000\n"

static int start_patient(void **state)
{
	return fixture_start(state, PATIENT_KEYS);
}

/* Conversation ----------------------------------------------------------------------------------------- */

static void a_conversation_goes_as_documented(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put hello world\n"); /* the session's registration is entry 1 */
	fixture_expect(f, fd, "OK 2");
	fixture_say(f, fd, "get hello\r\n");
	fixture_expect(f, fd, "VALUE 2 world");
	fixture_say(f, fd, "cas hello 2 \"new \\\"world\\\"\\n\"\n");
	fixture_expect(f, fd, "OK 3");
	fixture_say(f, fd, "get hello\n");
	fixture_expect(f, fd, "VALUE 3 \"new \\\"world\\\"\\n\"");
	fixture_say(f, fd, "cas hello 2 other\n");
	fixture_expect(f, fd, "MISMATCH 3");
	fixture_say(f, fd, "delete hello\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_say(f, fd, "delete hello\n");
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_say(f, fd, "get hello\n");
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_say(f, fd, "put empty \"\"\nget empty\n");
	fixture_expect_start(f, fd, "OK ");
	char *line = fixture_read_line(f, fd, NULL);
	assert_string_equal(line + strlen(line) - 3, " \"\"");
	free(line);
	fixture_say(f, fd, "quit\nput after quit\n");
	fixture_expect(f, fd, "BYE");
	fixture_expect_end(f, fd);
}

static void local_commands_are_answered_in_turn(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\nping\nnonsense\nget a\nping\n\n\nput a\nput a 2\nquit\n");
	fixture_expect(f, fd, "OK 2");
	fixture_expect(f, fd, "PONG");
	fixture_expect_start(f, fd, "ERR unknown_command ");
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "PONG");
	fixture_expect_start(f, fd, "ERR bad_request ");
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "BYE");
	fixture_expect_end(f, fd);
}

static void status_shows_every_member(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "ping\nget x\n");
	fixture_expect(f, fd, "PONG");
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_close_member(f, 2);
	f->members[1].silent = true;
	fixture_say(f, fd, "status\nstatus\nping\n");
	for (unsigned k = 0; k < 2; k++) {
		fixture_expect_start(f, fd, "member 1 leader term 1 ");
		fixture_expect(f, fd, "member 2 silent");
		fixture_expect(f, fd, "member 3 unreachable");
		fixture_expect(f, fd, "OK");
	}
	fixture_expect(f, fd, "PONG");
	f->members[1].silent = false;
	fixture_say(f, fd, "help\n");
	char *line = NULL;
	do {
		free(line);
		line = fixture_read_line(f, fd, NULL);
		assert_true(strncmp(line, "# ", 2) == 0 || strcmp(line, "OK") == 0);
	} while (strcmp(line, "OK") != 0);
	free(line);
	close(fd);
}

static void a_read_sees_the_writes_before_it_and_none_after(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char text[128], expected[64];
	for (unsigned k = 0; k < 300; k++) {
		snprintf(text, sizeof text, "put k a%u\nput k b%u\nget k\nget k\nput k c%u\n", k, k, k);
		fixture_say(f, fd, text);
	}
	for (unsigned k = 0; k < 300; k++) {
		fixture_expect_start(f, fd, "OK ");
		char *ok = fixture_read_line(f, fd, NULL);
		snprintf(expected, sizeof expected, "VALUE %s b%u", ok + strlen("OK "), k);
		free(ok);
		fixture_expect(f, fd, expected);
		fixture_expect(f, fd, expected);
		fixture_expect_start(f, fd, "OK ");
	}
	close(fd);
}

/* Input ------------------------------------------------------------------------------------------------ */

static void everything_before_a_half_close_is_served(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char text[32];
	for (unsigned k = 0; k < 3000; k++) {
		snprintf(text, sizeof text, "%s k%u v\n", k % 7 == 0 ? "put" : "cas", k);
		fixture_say(f, fd, k % 7 == 0 ? text : "get k0\n");
	}
	fixture_say(f, fd, "put unfinished lin");
	assert_int_equal(shutdown(fd, SHUT_WR), 0);
	for (unsigned k = 0; k < 3000; k++)
		fixture_expect_start(f, fd, k % 7 == 0 ? "OK " : "VALUE ");
	fixture_expect_start(f, fd, "ERR bad_request ");
	fixture_expect_end(f, fd);
	struct kv_value value;
	assert_false(kv_store_get(f->store, (const uint8_t *)"unfinished", 10, &value));
}

static void lines_may_arrive_byte_by_byte(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	static const char text[] = "put \"a b\" \"\\x41\\n\"\r\nget \"a b\"\n";
	for (size_t k = 0; k + 1 < sizeof text; k++) {
		fixture_send(f, fd, text + k, 1);
		fixture_pump(f, 0);
	}
	fixture_expect(f, fd, "OK 2");
	fixture_expect(f, fd, "VALUE 2 \"A\\n\"");
	close(fd);
}

static void the_largest_value_passes_and_one_byte_more_is_refused(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	size_t size = 1048576;
	char *line = malloc(4 * size + 32);
	for (unsigned escaped = 0; escaped < 2; escaped++) {
		for (unsigned extra = 0; extra < 2; extra++) {
			size_t len = (size_t)sprintf(line, escaped ? "put big \"" : "put big ");
			for (size_t k = 0; k < size + extra; k++)
				len += (size_t)sprintf(line + len, escaped ? "\\x%02x" : "v", (unsigned)(k & 0xff));
			len += (size_t)sprintf(line + len, escaped ? "\"\n" : "\n");
			fixture_send(f, fd, line, len);
			fixture_expect_start(f, fd,
					     extra ? "ERR too_big the value is longer than 1048576 bytes" : "OK ");
		}
		fixture_say(f, fd, "get big\n");
		size_t got;
		char *value = fixture_read_line(f, fd, &got);
		assert_memory_equal(value, "VALUE ", 6);
		assert_true(escaped ? got > size + 10 : got == size + 8);
		free(value);
	}
	free(line);
	close(fd);
}

static void a_line_that_is_too_long_is_skipped(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char *text = malloc(1000000);
	memset(text, 'x', 1000000);
	fixture_say(f, fd, "put a ");
	for (unsigned k = 0; k < 60; k++)
		fixture_send(f, fd, text, 1000000);
	fixture_expect_start(f, fd, "ERR too_big ");
	fixture_expect_rss(f, 40 << 20);
	fixture_say(f, fd, "x\nping\n");
	fixture_expect(f, fd, "PONG");
	free(text);
	close(fd);
}

static void random_bytes_do_no_harm(void **state)
{
	struct fixture *f = *state;
	unsigned seed = 3;
	char bytes[600];
	for (unsigned k = 0; k < 300; k++) {
		int fd = fixture_connect(f);
		size_t size = (size_t)rand_r(&seed) % sizeof bytes;
		for (size_t j = 0; j < size; j++)
			bytes[j] = (char)(rand_r(&seed) % 5 == 0 ? '\n' : rand_r(&seed) >> 5);
		(void)send(fd, bytes, size, MSG_NOSIGNAL);
		fixture_pump(f, 0);
		close(fd);
	}
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put still alive\n");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* Bounds ----------------------------------------------------------------------------------------------- */

/* Sends the line again and again until the socket takes no more for a while, whatever the bridge answers. Returns the
 * number of bytes; the last line may be cut. */
static size_t send_lines(struct fixture *f, int fd, const char *line, size_t max, int64_t patience_ms)
{
	char text[4096];
	size_t len = 0, total = 0, at = 0;
	while (len + strlen(line) <= sizeof text) {
		memcpy(text + len, line, strlen(line));
		len += strlen(line);
	}
	int64_t moved = fixture_now_ms();
	while (total < max && fixture_now_ms() < moved + patience_ms) {
		ssize_t n = send(fd, text + at, len - at, MSG_NOSIGNAL);
		if (n > 0) {
			total += (size_t)n;
			at = (at + (size_t)n) % len;
			moved = fixture_now_ms();
		}
		fixture_pump(f, n > 0 ? 0 : 5);
	}
	return total;
}

/* Until the bridge takes no more. */
static size_t flood(struct fixture *f, int fd, const char *line, size_t max)
{
	return send_lines(f, fd, line, max, 150);
}

static size_t send_all(struct fixture *f, int fd, const char *line, size_t min)
{
	size_t sent = send_lines(f, fd, line, min, WAIT_MS);
	assert_true(sent >= min);
	return sent;
}

static void who_does_not_read_stops_itself_and_nobody_else(void **state)
{
	struct fixture *f = *state;
	int slow = fixture_connect(f), other = fixture_connect(f);
	char *line = malloc(200000);
	size_t len = (size_t)sprintf(line, "put big ");
	memset(line + len, 'v', 100000);
	memcpy(line + len + 100000, "\n", 2);
	fixture_say(f, other, line);
	fixture_expect_start(f, other, "OK ");
	size_t before = fixture_bridge_rss(f);
	size_t sent = flood(f, slow, "get big\nget big\nget big\n", 4 << 20);
	assert_true(sent < 4 << 20);
	fixture_expect_rss(f, before + (16 << 20));
	for (unsigned k = 0; k < 20; k++) {
		fixture_say(f, other, "put small 1\nget small\n");
		fixture_expect_start(f, other, "OK ");
		fixture_expect_start(f, other, "VALUE ");
	}
	shutdown(slow, SHUT_WR);
	unsigned n = 0;
	char *got;
	while ((got = fixture_read_line(f, slow, NULL)) != NULL) {
		if (strncmp(got, "VALUE ", 6) == 0)
			n++;
		else
			assert_memory_equal(got, "ERR bad_request", 15); /* the line that was cut */
		free(got);
		if (n == 300)
			break; /* all would take long */
	}
	assert_true(n > 100);
	fixture_expect_rss(f, before + (16 << 20));
	free(line);
	close(slow);
	close(other);
}

/* Writes k with size bytes, the first of which is a digit. */
static void put_value(struct fixture *f, int fd, unsigned digit, size_t size)
{
	char *line = malloc(size + 16);
	size_t len = (size_t)sprintf(line, "put k %u", digit % 10);
	memset(line + len, 'v', size - 1);
	memcpy(line + len + size - 1, "\n", 2);
	fixture_say(f, fd, line);
	fixture_expect_start(f, fd, "OK ");
	free(line);
}

static void clients_that_do_not_read_ask_for_little(void **state)
{
	enum { CLIENTS = 30, SIZE = 60000 };
	struct fixture *f = *state;
	int fds[CLIENTS], other = fixture_connect(f);
	char text[1000 * 6 + 1] = "";
	put_value(f, other, 1, SIZE);
	for (unsigned k = 0; k < 1000; k++)
		memcpy(text + 6 * k, "get k\n", 7);
	for (unsigned k = 0; k < CLIENTS; k++) {
		fds[k] = fixture_connect(f);
		fixture_say(f, fds[k], text);
	}
	uint64_t last = 0;
	for (unsigned calm = 0; calm < 20; calm = f->members[0].n_reads == last + 1 ? calm + 1 : 0) {
		last = f->members[0].n_reads;
		fixture_say(f, other, "get small\n");
		fixture_expect(f, other, "NOT_FOUND");
	}
	/* What their buffers hold, and what was under way when those were full. */
	assert_in_range(f->members[0].n_reads, CLIENTS, CLIENTS * 100 + 1000);
	for (unsigned k = 0; k < CLIENTS; k++)
		close(fds[k]);
	close(other);
}

static void a_slow_reader_never_sees_an_older_value_after_a_newer(void **state)
{
	struct fixture *f = *state;
	int slow = fixture_connect(f), other = fixture_connect(f);
	uint64_t revision = 0;
	put_value(f, other, 0, 100000);
	for (unsigned k = 0; k < 200; k++)
		fixture_say(f, slow, "get k\n");
	for (unsigned k = 0; k < 200; k++) {
		put_value(f, other, k, k % 3 == 0 ? 1 : 150000);
		char *line = fixture_read_line(f, slow, NULL);
		assert_memory_equal(line, "VALUE ", 6);
		uint64_t now = strtoull(line + 6, NULL, 10);
		assert_true(now >= revision);
		revision = now;
		free(line);
	}
	close(slow);
	close(other);
}

static void expect_redis_values(struct fixture *f, int fd, size_t n)
{
	for (size_t k = 0; k < n; k++) {
		fixture_expect(f, fd, "$1000\r");
		fixture_expect_start(f, fd, "1vvvv");
	}
}

/* As many Redis clients do it: the answers are larger than what the sockets and the bridge keep of them. */
static void a_whole_redis_pipeline_is_written_before_the_first_answer_is_read(void **state)
{
	struct fixture *f = *state;
	enum { REQUESTS = 100000, REQUEST = 7 };
	int fd = fixture_connect(f), redis = fixture_connect(f);
	put_value(f, fd, 1, 1000);
	size_t sent = send_all(f, redis, "GET k\r\n", REQUESTS * REQUEST);
	shutdown(redis, SHUT_WR);
	expect_redis_values(f, redis, sent / REQUEST);
	fixture_expect_end(f, redis);
	close(fd);
}

/* The requests are larger than what the bridge keeps of them, and the answers small. */
static void a_client_that_loads_much_need_not_read_meanwhile(void **state)
{
	struct fixture *f = *state;
	char line[256];
	int len = snprintf(line, sizeof line, "PING%100s\r\n", "");
	int redis = fixture_connect(f);
	size_t sent = send_all(f, redis, line, 60 << 20);
	shutdown(redis, SHUT_WR);
	for (size_t k = 0; k < sent / (size_t)len; k++)
		fixture_expect(f, redis, "+PONG\r");
	fixture_expect_end(f, redis);
}

static void what_follows_a_quit_is_read_and_dropped(void **state)
{
	struct fixture *f = *state;
	enum { REQUESTS = 5000 };
	int fd = fixture_connect(f), redis = fixture_connect(f);
	put_value(f, fd, 1, 1000);
	for (unsigned k = 0; k < REQUESTS; k++)
		fixture_say(f, redis, "GET k\r\n");
	fixture_say(f, redis, "QUIT\r\n");
	send_all(f, redis, "PING\r\n", 4 << 20);
	expect_redis_values(f, redis, REQUESTS);
	fixture_expect(f, redis, "+OK\r");
	fixture_expect_end(f, redis);
	close(fd);
}

static void clients_that_were_held_back_go_on(void **state)
{
	struct fixture *f = *state;
	enum { GREEDY = 8 };
	int greedy[GREEDY], fd = fixture_connect(f), redis = fixture_connect(f);
	/* The requests are long, because the bridge works through all of them after their clients have left. */
	char padded[256];
	(void)snprintf(padded, sizeof padded, "GET k%121s\r\n", "");
	put_value(f, fd, 1, 1000);
	for (unsigned k = 0; k < GREEDY; k++) {
		greedy[k] = fixture_connect(f);
		/* On a busy machine the bridge pauses for longer than flood() waits. */
		for (unsigned stuck = 0; stuck < 3;)
			stuck = flood(f, greedy[k], padded, 100 << 20) == 0 ? stuck + 1 : 0;
	}
	assert_true(flood(f, redis, "GET k\r\n", 4 << 20) < 4 << 20);
	for (unsigned k = 0; k < GREEDY; k++)
		close(greedy[k]);
	send_all(f, redis, "GET k\r\n", 4 << 20);
	close(fd);
	close(redis);
}

/* Each connection has one large write that waits for the hold before it. Answers take no memory here. */
static void requests_that_wait_are_in_the_account_of_memory(void **state)
{
	enum { CLIENTS = 900 };
	struct fixture *f = *state;
	int fds[CLIENTS];
	unsigned closed = 0;
	char *text = malloc(KV_VALUE_SIZE_MAX + 64), byte;
	assert_non_null(text);
	size_t size = (size_t)sprintf(text, "hold -w 1h lock me\nput a ");
	memset(text + size, 'x', KV_VALUE_SIZE_MAX);
	size += KV_VALUE_SIZE_MAX;
	text[size++] = '\n';
	int small = fixture_connect(f);
	fixture_say(f, small, "put lock other\n");
	fixture_expect_start(f, small, "OK ");
	for (unsigned k = 0; k < CLIENTS; k++) {
		fds[k] = fixture_connect(f);
		for (size_t at = 0; at < size;) {
			fixture_await(f, fds[k], POLLOUT);
			ssize_t n = send(fds[k], text + at, size - at, MSG_NOSIGNAL);
			if (n < 0 && errno != EAGAIN)
				break; /* it was closed */
			at += n > 0 ? (size_t)n : 0;
		}
	}
	fixture_say(f, small, "ping\n");
	fixture_expect(f, small, "PONG");
	fixture_expect_rss(f, 820 << 20);
	for (unsigned k = 0; k < CLIENTS; k++) {
		errno = 0;
		closed += recv(fds[k], &byte, 1, MSG_DONTWAIT) == 0 || errno == ECONNRESET;
		close(fds[k]);
	}
	assert_in_range(closed, CLIENTS - 768, CLIENTS - 600);
	close(small);
	free(text);
}

static void a_million_unread_answers_take_no_memory(void **state)
{
	struct fixture *f = *state;
	static const char *const texts[] = {"ping\n", "put a b\n", "nonsense\n", "get a\n"};
	size_t before = fixture_bridge_rss(f);
	for (unsigned k = 0; k < 4; k++) {
		int fd = fixture_connect(f);
		assert_true(flood(f, fd, texts[k], 32 << 20) < 32 << 20);
		close(fd);
	}
	fixture_expect_rss(f, before + (16 << 20));
	int fd = fixture_connect(f);
	fixture_say(f, fd, "ping\n");
	fixture_expect(f, fd, "PONG");
	close(fd);
}

static void an_idle_connection_costs_little(void **state)
{
	struct fixture *f = *state;
	enum { CONNECTIONS = 900 };
	int fds[CONNECTIONS];
	for (unsigned k = 0; k < 100; k++) {
		fds[k] = fixture_connect(f);
		fixture_say(f, fds[k], "put a b\nget a\n");
		fixture_expect_start(f, fds[k], "OK ");
		fixture_expect_start(f, fds[k], "VALUE ");
	}
	size_t before = fixture_bridge_rss(f);
	for (unsigned k = 100; k < CONNECTIONS; k++) {
		fds[k] = fixture_connect(f);
		fixture_say(f, fds[k], "put a b\nget a\n");
		fixture_expect_start(f, fds[k], "OK ");
		fixture_expect_start(f, fds[k], "VALUE ");
	}
	fixture_expect_rss(f, before + (size_t)(CONNECTIONS - 100) * 1500);
	for (unsigned k = 0; k < CONNECTIONS; k++)
		close(fds[k]);
}

static int start_with_few_connections(void **state)
{
	return fixture_start(state, KEYS "connections_max = 2\n");
}

static void one_connection_too_many_is_told_so(void **state)
{
	struct fixture *f = *state;
	int a = fixture_connect(f), b = fixture_connect(f), c = fixture_connect(f);
	fixture_expect_start(f, c, "ERR busy ");
	fixture_expect_end(f, c);
	close(a);
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	for (;;) {
		int d = fixture_connect(f);
		fixture_say(f, b, "ping\n");
		fixture_expect(f, b, "PONG");
		(void)send(d, "ping\n", 5, MSG_NOSIGNAL);
		char *line = fixture_read_line(f, d, NULL);
		bool served = line != NULL && strcmp(line, "PONG") == 0;
		free(line);
		close(d);
		if (served)
			break;
		assert_true(fixture_now_ms() < deadline);
	}
	close(b);
}

/* nc drops what it has not read yet when a connection ends with an error, as it does when requests were left unread. */
static void who_is_closed_on_in_the_middle_of_sending_reads_the_last_answer_and_the_end(void **state)
{
	struct fixture *f = *state;
	int a = fixture_connect(f), b = fixture_connect(f);
	fixture_say(f, a, "ping\n");
	fixture_expect(f, a, "PONG");
	fixture_say(f, b, "ping\n");
	fixture_expect(f, b, "PONG");
	kill(f->bridge, SIGSTOP); /* both have sent everything before the bridge looks */
	assert_int_equal(waitpid(f->bridge, NULL, WUNTRACED), f->bridge);
	int c = fixture_connect(f);
	fixture_say(f, c, "ping\n");
	fixture_say(f, a, "ping\nquit\n");
	static char more[100000]; /* than the bridge reads at once */
	memset(more, '\n', sizeof more);
	fixture_send(f, a, more, sizeof more);
	kill(f->bridge, SIGCONT);
	fixture_expect_start(f, c, "ERR busy ");
	fixture_expect_end(f, c);
	fixture_expect(f, a, "PONG");
	fixture_expect(f, a, "BYE");
	fixture_expect_end(f, a);
	close(b);
}

/* Stopping --------------------------------------------------------------------------------------------- */

static void on_sigterm_what_is_in_flight_is_answered(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f), idle = fixture_connect(f);
	fixture_say(f, idle, "ping\n");
	fixture_expect(f, idle, "PONG");
	f->members[0].silent = true;
	uint64_t sent = 0;
	for (unsigned k = 0; k < 50; k++) {
		fixture_say(f, fd, "put a b\n");
		sent++;
	}
	/* The bridge has read them when it has asked for a session. */
	f->members[0].silent = false;
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	while (f->members[0].n_writes == 0 && fixture_now_ms() < deadline)
		fixture_pump(f, 5);
	kill(f->bridge, SIGTERM);
	for (unsigned k = 0; k < sent; k++)
		fixture_expect_start(f, fd, "OK ");
	fixture_expect_end(f, fd);
	fixture_expect_end(f, idle);
	assert_int_equal(fixture_wait_bridge(f), 0);
	assert_int_equal(access(f->socket_path, F_OK), -1);
}

/* Libraries such as ioredis give up their unread answers when a write fails, and send those requests again. */
static void expect_answer_after_writes(struct fixture *f, int fd, const char *answer)
{
	fixture_await(f, fd, POLLRDHUP);
	fixture_say(f, fd, "INCR n\r\n");
	fixture_say(f, fd, "INCR n\r\n");
	fixture_expect(f, fd, answer);
	fixture_expect_end(f, fd);
}

static void on_sigterm_redis_clients_can_write_until_they_have_read_their_answers(void **state)
{
	struct fixture *f = *state;
	int idle = fixture_connect(f), slow = fixture_connect(f), never_quiet = fixture_connect(f);
	fixture_say(f, idle, "INCR n\r\n");
	fixture_expect(f, idle, ":1\r");
	fixture_say(f, slow, "INCR n\r\n");
	fixture_await(f, slow, POLLIN); /* the answer is there, and stays unread */
	fixture_say(f, never_quiet, "INCR n\r\nINCR");
	fixture_await(f, never_quiet, POLLIN);
	kill(f->bridge, SIGTERM);
	expect_answer_after_writes(f, slow, ":2\r");
	fixture_expect_end(f, idle); /* it has read its answer: nobody waits for it */
	expect_answer_after_writes(f, never_quiet, ":3\r");
	assert_int_equal(fixture_wait_bridge(f), 0);
}

static void skip_to(struct fixture *f, int fd, const char *wanted)
{
	char *line;
	bool found = false;
	while (!found) {
		line = fixture_read_line(f, fd, NULL);
		assert_non_null(line);
		found = strcmp(line, wanted) == 0;
		free(line);
	}
}

/* It listens to a channel, too, and somebody publishes there while the bridge waits for it to read. */
static void on_sigterm_a_message_ends_no_connection_with_an_unread_answer(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f), other = fixture_connect(f);
	fixture_say(f, fd, "HELLO 3\r\nSUBSCRIBE c\r\nINCRBY n 77\r\n");
	fixture_expect_start(f, fd, "%");
	fixture_await(f, fd, POLLIN);
	fixture_say(f, other, "INCR m\r\nPUBLISH c hel"); /* never quiet */
	fixture_await(f, other, POLLIN);
	kill(f->bridge, SIGTERM);
	fixture_await(f, fd, POLLRDHUP);
	fixture_say(f, other, "lo\r\n");
	fixture_expect(f, other, ":1\r");
	fixture_expect(f, other, ":1\r");
	assert_int_equal(send(fd, "INCR n\r\n", 8, MSG_NOSIGNAL), 8);
	skip_to(f, fd, ":77\r");
	fixture_expect_end(f, fd);
	close(fd);
	close(other);
	assert_int_equal(fixture_wait_bridge(f), 0);
}

int main(void)
{
#define PATIENT_TEST(name) cmocka_unit_test_setup_teardown(name, start_patient, fixture_stop)
	const struct CMUnitTest tests[] = {
		PATIENT_TEST(a_conversation_goes_as_documented),
		PATIENT_TEST(local_commands_are_answered_in_turn),
		PATIENT_TEST(status_shows_every_member),
		PATIENT_TEST(a_read_sees_the_writes_before_it_and_none_after),
		PATIENT_TEST(everything_before_a_half_close_is_served),
		PATIENT_TEST(lines_may_arrive_byte_by_byte),
		PATIENT_TEST(the_largest_value_passes_and_one_byte_more_is_refused),
		PATIENT_TEST(a_line_that_is_too_long_is_skipped),
		PATIENT_TEST(random_bytes_do_no_harm),
		PATIENT_TEST(who_does_not_read_stops_itself_and_nobody_else),
		PATIENT_TEST(clients_that_do_not_read_ask_for_little),
		PATIENT_TEST(a_slow_reader_never_sees_an_older_value_after_a_newer),
		PATIENT_TEST(a_whole_redis_pipeline_is_written_before_the_first_answer_is_read),
		PATIENT_TEST(a_client_that_loads_much_need_not_read_meanwhile),
		PATIENT_TEST(what_follows_a_quit_is_read_and_dropped),
		PATIENT_TEST(clients_that_were_held_back_go_on),
		PATIENT_TEST(requests_that_wait_are_in_the_account_of_memory),
		PATIENT_TEST(a_million_unread_answers_take_no_memory),
		PATIENT_TEST(an_idle_connection_costs_little),
		cmocka_unit_test_setup_teardown(one_connection_too_many_is_told_so, start_with_few_connections,
						fixture_stop),
		cmocka_unit_test_setup_teardown(
			who_is_closed_on_in_the_middle_of_sending_reads_the_last_answer_and_the_end,
			start_with_few_connections, fixture_stop),
		PATIENT_TEST(on_sigterm_what_is_in_flight_is_answered),
		PATIENT_TEST(on_sigterm_redis_clients_can_write_until_they_have_read_their_answers),
		PATIENT_TEST(on_sigterm_a_message_ends_no_connection_with_an_unread_answer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
