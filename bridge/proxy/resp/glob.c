/*
 * Redis's glob patterns for KEYS, SCAN and PSUBSCRIBE: * ? [a-z] [^a] \x. Stars divide a pattern into parts. A part consists of tokens,
 * each of which matches a single byte. Once a pattern is compiled, matching takes time linear in the size of the text.
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/minmax.h"

#define PART_TOKENS_MAX 64u /* the maximum number of tokens (characters, '?' or classes) between two '*' of a glob pattern */

static uint8_t fold(const struct resp_glob *glob, uint8_t c)
{
	return glob->any_case && c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

/* Compiling ------------------------------------------------------------------------------------------- */

/* Makes the last token match the byte range from `first` to `last`. The bounds may be in either order. */
static void add_bytes(struct resp_glob *glob, uint8_t first, uint8_t last)
{
	size_t token = glob->n_tokens - 1;
	unsigned a = fold(glob, first), b = fold(glob, last), low = a < b ? a : b, high = a < b ? b : a;
	for (unsigned c = low; c <= high; c++)
		glob->rows[token / 64].masks[c] |= UINT64_C(1) << token % 64;
	glob->cost_ns += high - low;
}

static void invert(struct resp_glob *glob)
{
	glob->rows[(glob->n_tokens - 1) / 64].inverted |= UINT64_C(1) << (glob->n_tokens - 1) % 64;
}

/* Parses a character class after its '[', and returns the position of the ']'. An unterminated class extends to the end of the pattern. */
static size_t add_set(struct resp_glob *glob, const uint8_t *bytes, size_t size, size_t at)
{
	if (at < size && bytes[at] == '^') {
		invert(glob);
		at++;
	}
	for (; at < size && bytes[at] != ']'; at++) {
		uint8_t first = bytes[at];
		if (first == '\\' && at + 1 < size)
			first = bytes[++at];
		else if (at + 2 < size && bytes[at + 1] == '-')
			at += 2;
		add_bytes(glob, first, bytes[at]);
	}
	return at;
}

bool resp_glob_compile(struct resp_glob *glob, const struct bytes *pattern, bool any_case)
{
	const uint8_t *bytes = pattern->data;
	glob->any_case = any_case;
	glob->n_tokens = glob->n_stars = 0;
	glob->cost_ns = 100 + 15 * pattern->size;
	for (size_t at = 0; at < pattern->size && glob->n_tokens <= RESP_CHANNEL_SIZE_MAX; at++) {
		if (bytes[at] == '*') {
			size_t part = glob->n_stars > 0 ? glob->n_tokens - glob->stars[glob->n_stars - 1] : 1;
			if (part > PART_TOKENS_MAX)
				return false;
			if (part > 0)
				glob->stars[glob->n_stars++] = (uint16_t)glob->n_tokens;
			continue;
		}
		if (glob->n_tokens++ % 64 == 0)
			memset(&glob->rows[glob->n_tokens / 64], 0, sizeof *glob->rows);
		if (bytes[at] == '?') {
			invert(glob);
		} else if (bytes[at] == '[') {
			at = add_set(glob, bytes, pattern->size, at + 1);
		} else {
			at += bytes[at] == '\\' && at + 1 < pattern->size;
			add_bytes(glob, bytes[at], bytes[at]);
		}
	}
	return true;
}

/* Matching -------------------------------------------------------------------------------------------- */

/* A row describes 64 tokens of a glob pattern. Returns a bit mask of the row's tokens that match the byte `c`. */
static uint64_t matching(const struct resp_glob_row *row, uint8_t c)
{
	return row->masks[c] ^ row->inverted;
}

/* Returns true if the tokens [first, end) match the start of the text. */
static bool begins(const struct resp_glob *glob, size_t first, size_t end, const uint8_t *text)
{
	for (size_t token = first; token < end; token++)
		if ((matching(&glob->rows[token / 64], fold(glob, *text++)) >> token % 64 & 1) == 0)
			return false;
	return true;
}

/* Searches the text for `n` consecutive tokens of the pattern, starting with token `first`. Returns the end of the first match, or NULL.
 * This is the shift-and algorithm: bit k of `found` is set if the first k + 1 of those tokens match the bytes just read. */
static const uint8_t *search(const struct resp_glob *glob, size_t first, size_t n, const uint8_t *text, const uint8_t *end)
{
	const struct resp_glob_row *low = &glob->rows[first / 64], *high = &glob->rows[(first + n - 1) / 64];
	uint64_t found = 0;
	while (text < end) {
		uint8_t c = fold(glob, *text++);
		found = (found << 1 | 1) & (matching(low, c) >> first % 64 | matching(high, c) << (64 - first % 64) % 64);
		if ((found >> (n - 1) & 1) != 0)
			return text;
	}
	return NULL;
}

/* Each part between two stars takes its leftmost match, which leaves the most text for later parts. So no backtracking is needed. */
bool resp_glob_matches(struct resp_glob *glob, const uint8_t *text, size_t size)
{
	glob->cost_ns += 10 + 10 * (glob->n_stars > 1 ? size : min_u64(size, glob->n_tokens));
	if (glob->n_tokens > size || size > RESP_CHANNEL_SIZE_MAX)
		return false;
	if (glob->n_stars == 0)
		return glob->n_tokens == size && begins(glob, 0, size, text);
	if (size == 0)
		return false; /* as in Redis, "*" does not match an empty channel name */
	size_t head = glob->stars[0], tail = glob->stars[glob->n_stars - 1];
	const uint8_t *end = text + size - (glob->n_tokens - tail);
	if (!begins(glob, 0, head, text) || !begins(glob, tail, glob->n_tokens, end))
		return false;
	text += head;
	for (size_t k = 1; k < glob->n_stars && text != NULL; k++)
		text = search(glob, glob->stars[k - 1], glob->stars[k] - glob->stars[k - 1], text, end);
	return text != NULL;
}

/* Prefixes -------------------------------------------------------------------------------------------- */

size_t resp_glob_prefix(const uint8_t *pattern, size_t size, uint8_t *buf, size_t max)
{
	size_t n = 0;
	for (size_t at = 0; at < size && n < max; at++) {
		if (pattern[at] == '*' || pattern[at] == '?' || pattern[at] == '[')
			break;
		if (pattern[at] == '\\' && at + 1 < size)
			at++;
		buf[n++] = pattern[at];
	}
	return n;
}

static bool is_one_of(uint8_t byte, const char *set)
{
	return byte != 0 && strchr(set, byte) != NULL;
}

bool resp_glob_is_prefix(const struct bytes *pattern, uint8_t buf[KV_KEY_SIZE_MAX], size_t *ret_size)
{
	const uint8_t *bytes = pattern->data;
	size_t at = 0, n = 0;
	for (; at < pattern->size && bytes[at] != '*'; at++) {
		bool is_single = bytes[at] == '[' && at + 2 < pattern->size && bytes[at + 2] == ']' &&
				 /* A class such as [x] counts as the literal x, because some clients escape characters that way. The
				  * characters ], ^ and \ are excepted. */
				 !is_one_of(bytes[at + 1], "]^\\");
		if (n == KV_KEY_SIZE_MAX || (!is_single && is_one_of(bytes[at], "?[\\")))
			return false;
		buf[n++] = bytes[at + is_single];
		at += is_single ? 2 : 0;
	}
	*ret_size = n;
	for (size_t k = at; k < pattern->size; k++)
		if (bytes[k] != '*')
			return false;
	return at < pattern->size;
}
