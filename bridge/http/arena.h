/* An arena owns allocations that are freed together. Its memory counts in memory_used(), and a failed allocation ends the process. */
#ifndef RAFT_KV_BRIDGE_HTTP_ARENA_H
#define RAFT_KV_BRIDGE_HTTP_ARENA_H

#include "kv/client/base/line.h"

struct arena {
	struct arena_block *blocks;
};

void *arena_get(struct arena *arena, size_t size); /* The memory is zeroed. */
/* The copy is followed by a zero byte, which its size does not count. */
struct line_word arena_copy(struct arena *arena, struct line_word word);
struct line_word arena_join(struct arena *arena, const char *prefix, struct line_word word);
void arena_release(struct arena *arena);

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
