/* Compares the words of the line protocol, and builds requests from them. */
#ifndef RAFT_KV_BRIDGE_LINK_WORDS_H
#define RAFT_KV_BRIDGE_LINK_WORDS_H

#include "kv/client/base/line.h"

#include <event2/buffer.h>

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

/* Each write_ function appends a space and one word to a request of the line protocol. */
void write_word(struct evbuffer *out, struct line_word word);
void write_number(struct evbuffer *out, uint64_t number);
void write_ttl(struct evbuffer *out, uint64_t ttl_ms);
void write_key(struct evbuffer *out, const char *prefix, struct line_word key);
void append_text(struct evbuffer *out, const char *text);

/* These functions append a condition or an operation to a transaction. A `ttl_ms` of 0 means no TTL. */
void write_check(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t revision);
void write_expire(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t ttl_ms);
void write_delete(struct evbuffer *out, const char *prefix, struct line_word key);

#endif
