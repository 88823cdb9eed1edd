/* Tests ranges, TTLs and transactions in the line protocol, with a real raft-bridge process. */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static int start(void **state)
{
	return fixture_start(state, "request_timeout_ms = 9000\n");
}

static int start_impatient(void **state)
{
	return fixture_start(state, "request_timeout_ms = 300\n");
}

/* Sends each line that begins with "> ", and expects each other line as a reply. */
static void converse(struct fixture *f, int fd, const char *const *lines, size_t n)
{
	char text[400];
	for (size_t k = 0; k < n; k++) {
		if (strncmp(lines[k], "> ", 2) != 0) {
			fixture_expect(f, fd, lines[k]);
			continue;
		}
		snprintf(text, sizeof text, "%s\n", lines[k] + 2);
		fixture_say(f, fd, text);
	}
}
#define CONVERSE(f, fd, ...) converse(f, fd, (const char *const[]){__VA_ARGS__}, sizeof(const char *const[]){__VA_ARGS__} / sizeof(char *))

static void ranges_are_read_page_by_page(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	CONVERSE(f, fd, "> put s/a 1", "OK 2", "> put s/b \"two words\"", "OK 3", "> put s/c \"\"", "OK 4", "> put t x", "OK 5");
	CONVERSE(f, fd, "> scan s/", "KEY 2 s/a 1", "KEY 3 s/b \"two words\"", "KEY 4 s/c \"\"", "OK 5");
	CONVERSE(f, fd, "> scan s/ 2", "KEY 2 s/a 1", "KEY 3 s/b \"two words\"", "MORE 5 s/b");
	CONVERSE(f, fd, "> scan -a s/b s/ 2", "KEY 4 s/c \"\"", "OK 5");
	CONVERSE(f, fd, "> scan -k -s \"\"", "KEY 2 s/a", "KEY 3 s/b", "KEY 4 s/c", "KEY 5 t", "OK 5");
	CONVERSE(f, fd, "> scan nothing", "OK 5", "> count s/", "COUNT 5 3", "> count -s \"\"", "COUNT 5 4");
	CONVERSE(f, fd, "> range s/b t", "KEY 3 s/b \"two words\"", "KEY 4 s/c \"\"", "OK 5");
	CONVERSE(f, fd, "> range -k -a s/b s/a \"\" 1", "KEY 4 s/c", "MORE 5 s/c");
	/* The option -a (start after this key) has no effect if its key lies before the start of the range. */
	CONVERSE(f, fd, "> range -a a s/c t", "KEY 4 s/c \"\"", "OK 5");
	CONVERSE(f, fd, "> put -key v", "OK 6", "> scan -- -key", "KEY 6 -key v", "OK 6");
	close(fd);
}

static void keys_have_ttls(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	f->time_ms = 1000;
	CONVERSE(f, fd, "> put -t 30 k v", "OK 2", "> ttl k", "TTL 2 30000", "> get k", "VALUE 2 v");
	f->time_ms = 2000;
	CONVERSE(f, fd, "> ttl k", "TTL 2 29000", "> expire k 10m", "OK 2", "> ttl k", "TTL 2 600000");
	CONVERSE(f, fd, "> expire k never", "OK 2", "> ttl k", "TTL 2 never");
	CONVERSE(f, fd, "> expire none 5", "NOT_FOUND", "> ttl none", "NOT_FOUND");
	CONVERSE(f, fd, "> put -t 500ms k w", "OK 6", "> put k x", "OK 7", "> ttl k", "TTL 7 never");
	/* @ marks an absolute time, as raftctl dump prints it. */
	CONVERSE(f, fd, "> put -t @5000 k y", "OK 8", "> ttl k", "TTL 8 3000");
	CONVERSE(f, fd, "> put -t 30", "OK 9", "> get -t", "VALUE 9 30"); /* with only three words, "-t" is the key */
	close(fd);
}

static void transactions_do_all_or_nothing(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	CONVERSE(f, fd, "> txn put a 1 put b \"2 2\"", "OK 2");
	CONVERSE(f, fd, "> txn if a 2 equal b \"2 2\" put a 3 get a get none delete b", "KEY 3 a 3", "KEY 0 none", "OK 3");
	CONVERSE(f, fd, "> txn get a get b", "KEY 3 a 3", "KEY 0 b", "OK 3");
	CONVERSE(f, fd, "> txn if a 3 if b 7 put a 4", "MISMATCH 0 b", "> txn equal a 4 get a", "MISMATCH 3 a");
	CONVERSE(f, fd, "> txn if c 0 put -t 5 c x put -- -t y", "OK 5", "> get -t", "VALUE 5 y", "> ttl c", "TTL 5 5000");
	CONVERSE(f, fd, "> txn if c 5 expire c 1m expire none 1m expire -t 9", "OK 6", "> ttl c", "TTL 5 60000", "> ttl -t", "TTL 5 9000");
	CONVERSE(f, fd, "> txn if c 4 expire c never", "MISMATCH 5 c", "> ttl c", "TTL 5 60000", "> get none", "NOT_FOUND");
	CONVERSE(f, fd, "> txn expire c never expire -- -t @1 get -t", "KEY 0 -t", "OK 8", "> ttl c", "TTL 5 never");
	close(fd);
}

#define N_LARGE 66u /* 66 values of 1 MiB exceed what a transaction may change */

/* A transaction that writes fails as a whole. One that only reads returns the values that fit, and an error that lists the others. */
static void operations_beyond_the_size_limits_are_an_error(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char *text = malloc(KV_VALUE_SIZE_MAX + 64), steps[2048] = "txn get 11 get 10 get last";
	size_t size = strlen(steps);
	assert_non_null(text);
	for (unsigned k = 10; k < 10 + N_LARGE; k++) {
		int n = snprintf(text, 64, "put %u ", k);
		memset(text + n, 'v', KV_VALUE_SIZE_MAX);
		text[(size_t)n + KV_VALUE_SIZE_MAX] = '\n';
		fixture_send(f, fd, text, (size_t)n + KV_VALUE_SIZE_MAX + 1);
		fixture_expect_start(f, fd, "OK ");
		size += (size_t)snprintf(steps + size, sizeof steps - size, " put %u x", k);
	}
	(void)snprintf(steps + size, sizeof steps - size, " put last x\n");
	fixture_say(f, fd, steps);
	fixture_expect_start(f, fd, "ERR too_big step 2: ");
	fixture_say(f, fd, "txn get 11 get 10 get last get 12\n");
	fixture_expect_start(f, fd, "KEY 3 11 vvv");
	fixture_expect(f, fd, "KEY 0 last");
	fixture_expect_start(f, fd, "ERR partial step 2, 4: not executed; all other operations were. ");
	free(text);
	close(fd);
}

static void a_prefix_is_deleted_before_what_follows(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	char text[64];
	for (unsigned k = 0; k < 2500; k++) {
		snprintf(text, sizeof text, "put p/%u v\n", k);
		fixture_say(f, fd, text);
		if (k % 500 == 499)
			for (unsigned j = 0; j < 500; j++)
				fixture_expect_start(f, fd, "OK ");
	}
	/* The prefix delete takes several log entries, and must not remove the p/new that is put afterwards. */
	fixture_say(f, fd, "put q v\ndelete -p p/\nput p/new v\nscan -k \"\"\ndelete -p none\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect(f, fd, "COUNT 2505 2500");
	fixture_expect(f, fd, "OK 2506");
	fixture_expect(f, fd, "KEY 2506 p/new");
	fixture_expect(f, fd, "KEY 2502 q");
	fixture_expect(f, fd, "OK 2506");
	fixture_expect(f, fd, "COUNT 2507 0");
	close(fd);
}

static void invalid_requests_get_specific_errors(void **state)
{
	struct fixture *f = *state;
	static const char *const lines[] = {
		"scan",		  "scan -y a",	  "scan a 0",
		"scan a x",	  "scan a 1 b",	  "scan -a",
		"range a",	  "count",	  "count -k a",
		"count a b",	  "expire k",	  "expire k 0",
		"expire k 5x",	  "expire k 1 2", "ttl",
		"ttl a b",	  "txn",	  "txn put a",
		"txn if a b",	  "txn fetch a",  "txn put a 1 if a 1",
		"put -t k v w x", "put -t 0 k v", "put -t 5 \"\" v",
		"delete -q k",	  "scan \"a",	  "txn get \"\"",
	};
	int fd = fixture_connect(f);
	for (size_t k = 0; k < sizeof lines / sizeof lines[0]; k++) {
		char text[100];
		snprintf(text, sizeof text, "%s\n", lines[k]);
		fixture_say(f, fd, text);
		char *line = fixture_read_line(f, fd, NULL);
		if (line == NULL || strncmp(line, "ERR bad_request ", 16) != 0)
			fail_msg("%s: %s", lines[k], line);
		free(line);
	}
	close(fd);
}

static void an_unsupported_request_fails_alone(void **state)
{
	struct fixture *f = *state;
	static const char *const lines[] = {"scan a\n",	     "count -s a\n",   "ttl a\n",      "txn get a\n",
					    "txn put a 1\n", "put -t 5 a 1\n", "expire a 5\n", "delete -p a\n"};
	int fd = fixture_connect(f);
	f->rejects_steps = true;
	for (size_t k = 0; k < sizeof lines / sizeof lines[0]; k++) {
		fixture_say(f, fd, lines[k]);
		fixture_expect_start(f, fd, "ERR unknown_command not all members support this request");
	}
	fixture_say(f, fd, "put a 1\nget a\n");
	fixture_expect_start(f, fd, "OK ");
	fixture_expect_start(f, fd, "VALUE ");
	close(fd);
}

static void a_leader_before_1_1_is_named_as_the_reason(void **state)
{
	struct fixture *f = *state;
	f->known_level = RAFT_LEVEL_SERVED - 1;
	f->members[0].refuse_reads = KV_ANSWER_BAD_REQUEST;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "get a\n");
	fixture_expect_start(f, fd, "ERR unknown_command the leader is too old");
	close(fd);
}

/* The bridge retries a transaction at a new leader. The new leader rejects the transaction, because it has not yet applied the log entry
 * that raised the feature level. The bridge must report an unknown outcome, because the old leader may have logged the first attempt. */
static void a_transaction_that_an_earlier_leader_accepted_is_not_rejected_but_unknown(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	f->members[0].withholds_writes = true;
	uint64_t writes = f->members[0].n_writes;
	fixture_say(f, fd, "put -t 1h a 1\n");
	fixture_await_write(f, writes);
	f->rejects_steps = true;
	fixture_elect(f, 1);
	fixture_expect_start(f, fd, "ERR unknown ");
	close(fd);
}

/* A client requests many large pages before it reads any. All pages must arrive, in order. */
static void large_pages_wait_for_their_reader(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	size_t size = 70000;
	char *text = malloc(size + 32);
	assert_non_null(text);
	for (unsigned k = 0; k < 4; k++) {
		int n = snprintf(text, 32, "put big/%u ", k);
		memset(text + n, 'v', size);
		text[(size_t)n + size] = '\n';
		fixture_send(f, fd, text, (size_t)n + size + 1);
		fixture_expect_start(f, fd, "OK ");
	}
	for (unsigned k = 0; k < 100; k++)
		fixture_say(f, fd, "scan big/\ncount big/\n");
	for (unsigned k = 0; k < 100; k++) {
		for (unsigned j = 0; j < 3; j++)
			fixture_expect_start(f, fd, "KEY ");
		fixture_expect(f, fd, "MORE 5 big/2");
		fixture_expect(f, fd, "COUNT 5 4");
	}
	free(text);
	close(fd);
}

#define N_RETURNING 40u

static bool has_key(const struct fixture *f, const char *key)
{
	struct kv_value value;
	return kv_store_get(f->store, (const uint8_t *)key, strlen(key), &value);
}

/* Each connection sends a write transaction that returns the value of `key`, while the leader drops all replies. Returns how many
 * transactions reach the leader. */
static unsigned count_in_flight(struct fixture *f, const int *fds, const char *key)
{
	char text[64];
	unsigned n = 0;
	int other = fixture_connect(f);
	f->members[0].loses_next = UINT_MAX;
	for (unsigned k = 0; k < N_RETURNING; k++) {
		snprintf(text, sizeof text, "txn get %s put %s/%u 1\n", key, key, k);
		fixture_say(f, fds[k], text);
	}
	/* Another client must still get replies. Its three pings also give the bridge time to read all the transactions. */
	for (unsigned k = 0; k < 3; k++) {
		fixture_say(f, other, "ping\n");
		fixture_expect(f, other, "PONG");
	}
	snprintf(text, sizeof text, "put %s/last 1\n", key);
	fixture_say(f, other, text);
	snprintf(text, sizeof text, "%s/last", key);
	for (int64_t end = fixture_now_ms() + WAIT_MS; !has_key(f, text); fixture_pump(f, 100))
		assert_true(fixture_now_ms() < end);
	for (unsigned k = 0; k < N_RETURNING; k++) {
		snprintf(text, sizeof text, "%s/%u", key, k);
		n += has_key(f, text);
	}
	f->members[0].loses_next = 0;
	fixture_expect_start(f, other, "OK ");
	for (unsigned k = 0; k < N_RETURNING; k++) {
		fixture_expect_start(f, fds[k], "KEY ");
		fixture_expect_start(f, fds[k], "OK ");
	}
	close(other);
	return n;
}

/* The bridge limits writes that return values, because members keep at most 64 MiB of such results for all bridges. */
static void few_writes_that_return_values_are_in_flight(void **state)
{
	struct fixture *f = *state;
	int fds[N_RETURNING];
	char *text = malloc(1000100);
	assert_non_null(text);
	for (unsigned k = 0; k < N_RETURNING; k++)
		fds[k] = fixture_connect(f);
	(void)snprintf(text, 1000100, "put big %0*d\nput small v\n", 1000000, 1);
	fixture_say(f, fds[0], text);
	fixture_expect_start(f, fds[0], "OK ");
	fixture_expect_start(f, fds[0], "OK ");
	assert_int_equal(count_in_flight(f, fds, "big"), 16);
	for (unsigned k = 0; k < 400; k++) { /* makes the bridge expect small results */
		fixture_say(f, fds[0], "txn get small put k 1\n");
		fixture_expect_start(f, fds[0], "KEY ");
		fixture_expect_start(f, fds[0], "OK ");
	}
	assert_int_equal(count_in_flight(f, fds, "small"), N_RETURNING);
	for (unsigned k = 0; k < N_RETURNING; k++)
		close(fds[k]);
	free(text);
}

/* Both the writes in flight and the writes that are queued in the bridge time out. */
static void writes_that_return_values_time_out_together(void **state)
{
	struct fixture *f = *state;
	int fds[N_RETURNING];
	for (unsigned k = 0; k < N_RETURNING; k++)
		fds[k] = fixture_connect(f);
	fixture_say(f, fds[0], "put k 1\n");
	fixture_expect_start(f, fds[0], "OK ");
	f->members[0].withholds_writes = true;
	for (unsigned k = 0; k < N_RETURNING; k++)
		fixture_say(f, fds[k], "txn get k put k 2\nping\n");
	for (unsigned k = 0; k < N_RETURNING; k++) {
		fixture_expect_start(f, fds[k], "ERR ");
		fixture_expect(f, fds[k], "PONG");
		close(fds[k]);
	}
	f->members[0].withholds_writes = false;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(ranges_are_read_page_by_page, start, fixture_stop),
		cmocka_unit_test_setup_teardown(keys_have_ttls, start, fixture_stop),
		cmocka_unit_test_setup_teardown(transactions_do_all_or_nothing, start, fixture_stop),
		cmocka_unit_test_setup_teardown(operations_beyond_the_size_limits_are_an_error, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_prefix_is_deleted_before_what_follows, start, fixture_stop),
		cmocka_unit_test_setup_teardown(invalid_requests_get_specific_errors, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_leader_before_1_1_is_named_as_the_reason, start, fixture_stop),
		cmocka_unit_test_setup_teardown(an_unsupported_request_fails_alone, start, fixture_stop),
		cmocka_unit_test_setup_teardown(a_transaction_that_an_earlier_leader_accepted_is_not_rejected_but_unknown, start,
						fixture_stop),
		cmocka_unit_test_setup_teardown(large_pages_wait_for_their_reader, start, fixture_stop),
		cmocka_unit_test_setup_teardown(few_writes_that_return_values_are_in_flight, start, fixture_stop),
		cmocka_unit_test_setup_teardown(writes_that_return_values_time_out_together, start_impatient, fixture_stop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
