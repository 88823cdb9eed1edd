/*
 * Chooses the keys that a cache evicts, and encodes the KV_EVICT command for them. Like Redis, it approximates LRU: it samples several keys
 * for each one that it needs, and takes those of the sample that were used least recently.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_VICTIMS_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_VICTIMS_H

#include "daemon/raftd/limits/caches.h"
#include "kv/format/key_list.h"
#include "kv/store/sample.h"

#define VICTIMS_SAMPLED_PER_KEY 6U
#define VICTIMS_SAMPLE_MAX (VICTIMS_SAMPLED_PER_KEY * KV_REMOVED_KEYS_MAX)

struct victims_wanted {
	const struct cache *cache;
	uint64_t bytes;
	bool counts_memory; /* `bytes` are counted as by kv_store_memory, and not as by the cache's size. */
	uint64_t applied;   /* the index of the store's last entry */
	uint64_t random;
	size_t command_size_max;
};

struct victims {
	/* These fields describe the last choice. */
	unsigned n;
	uint64_t bytes, memory;
	uint32_t command_size;
	uint64_t effort;		     /* the cost of the choice, in the units of kv_store_effort */
	uint64_t hashes[VICTIMS_SAMPLE_MAX]; /* The first n are those of the chosen keys. */
	uint8_t command[KV_COMMAND_HEADER_SIZE + (KV_REMOVED_KEYS_MAX * KV_KEY_LIST_ITEM_SIZE(KV_KEY_SIZE_MAX))];

	struct kv_sampled_key sample[VICTIMS_SAMPLE_MAX];
	uint64_t uses[VICTIMS_SAMPLE_MAX]; /* the last use of each key of the sample */
	uint64_t ranked_uses[VICTIMS_SAMPLE_MAX];
};

/* Chooses as many of the wanted bytes as one command can evict. Returns false if it finds no key that has no lease and is not being evicted
 * already. */
bool victims_choose(struct victims *victims, const struct kv_store *store, const struct caches *caches,
		    const struct victims_wanted *wanted);
/* Keeps the chosen keys from being chosen again before the store has applied the entry at `index`, which evicts them. */
void victims_mark(const struct victims *victims, struct caches *caches, uint64_t index);

#endif
