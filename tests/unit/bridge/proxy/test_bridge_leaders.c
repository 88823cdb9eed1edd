/* raft-bridge as a process: what its clients see while members lead, refuse, fall silent and die. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define KEYS "request_timeout_ms = 300\n"
#define PATIENT_KEYS "request_timeout_ms = 9000\n"

static int start(void **state)
{
	return fixture_start(state, KEYS);
}

static int start_patient(void **state)
{
	return fixture_start(state, PATIENT_KEYS);
}

static int start_less_patient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 3000\n");
}

/* Leaders ---------------------------------------------------------------------------------------------- */

static void without_a_leader_requests_fail_at_their_deadline_and_stale_reads_work(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_depose_all(f);
	int64_t begin = fixture_now_ms();
	fixture_say(f, fd, "put a 2\nput a 3\n");
	fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(fixture_now_ms() - begin, 290, 900);
	fixture_expect_start(f, fd, "ERR no_quorum ");
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, fd, "ERR no_quorum ");
	fixture_say(f, fd, "get -s a\n");
	fixture_expect(f, fd, "VALUE 2 1");
	uint64_t probes = f->members[1].n_probes;
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, fd, "ERR no_quorum ");
	assert_in_range(f->members[1].n_probes - probes, 2, 15); /* asks around, but does not spin */
	fixture_elect(f, 1);
	fixture_say(f, fd, "put a 4\nget a\n");
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "VALUE 3 4");
	close(fd);
}

static void requests_are_held_while_a_leader_is_elected(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_depose_all(f);
	fixture_say(f, fd, "put a 2\nget a\n");
	int64_t until = fixture_now_ms() + 150;
	while (fixture_now_ms() < until)
		fixture_pump(f, 5);
	fixture_elect(f, 2);
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "VALUE 3 2");
	close(fd);
}

static void a_write_at_a_silent_leader_is_unknown_and_its_fate_is_found_out(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].silent = true;
	fixture_say(f, fd, "put a 2\n");
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_say(f, fd, "put a 3\n"); /* held: nothing more is sent to one who is silent */
	fixture_expect_start(f, fd, "ERR no_quorum ");
	f->members[0].silent = false;
	fixture_say(f, fd, "get a\n");
	fixture_expect(f, fd, "VALUE 3 2");
	fixture_say(f, fd, "put a 4\n");
	fixture_expect(f, fd, "OK 4"); /* applied once, and no number was skipped */
	close(fd);
}

static void an_unknown_write_is_settled_by_a_no_op(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].withholds_writes = true;
	f->members[1].silent = true; /* status waits for it, longer than the write has */
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "status\nput a 2\n");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	fixture_expect(f, fd, "OK");
	fixture_expect_start(f, fd, "ERR unknown ");
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	while (f->members[0].n_writes < writes + 2 && fixture_now_ms() < deadline)
		fixture_pump(f, 5);
	assert_true(f->members[0].n_writes >= writes + 2);
	f->members[0].withholds_writes = false;
	fixture_elect(f, 2);
	fixture_say(f, fd, "put b 3\nget a\n");
	fixture_expect(f, fd, "OK 4");
	fixture_expect(f, fd, "VALUE 2 1");
	close(fd);
}

static void an_unknown_write_that_was_refused_after_all_is_not_applied_later(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].silent = true;
	fixture_say(f, fd, "put a 2\n");
	fixture_expect_start(f, fd, "ERR unknown ");
	fixture_depose_all(f);
	uint64_t writes = f->members[0].n_writes;
	f->members[0].silent = false;
	fixture_await_write(f, writes);
	fixture_elect(f, 1);
	fixture_say(f, fd, "put b 3\nget a\nget b\n");
	fixture_expect(f, fd, "OK 4"); /* after the entry that does nothing in the place of the other */
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_expect(f, fd, "VALUE 4 3");
	close(fd);
}

static void a_silent_leader_is_left_for_one_of_a_higher_term(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].silent = true;
	fixture_elect(f, 1);
	f->members[0].leads = true; /* it does not know */
	fixture_say(f, fd, "put a 2\nget a\n");
	fixture_expect(f, fd, "OK 3");
	fixture_expect(f, fd, "VALUE 3 2");
	f->members[0].silent = false;
	f->members[0].leads = false;
	fixture_say(f, fd, "put a 3\n");
	fixture_expect(f, fd, "OK 4");
	close(fd);
}

/* It answered something after the write was sent, so that nothing looks unanswered but the write itself. */
static void a_leader_that_falls_silent_after_an_answer_is_found_out(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f), other = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].withholds_writes = true;
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "put a 2\n");
	fixture_await_write(f, writes);
	fixture_say(f, other, "get a\n");
	fixture_expect(f, other, "VALUE 2 1");
	int64_t begin = fixture_now_ms();
	f->members[0].silent = true;
	fixture_elect(f, 1);
	fixture_expect(f, fd, "OK 3");
	assert_true(fixture_now_ms() < begin + 700); /* sooner than all is sent again for want of any answer */
	f->members[0].silent = false;
	close(fd);
	close(other);
}

static void stale_reads_leave_a_silent_member(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].silent = true;
	fixture_say(f, fd, "get -s a\n");
	fixture_expect(f, fd, "VALUE 2 1");
	f->members[0].silent = false;
	close(fd);
}

static void a_stale_read_without_an_answer_is_not_advised_to_be_stale(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_close_member(f, k);
	fixture_say(f, fd, "get -s a\n");
	fixture_expect_start(f, fd, "ERR no_quorum no member replied ");
	close(fd);
}

static void stale_reads_do_not_pile_up_at_members_that_are_all_silent(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		f->members[k].silent = true;
	for (unsigned k = 0; k < 100; k++)
		fixture_say(f, fd, "get -s a\n");
	for (unsigned k = 0; k < 100; k++)
		fixture_expect_start(f, fd, "ERR no_quorum ");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		f->members[k].silent = false;
	fixture_say(f, fd, "get a\n"); /* behind what waits at the leader */
	fixture_expect(f, fd, "VALUE 2 1");
	fixture_say(f, fd, "status\n"); /* and at the others */
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	fixture_expect(f, fd, "OK");
	uint64_t n = 0;
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		n += f->members[k].n_reads;
	assert_in_range(n, 1, 601); /* to each member once, and again after a second, and after two more */
	close(fd);
}

static void a_write_whose_leader_lost_its_leadership_is_applied_once(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	for (unsigned drops = 0; drops < 2; drops++) {
		unsigned old = drops, new = drops + 1;
		f->members[old].loses_leadership = true;
		f->members[old].drops_appended = drops != 0;
		uint64_t writes = f->members[old].n_writes;
		fixture_say(f, fd, "cas a 0 x\nput a 2\nput b 3\ncas b 0 y\n");
		int64_t deadline = fixture_now_ms() + WAIT_MS;
		while (f->members[old].n_writes < writes + 4 && fixture_now_ms() < deadline)
			fixture_pump(f, 5);
		fixture_elect(f, new);
		uint64_t first = drops == 0 ? 2 : 4;
		char expected[32];
		snprintf(expected, sizeof expected, "MISMATCH %u", drops == 0 ? 2 : 4);
		fixture_expect(f, fd, expected);
		char *line = fixture_read_line(f, fd, NULL);
		uint64_t revision = strtoull(line + 3, NULL, 10);
		assert_true(revision > first);
		free(line);
		snprintf(expected, sizeof expected, "OK %llu", (unsigned long long)revision + 1);
		fixture_expect(f, fd, expected);
		snprintf(expected, sizeof expected, "MISMATCH %llu", (unsigned long long)revision + 1);
		fixture_expect(f, fd, expected);
	}
	close(fd);
}

static void refused_writes_are_repeated_in_order(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char text[64];
	uint64_t last = 0;
	f->members[0].busy_every = 37;
	for (unsigned k = 0; k < 200; k++) {
		snprintf(text, sizeof text, "put k %u\n", k);
		fixture_say(f, fd, text);
	}
	for (unsigned k = 0; k < 200; k++) {
		char *line = fixture_read_line(f, fd, NULL);
		assert_memory_equal(line, "OK ", 3);
		uint64_t revision = strtoull(line + 3, NULL, 10);
		assert_true(revision > last);
		last = revision;
		free(line);
	}
	fixture_say(f, fd, "get k\n");
	char *line = fixture_read_line(f, fd, NULL);
	assert_string_equal(line + strlen(line) - 4, " 199");
	free(line);
	close(fd);
}

/* Asks again until the answer begins so: on a slow machine the time of a request may end before its answer arrives. */
static char *insist(struct fixture *f, int fd, const char *request, const char *start)
{
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	for (;;) {
		fixture_say(f, fd, request);
		char *line = fixture_read_line(f, fd, NULL);
		assert_non_null(line);
		if (strncmp(line, start, strlen(start)) == 0)
			return line;
		if (strncmp(line, "ERR ", 4) != 0 || fixture_now_ms() >= deadline)
			fail_msg("expected '%s…', got '%.200s'", start, line);
		free(line);
	}
}

static void a_leader_that_is_always_busy_is_reported_as_busy(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	free(insist(f, fd, "put a 1\n", "OK "));
	f->members[0].busy_every = 1;
	f->members[0].refuse_reads = KV_ANSWER_NOT_READY;
	uint64_t writes = f->members[0].n_writes;
	int64_t begin = fixture_now_ms();
	free(insist(f, fd, "put a 2\n", "ERR busy "));
	/* Tries again, but does not spin. Whoever had to insist has several writes that are sent again. */
	uint64_t n = 1 + (uint64_t)(fixture_now_ms() - begin) / 300;
	assert_in_range(f->members[0].n_writes - writes, 1, 30 * n * n);
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, fd, "ERR no_quorum ");
	f->members[0].busy_every = 0;
	f->members[0].refuse_reads = 0;
	free(insist(f, fd, "put a 3\n", "OK "));
	char *line = insist(f, fd, "get a\n", "VALUE ");
	assert_string_equal(line + strlen(line) - 2, " 3");
	free(line);
	close(fd);
}

static void lost_answers_are_asked_for_again(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].loses_replies = true;
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "put a 2\n");
	fixture_await_write(f, writes);
	f->members[0].loses_replies = false;
	fixture_expect(f, fd, "OK 3");
	fixture_say(f, fd, "get a\n");
	fixture_expect(f, fd, "VALUE 3 2");
	close(fd);
}

/* While others get theirs, more often than all is sent again for want of any answer. */
static void one_lost_answer_among_many_is_asked_for_again(void **state)
{
	static const struct {
		const char *lost, *answer, *others;
	} cases[] = {
		{"put a 2\n", "OK ", "put b 1\n"},
		{"get a\n", "VALUE ", "get a\n"},
		{"get -s a\n", "VALUE ", "get -s a\n"},
	};
	struct fixture *f = *state;
	int fd = fixture_connect(f), other = fixture_connect(f);
	char byte;
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	for (unsigned k = 0; k < 3; k++) {
		f->members[0].loses_next = 1;
		fixture_say(f, fd, cases[k].lost);
		int64_t deadline = fixture_now_ms() + WAIT_MS;
		while (f->members[0].loses_next > 0 && fixture_now_ms() < deadline)
			fixture_pump(f, 5);
		while (recv(fd, &byte, 1, MSG_PEEK) < 0 && fixture_now_ms() < deadline) {
			fixture_say(f, other, cases[k].others);
			fixture_expect_start(f, other, cases[k].answer);
		}
		fixture_expect_start(f, fd, cases[k].answer);
	}
	close(fd);
	close(other);
}

static void a_leader_that_dies_is_replaced_without_an_error(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char text[64];
	unsigned answered = 0;
	for (unsigned k = 0; k < 2000; k++) {
		snprintf(text, sizeof text, "put k%u %u\n", k, k);
		fixture_say(f, fd, text);
		if (k % 500 != 250)
			continue;
		unsigned leader = 0;
		while (!f->members[leader].leads)
			leader++;
		fixture_close_member(f, leader);
		fixture_elect(f, (leader + 1) % FAKE_MEMBERS);
		fixture_open_member(f, leader);
	}
	for (; answered < 2000; answered++)
		fixture_expect_start(f, fd, "OK ");
	for (unsigned k = 0; k < 2000; k += 99) {
		snprintf(text, sizeof text, "get k%u\n", k);
		fixture_say(f, fd, text);
		fixture_expect_start(f, fd, "VALUE ");
	}
	close(fd);
}

static void expire_sessions(struct fixture *f)
{
	for (unsigned k = 0; k <= KV_SESSIONS_MAX; k++) {
		struct kv_command command = {.operation = KV_REGISTER, .expected = 1000 + k};
		uint8_t buf[KV_COMMAND_HEADER_SIZE];
		kv_command_encode(&command, buf);
		(void)kv_store_apply(f->store, ++f->index, 1, buf, sizeof buf);
	}
}

static void an_expired_session_is_replaced(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	expire_sessions(f);
	for (unsigned k = 0; k < 100; k++)
		fixture_say(f, fd, "put a 2\n");
	for (unsigned k = 0; k < 100; k++)
		fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* The first refusal tells that none of the writes was applied. Their clients need not be told that they may have been. */
static void no_write_of_an_expired_session_is_called_unknown(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	expire_sessions(f);
	f->members[0].answers_next = 1;
	f->members[0].loses_next = 49;
	char text[50 * 8 + 1] = "";
	for (unsigned k = 0; k < 50; k++)
		strcat(text, "put a 2\n");
	fixture_say(f, fd, text);
	for (unsigned k = 0; k < 50; k++)
		fixture_expect_start(f, fd, "OK ");
	close(fd);
}

static void apply(struct fixture *f, const struct kv_command *command)
{
	uint8_t buf[KV_COMMAND_HEADER_SIZE + 8];
	assert_in_range(kv_command_size(command), KV_COMMAND_HEADER_SIZE, sizeof buf);
	kv_command_encode(command, buf);
	assert_int_equal(kv_store_apply(f->store, ++f->index, 1, buf, kv_command_size(command)).status, KV_OK);
}

/* The members were emptied and founded a new cluster, in which another bridge got this one's session and wrote more. */
static void a_session_that_is_somebody_elses_now_is_left(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	kv_store_free(f->store);
	f->store = kv_store_new();
	assert_non_null(f->store);
	f->index = 0;
	apply(f, &(struct kv_command){.operation = KV_REGISTER});
	for (uint64_t k = 1; k <= 20; k++)
		apply(f, &(struct kv_command){.operation = KV_PUT,
					      .session = 1,
					      .sequence = k,
					      .acknowledged = k,
					      .key = (const uint8_t *)"b",
					      .key_size = 1});
	fixture_say(f, fd, "put a 2\nput a 3\nget a\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect_start(f, fd, "OK ");
	char *line = fixture_read_line(f, fd, NULL);
	assert_string_equal(line + strlen(line) - 2, " 3");
	free(line);
	close(fd);
}

/* As above, but the other bridge wrote as often as this one: nothing in the store's answers tells that its session is not
 * ours. Only who the members are does. */
static void a_write_to_a_cluster_that_was_founded_anew_is_not_lost(void **state)
{
	struct fixture *f = *state;
	fixture_set_membership(f, 1, 3);
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_close_member(f, k);
	kv_store_free(f->store);
	f->store = kv_store_new();
	assert_non_null(f->store);
	f->index = 0;
	apply(f, &(struct kv_command){.operation = KV_REGISTER});
	for (uint64_t k = 1; k <= 2; k++)
		apply(f, &(struct kv_command){.operation = KV_PUT,
					      .session = 1,
					      .sequence = k,
					      .acknowledged = k,
					      .key = (const uint8_t *)"b",
					      .key_size = 1});
	f->founding++;
	fixture_set_membership(f, 1, 3);
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_open_member(f, k);
	fixture_elect(f, 0);
	fixture_say(f, fd, "get a\n"); /* the connections of before are gone when it is answered */
	fixture_expect(f, fd, "NOT_FOUND");
	fixture_say(f, fd, "put a 2\nget a\n");
	fixture_expect_start(f, fd, "OK ");
	char *line = fixture_read_line(f, fd, NULL);
	assert_string_equal(line + strlen(line) - 2, " 2");
	free(line);
	close(fd);
}

/* A write that is sent before the bridge notices would be of unknown fate. */
static void wait_until_unreachable(struct fixture *f, int fd, const char *line_start)
{
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	for (bool seen = false; !seen;) {
		assert_true(fixture_now_ms() < deadline);
		fixture_say(f, fd, "status\n");
		char *line = fixture_read_line(f, fd, NULL);
		for (; strcmp(line, "OK") != 0; line = fixture_read_line(f, fd, NULL)) {
			seen |= strncmp(line, line_start, strlen(line_start)) == 0;
			free(line);
		}
		free(line);
	}
}

static void a_leader_that_cannot_be_reached_is_named(void **state)
{
	struct fixture *f = *state;
	char expected[256];
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].socket = zmq_socket_free(f->members[0].socket); /* the others still follow it */
	wait_until_unreachable(f, fd, "member 1 unreachable");
	snprintf(expected, sizeof expected,
		 "ERR no_quorum member 1 is the leader, but this host cannot reach it at ipc://%s/m0; nothing was written",
		 f->dir);
	char *line = insist(f, fd, "put a 2\n", "ERR no_quorum member "); /* once the others were asked */
	assert_string_equal(line, expected);
	free(line);
	close(fd);
}

/* The first write is repeated until its time is over: there may be room. Those after it are told at once, as long as that is so. */
static void a_disk_that_stays_full_delays_only_the_first_write(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->disk_full = true;
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "put b 1\n");
	fixture_expect_start(f, fd, "ERR disk_full ");
	assert_true(f->members[0].n_writes > writes + 3);
	writes = f->members[0].n_writes;
	for (unsigned k = 0; k < 5; k++) {
		fixture_say(f, fd, "put b 1\nput c 1\nget a\nput d 1\n");
		fixture_expect_start(f, fd, "ERR disk_full ");
		fixture_expect_start(f, fd, "ERR disk_full ");
		fixture_expect(f, fd, "VALUE 2 1");
		fixture_expect_start(f, fd, "ERR disk_full ");
	}
	assert_true(f->members[0].n_writes <=
		    writes + 20); /* three for each round, and some that were sent again before they were told */
	f->disk_full = false;
	fixture_say(f, fd, "put b 1\nget b\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect_start(f, fd, "VALUE ");
	close(fd);
}

/* A read behind a write goes by way of the log. When that takes nothing, it is asked again the ordinary way. */
static void a_read_behind_a_write_is_answered_while_the_disk_is_full(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "*1\r\n$4\r\nPING\r\nSET a 1\r\nGET a\r\n"); /* from now on it knows that values are small */
	fixture_expect(f, fd, "+PONG\r");
	fixture_expect(f, fd, "+OK\r");
	fixture_expect(f, fd, "$1\r");
	fixture_expect(f, fd, "1\r");
	f->disk_full = true;
	fixture_say(f, fd, "SET b 1\r\nGET a\r\n");
	fixture_expect(f, fd, "-DISKFULL the leader's disk is full, or its data was deleted; nothing was written\r");
	fixture_expect(f, fd, "$1\r");
	fixture_expect(f, fd, "1\r");
	fixture_say(f, fd, "GET a\r\nSET b 1\r\nGET a\r\n");
	fixture_expect(f, fd, "$1\r");
	fixture_expect(f, fd, "1\r");
	fixture_expect_start(f, fd, "-DISKFULL ");
	fixture_expect(f, fd, "$1\r");
	fixture_expect(f, fd, "1\r");
	close(fd);
}

static void a_full_store_refuses_what_adds_to_it_and_takes_the_rest(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 12\nput b 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_expect(f, fd, "OK 3");
	f->store_full = true;
	fixture_say(f, fd, "put c 1\nput a 34\nput a 123\ncas b 3 12\ndelete b\nput d 1\nget a\nget c\n");
	fixture_expect_start(f, fd, "ERR store_full ");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect_start(f, fd, "ERR store_full ");
	fixture_expect_start(f, fd, "ERR store_full ");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect_start(f, fd, "ERR store_full ");
	char *line = fixture_read_line(f, fd, NULL);
	assert_string_equal(line + strlen(line) - 3, " 34");
	free(line);
	fixture_expect(f, fd, "NOT_FOUND");
	f->store_full = false;
	fixture_say(f, fd, "put c 1\n");
	fixture_expect_start(f, fd, "OK ");
	close(fd);
}

/* The leader took the write and fell silent. The next one has a full store: whether the write was applied is found out all the same,
 * and the session goes on. */
static void a_full_store_holds_up_no_write_in_doubt(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].withholds_writes = true;
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "put b 1\ndelete a\n");
	fixture_await_write(f, writes);
	f->store_full = true;
	fixture_elect(f, 1);
	fixture_close_member(f, 0);
	fixture_expect_start(f, fd, "ERR store_full ");
	fixture_expect_start(f, fd, "OK ");
	fixture_say(f, fd, "get b\n");
	fixture_expect(f, fd, "NOT_FOUND");
	close(fd);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, fixture_stop)
#define PATIENT_TEST(name) cmocka_unit_test_setup_teardown(name, start_patient, fixture_stop)
	const struct CMUnitTest tests[] = {
		TEST(without_a_leader_requests_fail_at_their_deadline_and_stale_reads_work),
		PATIENT_TEST(requests_are_held_while_a_leader_is_elected),
		TEST(a_write_at_a_silent_leader_is_unknown_and_its_fate_is_found_out),
		TEST(an_unknown_write_is_settled_by_a_no_op),
		TEST(an_unknown_write_that_was_refused_after_all_is_not_applied_later),
		PATIENT_TEST(a_silent_leader_is_left_for_one_of_a_higher_term),
		PATIENT_TEST(a_leader_that_falls_silent_after_an_answer_is_found_out),
		PATIENT_TEST(stale_reads_leave_a_silent_member),
		TEST(a_stale_read_without_an_answer_is_not_advised_to_be_stale),
		cmocka_unit_test_setup_teardown(stale_reads_do_not_pile_up_at_members_that_are_all_silent,
						start_less_patient, fixture_stop),
		PATIENT_TEST(a_write_whose_leader_lost_its_leadership_is_applied_once),
		PATIENT_TEST(refused_writes_are_repeated_in_order),
		TEST(a_leader_that_is_always_busy_is_reported_as_busy),
		PATIENT_TEST(lost_answers_are_asked_for_again),
		PATIENT_TEST(one_lost_answer_among_many_is_asked_for_again),
		PATIENT_TEST(a_leader_that_dies_is_replaced_without_an_error),
		PATIENT_TEST(an_expired_session_is_replaced),
		PATIENT_TEST(no_write_of_an_expired_session_is_called_unknown),
		PATIENT_TEST(a_session_that_is_somebody_elses_now_is_left),
		PATIENT_TEST(a_write_to_a_cluster_that_was_founded_anew_is_not_lost),
		TEST(a_leader_that_cannot_be_reached_is_named),
		TEST(a_disk_that_stays_full_delays_only_the_first_write),
		cmocka_unit_test_setup_teardown(a_read_behind_a_write_is_answered_while_the_disk_is_full,
						start_less_patient, fixture_stop),
		PATIENT_TEST(a_full_store_refuses_what_adds_to_it_and_takes_the_rest),
		PATIENT_TEST(a_full_store_holds_up_no_write_in_doubt),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
