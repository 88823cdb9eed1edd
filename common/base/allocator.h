/*
 * An allocator that counts all memory used on behalf of clients, with a pool and buffers built on it. The engine, the codecs and the
 * bridge's connections allocate here. `make check-layering` forbids them to call malloc and free, so every new buffer is counted.
 */
#ifndef RAFT_KV_COMMON_BASE_ALLOCATOR_H
#define RAFT_KV_COMMON_BASE_ALLOCATOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* memory_get, memory_zero, memory_resize and memory_free work like malloc, calloc, reallocarray and free. */
void *memory_get(size_t size);
void *memory_zero(size_t n, size_t size);
void *memory_resize(void *memory, size_t n, size_t size);
void memory_free(void *memory);

size_t memory_used(void); /* the bytes in use, including the allocator's rounding */

/* The pool keeps bounded free lists for short-lived objects, because a busy bridge needs a hundred thousand of them a second. */

#define POOL_SIZE_MIN 128u
#define POOL_CLASSES 8u /* the number of size classes, which double from 128 bytes to 16 KiB */

struct pool {
	struct pool_class {
		struct pool_item *items;
		size_t bytes;
	} classes[POOL_CLASSES];
	size_t used_bytes; /* allocated by pool_get, and not yet returned */
};

/* Returns at least `size` uninitialised bytes, or NULL. `size` must not be 0. *ret_capacity is the real size, which pool_put needs. */
void *pool_get(struct pool *pool, size_t size, size_t *ret_capacity);
void pool_put(struct pool *pool, void *memory, size_t capacity);
void pool_fini(struct pool *pool);

/* A buffer is a queue of bytes in memory of the pool. */
struct buffer {
	uint8_t *bytes; /* This is NULL if the buffer has no memory. */
	uint32_t at;	/* the offset of the first unconsumed byte */
	uint32_t len;	/* the number of unconsumed bytes */
	uint32_t capacity;
};

void buffer_release(struct pool *pool, struct buffer *buffer);
/* Reserves space for `size` more bytes after the content. Returns false if out of memory. */
bool buffer_reserve(struct pool *pool, struct buffer *buffer, size_t size);

/* An output appends to a buffer and remembers a failed allocation, so that writers need not check each append. */
struct output {
	struct pool *pool;
	struct buffer *buffer;
	bool failed;   /* an allocation has failed, so the buffer's content is incomplete */
	uint32_t work; /* the CPU cost of formatting, in addition to the cost of the bytes; same unit as codec_input.work */
};

/* Returns space for `size` more bytes, or NULL. The caller then passes the number of bytes that it has filled to output_use. */
static inline uint8_t *output_reserve(struct output *output, size_t size)
{
	struct buffer *buffer = output->buffer;
	if (output->failed || (buffer->capacity - buffer->at - buffer->len < size && !buffer_reserve(output->pool, buffer, size))) {
		output->failed = true;
		return NULL;
	}
	return buffer->bytes + buffer->at + buffer->len;
}

static inline void output_use(struct output *output, size_t size)
{
	output->buffer->len += (uint32_t)size;
}

void output_add(struct output *output, const void *bytes, size_t size);

#endif
