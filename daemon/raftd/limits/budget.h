/*
 * The memory budget for clients. It counts and limits the memory that clients make a member allocate, which covers pending requests, and
 * replies until libzmq has written them. tests/checks/check-symbols rejects any other allocation in the files that serve clients.
 *
 * No client can take all the memory. A client's replies may use at most as much shared memory as stays free afterwards. For its requests,
 * the limit is a quarter of that. The last sixth of the budget is not shared, but reserved for clients that use little.
 *
 * This module must not depend on what the memory holds, or on who the clients are.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_BUDGET_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#define BUDGET_MAX ((uint64_t)192 * 1024 * 1024) /* the limit of a member that has enough memory */
/* A client uses little if its replies take at most this much, or its requests half as much. */
#define BUDGET_LITTLE ((uint64_t)32 * 1024)
/* Each allocation is charged this many extra bytes, for its slot in a queue and for the time spent scanning that queue. */
#define BUDGET_BLOCK_OVERHEAD 1024U

/* The purpose of a client's allocation. Each enum value is also a factor: an allocation is allowed if the client's total usage,
 * multiplied by the factor, fits into the budget's free memory. */
enum budget_use { BUDGET_REPLY = 1, BUDGET_REQUEST = 4 };

struct budget {
	uint64_t used, max;
};

/* Returns true if a client may allocate `bytes` more. `part` is the number of bytes that are already charged to that client. */
static inline bool budget_allows(const struct budget *budget, uint64_t part, enum budget_use use, uint64_t bytes)
{
	if (part + bytes <= (use == BUDGET_REPLY ? BUDGET_LITTLE : BUDGET_LITTLE / 2))
		return budget->used + bytes <= budget->max;
	return budget->used + bytes + ((part + bytes) * use) <= budget->max / 6 * 5;
}

/* Charges a client for memory that the caller allocates itself, such as a slot in a queue. Returns false if the client would exceed its
 * limit. */
static inline bool budget_charge(struct budget *budget, uint64_t *part, enum budget_use use, uint64_t bytes)
{
	if (!budget_allows(budget, *part, use, bytes))
		return false;
	budget->used += bytes;
	*part += bytes;
	return true;
}

static inline void budget_release(struct budget *budget, uint64_t *part, uint64_t bytes)
{
	budget->used -= bytes;
	*part -= bytes;
}

union budget_header {
	uint64_t counted;
	max_align_t alignment;
};

/* Returns NULL if the client would exceed its limit, or if malloc fails. */
static inline void *budget_alloc(struct budget *budget, uint64_t *part, enum budget_use use, size_t size)
{
	uint64_t counted = (uint64_t)size + BUDGET_BLOCK_OVERHEAD;
	if (!budget_charge(budget, part, use, counted))
		return NULL;
	union budget_header *header = malloc(sizeof *header + size);
	if (header == NULL) {
		budget_release(budget, part, counted);
		return NULL;
	}
	header->counted = counted;
	return header + 1;
}

/* Frees all but the first `size` bytes of a block, which may move. The whole block stays charged until budget_free. */
static inline void *budget_shrink(void *block, size_t size)
{
	union budget_header *header = realloc((union budget_header *)block - 1, sizeof *header + size);
	return header != NULL ? header + 1 : block;
}

static inline void budget_free(struct budget *budget, uint64_t *part, void *block)
{
	union budget_header *header = (union budget_header *)block - 1;
	budget_release(budget, part, header->counted);
	free(header);
}

#endif
