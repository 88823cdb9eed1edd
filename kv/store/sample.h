/* Draws a sample of the keys with a prefix, from which the leader chooses the keys that a cache evicts. */
#ifndef RAFT_KV_KV_STORE_SAMPLE_H
#define RAFT_KV_KV_STORE_SAMPLE_H

#include "kv/store/range_read.h"

struct kv_sampled_key {
	const uint8_t *key; /* The bytes stay valid until the store changes. */
	uint64_t revision;
	uint32_t bytes;	 /* what the key adds to kv_usage.bytes */
	uint32_t memory; /* about what the key adds to kv_store_memory */
	uint16_t key_size;
};

struct kv_sample {
	const uint8_t *prefix;
	size_t prefix_size;
	uint64_t random; /* This number decides which keys are drawn. */
	unsigned size;	 /* the number of keys to visit */
};

/* The sample consists of at most this many runs of adjacent keys, because finding a run costs as much as visiting dozens of keys. */
#define KV_SAMPLE_RUNS_MAX 64U

/* Visits sample->size different keys, or all keys of the prefix if it has fewer. The runs are spread evenly, so each key is equally likely
 * to be visited. Stores the visited keys that have no lease in `ret_keys`, and returns their number. */
unsigned kv_prefix_sample(const struct kv_store *store, const struct kv_sample *sample, struct kv_sampled_key *ret_keys);

#endif
