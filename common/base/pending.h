/* A first-in first-out ring of elements of one size, which grows by doubling. To make one, zero it and set element_size. */
#ifndef RAFT_KV_DAEMON_BASE_PENDING_H
#define RAFT_KV_DAEMON_BASE_PENDING_H

#include "common/base/assert.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct pending_queue {
	size_t element_size;
	size_t capacity; /* elements; a power of two */
	size_t head;
	size_t count;
	uint8_t *elements;
};

static inline void *pending_at(const struct pending_queue *queue, size_t k)
{
	raft_assert(k < queue->count);
	return queue->elements + ((queue->head + k) & (queue->capacity - 1)) * queue->element_size;
}

/* Returns NULL if the queue is empty. */
static inline void *pending_front(const struct pending_queue *queue)
{
	return queue->count == 0 ? NULL : pending_at(queue, 0);
}

static inline int pending_grow(struct pending_queue *queue)
{
	size_t capacity = queue->capacity == 0 ? 64 : queue->capacity * 2;
	if (capacity > SIZE_MAX / 2 / queue->element_size)
		return -ENOMEM;
	uint8_t *elements = malloc(capacity * queue->element_size);
	if (elements == NULL)
		return -ENOMEM;
	for (size_t k = 0; k < queue->count; k++)
		memcpy(elements + k * queue->element_size, pending_at(queue, k), queue->element_size);
	free(queue->elements);
	queue->elements = elements;
	queue->capacity = capacity;
	queue->head = 0;
	return 0;
}

/* Returns 0 or -ENOMEM. */
static inline __attribute__((warn_unused_result)) int pending_push(struct pending_queue *queue, const void *element)
{
	raft_assert(queue->element_size > 0);
	if (queue->count == queue->capacity) {
		int r = pending_grow(queue);
		if (r < 0)
			return r;
	}
	queue->count++;
	memcpy(pending_at(queue, queue->count - 1), element, queue->element_size);
	return 0;
}

static inline void pending_pop(struct pending_queue *queue)
{
	raft_assert(queue->count > 0);
	queue->head = (queue->head + 1) & (queue->capacity - 1);
	queue->count--;
}

static inline void pending_free(struct pending_queue *queue)
{
	free(queue->elements);
	queue->elements = NULL;
	queue->capacity = queue->count = queue->head = 0;
}

#endif
