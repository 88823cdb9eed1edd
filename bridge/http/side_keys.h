/* The encoding of release 0.6, which keeps flags, locks and sessions in ordinary keys. Its bytes must not change. */
#ifndef RAFT_KV_BRIDGE_HTTP_SIDE_KEYS_H
#define RAFT_KV_BRIDGE_HTTP_SIDE_KEYS_H

#include "bridge/http/encoding.h"

/* Keys with the same expiry time are removed in bytewise order, so with these names a session never outlives its locks. */
#define SESSION_PREFIX RESERVED_PREFIX "id/"
#define LOCK_PREFIX RESERVED_PREFIX "lock/"
#define META_PREFIX RESERVED_PREFIX "meta/"
#define DELAY_PREFIX RESERVED_PREFIX "wait/"

/* Derives the state of the key from its side keys. */
void entry_interpret(struct arena *arena, struct http_entry *entry);
/* Writes the request that rewrites or deletes an expired entry. */
void side_keys_write_expiry(struct evbuffer *out, const struct http_entry *entry);

#endif
