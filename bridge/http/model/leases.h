/* Says how flags, locks and sessions are kept in the store. No function here does I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_MODEL_LEASES_H
#define RAFT_KV_BRIDGE_HTTP_MODEL_LEASES_H

#include "bridge/http/model/plan.h"

#define ANCHOR_PREFIX KV_RESERVED_FOLDER "session/"
/* This condition of a `txn` is true, but a store whose side keys are not converted yet rejects it (store/README.md). */
#define LEASES_FENCE " unleased " ANCHOR_PREFIX

/* Writes the operations that read the entry. */
void leases_write_read(struct evbuffer *out, const struct http_entry *entry);
/* Stores a line of the reply to leases_write_read in the entry. The entry points into the line's value, and does not copy it. */
void leases_add_line(struct arena *arena, struct http_entry *entry, const struct reply_line *line);
/* Fills in the session from its key, unless it has ended. Returns false if something else has overwritten the key. */
bool leases_read_session(struct arena *arena, struct http_session *session, const struct reply_line *line);
/* Writes the rest of the `txn` for an evaluated plan. It has only conditions if `writes` is false. */
void leases_write_commit(struct evbuffer *out, struct http_plan *plan, bool writes);
/* Writes the request for a VERB_SET whose result nobody needs. The store evaluates it, so the key is not read first. */
void leases_write_put(struct evbuffer *out, const struct http_operation *operation);
/* Writes the condition that no lock-delay is running for the key. */
void leases_write_undelayed(struct evbuffer *out, const struct http_entry *entry);
/* Appends conditions that fail if one of the plan's trees has too many keys or bytes. */
void leases_write_tree_limits(struct evbuffer *out, const struct http_plan *plan);

#endif
