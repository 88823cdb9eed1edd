#include "bridge/engine/deadlines.h"

#include "daemon/base/assert.h"

#include <stddef.h>

_Static_assert((DEADLINES_SLOTS & (DEADLINES_SLOTS - 1)) == 0 && DEADLINES_SLOTS % 64 == 0, "slots are found by bits");

void deadlines_init(struct deadlines *deadlines)
{
	*deadlines = (struct deadlines){0};
	TAILQ_INIT(&deadlines->passed);
	deadlines->next = UINT64_MAX;
	for (unsigned slot = 0; slot < DEADLINES_SLOTS; slot++)
		TAILQ_INIT(&deadlines->slots[slot]);
}

static struct deadline_list *list_of(struct deadlines *deadlines, const struct deadline *deadline)
{
	return deadline->slot == DEADLINES_SLOTS ? &deadlines->passed : &deadlines->slots[deadline->slot];
}

static void insert(struct deadlines *deadlines, struct deadline *deadline)
{
	uint64_t tick = deadline->ms / DEADLINES_SLOT_MS + (deadline->ms % DEADLINES_SLOT_MS != 0);
	if (tick <= deadlines->tick) {
		deadline->slot = DEADLINES_SLOTS;
	} else {
		/* A deadline that is more than one revolution away shares its slot with earlier deadlines, and is rechecked in each
		 * revolution. */
		deadline->slot = tick % DEADLINES_SLOTS;
		deadlines->used[deadline->slot / 64] |= UINT64_C(1) << deadline->slot % 64;
		if (tick < deadlines->next)
			deadlines->next = tick;
	}
	TAILQ_INSERT_TAIL(list_of(deadlines, deadline), deadline, entry);
}

void deadlines_set(struct deadlines *deadlines, struct deadline *deadline, uint64_t ms)
{
	raft_assert(!deadline->set);
	deadline->set = true;
	deadline->ms = ms;
	insert(deadlines, deadline);
}

void deadlines_clear(struct deadlines *deadlines, struct deadline *deadline)
{
	if (!deadline->set)
		return;
	struct deadline_list *list = list_of(deadlines, deadline);
	TAILQ_REMOVE(list, deadline, entry);
	deadline->set = false;
	if (deadline->slot != DEADLINES_SLOTS && TAILQ_EMPTY(list))
		deadlines->used[deadline->slot / 64] &= ~(UINT64_C(1) << deadline->slot % 64);
}

/* Returns the distance from `tick` to the next slot that is in use, or 0 if all slots are empty. */
static unsigned next_used(const struct deadlines *deadlines)
{
	for (unsigned distance = 1; distance <= DEADLINES_SLOTS;) {
		unsigned slot = (deadlines->tick + distance) % DEADLINES_SLOTS;
		uint64_t bits = deadlines->used[slot / 64] >> slot % 64;
		if (bits != 0) {
			distance += (unsigned)__builtin_ctzll(bits);
			return distance <= DEADLINES_SLOTS ? distance : 0;
		}
		distance += 64 - slot % 64;
	}
	return 0;
}

static void empty_slot(struct deadlines *deadlines, unsigned slot)
{
	struct deadline_list list = TAILQ_HEAD_INITIALIZER(list);
	struct deadline *deadline;
	TAILQ_CONCAT(&list, &deadlines->slots[slot], entry);
	deadlines->used[slot / 64] &= ~(UINT64_C(1) << slot % 64);
	while ((deadline = TAILQ_FIRST(&list)) != NULL) {
		TAILQ_REMOVE(&list, deadline, entry);
		insert(deadlines, deadline);
	}
}

struct deadline *deadlines_take(struct deadlines *deadlines, uint64_t now_ms)
{
	uint64_t now = now_ms / DEADLINES_SLOT_MS;
	unsigned distance;
	if (now < deadlines->next && TAILQ_EMPTY(&deadlines->passed)) { /* usually nothing is due */
		deadlines->tick = now > deadlines->tick ? now : deadlines->tick;
		return NULL;
	}
	if (now > deadlines->tick + DEADLINES_SLOTS)
		deadlines->tick = now - DEADLINES_SLOTS; /* after a long pause, scanning each slot once finds all passed deadlines */
	while (TAILQ_EMPTY(&deadlines->passed) && deadlines->tick < now && (distance = next_used(deadlines)) != 0 &&
	       deadlines->tick + distance <= now) {
		deadlines->tick += distance;
		empty_slot(deadlines, deadlines->tick % DEADLINES_SLOTS);
	}
	struct deadline *deadline = TAILQ_FIRST(&deadlines->passed);
	if (deadline != NULL) {
		deadlines_clear(deadlines, deadline);
		return deadline;
	}
	deadlines->tick = now > deadlines->tick ? now : deadlines->tick;
	distance = next_used(deadlines);
	deadlines->next = distance == 0 ? UINT64_MAX : deadlines->tick + distance;
	return NULL;
}

uint64_t deadlines_due_ms(const struct deadlines *deadlines)
{
	if (!TAILQ_EMPTY(&deadlines->passed))
		return 0;
	return deadlines->next == UINT64_MAX ? UINT64_MAX : deadlines->next * DEADLINES_SLOT_MS;
}
