#include "kv/client/base/line.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "common/base/utf8.h"

#define TTL_DAYS_MAX UINT64_C(36500)

const char *line_error_name(enum line_error error)
{
	static const char *const names[] = {[LINE_E_BAD_REQUEST] = "bad_request",
					    [LINE_E_UNKNOWN_COMMAND] = "unknown_command",
					    [LINE_E_TOO_BIG] = "too_big",
					    [LINE_E_NO_QUORUM] = "no_quorum",
					    [LINE_E_UNKNOWN] = "unknown",
					    [LINE_E_BUSY] = "busy",
					    [LINE_E_DISK_FULL] = "disk_full",
					    [LINE_E_STORE_FULL] = "store_full",
					    [LINE_E_QUOTA] = "quota",
					    [LINE_E_INTERNAL] = "internal",
					    [LINE_E_DENIED] = "denied",
					    [LINE_E_COMPACTED] = "compacted",
					    [LINE_E_LOST] = "lost",
					    [LINE_E_NO_LEASE] = "no_lease",
					    [LINE_E_LOCKED] = "locked",
					    [LINE_E_PARTIAL] = "partial"};
	_Static_assert(sizeof names / sizeof *names == LINE_ERRORS, "every error has a name");
	return names[error];
}

/* Reading words --------------------------------------------------------------------------------------- */

const char *line_result_text(int result)
{
	switch ((enum line_result)result) {
	case LINE_OK:
		return "fine";
	case LINE_CONTROL:
		return "the line has an unquoted control character; put the word in double quotes, and write a tab as \\t and others as "
		       "\\xHH";
	case LINE_ZERO:
		return "the line has an unquoted zero byte; save the text as UTF-8 instead of UTF-16, or write the byte as \\x00 in double "
		       "quotes";
	case LINE_QUOTE:
		return "an unquoted word contains a double quote; put the whole word in double quotes, and escape the quote as \\\"";
	case LINE_UNTERMINATED:
		return "a quoted word has no closing quote; escape a newline inside a word as \\n";
	case LINE_ESCAPE:
		return "a quoted word has an unknown escape sequence; use \\\" \\\\ \\n \\r \\t or \\xHH";
	case LINE_AFTER_QUOTE:
		return "a closing quote is not followed by a space; escape a quote inside a word as \\\"";
	case LINE_WORDS:
		return "too many words; put a word that contains spaces in double quotes. See 'help'";
	}
	return "not a result";
}

typedef uint8_t block __attribute__((vector_size(16)));
typedef int8_t signed_block __attribute__((vector_size(16)));

/* Marks the bytes from '#' to '~'. After adding 1, all other bytes are small or negative, so one comparison is enough. */
static inline signed_block usual_bytes(const uint8_t *text)
{
	block bytes;
	memcpy(&bytes, text, sizeof bytes);
	return (signed_block)(bytes + 1) > '#';
}

/* Returns the offset of the first control character, space, quote, DEL, or byte above `highest`, or else `len`. */
static inline size_t skip_plain(const uint8_t *text, size_t len, size_t at, uint8_t highest)
{
	for (; len - at >= sizeof(block); at += sizeof(block)) {
		block bytes;
		memcpy(&bytes, text + at, sizeof bytes);
		block special = (block)((bytes <= ' ') | (bytes == '"') | (bytes == 0x7f) | (bytes > highest));
		uint64_t low = get_le64((const uint8_t *)&special), high = get_le64((const uint8_t *)&special + 8);
		if ((low | high) != 0)
			return at + (size_t)(low != 0 ? __builtin_ctzll(low) : 64 + __builtin_ctzll(high)) / 8;
	}
	while (at < len && text[at] > ' ' && text[at] != '"' && text[at] != 0x7f && text[at] <= highest)
		at++;
	return at;
}

/* Skips 64 usual bytes at a time, and returns the new offset. Most of a long value is skipped in this way. */
static inline size_t skip_usual(const uint8_t *text, size_t len, size_t at)
{
	for (; len - at >= 4 * sizeof(block); at += 4 * sizeof(block)) {
		signed_block usual =
			usual_bytes(text + at) & usual_bytes(text + at + 16) & usual_bytes(text + at + 32) & usual_bytes(text + at + 48);
		if ((get_le64((const uint8_t *)&usual) & get_le64((const uint8_t *)&usual + 8)) != UINT64_MAX)
			break;
	}
	return at;
}

int line_hex_digit(uint8_t c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	if (c >= 'A' && c <= 'F')
		return c - 'A' + 10;
	return -1;
}

/* Decodes the escape sequence that begins with the backslash at text[at]. Returns the sequence's length, or 0 if it is invalid. */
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
	if (len - at < 4 || line_hex_digit(text[at + 2]) < 0 || line_hex_digit(text[at + 3]) < 0)
		return 0;
	*ret_byte = (uint8_t)(line_hex_digit(text[at + 2]) * 16 + line_hex_digit(text[at + 3]));
	return 4;
}

static inline bool none_marked(signed_block marks)
{
	return (get_le64((const uint8_t *)&marks) | get_le64((const uint8_t *)&marks + 8)) == 0;
}

/* Decodes one block of a quoted word, if it has no escape but \" and no closing quote. That is the usual case in JSON, where a branch for
 * each quote would often be mispredicted. At least one byte must follow the block. */
static inline bool decode_block(uint8_t *text, size_t *from, size_t *to)
{
	block bytes, following;
	memcpy(&bytes, text + *from, sizeof bytes);
	memcpy(&following, text + *from + 1, sizeof following);
	signed_block backslashes = bytes == '\\';
	if (!none_marked(backslashes ^ (following == '"')))
		return false;
	if (none_marked(backslashes)) {
		memcpy(text + *to, &bytes, sizeof bytes);
		*to += sizeof bytes;
	} else {
		const uint8_t *in = text + *from;
#pragma GCC unroll 16
		for (size_t k = 0; k < sizeof bytes; k++) {
			uint8_t byte = in[k];
			text[*to] = byte;
			*to += byte != '\\';
		}
	}
	bool ends_inside_escape = bytes[sizeof bytes - 1] == '\\'; /* The next block then begins with that backslash. */
	*from += sizeof bytes - ends_inside_escape;
	return true;
}

static int __attribute__((noinline)) split_quoted(uint8_t *text, size_t len, size_t *at, struct line_word *ret_word)
{
	size_t from = *at + 1;
	size_t to = from;
	raft_assert(*at < len && text[*at] == '"');
	while (from < len && text[from] != '"') {
		if (len - from > sizeof(block) && decode_block(text, &from, &to))
			continue;
		for (size_t end = min_u64(from + sizeof(block), len); from < end && text[from] != '"';) {
			uint8_t byte = text[from];
			size_t size = byte == '\\' ? decode_escape(text, len, from, &byte) : 1;
			if (size == 0)
				return from + 1 == len ? LINE_UNTERMINATED : LINE_ESCAPE;
			text[to++] = byte;
			from += size;
		}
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
	size_t start = *at;
	while (start < len && text[start] == ' ')
		start++;
	*at = start;
	*ret_word = (struct line_word){0};
	if (start == len)
		return LINE_OK;
	if (text[start] == '"')
		return split_quoted(text, len, at, ret_word);
	size_t end = skip_plain(text, len, skip_usual(text, len, start), UINT8_MAX);
	if (end < len && text[end] != ' ')
		return text[end] == '"' ? LINE_QUOTE : text[end] == 0 ? LINE_ZERO : LINE_CONTROL;
	*ret_word = (struct line_word){text + start, end - start};
	*at = end;
	return LINE_OK;
}

int line_split(uint8_t *text, size_t len, struct line *ret_line)
{
	struct line line = {0};
	struct line_word word;
	size_t at = 0;
	int r;
	if (len > 0 && text[len - 1] == '\r')
		len--;
	while ((r = line_next_word(text, len, &at, &word)) == LINE_OK && word.data != NULL) {
		if (line.n_words == LINE_WORDS_MAX)
			return LINE_WORDS;
		line.words[line.n_words++] = word;
	}
	if (r == LINE_OK)
		*ret_line = line;
	return r;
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

int line_compare(const struct line_word *a, const struct line_word *b)
{
	size_t size = a->size < b->size ? a->size : b->size;
	int order = size == 0 ? 0 : memcmp(a->data, b->data, size);
	return order != 0 ? order : (a->size > b->size) - (a->size < b->size);
}

const char *line_read_ttl(const struct line_word *word, uint8_t *ret_deadline, uint64_t *ret_time)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}, {"", 1000}};
	struct line_word digits = {word->data, 0};
	if (word->size > 1 && word->data[0] == '@' && line_read_u64(&(struct line_word){word->data + 1, word->size - 1}, ret_time) &&
	    *ret_time <= KV_TIME_MAX) {
		*ret_deadline = KV_DEADLINE_AT;
		return NULL;
	}
	while (digits.size < word->size && word->data[digits.size] >= '0' && word->data[digits.size] <= '9')
		digits.size++;
	for (size_t k = 0; digits.size > 0 && k < sizeof units / sizeof units[0]; k++) {
		uint64_t number;
		if (!line_word_is(&(struct line_word){word->data + digits.size, word->size - digits.size}, units[k].name))
			continue;
		if (!line_read_u64(&digits, &number) || number > TTL_DAYS_MAX * 86400000 / units[k].ms)
			return "the time is longer than 36500d, which is the limit";
		*ret_time = number * units[k].ms;
		*ret_deadline = KV_DEADLINE_AFTER;
		return number > 0 ? NULL : "the time must be more than 0";
	}
	return "the time is invalid; use a form such as 30 (seconds), 500ms, 10m, 2h or 7d";
}

/* Writing words --------------------------------------------------------------------------------------- */

/* Returns the length of the multi-byte character at `data`, or 0 if there is none, or if a terminal would act on it. */
static size_t printable_utf8_length(const uint8_t *data, size_t size)
{
	size_t length = utf8_length(data, size);
	return length > 1 && !utf8_is_control(data) ? length : 0;
}

bool line_is_plain(const uint8_t *data, size_t size)
{
	size_t at = skip_usual(data, size, 0);
	while (at < size && (at = skip_plain(data, size, at, '~')) < size) {
		do {
			size_t length = printable_utf8_length(data + at, size - at);
			if (length == 0)
				return false;
			at += length;
		} while (at < size && data[at] >= 0x80);
	}
	return size > 0;
}

/* Writes one byte of a quoted word to `buf`, escaped if necessary. Returns the length written, which is at most 4. */
static inline size_t write_byte(uint8_t *buf, uint8_t byte)
{
	static const uint8_t digits[] = "0123456789abcdef";
	if (byte >= ' ' && byte < 0x7f) {
		bool is_escaped = byte == '"' || byte == '\\';
		buf[0] = '\\';
		buf[is_escaped] = byte;
		return 1u + is_escaped;
	}
	uint8_t letter = 0;
	switch (byte) {
	case '\n':
		letter = 'n';
		break;
	case '\r':
		letter = 'r';
		break;
	case '\t':
		letter = 't';
		break;
	default:
		break;
	}
	buf[0] = '\\';
	buf[1] = letter != 0 ? letter : 'x';
	if (letter != 0)
		return 2;
	buf[2] = digits[byte >> 4];
	buf[3] = digits[byte & 15];
	return 4;
}

/* Writes one block of a quoted word without a branch for each byte, if it has only printable ASCII and no backslash. Returns the length
 * of the text, or else 0. If `buf` is NULL, nothing is written. */
static inline size_t write_block(uint8_t *buf, const uint8_t *data)
{
	block bytes;
	memcpy(&bytes, data, sizeof bytes);
	if (!none_marked(((signed_block)(bytes + 1) <= ' ') | (bytes == '\\')))
		return 0;
	uint8_t unused[2 * sizeof bytes], *start = buf != NULL ? buf : unused;
	if (none_marked(bytes == '"')) {
		memcpy(start, data, sizeof bytes);
		return sizeof bytes;
	}
	size_t n_quotes = 0;
	memset(start, '\\', sizeof unused);
#pragma GCC unroll 16
	for (size_t k = 0; k < sizeof bytes; k++) {
		n_quotes += data[k] == '"';
		start[k + n_quotes] = data[k];
	}
	return sizeof bytes + n_quotes;
}

/* Writes `data` with escapes, as the text between a word's quotes, and returns that text's length. If `buf` is NULL, nothing is written. */
static inline __attribute__((always_inline)) size_t write_quoted(uint8_t *buf, const uint8_t *data, size_t size)
{
	uint8_t scratch[4];
	size_t written = 0;
	for (size_t at = 0; at < size;) {
		/* write_block overwrites the space of two blocks, so that much text must remain. */
		size_t length = size - at >= 2 * sizeof(block) ? write_block(buf != NULL ? buf + written : NULL, data + at) : 0;
		if (length > 0) {
			written += length;
			at += sizeof(block);
			continue;
		}
		for (size_t end = min_u64(at + sizeof(block), size); at < end;) {
			uint8_t *out = buf != NULL ? buf + written : scratch;
			length = data[at] >= 0x80 ? printable_utf8_length(data + at, size - at) : 0;
			if (length == 0) {
				written += write_byte(out, data[at++]);
				continue;
			}
			memcpy(out, data + at, length);
			written += length;
			at += length;
		}
	}
	return written;
}

size_t line_written_size(const uint8_t *data, size_t size)
{
	raft_assert(size <= (SIZE_MAX - 2) / 4);
	return line_is_plain(data, size) ? size : 2 + write_quoted(NULL, data, size);
}

size_t line_write_word(uint8_t *buf, const uint8_t *data, size_t size)
{
	raft_assert(size <= (SIZE_MAX - 2) / 4);
	if (line_is_plain(data, size)) {
		memcpy(buf, data, size);
		return size;
	}
	buf[0] = '"';
	size_t inner = write_quoted(buf + 1, data, size);
	buf[1 + inner] = '"';
	raft_assert(inner <= 4 * size);
	return inner + 2;
}

size_t line_write_u64(uint8_t *buf, uint64_t value)
{
	uint8_t digits[LINE_U64_SIZE_MAX];
	size_t at = sizeof digits;
	do {
		digits[--at] = (uint8_t)('0' + value % 10);
		value /= 10;
	} while (value > 0);
	memcpy(buf, digits + at, sizeof digits - at);
	raft_assert(sizeof digits - at >= 1);
	return sizeof digits - at;
}
