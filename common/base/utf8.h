/* Validates UTF-8 (Unicode 15, table 3-7). Overlong forms and surrogates are not valid. */
#ifndef RAFT_KV_COMMON_BASE_UTF8_H
#define RAFT_KV_COMMON_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Returns the length of the character at `text`, or 0 if it is not well-formed. `size` must not be 0. */
static inline size_t utf8_length(const uint8_t *text, size_t size)
{
	uint8_t first = text[0];
	if (first < 0x80)
		return 1;
	size_t length = 2u + (first >= 0xe0) + (first >= 0xf0);
	if (first < 0xc2 || first > 0xf4 || size < length)
		return 0;
	for (size_t k = 1; k < length; k++)
		if ((text[k] & 0xc0) != 0x80)
			return 0;
	bool is_overlong = (first == 0xe0 && text[1] < 0xa0) || (first == 0xf0 && text[1] < 0x90);
	bool is_surrogate = first == 0xed && text[1] > 0x9f;
	bool is_too_large = first == 0xf4 && text[1] > 0x8f;
	return is_overlong || is_surrogate || is_too_large ? 0 : length;
}

/* Decodes a well-formed character of this length. */
static inline uint32_t utf8_code_point(const uint8_t *character, size_t length)
{
	uint32_t point = length == 1 ? character[0] : character[0] & (0x7fu >> length);
	for (size_t k = 1; k < length; k++)
		point = point << 6 | (character[k] & 0x3fu);
	return point;
}

/* Returns true if a well-formed character is one that a terminal may act on: a C0 or C1 control, DEL, or one of the embeddings, overrides
 * and isolates that reorder the text after them (U+202A to U+202E, and U+2066 to U+2069). */
static inline bool utf8_is_control(const uint8_t *character)
{
	if (character[0] == 0xe2) {
		uint32_t point = utf8_code_point(character, 3);
		return (point >= 0x202a && point <= 0x202e) || (point >= 0x2066 && point <= 0x2069);
	}
	return character[0] < ' ' || character[0] == 0x7f || (character[0] == 0xc2 && character[1] < 0xa0);
}

/* Returns the size of the byte order mark with which some editors begin a file, or 0 if the text has none. */
static inline size_t utf8_mark_size(const void *text, size_t size)
{
	return size >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

static inline bool utf8_is_valid(const uint8_t *text, size_t size)
{
	for (size_t at = 0, length; at < size; at += length)
		if ((length = utf8_length(text + at, size - at)) == 0)
			return false;
	return true;
}

#endif
