/* Builds requests of the line protocol from words. */
#ifndef RAFT_KV_BRIDGE_LINK_WORDS_H
#define RAFT_KV_BRIDGE_LINK_WORDS_H

#include "common/base/byte_slice.h"

#include <event2/buffer.h>

/* Each write_ function appends a space and one word to a request of the line protocol. */
void write_word(struct evbuffer *out, struct bytes word);
void write_number(struct evbuffer *out, uint64_t number);
void write_ttl(struct evbuffer *out, uint64_t ttl_ms);
void write_key(struct evbuffer *out, const char *prefix, struct bytes key);
void append_text(struct evbuffer *out, const char *text);

/* These functions append a condition or an operation to a transaction. A `ttl_ms` of 0 means no TTL. */
void write_check(struct evbuffer *out, const char *prefix, struct bytes key, uint64_t revision);
void write_expire(struct evbuffer *out, const char *prefix, struct bytes key, uint64_t ttl_ms);
void write_delete(struct evbuffer *out, const char *prefix, struct bytes key);

#endif
