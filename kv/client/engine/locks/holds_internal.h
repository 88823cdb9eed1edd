/*
 * The state of the locks, which three files share. A "hold" is a client's request for a lock, or the granted lock, and a "held key" is the
 * ephemeral key that represents the lock in the store. Calls go from top to bottom:
 *
 *     holds.c      has the engine's entry points: requests, timers and lease events
 *     held_key.c   has the state machine of one key, which decides the key's next write
 *     hold.c       queues and answers one client's request for a key
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_LOCKS_HOLDS_INTERNAL_H
#define RAFT_KV_KV_CLIENT_ENGINE_LOCKS_HOLDS_INTERNAL_H

#include "kv/client/engine/internal.h"

#define HOLDS_BUCKETS 4096U

enum hold_state {
	HOLD_WAITING,	/* The request waits in key->waiting until the key is free. */
	HOLD_TRYING,	/* The request is in key->waiting too, but fails as soon as the key is known to be locked. */
	HOLD_INQUIRING, /* The client tried to release a key that it does not hold, and waits in key->inquiring to learn who holds it. */
	HOLD_GRANTED,	/* The hold is key->holder. */
	HOLD_RELEASING, /* The hold is key->releaser. */
	HOLD_RELEASING_AGAIN, /* The hold is key->releaser, and an earlier delete may have removed the key already. */
};

/* A stream's request for a key. Once it is granted, this is the stream's hold on the key. */
struct hold {
	LIST_ENTRY(hold) owned; /* links the holds of one stream */
	TAILQ_ENTRY(hold) waiting;
	struct stream *owner;
	struct held_key *key;
	enum hold_state state;
	struct deadline deadline;
	uint64_t token;	 /* the fencing token, which is the key's revision when the client acquired it; 0 while the client waits */
	uint64_t ttl_ms; /* This is 0 if the key has no TTL. */
	/* From this time on, a loss of the granted key is reported as its expiry. The members decide when it expires. */
	uint64_t expires_ms;
	uint32_t value_size;
	uint8_t value[];
};

enum key_state {
	KEY_FREE,	/* no client of this bridge holds the key, and the first waiting client may try to acquire it */
	KEY_FOREIGN,	/* the key was last seen to belong to another client, so the waiting clients wait for a change */
	KEY_HELD,	/* key->holder has the key */
	KEY_UNVERIFIED, /* key->holder has the key, but a change may have been missed, so the revision must be checked */
	KEY_ABANDONED,	/* the key may be in the store without a holder, and must be deleted */
};

/* A key that clients of this bridge hold or wait for. */
struct held_key {
	LIST_ENTRY(held_key) bucket;
	TAILQ_ENTRY(held_key) all;
	TAILQ_ENTRY(held_key) dirty; /* links the key into holds->dirty; tqe_prev is NULL while it is not in that list */
	struct holds *holds;
	enum key_state state;

	TAILQ_HEAD(, hold) waiting; /* in the order of their arrival */
	TAILQ_HEAD(, hold) inquiring;
	struct hold *holder;
	struct hold *acquirer; /* the waiting request whose write is in flight; NULL if there is none, or if its client has left */
	struct hold *releaser; /* the hold whose release waits for the outcome of an OWN_DROP */

	struct own_write write;
	uint64_t lease; /* the lease to which this bridge last attached the key */
	/* The revision at which the first waiting request may overwrite the key, or 0. A revision is set if this host wrote the key
	 * earlier, with the value that the waiting request asks for. */
	uint64_t reacquire_revision;
	/* The revision at which the key was last seen as a released lock, or 0. An HTTP session leaves such a key behind: it has a lock
	 * index but no lease, and any client may take it. */
	uint64_t released_revision;
	/* While this grace period runs, the key is not deleted although it has no holder, because its former holder may still rely on
	 * it. */
	struct deadline grace;

	struct watch *watch;   /* reports changes to the key; NULL if the watch has ended or could not be opened */
	uint64_t watched_from; /* the log index after which the watch reports all changes, or 0 if it has not begun */
	struct known_change {
		uint64_t index;
		bool removed;
		bool released; /* the key has become a released lock */
	} change;	       /* the newest known change to the key */

	uint16_t size;
	uint8_t bytes[];
};

struct holds {
	struct engine *engine;
	LIST_HEAD(, held_key) buckets[HOLDS_BUCKETS];
	TAILQ_HEAD(, held_key) keys;
	TAILQ_HEAD(, held_key) dirty; /* the keys that the next holds_tick must process */
	struct deadlines deadlines;   /* the timeouts of the holds */
	struct deadlines grace;	      /* the grace periods of the keys */
	struct holds_stats stats;
	size_t bytes;	    /* the total size of the keys and values */
	uint64_t ticked_ms; /* the time of the last holds_tick */
	bool lacks_watch;   /* at least one key has no open watch */
	uint64_t reopen_ms; /* the earliest time for the next attempt to reopen the keys' watches */
};

/* held_key.c ------------------------------------------------------------------------------------------- */

struct held_key *held_key_find(const struct holds *holds, const uint8_t *bytes, size_t size);
struct held_key *held_key_new(struct holds *holds, const uint8_t *bytes, size_t size); /* Returns NULL if out of memory. */
void held_key_free(struct held_key *key);
void held_key_mark(struct held_key *key);  /* queues the key, so that the next holds_tick calls held_key_proceed */
void held_key_retry(struct held_key *key); /* marks the key, and forgets that it belongs to another client */
/* Submits the write that the key needs next, or frees the key. */
void held_key_proceed(struct held_key *key);
/* Handles the outcome of key->write. Returns false if the write has shown that the bridge's lease has expired. */
bool held_key_written(struct held_key *key, const struct own_outcome *outcome);
void held_key_end_grace(struct held_key *key); /* Call this when the key's grace period has ended. */
void held_key_reopen_watch(struct held_key *key);
void held_key_forget(struct held_key *key); /* resets the key after the cluster was replaced; see holds_forget */

/* hold.c ----------------------------------------------------------------------------------------------- */

/* Queues a request that acquires the key, or that releases it without holding it. Returns NULL if out of memory. */
struct hold *hold_new(struct held_key *key, const struct request *request);
/* Frees a hold in any state, without a reply. */
void hold_free(struct hold *hold);
/* Makes a waiting hold the key's holder, in place of an earlier hold of the same client, and answers it. */
void hold_grant(struct hold *hold, uint64_t token);
void hold_begin_release(struct hold *holder);
/* Revokes the holder's lock, and reports `why` to the client. */
void hold_lose(struct hold *holder, const struct line_problem *why);
/* Answers a request without granting the key, and frees the hold. ANSWER_VALUE tells the client that another client has the key. */
void hold_answer(struct hold *hold, enum answer_kind kind, uint64_t number, const uint8_t *value, uint32_t value_size);
void hold_fail(struct hold *hold, const struct line_problem *problem);

#endif
