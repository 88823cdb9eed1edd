/*
 * The memory that requests of clients take in a member while they wait: one sum with one limit, and an allocator in front of it.
 *
 * No client can take all of it. A client may have as much as is left for all others, and a small amount in any case.
 *
 * What this must not know: what is kept, and who the clients are.
 */
#ifndef RAFT_KV_ACCOUNT_H
#define RAFT_KV_ACCOUNT_H

#include <stddef.h>
#include <stdint.h>

#define ACCOUNT_SHARED_MAX ((uint64_t)64 * 1024 * 1024)
#define ACCOUNT_ASSURED ((uint64_t)32 * 1024) /* for each client, even when the shared part is used up */
/* Each block counts with so much more, for its place in a queue and for the turns that pass over it. */
#define ACCOUNT_BLOCK_OVERHEAD 1024U

/* Zero-initialise. */
struct account {
	uint64_t used;
};

/* client_used: the client's part of the sum. NULL: the client has too much, or there is no memory. */
void *account_alloc(struct account *account, uint64_t *client_used, size_t size);
void account_free(struct account *account, uint64_t *client_used, void *block);

#endif
