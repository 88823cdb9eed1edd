/*
 * The limits of the store, in one place, each with its reason. They are part of the replicated state machine:
 * every member must have the same, so they are constants and not configuration.
 */
#ifndef KV_LIMITS_H
#define KV_LIMITS_H

#include <stdint.h>

#define KV_KEY_SIZE_MAX 1024u		  /* a key is a name; longer ones belong in the value */
#define KV_VALUE_SIZE_MAX (1024u * 1024u) /* one entry fits one flush and one frame with room to spare */
#define KV_SESSIONS_MAX 4096u		  /* registered clients (bridges); beyond, the least recently used expires */
#define KV_SESSION_WINDOW 65536u	  /* unacknowledged requests of one session whose replies are kept */

/* Transactions: transaction.h. An entry of the log holds a whole transaction, whatever its steps. */
#define KV_STEPS_MAX 4096u
#define KV_RETURNED_SIZE_MAX                                                                                           \
	(1024u * 1024u + 4096u) /* values that one transaction returns: as much as an entry holds */
/* Values that the operations of one transaction read whole, write or remove. Without this limit a short transaction could copy
 * gigabytes, and all members would stand still. */
#define KV_TOUCHED_SIZE_MAX (64u * 1024u * 1024u)
/* What one entry removes without naming it: so many keys, and no further key after so many bytes of values. No turn of a member's loop
 * takes long. */
#define KV_REMOVED_KEYS_MAX 1000u
#define KV_REMOVED_SIZE_MAX (16u * 1024u * 1024u)
/* Results that are kept for repeated transactions, of all sessions. */
#define KV_KEPT_RESULTS_SIZE_MAX (64u * 1024u * 1024u)

/* Leases: lease.h. */
#define KV_LEASES_MAX 4096u	 /* as many as sessions: each bridge has one */
#define KV_LEASE_MAX_MS 3600000u /* after an hour without a sign of life, nobody calls a client alive */
#define KV_LEASE_TIME_MAX (UINT64_C(1) << 62)

/* A revision is kept in 56 bits: at ten million entries a second that is enough for two centuries. */
#define KV_REVISION_MAX ((UINT64_C(1) << 56) - 1)

#endif
