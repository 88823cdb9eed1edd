#include "kv/client/base/line.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "common/base/utf8.h"
#include "kv/client/base/block.h"

#define TTL_DAYS_MAX UINT64_C(36500)

/* An escape sequence or a UTF-8 character that begins in a block can have this many bytes after the block. */
#define LOOKAHEAD 3u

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

/* Marks the bytes from '#' to '~'. After adding 1, all other bytes are small or negative, so one comparison is enough. */
static inline signed_block usual_bytes(const uint8_t *text)
{
	return (signed_block)(block_load(text) + 1) > '#';
}

/* Returns the offset of the first control character, space, quote, DEL, or byte above `highest`, or else `len`. */
static inline size_t skip_plain(const uint8_t *text, size_t len, size_t at, uint8_t highest)
{
	for (; len - at >= sizeof(block); at += sizeof(block)) {
		block bytes = block_load(text + at);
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

/* Returns the values of hexadecimal digits, and clears the marks of all other bytes. */
static inline block decode_hex_digits(block digits, signed_block *marks)
{
	signed_block is_letter = block_in_range(digits | 0x20, 'a', 'f');
	*marks &= is_letter | block_in_range(digits, '0', '9');
	return (digits & 15) + ((block)is_letter & 9);
}

/* Decodes whole blocks of a quoted word without a branch for each byte, and advances *from and *to. It takes each backslash for the start
 * of an escape sequence, so it stops before a block that has \\, an invalid sequence, or the closing quote. */
static inline void decode_blocks(uint8_t *text, size_t len, size_t *from, size_t *to)
{
	const signed_block none = {};
	signed_block overhang = none; /* These bytes belong to the last escape sequence of the previous block. */
	for (; len - *from >= sizeof(block) + LOOKAHEAD; *from += sizeof(block)) {
		const uint8_t *in = text + *from;
		const block bytes = block_load(in), letters = block_load(in + 1);
		const signed_block starts = bytes == '\\';
		signed_block is_inner = overhang | BLOCK_SLICE(none, starts, 15), next_overhang = BLOCK_SLICE(starts, none, 15);
		block values = block_select(starts, letters, bytes);
		if (block_has_mark((bytes == '"') & ~is_inner))
			break;
		if (block_has_mark(starts & (letters != '"'))) { /* JSON seldom has other escape sequences. */
			const signed_block is_n = letters == 'n', is_r = letters == 'r', is_t = letters == 't';
			signed_block is_hex = starts & (letters == 'x');
			const block high = decode_hex_digits(block_load(in + 2), &is_hex),
				    low = decode_hex_digits(block_load(in + 3), &is_hex);
			if (block_has_mark(starts & ~(is_hex | is_n | is_r | is_t | (letters == '"'))))
				break;
			values ^= (block)(starts & ((is_n & ('n' ^ '\n')) | (is_r & ('r' ^ '\r')) | (is_t & ('t' ^ '\t'))));
			values = block_select(is_hex, high << 4 | low, values);
			is_inner |= BLOCK_SLICE(none, is_hex, 14) | BLOCK_SLICE(none, is_hex, 13);
			next_overhang |= BLOCK_SLICE(is_hex, none, 14) | BLOCK_SLICE(is_hex, none, 13);
		}
		overhang = next_overhang;
		*to += block_has_mark(is_inner) ? block_pack(text + *to, (block[]){values}, 1, (block)is_inner + 1)
						: block_store(text + *to, values);
	}
	*from += block_sum((block)overhang & 1);
}

static int __attribute__((noinline)) split_quoted(uint8_t *text, size_t len, size_t *at, struct bytes *ret_word)
{
	size_t from = *at + 1;
	size_t to = from;
	raft_assert(*at < len && text[*at] == '"');
	while (from < len && text[from] != '"') {
		decode_blocks(text, len, &from, &to);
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
	*ret_word = (struct bytes){text + *at + 1, to - *at - 1};
	*at = from + 1;
	return LINE_OK;
}

int line_next_word(uint8_t *text, size_t len, size_t *at, struct bytes *ret_word)
{
	size_t start = *at;
	while (start < len && text[start] == ' ')
		start++;
	*at = start;
	*ret_word = (struct bytes){0};
	if (start == len)
		return LINE_OK;
	if (text[start] == '"')
		return split_quoted(text, len, at, ret_word);
	size_t end = skip_plain(text, len, skip_usual(text, len, start), UINT8_MAX);
	if (end < len && text[end] != ' ')
		return text[end] == '"' ? LINE_QUOTE : text[end] == 0 ? LINE_ZERO : LINE_CONTROL;
	*ret_word = (struct bytes){text + start, end - start};
	*at = end;
	return LINE_OK;
}

int line_split(uint8_t *text, size_t len, struct line *ret_line)
{
	struct line line = {0};
	struct bytes word;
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

bool line_read_u64(const struct bytes *word, uint64_t *ret)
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

int line_compare(const struct bytes *a, const struct bytes *b)
{
	size_t size = a->size < b->size ? a->size : b->size;
	int order = size == 0 ? 0 : memcmp(a->data, b->data, size);
	return order != 0 ? order : (a->size > b->size) - (a->size < b->size);
}

const char *line_read_ttl(const struct bytes *word, uint8_t *ret_deadline, uint64_t *ret_time)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}, {"", 1000}};
	struct bytes digits = {word->data, 0};
	if (word->size > 1 && word->data[0] == '@' && line_read_u64(&(struct bytes){word->data + 1, word->size - 1}, ret_time) &&
	    *ret_time <= KV_TIME_MAX) {
		*ret_deadline = KV_DEADLINE_AT;
		return NULL;
	}
	while (digits.size < word->size && word->data[digits.size] >= '0' && word->data[digits.size] <= '9')
		digits.size++;
	for (size_t k = 0; digits.size > 0 && k < sizeof units / sizeof units[0]; k++) {
		uint64_t number;
		if (!line_word_is(&(struct bytes){word->data + digits.size, word->size - digits.size}, units[k].name))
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

/* Marks the bytes of the characters that printable_utf8_length accepts. `overhang` marks those that belong to the previous block's last
 * character, and is updated for the next block. */
static inline __attribute__((always_inline)) signed_block mark_printable_utf8(const uint8_t *data, signed_block *overhang)
{
	const block first = block_load(data), second = block_load(data + 1), third = block_load(data + 2);
	const signed_block below_a0 = block_in_range(second, 0x80, 0x9f), below_90 = block_in_range(second, 0x80, 0x8f);
	const signed_block reorders =
		((second == 0x80) & block_in_range(third, 0xaa, 0xae)) | ((second == 0x81) & block_in_range(third, 0xa6, 0xa9));
	const signed_block is_control = ((first == 0xc2) & below_a0) | ((first == 0xe2) & reorders);
	const signed_block is_overlong = ((first == 0xe0) & below_a0) | ((first == 0xf0) & below_90);
	const signed_block is_surrogate = (first == 0xed) & ~below_a0, is_too_large = (first == 0xf4) & ~below_90;
	const signed_block needs_three = block_in_range(first, 0xe0, 0xf4), needs_four = block_in_range(first, 0xf0, 0xf4);
	const signed_block is_cut = ~block_in_range(second, 0x80, 0xbf) | (needs_three & ~block_in_range(third, 0x80, 0xbf)) |
				    (needs_four & ~block_in_range(block_load(data + 3), 0x80, 0xbf));
	const signed_block starts = block_in_range(first, 0xc2, 0xf4) & ~(is_cut | is_control | is_overlong | is_surrogate | is_too_large);
	const signed_block none = {}, has_three = starts & needs_three, has_four = starts & needs_four, earlier = *overhang;
	*overhang = BLOCK_SLICE(starts, none, 15) | BLOCK_SLICE(has_three, none, 14) | BLOCK_SLICE(has_four, none, 13);
	return earlier | starts | BLOCK_SLICE(none, starts, 15) | BLOCK_SLICE(none, has_three, 14) | BLOCK_SLICE(none, has_four, 13);
}

static inline block encode_hex_digits(block values)
{
	return values + '0' + ((block)((signed_block)values > 9) & ('a' - '0' - 10));
}

/* Writes one block of a quoted word without a branch for each byte, and returns the length of its text. It may overwrite LOOKAHEAD bytes
 * after that text. If `buf` is NULL, nothing is written. */
static inline __attribute__((always_inline)) size_t write_block(uint8_t *buf, const uint8_t *data, signed_block *overhang)
{
	const block bytes = block_load(data);
	signed_block is_short = (bytes == '"') | (bytes == '\\'), is_literal = block_in_range(bytes, ' ', '~') & ~is_short;
	if (!block_has_mark(~is_literal))
		return buf != NULL ? block_store(buf, bytes) : sizeof bytes;
	if (!block_has_mark(~(is_literal | is_short))) { /* This is the usual case in JSON. */
		const block lengths = (block)is_literal + 2;
		block pairs[2];
		block_interleave(pairs, block_select(is_literal, bytes, (block){} + '\\'), bytes);
		return buf != NULL ? block_pack(buf, pairs, 2, lengths) : block_sum(lengths);
	}
	if (block_has_mark((signed_block)bytes < 0))
		is_literal |= mark_printable_utf8(data, overhang);
	const signed_block is_n = bytes == '\n', is_r = bytes == '\r', is_t = bytes == '\t';
	const block letters = block_select(is_short, bytes,
					   'x' ^ (((block)is_n & ('x' ^ 'n')) | ((block)is_r & ('x' ^ 'r')) | ((block)is_t & ('x' ^ 't'))));
	const block lengths = 4 - ((block)is_literal & 3) - ((block)(is_short | is_n | is_r | is_t) & 2);
	if (buf == NULL)
		return block_sum(lengths);
	/* Each byte gets a cell with its longest possible text: the byte or a backslash, a letter, and two hexadecimal digits. */
	block even[2], odd[2], cells[4];
	block_interleave(even, block_select(is_literal, bytes, (block){} + '\\'), encode_hex_digits(bytes >> 4));
	block_interleave(odd, letters, encode_hex_digits(bytes & 15));
	block_interleave(cells, even[0], odd[0]);
	block_interleave(cells + 2, even[1], odd[1]);
	return block_pack(buf, cells, 4, lengths);
}

/* Writes `data` with escapes, as the text between a word's quotes, and returns that text's length. If `buf` is NULL, nothing is written. */
static inline __attribute__((always_inline)) size_t write_quoted(uint8_t *buf, const uint8_t *data, size_t size)
{
	signed_block overhang = {};
	size_t written = 0, at = 0;
	for (; size - at >= sizeof(block) + LOOKAHEAD; at += sizeof(block))
		written += write_block(buf != NULL ? buf + written : NULL, data + at, &overhang);
	/* The last bytes are quoted in a copy that is padded with spaces. Each space adds one byte to the text. */
	uint8_t rest[2 * sizeof(block) + LOOKAHEAD], text[4 * sizeof rest];
	size_t n_rest = size - at, length = 0;
	memset(rest, ' ', sizeof rest);
	put_bytes(rest, data + at, n_rest);
	for (at = 0; at < n_rest; at += sizeof(block))
		length += write_block(buf != NULL ? text + length : NULL, rest + at, &overhang);
	length -= at - n_rest;
	if (buf != NULL)
		put_bytes(buf + written, text, length);
	return written + length;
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
