#include "kv/client/engine/window.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

void window_init(struct window *window)
{
	window->head = window->tail = window->next = 1;
	TAILQ_INIT(&window->waiting);
}

struct window_write *window_find(const struct window *window, uint64_t sequence)
{
	return sequence >= window->head && sequence < window->tail ? window->numbered[sequence % WRITES_SENT_MAX] : NULL;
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
	raft_assert(write->sequence == 0);
	TAILQ_REMOVE(&window->waiting, write, entry);
	window->n_waiting--;
	window->waiting_bytes -= write->size;
}

struct window_write *window_next(struct window *window)
{
	struct window_write *write;
	for (; window->next < window->tail; window->next++)
		if ((write = window_find(window, window->next)) != NULL)
			return write;
	write = TAILQ_FIRST(&window->waiting);
	if (write == NULL || window->tail - window->head >= WRITES_SENT_MAX || window->tail >= SEQUENCE_END)
		return NULL;
	if (window->tail > window->head && window->numbered_bytes + write->size > WRITES_SENT_BYTES_MAX)
		return NULL; /* an empty window takes a write of any size */
	window_remove(window, write);
	write->sequence = window->tail++;
	window->numbered[write->sequence % WRITES_SENT_MAX] = write;
	window->numbered_bytes += write->size;
	return write;
}

void window_sent(struct window *window, struct window_write *write)
{
	raft_assert(write->sequence == window->next && !write->in_flight);
	if (write->copies < UINT16_MAX)
		write->copies++;
	write->in_flight = true;
	window->n_in_flight++;
	window->next++;
}

bool window_doubt(struct window *window, struct window_write *write, uint64_t epoch)
{
	if (epoch != window->epoch || !write->in_flight)
		return false;
	window->n_in_flight--;
	write->in_flight = false;
	return true;
}

bool window_reject(struct window *window, struct window_write *write, uint64_t epoch)
{
	if (write->copies > 0 && write->copies < UINT16_MAX)
		write->copies--;
	return window_doubt(window, write, epoch);
}

void window_unsend(struct window *window, uint64_t first)
{
	struct window_write *write;
	while (window->next > first)
		if ((write = window_find(window, --window->next)) != NULL)
			(void)window_reject(window, write, window->epoch);
}

void window_restart(struct window *window)
{
	struct window_write *write;
	for (uint64_t sequence = window->head; sequence < window->tail && window->n_in_flight > 0; sequence++)
		if ((write = window_find(window, sequence)) != NULL)
			(void)window_doubt(window, write, window->epoch);
	window->epoch++;
	window->next = window->head;
}

static void unnumber(struct window *window, struct window_write *write)
{
	raft_assert(window_find(window, write->sequence) == write);
	(void)window_doubt(window, write, window->epoch);
	window->numbered[write->sequence % WRITES_SENT_MAX] = NULL;
	window->numbered_bytes -= write->size;
	write->sequence = 0;
}

void window_done(struct window *window, struct window_write *write)
{
	unnumber(window, write);
	while (window->head < window->tail && window->numbered[window->head % WRITES_SENT_MAX] == NULL)
		window->head++;
	window->next = max_u64(window->next, window->head);
}

struct window_write *window_pop(struct window *window)
{
	struct window_write *write = window_find(window, window->tail - 1);
	if (write != NULL)
		unnumber(window, write);
	window->next = min_u64(window->next, --window->tail);
	if (write == NULL || write->copies > 0 || write->voided || write->abandoned)
		return write;
	window_push(window, write, true);
	return NULL;
}

const struct window_write *window_reusable(const struct window *window)
{
	const struct window_write *write = window_find(window, window->tail - 1);
	return write != NULL && write->copies == 0 ? write : NULL;
}

enum window_verdict window_expire(struct window *window, struct window_write *write)
{
	const struct window_write *spare;
	raft_assert(!write->abandoned && !write->voided);
	if (write->copies > 0) {
		write->abandoned = true;
		return WINDOW_UNKNOWN;
	}
	while (write->sequence != 0 && (spare = window_reusable(window)) != NULL && !spare->voided && !spare->abandoned)
		(void)window_pop(window);
	if (write->sequence != 0) {
		write->voided = true;
		return WINDOW_VOIDED;
	}
	window_remove(window, write);
	return WINDOW_FAILED;
}

void window_settle(struct window *window)
{
	bool unapplied = false;
	for (uint64_t sequence = window->head; sequence < window->tail; sequence++) {
		struct window_write *write = window_find(window, sequence);
		unapplied |= write != NULL && write->copies == 0;
		if (write == NULL || !unapplied)
			continue;
		(void)window_doubt(window, write, window->epoch);
		write->copies = 0;
	}
}

struct window_write *window_forget(struct window *window)
{
	struct window_write *write;
	while (window->tail > window->head)
		if ((write = window_pop(window)) != NULL)
			return write;
	window->head = window->tail = window->next = 1;
	window->epoch++;
	raft_assert(window->n_in_flight == 0 && window->numbered_bytes == 0);
	return NULL;
}
