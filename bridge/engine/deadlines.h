/*
 * Deadlines of any number of requests, in any order: a timer wheel. Adding and removing one takes constant time, however
 * many there are and whatever their deadlines.
 *
 * Pure: no I/O, no clock; the time is handed in. bridge/engine/session.c drives it.
 */
#ifndef RAFT_KV_BRIDGE_DEADLINES_H
#define RAFT_KV_BRIDGE_DEADLINES_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#define DEADLINES_SLOT_MS 8u /* a deadline is noticed at most this late */
#define DEADLINES_SLOTS 1024u

/* Embedded in the caller's object, which must be zero-initialised. Belongs to the wheel but for ms, which may be read. */
struct deadline {
	TAILQ_ENTRY(deadline) entry;
	uint64_t ms;
	uint16_t slot; /* DEADLINES_SLOTS: in `passed` */
	bool set;
};
TAILQ_HEAD(deadline_list, deadline);

struct deadlines {
	struct deadline_list slots[DEADLINES_SLOTS];
	struct deadline_list passed;	     /* to be handed out by deadlines_take */
	uint64_t used[DEADLINES_SLOTS / 64]; /* a bit for each slot that may hold something */
	uint64_t tick;			     /* time in units of DEADLINES_SLOT_MS; slots up to it have been emptied */
	uint64_t next;			     /* nothing is due before this tick; UINT64_MAX: nothing ever */
};

void deadlines_init(struct deadlines *deadlines);
void deadlines_set(struct deadlines *deadlines, struct deadline *deadline, uint64_t ms); /* it is not set yet */
void deadlines_clear(struct deadlines *deadlines, struct deadline *deadline); /* does nothing if it is not set */
/* The next deadline that has passed, which is not set any more; NULL: none. */
struct deadline *deadlines_take(struct deadlines *deadlines, uint64_t now_ms);
/* When deadlines_take must be called next, at the latest; UINT64_MAX: nothing is set. It may be the time of one that was
 * cleared since, until deadlines_take is called then. */
uint64_t deadlines_due_ms(const struct deadlines *deadlines);

#endif
