/* Parses RESP requests. The error texts match Redis 7.0. */
#include "bridge/proxy/resp/protocol.h"

#include "common/base/allocator.h"
#include "common/base/assert.h"
#include "kv/format/limits.h"
#include "kv/format/number.h"

#include <string.h>

#define WORDS_CAPACITY_MIN 16u
/* The reader writes this byte over the '$' of a string whose content it drops, because the request may be parsed again. */
#define DROPPED_TYPE '!'

static const char too_big_inline_text[] = "ERR Protocol error: too big inline request";
static const char quotes_text[] = "ERR Protocol error: unbalanced quotes in request";
static const char array_text[] = "ERR Protocol error: invalid multibulk length";
static const char array_count_text[] = "ERR Protocol error: too big mbulk count string";
static const char string_text[] = "ERR Protocol error: invalid bulk length";
static const char string_count_text[] = "ERR Protocol error: too big bulk count string";
static const char type_text[] = "ERR Protocol error: expected '$', got";
static const char unauthenticated_array_text[] = "ERR Protocol error: unauthenticated multibulk length";
static const char unauthenticated_string_text[] = "ERR Protocol error: unauthenticated bulk length";

static uint8_t zeros[KV_VALUE_SIZE_MAX + 1]; /* Without `const`, the array takes no space in the program's file. */
const struct bytes resp_dropped_word = {zeros, sizeof zeros};

void resp_words_fini(struct resp_words *words)
{
	memory_free(words->words);
	*words = (struct resp_words){0};
}

bool resp_words_add(struct resp_words *words, const uint8_t *data, size_t size)
{
	if (words->n == words->capacity) {
		uint32_t capacity = words->capacity < WORDS_CAPACITY_MIN ? WORDS_CAPACITY_MIN : 2 * words->capacity;
		struct bytes *bigger = memory_resize(words->words, capacity, sizeof *bigger);
		if (bigger == NULL)
			return false;
		words->words = bigger;
		words->capacity = capacity;
	}
	words->words[words->n++] = (struct bytes){data, size};
	return true;
}

/* Inline commands ------------------------------------------------------------------------------------------ */

static bool is_space(uint8_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Decodes the escape sequence at text[at] inside double quotes. Returns its length, including the backslash. */
static size_t decode_escape(const uint8_t *text, size_t len, size_t at, uint8_t *ret_byte)
{
	static const char names[] = "nrtba", meanings[] = "\n\r\t\b\a";
	if (len - at >= 4 && text[at + 1] == 'x' && line_hex_digit(text[at + 2]) >= 0 && line_hex_digit(text[at + 3]) >= 0) {
		*ret_byte = (uint8_t)(line_hex_digit(text[at + 2]) * 16 + line_hex_digit(text[at + 3]));
		return 4;
	}
	const char *name = text[at + 1] != '\0' ? strchr(names, text[at + 1]) : NULL;
	*ret_byte = name != NULL ? (uint8_t)meanings[name - names] : text[at + 1];
	return 2;
}

/* Decodes the quoted string at text[*at] to text[*to]. Returns false if the closing quote is missing or not at the end of a word. */
static bool read_quoted(uint8_t *text, size_t len, size_t *at, size_t *to)
{
	uint8_t quote = text[(*at)++];
	while (*at < len && text[*at] != quote) {
		uint8_t byte = text[*at];
		size_t size = 1;
		if (byte == '\\' && len - *at >= 2 && quote == '"')
			size = decode_escape(text, len, *at, &byte);
		else if (byte == '\\' && len - *at >= 2 && text[*at + 1] == '\'')
			byte = text[*at + (size = 2) - 1];
		text[(*to)++] = byte;
		*at += size;
	}
	if (*at >= len)
		return false;
	(*at)++;
	return *at == len || is_space(text[*at]);
}

/* Returns false if the quotes are unbalanced or memory runs out. */
static bool split_line(uint8_t *text, size_t len, struct resp_words *words)
{
	size_t at = 0;
	for (;;) {
		while (at < len && is_space(text[at]))
			at++;
		if (at == len)
			return true;
		size_t begin = at, to = at;
		bool quoted = false;
		while (!quoted && at < len && !is_space(text[at])) {
			quoted = text[at] == '"' || text[at] == '\'';
			if (quoted && !read_quoted(text, len, &at, &to))
				return false;
			if (!quoted)
				text[to++] = text[at++];
		}
		if (!resp_words_add(words, text + begin, to - begin))
			return false;
	}
}

static int read_line(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, size_t *ret_consumed,
		     struct resp_problem *ret_problem)
{
	raft_assert(reader->at <= len);
	const uint8_t *newline = memchr(bytes + reader->at, '\n', len - reader->at);
	if (newline == NULL) {
		reader->at = len;
		*ret_problem = (struct resp_problem){.text = too_big_inline_text};
		return len > RESP_LINE_SIZE_MAX ? RESP_BROKEN : RESP_MORE;
	}
	*ret_consumed = (size_t)(newline - bytes) + 1;
	reader->at = 0;
	*ret_problem = (struct resp_problem){.text = quotes_text};
	/* As in Redis, an inline request is cut off at its first zero byte. */
	return split_line(bytes, strnlen((const char *)bytes, *ret_consumed - 1), words) ? RESP_REQUEST : RESP_BROKEN;
}

/* Arrays --------------------------------------------------------------------------------------------------- */

/* Parses a length line like "*3" or "$5" at bytes[*at]. On success, returns RESP_REQUEST and moves *at past the line. */
static int read_number(const uint8_t *bytes, size_t len, size_t *at, int64_t *ret_number)
{
	const uint8_t *begin = bytes + *at + 1;
	size_t left = len - *at - 1;
	/* Fast path for short unsigned numbers. */
	size_t n = 0;
	int64_t number = 0;
	while (n < left && n < 9 && begin[n] >= '0' && begin[n] <= '9')
		number = number * 10 + (begin[n++] - '0');
	if (n > 0 && n < left && begin[n] == '\r' && (n == 1 || begin[0] != '0')) {
		if (n + 1 == left)
			return RESP_MORE;
		*ret_number = number;
		*at += n + 3;
		return RESP_REQUEST;
	}
	const uint8_t *end = memchr(begin, '\r', left);
	if (end == NULL)
		return left >= RESP_LINE_SIZE_MAX ? RESP_TOO_BIG : RESP_MORE;
	if ((size_t)(end - begin) + 1 == left)
		return RESP_MORE;
	if (!kv_integer_parse(begin, (size_t)(end - begin), ret_number))
		return RESP_BROKEN;
	*at += (size_t)(end - begin) + 3;
	return RESP_REQUEST;
}

static int begin_array(struct resp_reader *reader, const uint8_t *bytes, size_t len, struct resp_problem *ret_problem)
{
	int64_t n = 0;
	int r = read_number(bytes, len, &reader->at, &n);
	*ret_problem = (struct resp_problem){.text = r == RESP_TOO_BIG ? array_count_text : array_text};
	if (r == RESP_MORE)
		return RESP_MORE;
	if (r != RESP_REQUEST || n > INT32_MAX)
		return RESP_BROKEN;
	if (reader->needs_auth && n > RESP_UNAUTHENTICATED_WORDS_MAX) {
		*ret_problem = (struct resp_problem){.text = unauthenticated_array_text};
		return RESP_BROKEN;
	}
	reader->left = n > 0 ? (uint32_t)n : 0;
	reader->in_array = true;
	reader->too_big = n > RESP_WORDS_MAX;
	return RESP_REQUEST;
}

/* Parses the "$length" line at reader->at. On success, returns RESP_REQUEST and moves reader->at past the line. */
static int begin_string(struct resp_reader *reader, const uint8_t *bytes, size_t len, uint64_t *ret_size, struct resp_problem *ret_problem)
{
	int64_t size = 0;
	if (reader->at == len)
		return RESP_MORE;
	size_t at = reader->at;
	/* An empty line is malformed, as it lacks even the type byte. */
	int r = bytes[at] == '\r' && len - at > 1 ? RESP_BROKEN : read_number(bytes, len, &at, &size);
	if (r == RESP_MORE)
		return RESP_MORE;
	*ret_problem = (struct resp_problem){.text = r == RESP_TOO_BIG ? string_count_text : string_text};
	if (r != RESP_TOO_BIG && bytes[reader->at] != '$' && !(bytes[reader->at] == DROPPED_TYPE && reader->has_dropped)) {
		*ret_problem = (struct resp_problem){type_text, (char)bytes[reader->at]};
		return RESP_BROKEN;
	}
	if (r != RESP_REQUEST || size < 0 || (uint64_t)size > RESP_STRING_SIZE_MAX)
		return RESP_BROKEN;
	if (reader->needs_auth && size > RESP_UNAUTHENTICATED_STRING_MAX) {
		*ret_problem = (struct resp_problem){.text = unauthenticated_string_text};
		return RESP_BROKEN;
	}
	reader->at = at;
	*ret_size = (uint64_t)size;
	return RESP_REQUEST;
}

/* Discards as much of an oversized request as has arrived. */
static int drop(struct resp_reader *reader, const uint8_t *bytes, size_t len, size_t *ret_consumed, struct resp_problem *ret_problem)
{
	for (;;) {
		uint64_t size = len - reader->at < reader->dropping ? len - reader->at : reader->dropping;
		reader->at += (size_t)size;
		reader->dropping -= size;
		if (reader->dropping > 0 || reader->left == 0)
			break;
		int r = begin_string(reader, bytes, len, &reader->dropping, ret_problem);
		if (r == RESP_BROKEN)
			return r;
		if (r == RESP_MORE)
			break;
		reader->dropping += 2;
		reader->left--;
	}
	*ret_consumed = reader->at;
	reader->at = 0;
	if (reader->dropping > 0 || reader->left > 0)
		return RESP_MORE;
	reader->in_array = reader->too_big = false;
	return RESP_TOO_BIG;
}

/* Drops what has arrived of a single string, by moving the start of the request over it. The work stays linear, because the function waits
 * for as many bytes as it has to move. */
static int drop_string(struct resp_reader *reader, uint8_t *bytes, size_t len, size_t *ret_consumed)
{
	const size_t size = len - reader->at < reader->dropping ? len - reader->at : reader->dropping;
	if (size < reader->dropping && size < reader->at)
		return RESP_MORE;
	memmove(bytes + size, bytes, reader->at);
	reader->dropping -= size;
	*ret_consumed = size;
	return reader->dropping > 0 ? RESP_MORE : RESP_DROPPED;
}

/* Handles a string that is too large for a value, and whose length line begins at `type`. Returns RESP_MORE if it is kept. */
static int read_large_string(struct resp_reader *reader, uint8_t *type, uint64_t size, struct resp_words *words)
{
	if (*type == DROPPED_TYPE) {
		if (words != NULL && !resp_words_add(words, resp_dropped_word.data, resp_dropped_word.size))
			return RESP_TOO_BIG;
		if (words != NULL)
			words->has_dropped = true;
		return RESP_REQUEST;
	}
	if (reader->drops_large_strings == NULL || !reader->drops_large_strings(reader))
		return RESP_MORE;
	*type = DROPPED_TYPE;
	reader->has_dropped = true;
	reader->dropping = size + 2;
	return RESP_DROPPED;
}

/* Parses the bulk strings that have arrived completely, and adds them to `words` unless it is NULL. */
static int read_strings(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, struct resp_problem *ret_problem)
{
	while (reader->left > 0) {
		uint64_t size = 0;
		size_t before = reader->at;
		int r = begin_string(reader, bytes, len, &size, ret_problem);
		if (r != RESP_REQUEST)
			return r;
		r = size > KV_VALUE_SIZE_MAX && reader->at <= RESP_REQUEST_SIZE_MAX ? read_large_string(reader, bytes + before, size, words)
										    : RESP_MORE;
		if (r != RESP_MORE) {
			reader->left--;
			if (r != RESP_REQUEST)
				return r;
			continue;
		}
		if (reader->at + size + 2 > RESP_REQUEST_SIZE_MAX) {
			reader->at = before;
			return RESP_TOO_BIG;
		}
		if (len - reader->at < size + 2) {
			reader->at = before;
			return RESP_MORE;
		}
		if (words != NULL && !resp_words_add(words, bytes + reader->at, (size_t)size)) {
			reader->at = before;
			return RESP_TOO_BIG;
		}
		reader->at += (size_t)size + 2;
		reader->left--;
	}
	return RESP_REQUEST;
}

static int read_array(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, size_t *ret_consumed,
		      struct resp_problem *ret_problem)
{
	bool resumed = reader->in_array;
	int r = resumed ? RESP_REQUEST : begin_array(reader, bytes, len, ret_problem);
	if (r == RESP_REQUEST && !reader->too_big)
		r = reader->dropping > 0 ? RESP_DROPPED : read_strings(reader, bytes, len, resumed ? NULL : words, ret_problem);
	if (r == RESP_DROPPED)
		return drop_string(reader, bytes, len, ret_consumed);
	if (r == RESP_TOO_BIG)
		reader->too_big = true;
	if (reader->too_big && r != RESP_BROKEN)
		return drop(reader, bytes, len, ret_consumed, ret_problem);
	if (r != RESP_REQUEST)
		return r;
	*ret_consumed = reader->at;
	reader->at = 0;
	reader->in_array = false;
	return RESP_REQUEST;
}

int resp_read(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, size_t *ret_consumed,
	      struct resp_problem *ret_problem)
{
	words->n = 0;
	words->has_dropped = false;
	*ret_consumed = 0;
	if (len == 0)
		return RESP_MORE;
	if (!reader->in_array && bytes[0] != '*')
		return read_line(reader, bytes, len, words, ret_consumed, ret_problem);
	bool resumed = reader->in_array;
	int r = read_array(reader, bytes, len, words, ret_consumed, ret_problem);
	/* A request that arrived in several chunks is now complete, so parse it again to collect its words. */
	if (r == RESP_REQUEST && resumed)
		r = read_array(reader, bytes, *ret_consumed, words, ret_consumed, ret_problem);
	return r;
}
