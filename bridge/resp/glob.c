/*
 * Patterns of KEYS, SCAN and PSUBSCRIBE: * ? [a-z] [^a] \x, as Redis reads them. A pattern is a list of tokens, each of which matches one
 * byte, and of stars. The time for a text grows with its size, whatever the pattern: what stands between two stars is searched for in one pass.
 */
#include "bridge/resp/internal.h"

#include "daemon/base/assert.h"

#include <string.h>

struct glob {
	const uint8_t *bytes;
	size_t size;
	bool any_case;
};

struct byte_set {
	uint64_t bits[4];
};

static uint8_t lower(uint8_t c, bool any_case)
{
	return any_case && c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

/* Tokens --------------------------------------------------------------------------------------------------- */

static void add_range(struct byte_set *set, uint8_t first, uint8_t last)
{
	for (unsigned k = first / 64; k <= last / 64; k++) {
		unsigned begin = k == first / 64 ? first % 64 : 0, end = k == last / 64 ? last % 64 : 63;
		set->bits[k] |= UINT64_MAX << begin & UINT64_MAX >> (63 - end);
	}
}

/* The set whose bracket is at *at, which is then after it. A set without an end ends with the pattern. */
static struct byte_set read_set(const struct glob *glob, size_t *at)
{
	const uint8_t *bytes = glob->bytes;
	struct byte_set set = {0};
	size_t k = *at + 1;
	bool inverted = k < glob->size && bytes[k] == '^';
	k += inverted;
	for (; k < glob->size && bytes[k] != ']'; k++) {
		uint8_t first = bytes[k], last = first;
		if (first == '\\' && k + 1 < glob->size) {
			first = last = bytes[++k];
		} else if (k + 2 < glob->size && bytes[k + 1] == '-') {
			last = bytes[k += 2];
		}
		first = lower(first, glob->any_case);
		last = lower(last, glob->any_case);
		add_range(&set, first < last ? first : last, first < last ? last : first);
	}
	for (unsigned word = 0; inverted && word < 4; word++)
		set.bits[word] = ~set.bits[word];
	*at = k < glob->size ? k + 1 : k;
	return set;
}

/* The byte of a token that is no set and no question mark. *at is then after it. */
static uint8_t read_literal(const struct glob *glob, size_t *at)
{
	if (glob->bytes[*at] == '\\' && *at + 1 < glob->size)
		(*at)++;
	return lower(glob->bytes[(*at)++], glob->any_case);
}

/* Whether the token at *at matches the byte. *at is then after it. */
static bool matches(const struct glob *glob, size_t *at, uint8_t c)
{
	c = lower(c, glob->any_case);
	if (glob->bytes[*at] == '[')
		return (read_set(glob, at).bits[c / 64] >> c % 64 & 1) != 0;
	if (glob->bytes[*at] == '?') {
		(*at)++;
		return true;
	}
	return read_literal(glob, at) == c;
}

/* Parts ---------------------------------------------------------------------------------------------------- */

/* The tokens from *at up to the next star or the end, where *at is then. */
static size_t count_tokens(const struct glob *glob, size_t *at)
{
	size_t n = 0;
	for (; *at < glob->size && glob->bytes[*at] != '*'; n++) {
		if (glob->bytes[*at] == '[')
			(void)read_set(glob, at);
		else
			(void)read_literal(glob, at);
	}
	return n;
}

/* For each byte, the tokens that match it: the first one is bit 0. */
static void make_masks(const struct glob *glob, size_t at, size_t n, uint64_t masks[256])
{
	uint64_t any = 0;
	memset(masks, 0, 256 * sizeof masks[0]);
	for (size_t token = 0; token < n; token++) {
		uint64_t bit = UINT64_C(1) << token;
		if (glob->bytes[at] == '?') {
			any |= bit;
			at++;
		} else if (glob->bytes[at] == '[') {
			struct byte_set set = read_set(glob, &at);
			for (unsigned c = 0; c < 256; c++)
				masks[c] |= (set.bits[c / 64] >> c % 64 & 1) << token;
		} else {
			masks[read_literal(glob, &at)] |= bit;
		}
	}
	for (unsigned c = 0; any != 0 && c < 256; c++)
		masks[c] |= any;
}

/* Finds the first place where the n tokens from `at` on match. Returns where it ends; 0: there is none. Bit k of `found` says that the first
 * k + 1 tokens match the bytes up to here. */
static size_t search(const struct glob *glob, size_t at, size_t n, const struct line_word *text, size_t from)
{
	uint64_t masks[256], found = 0;
	if (n > text->size - from)
		return 0;
	raft_assert(n > 0 && n <= RESP_PART_TOKENS_MAX);
	make_masks(glob, at, n, masks);
	for (size_t k = from; k < text->size; k++) {
		found = (found << 1 | 1) & masks[lower(text->data[k], glob->any_case)];
		if ((found >> (n - 1) & 1) != 0)
			return k + 1;
	}
	return 0;
}

/* The whole pattern ---------------------------------------------------------------------------------------- */

bool resp_glob_is_too_long(const uint8_t *pattern, size_t size)
{
	const struct glob glob = {pattern, size, false};
	size_t at = 0;
	(void)count_tokens(&glob, &at);
	while (at < size) {
		at++;
		if (count_tokens(&glob, &at) > RESP_PART_TOKENS_MAX && at < size)
			return true;
	}
	return false;
}

/* Each part between two stars is taken where it is found first: that leaves the most for the others. */
bool resp_glob(const uint8_t *pattern, size_t pattern_size, const uint8_t *text, size_t size, bool any_case)
{
	const struct glob glob = {pattern, pattern_size, any_case};
	const struct line_word whole = {text, size};
	size_t at = 0, k = 0;
	if (size == 0) /* as in Redis: not even a star matches the empty name of a channel */
		return pattern_size == 0;
	for (; at < pattern_size && pattern[at] != '*'; k++)
		if (k == size || !matches(&glob, &at, text[k]))
			return false;
	if (at == pattern_size)
		return k == size;
	for (;;) {
		size_t first = ++at;
		size_t n = count_tokens(&glob, &at);
		if (at == pattern_size) { /* the last part stands at the end of the text */
			if (n > size - k)
				return false;
			for (k = size - n, at = first; k < size; k++)
				if (!matches(&glob, &at, text[k]))
					return false;
			return true;
		}
		if (n > 0 && (k = search(&glob, first, n, &whole, k)) == 0)
			return false;
	}
}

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

bool resp_glob_is_prefix(const struct line_word *pattern, uint8_t buf[KV_KEY_SIZE_MAX], size_t *ret_size)
{
	const uint8_t *bytes = pattern->data;
	size_t at = 0, n = 0;
	for (; at < pattern->size && bytes[at] != '*'; at++) {
		bool is_single = bytes[at] == '[' && at + 2 < pattern->size && bytes[at + 2] == ']' &&
				 !is_one_of(bytes[at + 1], "]^\\"); /* [x] is how some programs quote x */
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
