/* An encoding says how flags, locks and sessions are kept in the store. README.md in this folder explains it. No function here does I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_ENCODING_H
#define RAFT_KV_BRIDGE_HTTP_ENCODING_H

#include "bridge/http/link.h"
#include "bridge/http/plan.h"

struct http_encoding {
	const char *session_prefix;
	unsigned held_max;	    /* A session can hold this many keys. */
	const char *read_operation; /* This operation of a transaction reads one key. */
	/* Writes the operations that read the entry. */
	void (*write_read)(struct evbuffer *out, const struct http_entry *entry);
	/* Stores a line of their reply in the entry, which then points to the line's value. */
	void (*add_line)(struct arena *arena, struct http_entry *entry, const struct link_line *line);
	/* Writes the rest of the `txn` for an evaluated plan. It has only conditions if `writes` is false. */
	void (*write_commit)(struct evbuffer *out, struct http_plan *plan, bool writes);
};

extern const struct http_encoding lease_encoding, side_key_encoding;

#endif
