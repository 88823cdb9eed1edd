/* Tests the line protocol's SIMD code for quoting and unquoting against a simple implementation that handles one character at a time. */
#include "common/base/utf8.h"
#include "kv/client/base/line.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define WORD_SIZE_MAX 160u
#define ROUNDS 30000u

static const char named_bytes[] = "\"\\\n\r\t", names[] = "\"\\nrt";

static size_t reference_quote(char *text, const uint8_t *data, size_t size)
{
	char *end = stpcpy(text, "\"");
	for (size_t at = 0, length; at < size; at += length) {
		const char *named = memchr(named_bytes, data[at], sizeof named_bytes - 1);
		length = utf8_length(data + at, size - at);
		if (named == NULL && length > 0 && !utf8_is_control(data + at)) {
			end = mempcpy(end, data + at, length);
			continue;
		}
		end += named != NULL ? snprintf(end, 5, "\\%c", names[named - named_bytes]) : snprintf(end, 5, "\\x%02x", data[at]);
		length = 1;
	}
	return (size_t)(stpcpy(end, "\"") - text);
}

/* The text begins with a quote. *ret_end is the offset after the closing quote. */
static int reference_unquote(const uint8_t *text, size_t len, uint8_t *data, size_t *ret_size, size_t *ret_end)
{
	size_t at = 1, size = 0;
	for (; at < len && text[at] != '"'; at++) {
		if (text[at] != '\\') {
			data[size++] = text[at];
			continue;
		}
		if (++at == len)
			return LINE_UNTERMINATED;
		const char *name = memchr(names, text[at], sizeof names - 1);
		if (name != NULL) {
			data[size++] = (uint8_t)named_bytes[name - names];
			continue;
		}
		if (text[at] != 'x' || len - at < 3 || !isxdigit(text[at + 1]) || !isxdigit(text[at + 2]))
			return LINE_ESCAPE;
		data[size++] = (uint8_t)strtoul((char[]){(char)text[at + 1], (char)text[at + 2], '\0'}, NULL, 16);
		at += 2;
	}
	*ret_size = size;
	*ret_end = at + 1;
	return at == len ? LINE_UNTERMINATED : at + 1 < len && text[at + 1] != ' ' ? LINE_AFTER_QUOTE : LINE_OK;
}

/* The copy has exactly this size, so that a sanitizer sees every access beyond it. */
static uint8_t *copy_of(const void *data, size_t size)
{
	uint8_t *copy = malloc(size);
	assert_non_null(copy);
	return memcpy(copy, data, size);
}

static void check_unquoting(const uint8_t *text, size_t len)
{
	uint8_t expected[LINE_QUOTED_SIZE_MAX(WORD_SIZE_MAX)], *copy = copy_of(text, len);
	size_t size = 0, end = 0, at = 0;
	struct bytes word;
	const int result = reference_unquote(text, len, expected, &size, &end);
	assert_int_equal(line_next_word(copy, len, &at, &word), result);
	if (result == LINE_OK) {
		assert_int_equal(word.size, size);
		assert_int_equal(at, end);
		assert_true(memcmp(word.data, expected, size) == 0 && memcmp(copy + end, text + end, len - end) == 0);
	}
	free(copy);
}

/* The word must be one that needs quotes. */
static void check_quoting(const uint8_t *data, size_t size)
{
	char expected[LINE_QUOTED_SIZE_MAX(WORD_SIZE_MAX) + 1];
	uint8_t text[sizeof expected + 1] = {}, *copy = copy_of(data, size);
	const size_t len = reference_quote(expected, data, size);
	assert_int_equal(line_written_size(copy, size), len);
	assert_int_equal(line_write_word(text, copy, size), len);
	assert_true(memcmp(text, expected, len) == 0 && text[len] == 0);
	check_unquoting(text, len);
	free(copy);
}

/* Appends random parts. Each text prefers the first few parts, so that it has long runs of text, of JSON, or of binary data. */
static size_t fill(uint8_t *text, const char *const *parts, unsigned n_parts, unsigned *seed)
{
	const size_t wanted = (size_t)rand_r(seed) % (WORD_SIZE_MAX - 4);
	const unsigned n_usual = 1 + (unsigned)rand_r(seed) % n_parts;
	size_t size = 1;
	while (size < wanted) {
		const char *part = parts[(unsigned)rand_r(seed) % (rand_r(seed) % 32 == 0 ? n_parts : n_usual)];
		for (; *part != '\0'; part++)
			text[size++] = *part == '?' ? (uint8_t)(rand_r(seed) >> 8) : (uint8_t)*part;
	}
	return size;
}

static void random_words_are_quoted_like_the_reference(void **)
{
	static const char *const parts[] = {
		"a",  "\"",    "\\",	    "\n",	 "\xc3\xa4",  "\xe2\x82\xac", "\xf0\x9f\x90\xb8", "?",		"\r",
		"\t", "\xc2?", "\xe2\x80?", "\xe2\x81?", "\xe0?\x80", "\xed?\xbf",    "\xf0?\x80\x80",	  "\xf4?\x80?", "????"};
	unsigned seed = 1;
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint8_t data[WORD_SIZE_MAX] = " ";
		check_quoting(data, fill(data, parts, sizeof parts / sizeof *parts, &seed));
	}
}

/* The first two bytes decide whether a character is well-formed. The offset moves the character across the end of a block. */
static void every_start_of_a_character_is_quoted_like_the_reference(void **)
{
	for (unsigned pair = 0x8000; pair <= 0xffff; pair++) {
		for (size_t at = 12; at <= 16; at++) {
			uint8_t data[22];
			memset(data, ' ', sizeof data);
			memcpy(data + at, (uint8_t[]){(uint8_t)(pair >> 8), (uint8_t)pair, (uint8_t)(0xa5 + 3 * (at - 12)), 0x80}, 4);
			check_quoting(data, sizeof data);
		}
	}
}

static void random_lines_are_decoded_like_the_reference(void **)
{
	static const char *const parts[] = {"a",   "\\\"", "\\n",  "\\x5c", "\\xAf", "\\x22", "x",   "\\r",
					    "\\t", "\\\\", "\xff", "\" ",   "\\x?0", "\\x9?", "\\?", "?"};
	unsigned seed = 2;
	for (unsigned round = 0; round < 4 * ROUNDS; round++) {
		uint8_t text[WORD_SIZE_MAX] = "\"";
		const size_t len = fill(text, parts, sizeof parts / sizeof *parts, &seed);
		text[len] = '"';
		check_unquoting(text, len + 1);
		check_unquoting(text, 1 + (size_t)rand_r(&seed) % len);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(random_words_are_quoted_like_the_reference),
		cmocka_unit_test(every_start_of_a_character_is_quoted_like_the_reference),
		cmocka_unit_test(random_lines_are_decoded_like_the_reference),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
