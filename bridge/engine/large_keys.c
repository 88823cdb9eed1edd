/* See large_keys.h. */
#include "bridge/engine/large_keys.h"

#include "daemon/base/hash.h"

static uint64_t hash_key(const uint8_t *key, size_t key_size)
{
	return hash_bytes(key, key_size) | 1;
}

static size_t slot_of(uint64_t hash)
{
	return (hash >> 1) % LARGE_KEYS_SLOTS;
}

void large_keys_note(struct large_keys *keys, const uint8_t *key, size_t key_size, bool is_large)
{
	if (!is_large && keys->n == 0)
		return;
	uint64_t hash = hash_key(key, key_size);
	uint64_t *slot = &keys->hashes[slot_of(hash)];
	if (is_large) {
		keys->n += *slot == 0;
		*slot = hash;
	} else if (*slot == hash) {
		keys->n--;
		*slot = 0;
	}
}

bool large_keys_has(const struct large_keys *keys, const uint8_t *key, size_t key_size)
{
	if (keys->n == 0)
		return false;
	uint64_t hash = hash_key(key, key_size);
	return keys->hashes[slot_of(hash)] == hash;
}
