/* What the encoding with leases offers beyond struct http_encoding. */
#ifndef RAFT_KV_BRIDGE_HTTP_LEASES_H
#define RAFT_KV_BRIDGE_HTTP_LEASES_H

#include "bridge/http/encoding.h"

#define ANCHOR_PREFIX RESERVED_PREFIX "session/"
#define LAST_HOLDER_PREFIX RESERVED_PREFIX "last/"

/* Fills in the entry, except for its name, from a line with details. The entry then points to the line's value. */
void leases_read_key(struct arena *arena, struct http_entry *entry, const struct link_line *line);
/* Writes the request for a VERB_SET whose result nobody needs. The store evaluates it, so the key is not read first. */
void leases_write_put(struct evbuffer *out, const struct http_operation *operation);
/* Writes the condition that no lock-delay is running for the key, under any gateway's prefix. */
void leases_write_undelayed(struct evbuffer *out, const struct http_entry *entry);

#endif
