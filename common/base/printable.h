/*
 * Keeps users' text from controlling a terminal. utf8_is_control says which characters could do so.
 *
 * These functions are for output. The checks of stored names keep their own, narrower rules, because data that a release has accepted must
 * stay readable.
 */
#ifndef RAFT_KV_COMMON_BASE_PRINTABLE_H
#define RAFT_KV_COMMON_BASE_PRINTABLE_H

#include "common/base/utf8.h"

#include <string.h>

/* Returns true if the text begins with a control character, and sets *ret_length to the length of its first character in any case. A byte
 * that is not UTF-8 is a character of Latin-1 here, as it is for some terminals. `size` must not be 0. */
static inline bool begins_with_control(const uint8_t *text, size_t size, size_t *ret_length)
{
	size_t length = utf8_length(text, size);
	*ret_length = length > 0 ? length : 1;
	return length > 0 ? utf8_is_control(text) : text[0] < 0xa0;
}

/* Replaces each control character by a question mark, except for the ASCII characters in `kept`. Returns true if it has replaced any. */
static inline bool replace_controls(char *text, const char *kept)
{
	const size_t size = strlen(text);
	size_t written = 0;
	bool has_replaced = false;
	for (size_t at = 0, length; at < size; at += length) {
		if (begins_with_control((const uint8_t *)text + at, size - at, &length) && strchr(kept, text[at]) == NULL) {
			text[written++] = '?';
			has_replaced = true;
		} else {
			memmove(text + written, text + at, length);
			written += length;
		}
	}
	text[written] = '\0';
	return has_replaced;
}

#endif
