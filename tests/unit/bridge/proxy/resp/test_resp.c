/* Tests the Redis protocol's parser and writer: fragmented requests, protocol errors, limits, and reply types. */
#include "bridge/proxy/resp/protocol.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* The result of a call to resp_read(). */
struct outcome {
	int result;
	size_t taken;
	struct resp_problem problem;
	char words[256]; /* joined by '|' */
};

static struct outcome read_with(struct resp_reader *reader, const char *text, size_t len)
{
	struct outcome outcome = {0};
	struct resp_words words = {0};
	uint8_t *copy = malloc(len > 0 ? len : 1);
	size_t at = 0;
	assert_non_null(copy);
	memcpy(copy, text, len);
	outcome.result = resp_read(reader, copy, len, &words, &outcome.taken, &outcome.problem);
	assert_true(outcome.taken <= len);
	for (uint32_t k = 0; outcome.result == RESP_REQUEST && k < words.n; k++)
		at += (size_t)snprintf(outcome.words + at, sizeof outcome.words - at, "%s%.*s", k > 0 ? "|" : "", (int)words.words[k].size,
				       (const char *)words.words[k].data);
	resp_words_fini(&words);
	free(copy);
	return outcome;
}

static void expect_words(const char *text, const char *words)
{
	struct resp_reader reader = {0};
	struct outcome outcome = read_with(&reader, text, strlen(text));
	assert_int_equal(outcome.result, RESP_REQUEST);
	assert_int_equal(outcome.taken, strlen(text));
	assert_string_equal(outcome.words, words);
}

static void expect_broken(const char *text, const char *problem, char got)
{
	struct resp_reader reader = {0};
	struct outcome outcome = read_with(&reader, text, strlen(text));
	assert_int_equal(outcome.result, RESP_BROKEN);
	assert_string_equal(outcome.problem.text, problem);
	assert_int_equal(outcome.problem.got, got);
}

static void a_request_is_an_array_or_a_line(void **state)
{
	(void)state;
	expect_words("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "GET|a");
	expect_words("*1\r\n$0\r\n\r\n", "");
	expect_words("*0\r\n", "");
	expect_words("*-1\r\n", "");
	expect_words("GET a\r\n", "GET|a");
	expect_words("  GET\t a \n", "GET|a");
	expect_words("\r\n", "");
}

static void a_line_may_have_quotes(void **state)
{
	(void)state;
	expect_words("SET \"a b\" 'c \\'d\\n'\r\n", "SET|a b|c 'd\\n");
	expect_words("ECHO \"\\x41\\n\\t\\q\\\"\"\n", "ECHO|A\n\tq\"");
	expect_words("ECHO a\"b c\"\n", "ECHO|ab c");
	expect_broken("ECHO \"a\n", "ERR Protocol error: unbalanced quotes in request", 0);
	expect_broken("ECHO \"a\"b\n", "ERR Protocol error: unbalanced quotes in request", 0);
	expect_broken("ECHO 'a\\'\n", "ERR Protocol error: unbalanced quotes in request", 0);
}

static void a_request_may_come_byte_by_byte(void **state)
{
	static const char text[] = "*3\r\n$3\r\nSET\r\n$10\r\n0123456789\r\n$0\r\n\r\n";
	struct resp_reader reader = {0};
	(void)state;
	for (size_t len = 0; len < sizeof text - 1; len++) {
		struct outcome outcome = read_with(&reader, text, len);
		assert_int_equal(outcome.result, RESP_MORE);
		assert_int_equal(outcome.taken, 0);
	}
	struct outcome outcome = read_with(&reader, text, sizeof text - 1);
	assert_int_equal(outcome.result, RESP_REQUEST);
	assert_string_equal(outcome.words, "SET|0123456789|");
	assert_int_equal(outcome.taken, sizeof text - 1);
}

static void the_next_request_is_left(void **state)
{
	struct resp_reader reader = {0};
	(void)state;
	struct outcome outcome = read_with(&reader, "*1\r\n$4\r\nPING\r\n*1\r\n", 18);
	assert_int_equal(outcome.result, RESP_REQUEST);
	assert_int_equal(outcome.taken, 14);
}

static void protocol_errors_match_redis(void **state)
{
	(void)state;
	expect_broken("*x\r\n", "ERR Protocol error: invalid multibulk length", 0);
	expect_broken("*2147483648\r\n", "ERR Protocol error: invalid multibulk length", 0);
	expect_broken("*99999999999999999999999\r\n", "ERR Protocol error: invalid multibulk length", 0);
	expect_broken("*01\r\n", "ERR Protocol error: invalid multibulk length", 0);
	expect_broken("*1\r\n*1\r\n", "ERR Protocol error: expected '$', got", '*');
	expect_broken("*1\r\n\r\n", "ERR Protocol error: expected '$', got", '\r');
	expect_broken("*1\r\n$-1\r\n", "ERR Protocol error: invalid bulk length", 0);
	expect_broken("*1\r\n$536870913\r\n", "ERR Protocol error: invalid bulk length", 0);
	expect_broken("*1\r\n$\r\n", "ERR Protocol error: invalid bulk length", 0);
}

static void numbers_and_lines_have_an_end(void **state)
{
	static char text[RESP_LINE_SIZE_MAX + 16];
	struct resp_reader reader = {0};
	(void)state;
	memset(text, '1', sizeof text);
	assert_int_equal(read_with(&reader, text, RESP_LINE_SIZE_MAX).result, RESP_MORE);
	assert_string_equal(read_with(&reader, text, sizeof text).problem.text, "ERR Protocol error: too big inline request");
	text[0] = '*';
	reader = (struct resp_reader){0};
	assert_string_equal(read_with(&reader, text, sizeof text).problem.text, "ERR Protocol error: too big mbulk count string");
	(void)snprintf(text, sizeof text, "*1\r\n$");
	text[5] = '1';
	reader = (struct resp_reader){0};
	assert_string_equal(read_with(&reader, text, sizeof text).problem.text, "ERR Protocol error: too big bulk count string");
}

/* Feeds `n` bytes and asserts that the reader consumes them all. Returns the last result. */
static int feed(struct resp_reader *reader, size_t n)
{
	static char text[4096];
	int result = RESP_MORE;
	memset(text, 'x', sizeof text);
	while (n > 0) {
		size_t size = n < sizeof text ? n : sizeof text;
		struct outcome outcome = read_with(reader, text, size);
		result = outcome.result;
		assert_int_equal(outcome.taken, size);
		n -= size;
	}
	return result;
}

static void a_string_that_is_too_big_is_dropped_as_it_comes(void **state)
{
	static const char begin[] = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$536870912\r\n";
	struct resp_reader reader = {0};
	(void)state;
	struct outcome outcome = read_with(&reader, begin, sizeof begin - 1);
	assert_int_equal(outcome.result, RESP_MORE);
	assert_int_equal(outcome.taken, sizeof begin - 1);
	assert_int_equal(feed(&reader, 536870912 + 1), RESP_MORE);
	assert_int_equal(feed(&reader, 1), RESP_TOO_BIG);
	assert_string_equal(read_with(&reader, "PING\r\n", 6).words, "PING");
}

static void an_array_that_is_too_long_is_dropped_as_it_comes(void **state)
{
	struct resp_reader reader = {0};
	(void)state;
	struct outcome outcome = read_with(&reader, "*200002\r\n$1\r\n", 13);
	assert_int_equal(outcome.result, RESP_MORE);
	assert_int_equal(outcome.taken, 13);
	for (unsigned k = 1; k < 200002; k++) {
		outcome = read_with(&reader, "x\r\n$1\r\n", 7);
		assert_int_equal(outcome.result, RESP_MORE);
		assert_int_equal(outcome.taken, 7);
	}
	assert_int_equal(read_with(&reader, "x\r\n", 3).result, RESP_TOO_BIG);
}

static void an_unauthenticated_client_may_send_little(void **state)
{
	struct resp_reader reader = {.needs_auth = true};
	(void)state;
	assert_int_equal(read_with(&reader, "*10\r\n", 5).result, RESP_MORE);
	reader = (struct resp_reader){.needs_auth = true};
	assert_string_equal(read_with(&reader, "*11\r\n", 5).problem.text, "ERR Protocol error: unauthenticated multibulk length");
	reader = (struct resp_reader){.needs_auth = true};
	assert_string_equal(read_with(&reader, "*1\r\n$16385\r\n", 12).problem.text, "ERR Protocol error: unauthenticated bulk length");
}

/* A reply writer with its output buffer. */
struct page {
	struct pool pool;
	struct buffer buffer;
	struct output output;
	struct resp_writer writer;
};

static void page_begin(struct page *page, uint8_t version)
{
	*page = (struct page){.writer = {.version = version}};
	page->output = (struct output){.pool = &page->pool, .buffer = &page->buffer};
	page->writer.output = &page->output;
}

static void expect_written(struct page *page, const char *text)
{
	assert_false(page->output.failed);
	assert_int_equal(page->buffer.len, strlen(text));
	assert_memory_equal(page->buffer.bytes, text, page->buffer.len);
	buffer_release(&page->pool, &page->buffer);
	pool_fini(&page->pool);
}

static void put_some(struct resp_writer *writer)
{
	resp_put_map(writer, 1);
	resp_put_text(writer, "a");
	resp_put_null(writer);
	resp_put_set(writer, 0);
	resp_put_push(writer, 0);
	resp_put_null_array(writer);
	resp_put_verbatim(writer, "hi", 2);
}

static void replies_differ_by_version(void **state)
{
	struct page page;
	(void)state;
	page_begin(&page, 2);
	put_some(&page.writer);
	expect_written(&page, "*2\r\n$1\r\na\r\n$-1\r\n*0\r\n*0\r\n*-1\r\n$2\r\nhi\r\n");
	page_begin(&page, 3);
	put_some(&page.writer);
	expect_written(&page, "%1\r\n$1\r\na\r\n_\r\n~0\r\n>0\r\n_\r\n=6\r\ntxt:hi\r\n");
}

static void a_reply_stays_one_reply(void **state)
{
	struct page page;
	(void)state;
	page_begin(&page, 2);
	resp_put_integer(&page.writer, INT64_MIN);
	resp_put_error(&page.writer, "ERR no '%s'", "a\r\nb");
	resp_put_string(&page.writer, "\r\n", 2);
	expect_written(&page, ":-9223372036854775808\r\n-ERR no 'a  b'\r\n$2\r\n\r\n\r\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_request_is_an_array_or_a_line),
		cmocka_unit_test(a_line_may_have_quotes),
		cmocka_unit_test(a_request_may_come_byte_by_byte),
		cmocka_unit_test(the_next_request_is_left),
		cmocka_unit_test(protocol_errors_match_redis),
		cmocka_unit_test(numbers_and_lines_have_an_end),
		cmocka_unit_test(a_string_that_is_too_big_is_dropped_as_it_comes),
		cmocka_unit_test(an_array_that_is_too_long_is_dropped_as_it_comes),
		cmocka_unit_test(an_unauthenticated_client_may_send_little),
		cmocka_unit_test(replies_differ_by_version),
		cmocka_unit_test(a_reply_stays_one_reply),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
