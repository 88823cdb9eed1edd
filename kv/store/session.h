/*
 * The clients' sessions: what makes a request that arrives twice take effect once.
 *
 * A session remembers the number of the last request that was applied and the replies that the client may still ask
 * for again, those from `acknowledged` on. At most KV_SESSIONS_MAX exist; one more expires the one that was used the
 * longest ago, in the order of the log: no clock decides, so all members expire the same.
 *
 * Knows nothing of keys and values.
 */
#ifndef KV_SESSION_H
#define KV_SESSION_H

#include "kv/store/result_cache.h"
#include "kv/store/ring.h"
#include "kv/store/store.h"

#include <sys/queue.h>

struct kv_session {
	uint64_t id;			  /* index of the entry that registered it */
	uint64_t last;			  /* sequence number of the last applied request; 0: none yet */
	uint64_t acknowledged;		  /* replies from here to `last` are kept; at most last + 1 */
	uint64_t used;			  /* index of the last entry that named this session */
	uint64_t nonce;			  /* that its commands must carry; 0: none */
	uint32_t transactions;		  /* among the kept replies */
	struct kv_ring *ring;		  /* the kept replies; NULL: none was kept yet */
	TAILQ_ENTRY(kv_session) link;	  /* in kv_sessions.by_use; invalid in a snapshot's copy */
};

/* Returns the number of replies that the session keeps. */
static inline uint64_t kv_session_kept(const struct kv_session *session)
{
	return session->last + 1 - session->acknowledged;
}

struct kv_sessions {
	struct kv_session_slot {
		uint64_t id;
		struct kv_session *session;
	} * slots; /* ascending by id */
	uint32_t count;
	uint32_t capacity;
	TAILQ_HEAD(kv_session_list, kv_session) by_use; /* the most recently used first */
	uint64_t older_hash;		    /* sum of the hashes of all sessions except the most recently used one */
	uint64_t replies;		    /* the number of replies that all sessions keep */
	uint64_t effort;		    /* the sessions' part of kv_store_effort */
	uint64_t memory;		    /* bytes of the heap, without the kept results */
	struct kv_result_cache results;	    /* of transactions */
};

void kv_sessions_init(struct kv_sessions *sessions);
void kv_sessions_fini(struct kv_sessions *sessions);

/* Opens a session whose id is the index, greater than every index before. */
void kv_sessions_register(struct kv_sessions *sessions, uint64_t index, uint64_t nonce);

/* Decides on a request. True: it is the next one of the session and is to be applied now; kv_sessions_complete must
 * follow with its reply. False: *ret_reply is the answer and nothing is to be applied. Either way the session counts
 * as used at the index, and replies below `acknowledged` are let go. */
bool kv_sessions_admit(struct kv_sessions *sessions, uint64_t index, const struct kv_command *command,
		       struct kv_session **ret_session, struct kv_reply *ret_reply);
void kv_sessions_complete(struct kv_sessions *sessions, struct kv_session *session, const struct kv_reply *reply);

/* Copies the sessions for a snapshot, the least recently used first. A copy that keeps replies has a reference to the session's ring. */
void kv_sessions_copy(const struct kv_sessions *sessions, struct kv_session *ret_copies);

bool kv_sessions_know(const struct kv_sessions *sessions, uint64_t id);
/* The request with this number was applied before: another copy of it changes nothing. */
bool kv_sessions_has_applied(const struct kv_sessions *sessions, uint64_t id, uint64_t sequence);
/* Adds a session from a snapshot, used later than all that are there, and takes over its ring. The id is not known yet
 * and the table is not full. False: no memory, and nothing was taken. */
bool kv_sessions_restore(struct kv_sessions *sessions, const struct kv_session *copy)
	__attribute__((warn_unused_result));

/* Whether a kept reply refers to each of the kept results. */
bool kv_sessions_need_results(const struct kv_sessions *sessions);

uint64_t kv_sessions_hash(const struct kv_sessions *sessions); /* the sum of the hashes of all sessions */
/* Aborts when the order, the counts or the hash are wrong. For tests. */
void kv_sessions_check(const struct kv_sessions *sessions);

#endif
