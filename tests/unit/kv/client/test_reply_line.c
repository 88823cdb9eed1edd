/* Tests the parser with which all clients read the bridge's replies. */
#include "kv/client/base/reply_line.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

/* The line ends where the buffer ends, so that a sanitizer reports a read beyond it. */
static struct reply_line parse(const char *text)
{
	static uint8_t buffer[2 * KV_KEY_SIZE_MAX];
	const struct bytes source = bytes_of(text);
	uint8_t *start = buffer + sizeof buffer - source.size;
	struct reply_line line;
	memcpy(start, source.data, source.size);
	reply_line_parse(start, source.size, &line);
	return line;
}

/* An expected NULL means that the line lacks the word, which differs from an empty word. */
static bool is_word(struct bytes word, const char *expected)
{
	return expected == NULL ? word.data == NULL : word.data != NULL && line_word_is(&word, expected);
}

static void each_form_fills_its_fields(void **state)
{
	static const struct {
		const char *text;
		enum reply_line_kind kind;
		uint64_t revision, number;
		const char *key, *value;
	} cases[] = {
		{"KEY 7 \"a b\" \"x\\ny\"", REPLY_KEY, 7, 0, "a b", "x\ny"},
		{"KEY 7 k \"\"", REPLY_KEY, 7, 0, "k", ""},
		{"KEY 0 k", REPLY_KEY, 0, 0, "k", NULL},
		{"LEASED k", REPLY_KEY, 0, 0, "k", NULL},
		{"OK 18446744073709551615", REPLY_OK, UINT64_MAX, 0, NULL, NULL},
		{"MORE 7 k", REPLY_MORE, 7, 0, "k", NULL},
		{"MISMATCH 7", REPLY_MISMATCH, 7, 0, NULL, NULL},
		{"MISMATCH 7 k", REPLY_MISMATCH, 7, 0, "k", NULL},
		{"COUNT 7 12", REPLY_COUNT, 7, 12, "12", NULL},
		{"TTL 7 500", REPLY_TTL, 7, 500, "500", NULL},
		{"TTL 7 never", REPLY_TTL, 7, KV_LEASE_ENDLESS, "never", NULL},
		{"VALUE 7 \"a b\"", REPLY_VALUE, 7, 0, NULL, "a b"},
		{"HELD 7 host", REPLY_HELD, 7, 0, NULL, "host"},
		{"NOT_FOUND", REPLY_NOT_FOUND, 0, 0, NULL, NULL},
		{"PONG", REPLY_PONG, 0, 0, NULL, NULL},
		{"IDENTITY shop \"\" \"\"", REPLY_IDENTITY, 0, 0, "shop", ""},
		{"member 2 follower term 4 leader 1 commit 9", REPLY_MEMBER, 0, 2, NULL, "follower"},
		{"member 3 silent", REPLY_MEMBER, 0, 3, NULL, "silent"},
		{"OK", REPLY_REPORTED, 0, 0, NULL, NULL},
		{"OK old_gateway", REPLY_REPORTED, 0, 0, NULL, "old_gateway"},
		{"STUCK a \" is not decoded", REPLY_STUCK, 0, 0, NULL, "a \" is not decoded"},
		{"AT 7", REPLY_AT, 7, 0, NULL, NULL},
		{"PUT 7 k v", REPLY_PUT, 7, 0, "k", "v"},
		{"DELETE 7 k", REPLY_DELETE, 7, 0, "k", NULL},
		{"EXPIRE 7 k", REPLY_DELETE, 7, 0, "k", NULL},
		{"ERR later_code a \" is not decoded", REPLY_ERROR, 0, 0, "later_code", "a \" is not decoded"},
		{"ERR no_quorum ", REPLY_ERROR, 0, 0, "no_quorum", ""},
	};
	(void)state;
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		const struct reply_line line = parse(cases[k].text);
		const bool has_numbers = line.revision == cases[k].revision && line.number == cases[k].number;
		if (line.kind != cases[k].kind || !has_numbers || !is_word(line.key, cases[k].key) || !is_word(line.value, cases[k].value))
			fail_msg("the fields of '%s' are wrong", cases[k].text);
	}
	assert_true(is_word(parse("IDENTITY shop web web/").prefix, "web/"));
	assert_true(parse("EXPIRE 7 k").has_expired);
	assert_false(parse("DELETE 7 k").has_expired);
}

static void details_of_a_later_release_are_skipped(void **state)
{
	const struct reply_line line = parse("PUT 7 k v flags 3 colour red lease 8");
	(void)state;
	assert_int_equal(line.kind, REPLY_PUT);
	assert_int_equal(line.details.attributes.flags, 3);
	assert_int_equal(line.details.lease, 8);
}

static void malformed_lines_are_unreadable(void **state)
{
	static const char *const texts[] = {"",
					    "HTTP/1.1 400 Bad Request",
					    "OKAY 7",
					    "KEY 7",
					    "KEY x k",
					    "KEY 7 \"k",
					    "KEY 7 k v flags",
					    "PUT 7 k",
					    "AT 18446744073709551616",
					    "COUNT 7 never",
					    "TTL 7 soon",
					    "VALUE 7",
					    "VALUE x v",
					    "member x leader",
					    "member 1",
					    "ERR",
					    "ERR busy",
					    "STUCK"};
	(void)state;
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		if (parse(texts[k]).kind != REPLY_UNREADABLE)
			fail_msg("'%s' was accepted", texts[k]);
}

static enum reply_line_kind kind_with_long_word(const char *start, unsigned size)
{
	char text[2 * KV_KEY_SIZE_MAX];
	(void)snprintf(text, sizeof text, "%s %0*d", start, (int)size, 0);
	return parse(text).kind;
}

static void only_keys_have_the_size_limit_of_keys(void **state)
{
	(void)state;
	assert_int_equal(kind_with_long_word("MORE 7", KV_KEY_SIZE_MAX), REPLY_MORE);
	assert_int_equal(kind_with_long_word("MORE 7", KV_KEY_SIZE_MAX + 1), REPLY_UNREADABLE);
	assert_int_equal(kind_with_long_word("LEASED", KV_KEY_SIZE_MAX + 1), REPLY_UNREADABLE);
	assert_int_equal(kind_with_long_word("VALUE 7", KV_KEY_SIZE_MAX + 1), REPLY_VALUE);
}

static void an_error_is_known_by_its_whole_code(void **state)
{
	struct reply_line line = parse("ERR unknown_command busy");
	(void)state;
	assert_true(reply_line_is_error(&line, LINE_E_UNKNOWN_COMMAND));
	assert_false(reply_line_is_error(&line, LINE_E_UNKNOWN) || reply_line_is_error(&line, LINE_E_BUSY));
	line = parse("KEY 7 busy");
	assert_false(reply_line_is_error(&line, LINE_E_BUSY));
}

static void steps_are_read_only_from_the_start_of_an_error(void **state)
{
	static const char *const without_steps[] = {"ERR busy the step 2: is slow", "ERR busy step by step: retry", "ERR busy step 2",
						    "VALUE 7 \"step 2: x\""};
	struct reply_line line = parse("ERR partial step 65, 66: at most 64, 65: MiB");
	size_t at = 0;
	(void)state;
	assert_int_equal(reply_line_next_step(&line, &at), 65);
	assert_int_equal(reply_line_next_step(&line, &at), 66);
	assert_int_equal(reply_line_next_step(&line, &at), 0);
	for (size_t k = 0; k < sizeof without_steps / sizeof *without_steps; k++) {
		line = parse(without_steps[k]);
		assert_int_equal(reply_line_next_step(&line, &(size_t){0}), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_form_fills_its_fields),	       cmocka_unit_test(details_of_a_later_release_are_skipped),
		cmocka_unit_test(malformed_lines_are_unreadable),      cmocka_unit_test(only_keys_have_the_size_limit_of_keys),
		cmocka_unit_test(an_error_is_known_by_its_whole_code), cmocka_unit_test(steps_are_read_only_from_the_start_of_an_error),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
