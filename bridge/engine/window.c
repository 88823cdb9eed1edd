/* See window.h. */
#include "bridge/engine/window.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"

#include <errno.h>

#define RING_CAPACITY_MIN 256u

/* Rings ------------------------------------------------------------------------------------------------ */

static uint64_t ring_count(const struct window_ring *ring)
{
	return ring->tail - ring->head;
}

static struct window_write **ring_slot(const struct window_ring *ring, uint64_t position)
{
	raft_assert(position >= ring->head && position < ring->tail);
	return &ring->slots[position & (ring->capacity - 1)];
}

static int ring_reserve(struct window_ring *ring)
{
	if (ring_count(ring) < ring->capacity)
		return 0;
	uint64_t capacity = ring->capacity == 0 ? RING_CAPACITY_MIN : ring->capacity * 2;
	struct window_write **slots = memory_get(capacity * sizeof(struct window_write *));
	if (slots == NULL)
		return -ENOMEM;
	for (uint64_t position = ring->head; position < ring->tail; position++)
		slots[position & (capacity - 1)] = *ring_slot(ring, position);
	memory_free(ring->slots);
	ring->slots = slots;
	ring->capacity = capacity;
	return 0;
}

static void ring_push_tail(struct window_ring *ring, struct window_write *write)
{
	raft_assert(ring_count(ring) < ring->capacity);
	ring->tail++;
	*ring_slot(ring, ring->tail - 1) = write;
}

/* Life ------------------------------------------------------------------------------------------------- */

void window_init(struct window *window)
{
	*window = (struct window){0};
	window->numbered.head = window->numbered.tail = 1;
	TAILQ_INIT(&window->waiting);
	window->next = 1;
}

void window_fini(struct window *window)
{
	memory_free(window->numbered.slots);
	*window = (struct window){0};
}

bool window_has_room(const struct window *window)
{
	return window->n_waiting < WINDOW_WAITING_MAX && window->waiting_bytes < WINDOW_WAITING_BYTES_MAX;
}

bool window_is_empty(const struct window *window)
{
	return window->n_waiting == 0 && ring_count(&window->numbered) == 0;
}

void window_push(struct window *window, struct window_write *write, bool first)
{
	raft_assert(write->sequence == 0 && write->copies == 0);
	if (first)
		TAILQ_INSERT_HEAD(&window->waiting, write, entry);
	else
		TAILQ_INSERT_TAIL(&window->waiting, write, entry);
	window->n_waiting++;
	window->waiting_bytes += write->size;
}

void window_remove(struct window *window, struct window_write *write)
{
	raft_assert(write->sequence == 0 && window->n_waiting > 0 && window->waiting_bytes >= write->size);
	TAILQ_REMOVE(&window->waiting, write, entry);
	window->n_waiting--;
	window->waiting_bytes -= write->size;
}

/* Sending ---------------------------------------------------------------------------------------------- */

static bool number_front(struct window *window)
{
	struct window_ring *numbered = &window->numbered;
	struct window_write *write = TAILQ_FIRST(&window->waiting);
	if (write == NULL || ring_count(numbered) >= WINDOW_NUMBERED_MAX || numbered->tail >= WINDOW_SEQUENCE_END)
		return false;
	/* One of any size is always let through. */
	if (ring_count(numbered) > 0 && window->numbered_bytes + write->size > WINDOW_NUMBERED_BYTES_MAX)
		return false;
	if (ring_reserve(numbered) < 0)
		return false; /* no memory now: it waits */
	window_remove(window, write);
	ring_push_tail(numbered, write);
	window->numbered_bytes += write->size;
	write->sequence = numbered->tail - 1;
	return true;
}

struct window_write *window_take(struct window *window)
{
	struct window_write *write = NULL;
	raft_assert(window->next >= window->numbered.head && window->next <= window->numbered.tail);
	while (write == NULL) {
		if (window->next == window->numbered.tail && !number_front(window))
			return NULL;
		write = *ring_slot(&window->numbered, window->next);
		window->next++;
	}
	raft_assert(write->sequence == window->next - 1 && !write->in_flight);
	return write;
}

void window_sent(struct window *window, uint64_t first, uint64_t end)
{
	raft_assert(first <= end && end <= window->next);
	for (uint64_t sequence = first; sequence < end; sequence++) {
		struct window_write *write = window_find(window, sequence);
		if (write == NULL)
			continue;
		if (write->copies < UINT16_MAX)
			write->copies++;
		raft_assert(!write->in_flight);
		write->in_flight = true;
		window->n_in_flight++;
	}
}

void window_untake(struct window *window, uint64_t first)
{
	raft_assert(first >= window->numbered.head && first <= window->next);
	window->next = first;
}

bool window_is_used_up(const struct window *window)
{
	return window->numbered.tail >= WINDOW_SEQUENCE_END && ring_count(&window->numbered) == 0;
}

uint64_t window_acknowledged(const struct window *window)
{
	return window->numbered.head;
}

struct window_write *window_find(const struct window *window, uint64_t sequence)
{
	if (sequence < window->numbered.head || sequence >= window->numbered.tail)
		return NULL;
	return *ring_slot(&window->numbered, sequence);
}

/* Answers ---------------------------------------------------------------------------------------------- */

static bool land(struct window *window, struct window_write *write, uint64_t epoch)
{
	if (epoch != window->epoch || !write->in_flight)
		return false;
	raft_assert(window->n_in_flight > 0);
	window->n_in_flight--;
	write->in_flight = false;
	return true;
}

bool window_reject(struct window *window, struct window_write *write, uint64_t epoch, uint8_t cause)
{
	raft_assert(write->sequence != 0);
	if (write->copies > 0 && write->copies < UINT16_MAX)
		write->copies--;
	write->cause = cause;
	return land(window, write, epoch);
}

bool window_doubt(struct window *window, struct window_write *write, uint64_t epoch)
{
	raft_assert(write->sequence != 0);
	return land(window, write, epoch);
}

void window_done(struct window *window, struct window_write *write)
{
	struct window_ring *numbered = &window->numbered;
	raft_assert(*ring_slot(numbered, write->sequence) == write && window->numbered_bytes >= write->size);
	(void)land(window, write, window->epoch); /* counted out if it was in flight */
	*ring_slot(numbered, write->sequence) = NULL;
	window->numbered_bytes -= write->size;
	write->sequence = 0;
	while (numbered->head < numbered->tail && *ring_slot(numbered, numbered->head) == NULL)
		numbered->head++;
	if (window->next < numbered->head)
		window->next = numbered->head;
}

void window_restart(struct window *window)
{
	window->epoch++;
	window->next = window->numbered.head;
	for (uint64_t sequence = window->numbered.head; sequence < window->numbered.tail && window->n_in_flight > 0;
	     sequence++) {
		struct window_write *write = *ring_slot(&window->numbered, sequence);
		if (write == NULL || !write->in_flight)
			continue;
		write->in_flight = false;
		window->n_in_flight--;
	}
	raft_assert(window->n_in_flight == 0);
}

void window_shrink(struct window *window, struct window_write *write, uint32_t size)
{
	raft_assert(write->sequence != 0 && window->numbered_bytes >= write->size);
	window->numbered_bytes -= write->size;
	window->numbered_bytes += size;
	write->size = size;
}

void window_void(struct window *window, struct window_write *write, uint32_t size)
{
	write->voided = true;
	window_shrink(window, write, size);
}

/* Deadlines -------------------------------------------------------------------------------------------- */

/* The newest writes give their numbers back and wait again, as far as no copy of them can be in a log. Voided writes keep their place until
 * they are answered, because they are few. */
static void give_numbers_back(struct window *window)
{
	struct window_ring *numbered = &window->numbered;
	while (numbered->tail > numbered->head) {
		struct window_write *write = *ring_slot(numbered, numbered->tail - 1);
		if (write == NULL || write->copies > 0 || write->voided || write->abandoned)
			break;
		raft_assert(!write->in_flight);
		numbered->tail--;
		window->numbered_bytes -= write->size;
		write->sequence = 0;
		window_push(window, write, true);
	}
	if (window->next > numbered->tail)
		window->next = numbered->tail;
}

struct window_write *window_give_back(struct window *window)
{
	give_numbers_back(window);
	struct window_write *write = window_find(window, window->numbered.tail - 1);
	if (write == NULL || !write->voided || write->copies > 0)
		return NULL;
	window->numbered.tail--;
	window->numbered_bytes -= write->size;
	if (window->next > window->numbered.tail)
		window->next = window->numbered.tail;
	return write;
}

enum window_verdict window_expire(struct window *window, struct window_write *write)
{
	raft_assert(!write->abandoned && !write->voided);
	if (write->copies > 0) {
		write->abandoned = true;
		return WINDOW_UNKNOWN;
	}
	if (write->sequence != 0)
		give_numbers_back(window);
	if (write->sequence != 0) {
		write->voided = true;
		return WINDOW_VOIDED;
	}
	window_remove(window, write);
	return WINDOW_FAILED;
}

/* A new session ---------------------------------------------------------------------------------------- */

void window_settle(struct window *window)
{
	bool unapplied = false;
	for (uint64_t sequence = window->numbered.head; sequence < window->numbered.tail; sequence++) {
		struct window_write *write = *ring_slot(&window->numbered, sequence);
		if (write == NULL)
			continue;
		unapplied |= write->copies == 0;
		if (!unapplied)
			continue;
		(void)land(window, write, window->epoch);
		write->copies = 0;
	}
}

struct window_write *window_forget(struct window *window)
{
	struct window_ring *numbered = &window->numbered;
	while (numbered->tail > numbered->head) {
		struct window_write *write = *ring_slot(numbered, numbered->tail - 1);
		if (write == NULL) {
			numbered->tail--;
			continue;
		}
		(void)land(window, write, window->epoch);
		if (write->copies == 0 && !write->voided && !write->abandoned) {
			give_numbers_back(window);
			continue;
		}
		numbered->tail--;
		window->numbered_bytes -= write->size;
		write->sequence = 0;
		return write;
	}
	numbered->head = numbered->tail = 1;
	window->next = 1;
	window->epoch++;
	raft_assert(window->n_in_flight == 0 && window->numbered_bytes == 0);
	return NULL;
}
