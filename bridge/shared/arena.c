#include "bridge/shared/arena.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/allocator.h"

struct arena_block {
	struct arena_block *next;
	max_align_t bytes[];
};

void *arena_get(struct arena *arena, size_t size)
{
	struct arena_block *block = memory_zero(1, sizeof *block + size);
	raft_assert(block != NULL);
	block->next = arena->blocks;
	arena->blocks = block;
	return block->bytes;
}

struct bytes arena_join(struct arena *arena, const char *prefix, struct bytes word)
{
	size_t size = strlen(prefix);
	uint8_t *copy = arena_get(arena, size + word.size + 1);
	put_bytes(copy, (const uint8_t *)prefix, size);
	put_bytes(copy + size, word.data, word.size);
	return (struct bytes){copy, size + word.size};
}

struct bytes arena_copy(struct arena *arena, struct bytes word)
{
	return arena_join(arena, "", word);
}

void arena_release(struct arena *arena)
{
	while (arena->blocks != NULL) {
		struct arena_block *block = arena->blocks;
		arena->blocks = block->next;
		memory_free(block);
	}
}
