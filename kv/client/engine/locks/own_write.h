/*
 * The engine's internal writes, for locks and their lease. They take effect at most once and have no timeout, so the engine always learns
 * their outcome.
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_LOCKS_OWN_WRITE_H
#define RAFT_KV_KV_CLIENT_ENGINE_LOCKS_OWN_WRITE_H

#include "kv/client/engine/request.h"
#include "kv/format/transaction.h"

struct engine;
struct held_key;

enum own_kind {
	OWN_OPEN_LEASE,
	OWN_RENEW_LEASE,
	OWN_ACQUIRE,   /* creates the key, on condition that the key does not exist */
	OWN_REACQUIRE, /* overwrites a key that this host held earlier, or that the same client still holds */
	OWN_EXTEND,    /* restarts the TTL of a held key, and keeps its revision */
	OWN_DROP,      /* deletes the key if the key is still attached to this bridge's lease */
	OWN_CHECK,     /* changes nothing, and only returns the key's current state */
};

struct own_write {
	enum own_kind kind;
	struct held_key *key;	 /* NULL if the write opens or renews a lease */
	struct request *request; /* This is NULL if the write is not in flight. */
	uint64_t lease;
	uint64_t submitted_ms;
};

struct own_outcome {
	/* With OWN_UNKNOWN the write may have taken effect. If it has not, it never will. */
	enum { OWN_DONE, OWN_REJECTED, OWN_UNKNOWN } status;
	/* For a lease write: the lease's id, or 0 if the lease does not exist. For a write to a key: the index of its log entry. */
	uint64_t number;
	struct kv_result result;
	struct line_problem problem;
};

#define OWN_RETRY_MS 5U /* the delay before a write is submitted again if the session had no capacity for it */

/* Submits the call to the session. Returns false if there is no capacity for it. Renewals overtake all waiting writes, so that clients do
 * not lose their keys when the members are overloaded. */
bool own_write_submit(struct engine *engine, struct own_write *write, const struct request_call *call);
/* Marks request->own as no longer in flight, and decodes the request's reply. */
struct own_outcome own_write_finish(const struct request *request, const uint8_t *data, uint32_t size);

#endif
