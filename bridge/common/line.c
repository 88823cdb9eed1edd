/* See line.h: splitting a line into words, and checking them. Requests are in line_commands.c, writing words in line_write.c. */
#include "bridge/common/line_internal.h"

#include "daemon/base/assert.h"

#include <string.h>

#define TYPOGRAPHIC_MAX 4096u /* of the line: what a person types is short */
#define KEY_LIMIT_TEXT "1024"
#define VALUE_LIMIT_TEXT "1048576"
_Static_assert(KV_KEY_SIZE_MAX == 1024 && KV_VALUE_SIZE_MAX == 1048576, "the texts below name the limits");

/* Words ------------------------------------------------------------------------------------------------ */

const char *line_result_text(int result)
{
	switch ((enum line_result)result) {
	case LINE_OK:
		return "fine";
	case LINE_CONTROL:
		return "a control character stands outside quotes; write the word in double quotes, a tab as \\t, "
		       "others as "
		       "\\xHH";
	case LINE_ZERO:
		return "a zero byte stands outside quotes; save text as UTF-8, not as UTF-16; write a zero byte in "
		       "double "
		       "quotes, as \\x00";
	case LINE_QUOTE:
		return "a double quote stands inside an unquoted word; write the whole word in double quotes and the "
		       "quote as "
		       "\\\"";
	case LINE_UNTERMINATED:
		return "a quoted word has no closing quote; a newline in a word is written \\n";
	case LINE_ESCAPE:
		return "an escape in quotes is not known; use \\\" \\\\ \\n \\r \\t or \\xHH";
	case LINE_AFTER_QUOTE:
		return "a closing quote is not followed by a space; a quote in a word is written \\\"";
	case LINE_WORDS:
		return "too many words; write a word that holds spaces in double quotes, see 'help'";
	}
	return "not a result";
}

/* Not 0 when one of the eight bytes at p ends or spoils an unquoted word: a byte up to the space, a quote or DEL. */
static inline uint64_t find_special(const uint8_t *p)
{
	const uint64_t ones = UINT64_MAX / 255;
	uint64_t x;
	memcpy(&x, p, sizeof x);
	uint64_t low = x & (ones * 0x7f); /* no sum below carries into the next byte */
	uint64_t fine = (low + ones * (0x7f - ' ')) & ((low ^ (ones * '"')) + ones * 0x7f) & ~(low + ones);
	return ~(fine | x) & (ones * 0x80);
}

static int split_plain(const uint8_t *text, size_t len, size_t *at, struct line_word *ret_word)
{
	size_t end = *at;
	raft_assert(end < len);
	for (const uint8_t *p = text + end; len - end >= 32; p += 32, end += 32) /* a value may be long */
		if ((find_special(p) | find_special(p + 8) | find_special(p + 16) | find_special(p + 24)) != 0)
			break;
	while (len - end >= 8 && find_special(text + end) == 0)
		end += 8;
	while (end < len && text[end] > ' ' && text[end] != '"' && text[end] != 0x7f)
		end++;
	if (end < len && text[end] != ' ')
		return text[end] == '"' ? LINE_QUOTE : text[end] == 0 ? LINE_ZERO : LINE_CONTROL;
	*ret_word = (struct line_word){text + *at, end - *at};
	*at = end;
	return LINE_OK;
}

static int hex_digit(uint8_t c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	if (c >= 'A' && c <= 'F')
		return c - 'A' + 10;
	return -1;
}

/* Decodes the escape whose backslash is at text[at]. Returns its length, 0 if it is not known. */
static size_t decode_escape(const uint8_t *text, size_t len, size_t at, uint8_t *ret_byte)
{
	raft_assert(at < len && text[at] == '\\');
	if (len - at < 2)
		return 0;
	switch (text[at + 1]) {
	case '"':
	case '\\':
		*ret_byte = text[at + 1];
		return 2;
	case 'n':
		*ret_byte = '\n';
		return 2;
	case 'r':
		*ret_byte = '\r';
		return 2;
	case 't':
		*ret_byte = '\t';
		return 2;
	case 'x':
		break;
	default:
		return 0;
	}
	if (len - at < 4 || hex_digit(text[at + 2]) < 0 || hex_digit(text[at + 3]) < 0)
		return 0;
	*ret_byte = (uint8_t)(hex_digit(text[at + 2]) * 16 + hex_digit(text[at + 3]));
	return 4;
}

/* True when none of the eight bytes at p ends a quoted word or starts an escape. */
static inline bool eight_are_literal(const uint8_t *p)
{
	const uint64_t ones = UINT64_MAX / 255;
	uint64_t x;
	memcpy(&x, p, sizeof x);
	uint64_t quote = x ^ (ones * '"');
	uint64_t backslash = x ^ (ones * '\\');
	uint64_t hit = ((quote - ones) & ~quote) | ((backslash - ones) & ~backslash);
	return (hit & (ones * 0x80)) == 0;
}

static int split_quoted(uint8_t *text, size_t len, size_t *at, struct line_word *ret_word)
{
	size_t from = *at + 1;
	size_t to = from;
	raft_assert(*at < len && text[*at] == '"');
	while (from < len && text[from] != '"') {
		if (text[from] != '\\') {
			size_t run = 1;
			while (len - from - run >= 8 && eight_are_literal(text + from + run))
				run += 8;
			if (to != from)
				memmove(text + to, text + from, run);
			to += run;
			from += run;
			continue;
		}
		uint8_t byte;
		size_t size = decode_escape(text, len, from, &byte);
		if (size == 0)
			return from + 1 == len ? LINE_UNTERMINATED : LINE_ESCAPE;
		text[to++] = byte;
		from += size;
	}
	if (from == len)
		return LINE_UNTERMINATED;
	if (from + 1 < len && text[from + 1] != ' ')
		return LINE_AFTER_QUOTE;
	*ret_word = (struct line_word){text + *at + 1, to - *at - 1};
	*at = from + 1;
	return LINE_OK;
}

int line_next_word(uint8_t *text, size_t len, size_t *at, struct line_word *ret_word)
{
	while (*at < len && text[*at] == ' ')
		(*at)++;
	*ret_word = (struct line_word){0};
	if (*at == len)
		return LINE_OK;
	return text[*at] == '"' ? split_quoted(text, len, at, ret_word) : split_plain(text, len, at, ret_word);
}

int line_split(uint8_t *text, size_t len, struct line *ret_line)
{
	struct line line = {0};
	size_t at = 0;
	if (len > 0 && text[len - 1] == '\r')
		len--;
	for (;;) {
		while (at < len && text[at] == ' ')
			at++;
		if (at == len)
			break;
		if (line.n_words == LINE_WORDS_MAX)
			return LINE_WORDS;
		struct line_word *word = &line.words[line.n_words];
		int r = text[at] == '"' ? split_quoted(text, len, &at, word) : split_plain(text, len, &at, word);
		if (r != LINE_OK)
			return r;
		line.n_words++;
		raft_assert(at <= len);
	}
	*ret_line = line;
	return LINE_OK;
}

bool line_read_u64(const struct line_word *word, uint64_t *ret)
{
	uint64_t value = 0;
	if (word->size == 0 || word->size > LINE_U64_SIZE_MAX)
		return false;
	for (size_t k = 0; k < word->size; k++) {
		if (word->data[k] < '0' || word->data[k] > '9')
			return false;
		uint64_t digit = word->data[k] - (uint64_t)'0';
		if (value > (UINT64_MAX - digit) / 10)
			return false;
		value = value * 10 + digit;
	}
	*ret = value;
	return true;
}

/* Mistakes --------------------------------------------------------------------------------------------- */

const char *line_error_name(enum line_error error)
{
	switch (error) {
	case LINE_E_BAD_REQUEST:
		return "bad_request";
	case LINE_E_UNKNOWN_COMMAND:
		return "unknown_command";
	case LINE_E_TOO_BIG:
		return "too_big";
	case LINE_E_NO_QUORUM:
		return "no_quorum";
	case LINE_E_UNKNOWN:
		return "unknown";
	case LINE_E_BUSY:
		return "busy";
	case LINE_E_DISK_FULL:
		return "disk_full";
	case LINE_E_STORE_FULL:
		return "store_full";
	case LINE_E_QUOTA:
		return "quota";
	case LINE_E_INTERNAL:
		return "internal";
	case LINE_E_DENIED:
		return "denied";
	case LINE_E_COMPACTED:
		return "compacted";
	case LINE_E_LOST:
		return "lost";
	case LINE_E_PARTIAL:
		return "partial";
	}
	return "internal";
}

bool line_word_is(const struct line_word *word, const char *text)
{
	size_t size = strlen(text);
	return word->size == size && memcmp(word->data, text, size) == 0;
}

int line_refuse(enum line_error error, const char *text, struct line_problem *ret_problem)
{
	*ret_problem = (struct line_problem){.error = error, .text = text};
	return LINE_REQUEST_BAD;
}

int line_check_key(const struct line_word *key, struct line_problem *ret_problem)
{
	if (key->size == 0)
		return line_refuse(LINE_E_BAD_REQUEST, "the key is empty; a key has 1 to " KEY_LIMIT_TEXT " bytes",
				   ret_problem);
	if (key->size > KV_KEY_SIZE_MAX)
		return line_refuse(LINE_E_TOO_BIG, "the key is longer than " KEY_LIMIT_TEXT " bytes; shorten it",
				   ret_problem);
	return LINE_REQUEST_OK;
}

int line_check_value(const struct line_word *value, struct line_problem *ret_problem)
{
	if (value->size > KV_VALUE_SIZE_MAX)
		return line_refuse(LINE_E_TOO_BIG,
				   "the value is longer than " VALUE_LIMIT_TEXT " bytes; split it over several keys",
				   ret_problem);
	return LINE_REQUEST_OK;
}

bool line_is_typographic(const uint8_t *text, size_t len)
{
	static const char *const marks[] = {"\xc2\xa0", "\xe2\x80\x9c", "\xe2\x80\x9d", "\xe2\x80\x9e", "\xe2\x80\xaf"};
	for (size_t k = 0; k < sizeof marks / sizeof marks[0]; k++)
		if (memmem(text, len < TYPOGRAPHIC_MAX ? len : TYPOGRAPHIC_MAX, marks[k], strlen(marks[k])) != NULL)
			return true;
	return false;
}
