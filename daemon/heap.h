/*
 * Memory for a large store, in huge pages and in large steps.
 */
#ifndef RAFT_KV_HEAP_H
#define RAFT_KV_HEAP_H

#include <stdint.h>

/* Once, before there are threads: memory that frames leave behind is kept for the next ones. */
void heap_begin(void);

/* Call it often while the store grows: it only acts when the heap has grown, and is cheap otherwise. Main thread only. */
void heap_tend(void);
/* Bytes of the heap with its free blocks, as of the last heap_tend. */
uint64_t heap_size(void);

#endif
