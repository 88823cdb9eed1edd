/*
 * Stores the opaque bytes that a configuration carries for the core's caller, which keeps its list of credentials there.
 *
 * The core replicates these bytes with the membership and never interprets them. Applying an event must not fail, so the memory for a copy
 * is reserved while the event is prepared. Consecutive configurations with equal bytes share one copy, which lets a leader promote a member
 * in any step without allocating.
 */
#include "daemon/raft/internal.h"

#include <errno.h>
#include <string.h>

/* Ensures that one later raft_opaque_copy of this size succeeds. Returns 0 or -ENOMEM. */
int raft_opaque_reserve(struct raft_opaque_pool *pool, size_t size)
{
	if (size == 0)
		return 0;
	struct raft_opaque *opaque = malloc(sizeof(*opaque) + size);

	if (!opaque)
		return -ENOMEM;
	*opaque = (struct raft_opaque){.next_reserved = pool->reserved, .size = size};
	pool->reserved = opaque;
	pool->size_max = max_u64(pool->size_max, size);
	return 0;
}

void raft_opaque_drop_reserved(struct raft_opaque_pool *pool)
{
	while (pool->reserved) {
		struct raft_opaque *opaque = pool->reserved;

		pool->reserved = opaque->next_reserved;
		free(opaque);
	}
}

/* Returns a reference to `previous` if that holds the same bytes, and otherwise to a reserved copy. Returns NULL if size is 0. */
struct raft_opaque *raft_opaque_copy(struct raft_opaque_pool *pool, struct raft_opaque *previous, const uint8_t *bytes, size_t size)
{
	struct raft_opaque *opaque = previous;
	struct raft_opaque **link = &pool->reserved;

	if (size == 0)
		return NULL;
	if (!opaque || opaque->size != size || memcmp(opaque->bytes, bytes, size) != 0) {
		while (*link && (*link)->size != size)
			link = &(*link)->next_reserved;
		opaque = *link;
		raft_assert(opaque);
		*link = opaque->next_reserved;
		memcpy(opaque->bytes, bytes, size);
	}
	opaque->n_references++;
	return opaque;
}

void raft_opaque_release(struct raft_opaque *opaque)
{
	if (opaque && --opaque->n_references == 0)
		free(opaque);
}
