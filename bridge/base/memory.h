/*
 * The one account of all memory that clients can cause in this process. The engine, the codecs and front/ allocate here, directly or through
 * the pool. `make check-layering` forbids them malloc and free, so a new buffer is in the sum without anybody thinking of it.
 */
#ifndef RAFT_KV_BRIDGE_MEMORY_H
#define RAFT_KV_BRIDGE_MEMORY_H

#include <stddef.h>

/* As malloc, calloc, reallocarray and free. */
void *memory_get(size_t size);
void *memory_zero(size_t n, size_t size);
void *memory_resize(void *memory, size_t n, size_t size);
void memory_free(void *memory);

size_t memory_used(void); /* bytes, as the allocator has rounded them */

#endif
