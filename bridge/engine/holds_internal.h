/* What holds.c (keys and their clients) and holds_lease.c (the lease) share. Nobody else includes this. */
#ifndef RAFT_KV_BRIDGE_HOLDS_INTERNAL_H
#define RAFT_KV_BRIDGE_HOLDS_INTERNAL_H

#include "bridge/engine/holds.h"

#define HOLDS_LEASE_MS 10000u
#define HOLDS_RENEW_MS 3000u /* from one renewal to the next */
/* After the last renewal that was acknowledged was handed over. The two seconds up to the end of the lease are for clocks that run
 * differently, and for an outage, which counts as one second however short it was. */
#define HOLDS_LOST_MS 8000u
#define HOLDS_FORMER_MAX 4u
#define HOLDS_LEASE_WRITES_MAX 8u
#define HOLDS_BUCKETS 4096u
#define HOLDS_AGAIN_MS 5u /* after a write for which there was no room */

enum holds_write_kind {
	WRITE_OPEN,
	WRITE_RENEW,
	WRITE_END,
	WRITE_TAKE,   /* puts a key that is not there */
	WRITE_RETAKE, /* puts a key again that this host had, or that the client holds */
	WRITE_DROP,   /* removes a key of the lease */
	WRITE_LOOK,   /* changes nothing: whose is the key? */
};

struct held_key {
	TAILQ_ENTRY(held_key) bucket;
	TAILQ_ENTRY(held_key) all;
	TAILQ_ENTRY(held_key) dirty; /* if is_dirty */
	bool is_dirty;
	TAILQ_HEAD(, hold) waiting; /* in the order of their requests */
	TAILQ_HEAD(, hold) lookers;
	struct hold *holder;
	void *watch;
	struct hold *taker;    /* whose put is under way, among those that wait; NULL: it has left */
	struct hold *releaser; /* waits for the end of a WRITE_DROP */
	struct holds_write write;
	uint64_t
		retake; /* this host had the key at this revision, and the first that waits wants it with the same value; 0: no */
	uint64_t changed; /* index of the newest change by somebody else … */
	bool gone;	  /* … which removed it */
	bool foreign;	  /* it is somebody else's as far as is known */
	bool drop;	  /* it may be there without a holder */
	uint64_t lease;	  /* that it is on, if `drop` */
	bool look;	  /* whether it is still the one that is held */
	uint16_t size;
	uint8_t bytes[];
};

struct holds {
	struct holds_options options;
	TAILQ_HEAD(, held_key) buckets[HOLDS_BUCKETS];
	TAILQ_HEAD(, held_key) keys;
	TAILQ_HEAD(, held_key) dirty; /* to be looked at in the next turn */
	struct deadlines deadlines;
	struct holds_stats stats;
	size_t bytes;
	bool stopping;
	uint64_t now_ms; /* of the last turn */

	uint64_t lease;	     /* 0: none */
	uint64_t renewed_ms; /* its last renewal that was acknowledged was handed over then */
	uint64_t next_ms;    /* when to renew it, or to open one */
	bool opening;
	uint64_t former[HOLDS_FORMER_MAX]; /* leases that this host had, the newest first; 0: none */
	bool renews_former;
	struct holds_write writes[HOLDS_LEASE_WRITES_MAX]; /* of leases */
};

/* holds.c */
/* Everybody who holds a key has lost it; what waits needs another lease. */
void holds_lose_all(struct holds *holds, const struct line_problem *why);
/* The same problem for everybody who waits. */
void holds_refuse_all(struct holds *holds, const struct line_problem *problem);
void holds_try_all(struct holds *holds);

/* holds_lease.c */
void holds_lease_turn(struct holds *holds, uint64_t now_ms);
uint64_t holds_lease_due_ms(const struct holds *holds);
void holds_lease_written(struct holds *holds, struct holds_write *write, const struct holds_outcome *outcome,
			 uint64_t now_ms);
/* It ends, or has ended: the store has forgotten it, or it was not renewed in time. */
void holds_lease_lose(struct holds *holds, const struct line_problem *why, uint64_t now_ms);
bool holds_lease_is_former(const struct holds *holds, uint64_t lease);

#endif
