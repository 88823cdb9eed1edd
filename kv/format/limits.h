/*
 * The limits of the store. They are constants and not settings, because they affect the replicated state and must be equal on all
 * members.
 */
#ifndef RAFT_KV_KV_FORMAT_LIMITS_H
#define RAFT_KV_KV_FORMAT_LIMITS_H

#include <stdint.h>

#define KV_KEY_SIZE_MAX 1024u /* The limit is small because a key is only a name. Longer data belongs in the value. */
/* With this limit, a log entry with one value fits easily into one disk write and one network frame. */
#define KV_VALUE_SIZE_MAX (1024u * 1024u)
#define KV_SESSIONS_MAX 4096u	 /* one session per bridge; at the limit, the least recently used session expires */
#define KV_SESSION_WINDOW 65536u /* maximum number of unacknowledged replies cached per session */

/* Maximum number of steps in a transaction. The whole transaction must also fit into one log entry. */
#define KV_STEPS_MAX 4096u
#define KV_RETURNED_SIZE_MAX (1024u * 1024u + 4096u) /* total bytes of values that one transaction may return */
/* Total bytes of values that one transaction may read, write or remove. Without this limit, a short transaction could copy gigabytes and
 * stall all members. */
#define KV_TOUCHED_SIZE_MAX (64u * 1024u * 1024u)
/* One log entry removes at most this many keys by expiry or by prefix, so that applying the entry does not stall the event loop.
 * KV_REMOVED_SIZE_MAX limits the bytes of their values for the same reason. */
#define KV_REMOVED_KEYS_MAX 1000u
#define KV_REMOVED_SIZE_MAX (16u * 1024u * 1024u)
/* The deletions by prefix of one log entry skip at most this many locks, for the same reason. */
#define KV_SPARED_KEYS_MAX 100000u
/* Memory limit, shared by all sessions, for the results that are cached for retried transactions. */
#define KV_RESULT_CACHE_SIZE_MAX (64u * 1024u * 1024u)

#define KV_LEASES_MAX 4096u /* equal to KV_SESSIONS_MAX, because each bridge has one lease and one session */
/* A bridge's lease lasts at most an hour, because a client that is silent for so long can safely be considered dead. */
#define KV_LEASE_MAX_MS 3600000u
/* Each snapshot copies the table of leases, and each KV_EXPIRE may scan it. */
#define KV_CLIENT_LEASES_MAX 32768u
#define KV_APP_LEASES_MAX 8192u				/* for the live leases of one application, and for its ending ones */
#define KV_LEASE_DELAYS_MAX (2u * KV_CLIENT_LEASES_MAX) /* A delay outlives its lease, so there can be more delays than leases. */
/* An HTTP session lives for twice its TTL of up to 24 hours, and has a lock-delay of up to a minute. */
#define KV_CLIENT_LEASE_MAX_MS (49u * 3600000u)
#define KV_LEASE_DELAY_MAX_MS 60000u
#define KV_LEASE_TIME_MAX (UINT64_C(1) << 62)

/* Revisions are stored in 56 bits, which lasts for two centuries at ten million entries per second. */
#define KV_REVISION_MAX ((UINT64_C(1) << 56) - 1)

#endif
