/*
 * Counts and limits the memory that clients make a member allocate. This covers pending requests, and replies until libzmq has written
 * them. `make check-layering` refuses any other allocation in the files that serve clients.
 *
 * No client can take all the memory. A client's replies may use at most as much shared memory as stays free afterwards. For its requests,
 * the limit is a quarter of that. The last sixth of the account is not shared: it is kept for clients that use little.
 *
 * What this must not know: what is stored in the memory, and who the clients are.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_ACCOUNT_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_ACCOUNT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#define ACCOUNT_MAX ((uint64_t)192 * 1024 * 1024) /* the limit of a member that has enough memory */
#define ACCOUNT_LITTLE ((uint64_t)32 * 1024)	  /* for the replies of a client; for its requests, half as much is little */
/* bytes charged extra per allocation, for its slot in a queue and for the time spent scanning that queue */
#define ACCOUNT_BLOCK_OVERHEAD 1024U

/* The purpose of a client's allocation. Each enum value is also a factor: an allocation is allowed if the client's total usage,
 * multiplied by the factor, fits into the account's free memory. */
enum account_use { ACCOUNT_REPLY = 1, ACCOUNT_REQUEST = 4 };

struct account {
	uint64_t used, max;
};

/* Returns true if a client may allocate `bytes` more. `part` is the number of bytes already charged to that client. */
static inline bool account_has_room(const struct account *account, uint64_t part, enum account_use use, uint64_t bytes)
{
	if (part + bytes <= (use == ACCOUNT_REPLY ? ACCOUNT_LITTLE : ACCOUNT_LITTLE / 2))
		return account->used + bytes <= account->max;
	return account->used + bytes + ((part + bytes) * use) <= account->max / 6 * 5;
}

/* Charges a client for memory that the caller allocates itself, such as a slot in a queue. Returns false if the client would exceed its
 * limit. */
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

/* Returns NULL if the client would exceed its limit, or if malloc fails. */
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

/* Frees all but the first `size` bytes of a block, which may move. The whole block stays charged until account_free. */
static inline void *account_shrink(void *block, size_t size)
{
	union account_header *header = realloc((union account_header *)block - 1, sizeof *header + size);
	return header != NULL ? header + 1 : block;
}

static inline void account_free(struct account *account, uint64_t *part, void *block)
{
	union account_header *header = (union account_header *)block - 1;
	account_give(account, part, header->counted);
	free(header);
}

#endif
