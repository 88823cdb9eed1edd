/* Makes and compares words of the line protocol. A word is a range of bytes that its user does not own. */
#ifndef RAFT_KV_COMMON_BASE_BYTE_SLICE_H
#define RAFT_KV_COMMON_BASE_BYTE_SLICE_H

#include "kv/client/base/line.h"

static inline struct line_word word_of(const char *text)
{
	return (struct line_word){(const uint8_t *)text, strlen(text)};
}

static inline bool word_begins(struct line_word word, struct line_word prefix)
{
	return word.size >= prefix.size && (prefix.size == 0 || memcmp(word.data, prefix.data, prefix.size) == 0);
}

static inline bool word_equals(struct line_word a, struct line_word b)
{
	return a.size == b.size && word_begins(a, b);
}

static inline struct line_word word_after(struct line_word word, size_t size)
{
	return (struct line_word){word.data + size, word.size - size};
}

#endif
