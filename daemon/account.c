/* See account.h. */
#include "daemon/account.h"

#include <stdbool.h>
#include <stdlib.h>

union header {
	uint64_t counted;
	max_align_t alignment;
};

void *account_alloc(struct account *account, uint64_t *client_used, size_t size)
{
	uint64_t counted = (uint64_t)size + ACCOUNT_BLOCK_OVERHEAD;
	uint64_t client_total = *client_used + counted;
	bool fits = client_total <= ACCOUNT_ASSURED || account->used + counted + client_total <= ACCOUNT_SHARED_MAX;
	union header *header = fits ? malloc(sizeof *header + size) : NULL;

	if (header == NULL)
		return NULL;
	header->counted = counted;
	account->used += counted;
	*client_used += counted;
	return header + 1;
}

void account_free(struct account *account, uint64_t *client_used, void *block)
{
	union header *header = (union header *)block - 1;

	account->used -= header->counted;
	*client_used -= header->counted;
	free(header);
}
