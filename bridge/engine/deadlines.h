/*
 * A timer wheel for the deadlines of any number of requests. Adding or removing a deadline takes constant time.
 *
 * It does no I/O and reads no clock: the caller passes the time in.
 */
#ifndef RAFT_KV_BRIDGE_ENGINE_DEADLINES_H
#define RAFT_KV_BRIDGE_ENGINE_DEADLINES_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#define DEADLINES_SLOT_MS 8u /* a deadline is noticed at most this late */
#define DEADLINES_SLOTS 1024u

/* One timer of the timer wheel. The caller embeds it in its own object and zero-initialises it. After that, the caller only reads `ms`
 * and changes no field. */
struct deadline {
	TAILQ_ENTRY(deadline) entry;
	uint64_t ms;
	uint16_t slot; /* the index in `slots`, or DEADLINES_SLOTS if the deadline is in the list `passed` */
	bool set;
};
TAILQ_HEAD(deadline_list, deadline);

struct deadlines {
	struct deadline_list slots[DEADLINES_SLOTS];
	struct deadline_list passed;	     /* the expired deadlines that deadlines_take has not returned yet */
	uint64_t used[DEADLINES_SLOTS / 64]; /* a bit for each slot of the timer wheel; the bit is set if the slot may contain a deadline */
	uint64_t tick;			     /* the time up to which slots have been emptied, in units of DEADLINES_SLOT_MS */
	uint64_t next;			     /* nothing is due before this tick; UINT64_MAX: no deadline is set */
};

void deadlines_init(struct deadlines *deadlines);
void deadlines_set(struct deadlines *deadlines, struct deadline *deadline, uint64_t ms); /* the deadline must not be set yet */
void deadlines_clear(struct deadlines *deadlines, struct deadline *deadline); /* does nothing if the deadline is not set */
/* Removes and returns a deadline that has passed, or returns NULL. */
struct deadline *deadlines_take(struct deadlines *deadlines, uint64_t now_ms);
/* Returns when deadlines_take must be called next, or UINT64_MAX if no deadline is set. The time may belong to a deadline that was
 * cleared since. */
uint64_t deadlines_due_ms(const struct deadlines *deadlines);

#endif
