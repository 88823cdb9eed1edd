/*
 * The memory that clients cause in a member: one sum with one limit, and an allocator in front of it. It holds requests that wait, and replies
 * until libzmq has written them. `make check-layering` refuses any other allocation in the files that serve clients.
 *
 * No client can take all of it. Its part may be as large as what is left for the others, and a small amount in any case. Requests stop at a
 * quarter of that, so that there is room for their replies.
 *
 * What this must not know: what is kept, and who the clients are.
 */
#ifndef RAFT_KV_DAEMON_ACCOUNT_H
#define RAFT_KV_DAEMON_ACCOUNT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#define ACCOUNT_SHARED_MAX ((uint64_t)160 * 1024 * 1024)
#define ACCOUNT_ASSURED                                                                                                \
	((uint64_t)32 *                                                                                                \
	 1024) /* for each client's replies, and half of it for its requests, even when the rest is used up */
#define ACCOUNT_BLOCK_OVERHEAD 1024U /* for a block's place in a queue, and for the turns that pass over it */

/* The value says how many times a client's part must fit into what is left. */
enum account_use { ACCOUNT_REPLY = 1, ACCOUNT_REQUEST = 4 };

/* Zero-initialise. */
struct account {
	uint64_t used;
};

/* part: the client's part of the sum. */
static inline bool account_has_room(const struct account *account, uint64_t part, enum account_use use, uint64_t bytes)
{
	return part + bytes <= (use == ACCOUNT_REPLY ? ACCOUNT_ASSURED : ACCOUNT_ASSURED / 2) ||
	       account->used + bytes + ((part + bytes) * use) <= ACCOUNT_SHARED_MAX;
}

/* These two count memory that lies elsewhere, such as a place in a queue. */
static inline bool account_take(struct account *account, uint64_t *part, enum account_use use, uint64_t bytes)
{
	if (!account_has_room(account, *part, use, bytes))
		return false;
	account->used += bytes;
	*part += bytes;
	return true;
}

static inline void account_give(struct account *account, uint64_t *part, uint64_t bytes)
{
	account->used -= bytes;
	*part -= bytes;
}

union account_header {
	uint64_t counted;
	max_align_t alignment;
};

/* NULL: the client has too much, or there is no memory. */
static inline void *account_alloc(struct account *account, uint64_t *part, enum account_use use, size_t size)
{
	uint64_t counted = (uint64_t)size + ACCOUNT_BLOCK_OVERHEAD;
	if (!account_take(account, part, use, counted))
		return NULL;
	union account_header *header = malloc(sizeof *header + size);
	if (header == NULL) {
		account_give(account, part, counted);
		return NULL;
	}
	header->counted = counted;
	return header + 1;
}

static inline void account_free(struct account *account, uint64_t *part, void *block)
{
	union account_header *header = (union account_header *)block - 1;
	account_give(account, part, header->counted);
	free(header);
}

#endif
