#include "kv/store/lease_owners.h"

#include "common/base/assert.h"
#include "common/base/hash.h"

#include <stdlib.h>

uint32_t kv_lease_owner_id(const char *application, size_t size)
{
	return size > 0 ? (uint32_t)hash_bytes(application, size) | 1U : 0;
}

bool kv_lease_owners_reserve(struct kv_lease_owners *owners)
{
	if (owners->rows == NULL)
		owners->rows = calloc(KV_LEASE_OWNERS_MAX, sizeof *owners->rows);
	return owners->rows != NULL;
}

void kv_lease_owners_fini(struct kv_lease_owners *owners)
{
	free(owners->rows);
	*owners = (struct kv_lease_owners){.n = 0};
}

/* Returns owners->n if the owner has no row. */
static uint32_t row_of(const struct kv_lease_owners *owners, uint32_t id)
{
	uint32_t row = 0;

	while (row < owners->n && owners->rows[row].id != id)
		row++;
	return row;
}

bool kv_lease_owners_can_add(const struct kv_lease_owners *owners, uint32_t id)
{
	return row_of(owners, id) < KV_LEASE_OWNERS_MAX;
}

void kv_lease_owners_add(struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state)
{
	uint32_t row = row_of(owners, id);

	raft_assert(id != 0 && row < KV_LEASE_OWNERS_MAX);
	if (row == owners->n)
		owners->rows[owners->n++] = (struct kv_lease_owner){.id = id};
	owners->rows[row].counts[state]++;
}

void kv_lease_owners_remove(struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state)
{
	uint32_t row = row_of(owners, id);

	raft_assert(row < owners->n && owners->rows[row].counts[state] > 0);
	uint32_t *counts = owners->rows[row].counts;
	counts[state]--;
	if (counts[KV_OWNED_LIVE] + counts[KV_OWNED_UNUSED] + counts[KV_OWNED_ENDING] == 0)
		owners->rows[row] = owners->rows[--owners->n];
}

uint32_t kv_lease_owners_count(const struct kv_lease_owners *owners, uint32_t id, enum kv_owned_state state)
{
	uint32_t row = row_of(owners, id);

	return row < owners->n ? owners->rows[row].counts[state] : 0;
}
