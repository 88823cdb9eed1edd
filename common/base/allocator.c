/* Counts the memory that a process allocates for its clients, and keeps the free lists of a pool. */
#include "common/base/allocator.h"

#include "common/base/assert.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

static size_t used;

static void *count(void *memory)
{
	used += malloc_usable_size(memory);
	return memory;
}

void *memory_get(size_t size)
{
	return count(malloc(size));
}

void *memory_zero(size_t n, size_t size)
{
	return count(calloc(n, size));
}

void *memory_resize(void *memory, size_t n, size_t size)
{
	size_t before = malloc_usable_size(memory);
	void *moved = reallocarray(memory, n, size);
	used -= moved != NULL ? before : 0;
	return count(moved);
}

void memory_free(void *memory)
{
	used -= malloc_usable_size(memory);
	free(memory);
}

size_t memory_used(void)
{
	return used;
}

/* The pool -------------------------------------------------------------------------------------------- */

#define POOL_CLASS_BYTES_MAX (2u * 1024u * 1024u) /* the most bytes that one free list keeps; further items are freed */

/* Under AddressSanitizer the pool keeps nothing, so that a use after free is seen. */
#if defined(__SANITIZE_ADDRESS__)
#define KEEP_NOTHING 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define KEEP_NOTHING 1
#endif
#endif
#ifndef KEEP_NOTHING
#define KEEP_NOTHING 0
#endif

struct pool_item {
	struct pool_item *next;
};

/* Returns the smallest size class whose items have at least `size` bytes. A result of POOL_CLASSES or more means that no class is large
 * enough. */
static unsigned class_of(size_t size)
{
	return 64 - (unsigned)__builtin_clzll((size - 1) | (POOL_SIZE_MIN - 1)) - __builtin_ctz(POOL_SIZE_MIN);
}

void *pool_get(struct pool *pool, size_t size, size_t *ret_capacity)
{
	unsigned k = class_of(size);
	size_t capacity = *ret_capacity = k < POOL_CLASSES ? (size_t)POOL_SIZE_MIN << k : size;
	struct pool_item *item = k < POOL_CLASSES ? pool->classes[k].items : NULL;
	if (item != NULL) {
		pool->classes[k].items = item->next;
		pool->classes[k].bytes -= capacity;
		__builtin_prefetch(item->next, 1);
	} else if ((item = memory_get(capacity)) == NULL) {
		return NULL;
	}
	pool->used_bytes += capacity;
	return item;
}

void pool_put(struct pool *pool, void *memory, size_t capacity)
{
	struct pool_item *item = memory;
	unsigned k = class_of(capacity);
	pool->used_bytes -= capacity;
	if (KEEP_NOTHING || k >= POOL_CLASSES || pool->classes[k].bytes + capacity > POOL_CLASS_BYTES_MAX) {
		memory_free(memory);
		return;
	}
	item->next = pool->classes[k].items;
	pool->classes[k].items = item;
	pool->classes[k].bytes += capacity;
}

void pool_fini(struct pool *pool)
{
	for (unsigned k = 0; k < POOL_CLASSES; k++) {
		while (pool->classes[k].items != NULL) {
			struct pool_item *item = pool->classes[k].items;
			pool->classes[k].items = item->next;
			memory_free(item);
		}
	}
	*pool = (struct pool){0};
}

/* Buffers --------------------------------------------------------------------------------------------- */

#define BUFFER_SIZE_MIN 2048u
#define BUFFER_SIZE_MAX (1024u * 1024u * 1024u)

void buffer_release(struct pool *pool, struct buffer *buffer)
{
	if (buffer->bytes != NULL)
		pool_put(pool, buffer->bytes, buffer->capacity);
	*buffer = (struct buffer){0};
}

bool buffer_reserve(struct pool *pool, struct buffer *buffer, size_t size)
{
	raft_assert((uint64_t)buffer->at + buffer->len <= buffer->capacity && size < BUFFER_SIZE_MAX);
	if (buffer->capacity - buffer->at - buffer->len >= size)
		return true;
	if (buffer->at >= buffer->len && buffer->capacity - buffer->len >= size) {
		memcpy(buffer->bytes, buffer->bytes + buffer->at, buffer->len);
		buffer->at = 0;
		return true;
	}
	size_t wanted = (size_t)buffer->len + size;
	if (wanted < 2 * (size_t)buffer->len)
		wanted = 2 * (size_t)buffer->len;
	size_t capacity;
	if (wanted > BUFFER_SIZE_MAX)
		return false;
	uint8_t *bytes = pool_get(pool, wanted > BUFFER_SIZE_MIN ? wanted : BUFFER_SIZE_MIN, &capacity);
	if (bytes == NULL)
		return false;
	if (buffer->len > 0)
		memcpy(bytes, buffer->bytes + buffer->at, buffer->len);
	if (buffer->bytes != NULL)
		pool_put(pool, buffer->bytes, buffer->capacity);
	*buffer = (struct buffer){.bytes = bytes, .len = buffer->len, .capacity = (uint32_t)capacity};
	return true;
}

void output_add(struct output *output, const void *bytes, size_t size)
{
	uint8_t *to = size > 0 ? output_reserve(output, size) : NULL;
	if (to == NULL)
		return;
	memcpy(to, bytes, size);
	output_use(output, size);
}
