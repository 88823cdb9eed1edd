/*
 * Keys that clients of this host hold: locks and registrations. A key is in the store as long as its client is connected, and one client holds
 * it at a time. Its revision is the token: a write on the condition that the key still has this revision is safe whatever happened to the
 * client meanwhile.
 *
 * All holds of a bridge hang on one lease of the store (kv/store/lease.h). The bridge renews it while somebody holds or waits. It tells its clients
 * that their keys are lost before the lease can end, unless it was paused itself.
 *
 * Clients of one bridge get a key in the order in which they asked. A client that comes back after a restart of the bridge gets the key that it
 * had, if nobody else got it: the new bridge knows the lease of the one before.
 *
 * Pure: no I/O and no clock. Times are of a clock that goes on while the machine sleeps. The simulator runs this file, too. Reading order:
 * proceed() decides what a key needs next, holds_written() what an answer means, holds_lease_turn() renews the lease.
 */
#ifndef RAFT_KV_BRIDGE_HOLDS_H
#define RAFT_KV_BRIDGE_HOLDS_H

#include "bridge/common/line.h"
#include "bridge/engine/deadlines.h"
#include "bridge/engine/stats.h"
#include "kv/store/changes.h"
#include "kv/store/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define HOLDS_BYTES_MAX (64u * 1024u * 1024u) /* keys and values of all holds */

struct holds;
struct held_key;

/* A client's wish for a key, and then its hold on it. Made by hold_new. */
struct hold {
	LIST_ENTRY(hold) owned; /* for the owner's list */
	void *owner;		/* the client */
	void *request;		/* that waits for the answer */
	uint64_t token;		/* once it is held: the revision of the key */

	/* Private. */
	TAILQ_ENTRY(hold) waiting;
	struct deadline deadline;
	struct held_key *key;
	bool expired; /* it waits no longer: what comes next is its answer */
	bool only_looks;
	uint32_t value_size;
	uint8_t value[];
};

enum hold_verdict {
	HOLD_TAKEN,	/* number: the token. The hold stays until the client leaves, or `ended` is called */
	HOLD_HELD,	/* somebody else has it; number: revision; value */
	HOLD_RELEASED,	/* number: index of the entry */
	HOLD_NOT_FOUND, /* there is no such key to be released */
	HOLD_PROBLEM,
};

struct hold_answer {
	enum hold_verdict verdict;
	uint64_t number;
	const uint8_t *value;
	uint32_t value_size;
	struct line_problem problem;
};

/* A write of this module. They take effect in the order in which they are handed over, each of them once or never. */
struct holds_write {
	uint8_t operation;   /* KV_LEASE or KV_TRANSACTION */
	uint64_t lease;	     /* KV_LEASE: the lease, 0: a new one … */
	uint32_t lasts_ms;   /* … and how long it lasts */
	struct kv_step step; /* KV_TRANSACTION: the only one. Its bytes are valid while it is handed over */

	/* Private. */
	struct held_key *key;
	uint64_t handed_ms;
	uint64_t
		began; /* index of holds_began, if that came meanwhile: an older outcome says nothing of the changes between the two */
	uint8_t kind;
	bool busy;
};

enum holds_fate {
	HOLDS_DONE,
	HOLDS_REFUSED, /* it never takes effect; `problem` says why */
	HOLDS_UNKNOWN, /* it has taken effect, or never will */
};
struct holds_outcome {
	enum holds_fate fate;
	uint64_t number; /* KV_LEASE: the lease, 0: there is no such one. KV_TRANSACTION: the index of its entry */
	struct kv_result result; /* of the step */
	struct line_problem problem;
};

/* Called by holds_written, holds_changed, holds_forget, holds_stop and holds_turn. None of these may call back into this module. */
struct holds_events {
	/* False: there is no room; it is handed over again later. */
	bool (*write)(void *arg, struct holds_write *write);
	/* Each verdict but HOLD_TAKEN ends the hold: it is freed after the call. */
	void (*answered)(void *arg, struct hold *hold, const struct hold_answer *answer);
	/* The client does not hold the key any more, and the hold is freed after the call. NULL: the client has asked for the key again, and
	 * another hold takes the place of this one. */
	void (*ended)(void *arg, struct hold *hold, const struct line_problem *why);
	/* From now on holds_changed is to be called for this key, and no change may be missing. What it returns is handed to unwatch when this
	 * ends. NULL: no memory. Not called from holds_changed and holds_written. */
	void *(*watch)(void *arg, const uint8_t *key, size_t key_size);
	void (*unwatch)(void *arg, void *watch);
	/* The next bridge of this host must know this lease; 0: there is none. */
	void (*remember)(void *arg, uint64_t lease);
	void *arg;
};

struct holds_options {
	struct holds_events events;
	uint64_t former;     /* lease of the bridge before; 0: none */
	uint32_t timeout_ms; /* a client gets an answer so long after it stopped waiting, whatever the members do */
};

struct holds *holds_new(const struct holds_options *options); /* NULL: no memory */
struct holds *holds_free(struct holds *holds);		      /* NULL is fine; returns NULL */

struct hold_wish {
	const uint8_t *key;
	size_t key_size;
	const uint8_t *value;
	uint32_t value_size;
	uint64_t wait_ms;
	bool only_looks; /* a release of a key that the client does not hold: HOLD_HELD or HOLD_NOT_FOUND */
	void *owner;
	void *request;
};
/* NULL: no memory, or more than HOLDS_MAX or HOLDS_BYTES_MAX. */
struct hold *hold_new(struct holds *holds, const struct hold_wish *wish, uint64_t now_ms);
bool hold_has_key(const struct hold *hold, const uint8_t *key, size_t key_size);
/* The client gives back what it holds, and gets an answer to this request. */
void hold_release(struct holds *holds, struct hold *hold, void *request, uint64_t now_ms);
/* The client is gone. The key is removed as soon as it is known to be there; the hold is freed. */
void hold_leave(struct holds *holds, struct hold *hold);

void holds_written(struct holds *holds, struct holds_write *write, const struct holds_outcome *outcome,
		   uint64_t now_ms);
/* Each change of a key that is watched, in order; index: of its entry. */
void holds_changed(struct holds *holds, const uint8_t *key, size_t key_size, enum kv_event_kind kind, uint64_t index);
/* From now on holds_changed is told each change of the key after the entry `index`. One from before may have been missed, so a client that
 * holds the key, or is about to get it, has it looked at once. */
void holds_began(struct holds *holds, const uint8_t *key, size_t key_size, uint64_t index);
/* Changes may have been missed. */
void holds_unsure(struct holds *holds);
/* The members have another state than the one that was written: a cluster was restored or founded anew. */
void holds_forget(struct holds *holds, uint64_t now_ms);

/* Does what is due, and hands writes over. Nobody is answered by the functions above that a client's request calls. */
void holds_turn(struct holds *holds, uint64_t now_ms);
uint64_t holds_due_ms(const struct holds *holds); /* when it must be called next; UINT64_MAX: never */
/* The bridge ends. Clients that leave from now on leave their keys there until the lease ends: they may come back to the next bridge. */
void holds_stop(struct holds *holds, uint64_t now_ms);

struct holds_stats holds_get_stats(const struct holds *holds);

#endif
