/* An arena owns allocations that are freed together. Its memory counts in memory_used(), and a failed allocation ends the process. */
#ifndef RAFT_KV_BRIDGE_SHARED_ARENA_H
#define RAFT_KV_BRIDGE_SHARED_ARENA_H

#include "bridge/link/words.h"

struct arena {
	struct arena_block *blocks;
};

void *arena_get(struct arena *arena, size_t size); /* The memory is zeroed. */
/* The copy is followed by a zero byte, which its size does not count. */
struct bytes arena_copy(struct arena *arena, struct bytes word);
struct bytes arena_join(struct arena *arena, const char *prefix, struct bytes word);
void arena_release(struct arena *arena);

#endif
