/* A timer wheel for the deadlines of any number of requests. Setting or clearing a deadline takes constant time. Both structures begin
 * zeroed. */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_DEADLINES_H
#define RAFT_KV_KV_CLIENT_ENGINE_DEADLINES_H

#include "common/base/minmax.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/queue.h>

#define DEADLINES_SLOT_MS 8U /* a deadline is noticed at most this late */
#define DEADLINES_SLOTS 1024U

struct deadline {
	LIST_ENTRY(deadline) entry;
	uint64_t ms;
};

struct deadlines {
	/* A deadline that is more than one revolution away shares its slot with earlier deadlines, and is checked in each revolution. */
	LIST_HEAD(, deadline) slots[DEADLINES_SLOTS];
	LIST_HEAD(, deadline) passed; /* the expired deadlines that deadlines_pop has not returned yet, the oldest first */
	uint64_t next_ms;	      /* no deadline in `slots` is due before this time, which is a multiple of DEADLINES_SLOT_MS */
};

static inline bool deadline_is_set(const struct deadline *deadline)
{
	return deadline->entry.le_prev != NULL;
}

static inline void deadline_clear(struct deadline *deadline)
{
	if (deadline_is_set(deadline))
		LIST_REMOVE(deadline, entry);
	deadline->entry.le_prev = NULL;
}

static inline void deadlines_set(struct deadlines *deadlines, struct deadline *deadline, uint64_t ms)
{
	uint64_t tick = (ms + DEADLINES_SLOT_MS - 1) / DEADLINES_SLOT_MS;
	deadline_clear(deadline);
	deadline->ms = ms;
	LIST_INSERT_HEAD(&deadlines->slots[tick % DEADLINES_SLOTS], deadline, entry);
	deadlines->next_ms = min_u64(deadlines->next_ms, tick * DEADLINES_SLOT_MS);
}

/* Clears and returns a deadline that has passed. Call it until it returns NULL, and again at deadlines->next_ms. */
static inline struct deadline *deadlines_pop(struct deadlines *deadlines, uint64_t now_ms)
{
	struct deadline *deadline, *later;
	while (LIST_EMPTY(&deadlines->passed) && deadlines->next_ms <= now_ms) {
		/* After a long pause, one revolution finds all passed deadlines. */
		uint64_t now = now_ms / DEADLINES_SLOT_MS, distance = 1;
		uint64_t tick = now - min_u64(now - (deadlines->next_ms / DEADLINES_SLOT_MS), DEADLINES_SLOTS - 1);
		for (deadline = LIST_FIRST(&deadlines->slots[tick % DEADLINES_SLOTS]); deadline != NULL; deadline = later) {
			later = LIST_NEXT(deadline, entry);
			if (deadline->ms > now_ms)
				continue;
			LIST_REMOVE(deadline, entry);
			LIST_INSERT_HEAD(&deadlines->passed, deadline, entry);
		}
		while (distance <= DEADLINES_SLOTS && LIST_EMPTY(&deadlines->slots[(tick + distance) % DEADLINES_SLOTS]))
			distance++;
		deadlines->next_ms = distance > DEADLINES_SLOTS ? UINT64_MAX : (tick + distance) * DEADLINES_SLOT_MS;
	}
	deadline = LIST_FIRST(&deadlines->passed);
	if (deadline != NULL)
		deadline_clear(deadline);
	return deadline;
}

#endif
