#include "daemon/raftd/limits/last_use.h"

#include <stdlib.h>

#define CACHE_BYTES_PER_SLOT 64U    /* Few keys take fewer bytes than this, so almost every key can have a slot. */
#define SLOTS_MAX ((size_t)1 << 20) /* The table takes at most 8 MiB. */
#define BUCKET_SLOTS 4U
/* A slot holds a log index, and above it the highest 16 bits of the key's hash. Without these bits, a key that is never read would survive
 * whenever it shared its slot with a popular key. */
#define INDEX_MASK ((UINT64_C(1) << 48) - 1)

bool last_use_resize(struct last_use *table, uint64_t cache_bytes)
{
	size_t n_slots = cache_bytes > 0 ? BUCKET_SLOTS : 0;
	while (n_slots < SLOTS_MAX && (uint64_t)n_slots * CACHE_BYTES_PER_SLOT < cache_bytes)
		n_slots *= 2;
	if (n_slots == table->n_slots)
		return true;
	uint64_t *slots = n_slots > 0 ? calloc(n_slots, sizeof *slots) : NULL;
	if (n_slots > 0 && slots == NULL)
		return false;
	free(table->slots);
	*table = (struct last_use){.slots = slots, .n_slots = n_slots};
	return true;
}

void last_use_fini(struct last_use *table)
{
	free(table->slots);
}

static bool is_slot_of(uint64_t slot, uint64_t hash)
{
	return (slot & ~INDEX_MASK) == (hash & ~INDEX_MASK);
}

/* Returns the key's slot, or else the least recently used slot of its bucket. */
static uint64_t *find_slot(const struct last_use *table, uint64_t hash)
{
	uint64_t *bucket = &table->slots[(hash * BUCKET_SLOTS) & (table->n_slots - 1)], *oldest = bucket;
	for (uint64_t *slot = bucket; slot < bucket + BUCKET_SLOTS; slot++) {
		if (is_slot_of(*slot, hash))
			return slot;
		if ((*slot & INDEX_MASK) < (*oldest & INDEX_MASK))
			oldest = slot;
	}
	return oldest;
}

void last_use_record(struct last_use *table, uint64_t hash, uint64_t index)
{
	*find_slot(table, hash) = (hash & ~INDEX_MASK) | (index & INDEX_MASK);
}

uint64_t last_use_find(const struct last_use *table, uint64_t hash)
{
	const uint64_t slot = *find_slot(table, hash);
	return is_slot_of(slot, hash) ? slot & INDEX_MASK : 0;
}
