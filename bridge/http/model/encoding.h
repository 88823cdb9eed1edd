/* An encoding says how flags, locks and sessions are kept in the store. No function here does I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_MODEL_ENCODING_H
#define RAFT_KV_BRIDGE_HTTP_MODEL_ENCODING_H

#include "bridge/shared/problem.h"
#include "bridge/http/model/plan.h"

/* A companion is a reserved key that holds a part of the state of a client's key. Its name is that key after a prefix. */
struct companion_folder {
	const char *prefix;
	bool has_values;
};

struct http_encoding {
	bool has_leases; /* The store reports flags and holders as the details of a key, and knows the keys of a session. */
	const char *session_prefix;
	unsigned held_max;	    /* A session can hold this many keys. */
	const char *read_operation; /* This operation of a transaction reads one key. */
	/* Writes the operations that read the entry. */
	void (*write_read)(struct evbuffer *out, const struct http_entry *entry);
	/* Stores a line of their reply in the entry, which then points to the line's value. */
	void (*add_line)(struct arena *arena, struct http_entry *entry, const struct reply_line *line);
	/* Fills in the session from its key, unless it has ended. Returns false if something else has overwritten the key. */
	bool (*read_session)(struct arena *arena, struct http_session *session, const struct reply_line *line);
	/* Writes the rest of the `txn` for an evaluated plan. It has only conditions if `writes` is false. */
	void (*write_commit)(struct evbuffer *out, struct http_plan *plan, bool writes);

	/* The remaining fields are optional. */

	/* Returns the problem of a plan that the encoding cannot express. */
	struct http_problem (*check_plan)(const struct http_plan *plan);
	/* Writes the request for a VERB_SET whose result nobody needs. The store evaluates it, so the key is not read first. */
	void (*write_put)(struct evbuffer *out, const struct http_operation *operation);
	/* Writes the condition that no lock-delay is running for the key, if write_read does not show that. */
	void (*write_undelayed)(struct evbuffer *out, const struct http_entry *entry);
	/* Writes the request that rewrites or deletes an entry which add_line has marked as expired. */
	void (*write_expiry)(struct evbuffer *out, const struct http_entry *entry);
	/* Writes the operations that must accompany a plain `put` or `delete` of an unlocked entry. */
	void (*write_companions)(struct evbuffer *out, const struct http_entry *entry, bool deletes);
	/* Returns a second key or prefix that a blocking query must watch, or an empty word. */
	struct line_word (*also_watched)(struct arena *arena, struct line_word key, const struct http_plan *result);
	/* A listing reads these folders too, and passes their keys to add_line. */
	const struct companion_folder *listed_folders;
	unsigned n_listed_folders;
};

extern const struct http_encoding lease_encoding;

#endif
