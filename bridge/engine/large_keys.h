/*
 * Keys that had a large value lately: a read of one does not go by way of the log, because the members would keep the value. Some are
 * forgotten for others, and two keys may be taken for each other: it is only a guess.
 */
#ifndef RAFT_KV_BRIDGE_LARGE_KEYS_H
#define RAFT_KV_BRIDGE_LARGE_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LARGE_KEYS_SLOTS 1024u

struct large_keys {
	uint64_t hashes[LARGE_KEYS_SLOTS]; /* 0: free */
	unsigned n;
};

/* The key has a value, which is large or not. Costs nothing while no key has a large one. */
void large_keys_note(struct large_keys *keys, const uint8_t *key, size_t key_size, bool is_large);
bool large_keys_has(const struct large_keys *keys, const uint8_t *key, size_t key_size);

#endif
