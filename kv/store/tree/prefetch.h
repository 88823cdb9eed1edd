/*
 * An optimisation for trees that exceed the processor's caches, where a search mostly waits for memory. The paths of the next few keys are
 * guessed together, so that their cache misses overlap. Every guess is verified, so no result depends on this module.
 */
#ifndef RAFT_KV_KV_STORE_TREE_PREFETCH_H
#define RAFT_KV_KV_STORE_TREE_PREFETCH_H

#include "kv/store/tree/expected.h"
#include "kv/store/tree/tree.h"

/* The paths that kv_tree_guess has guessed for some keys. A wrong or outdated guess only costs a little time. */
struct kv_guesses {
	unsigned n;					  /* the number of keys that were guessed */
	uintptr_t addresses[KV_EXPECTED_MAX];		  /* the keys' addresses, by which a search finds its guess */
	uint8_t slots[KV_EXPECTED_MAX][KV_LEVELS_MAX];	  /* for each key, its slot in the node of each level */
	const struct kv_record *records[KV_EXPECTED_MAX]; /* each key's record, perhaps freed by now: prefetch it, never read it */
};

/* Guesses the paths of keys that will be searched soon, and prefetches their nodes and records, so that the cache misses overlap. */
void kv_tree_guess(const struct kv_node *root, const struct kv_expected *keys, unsigned n, struct kv_guesses *guesses);
/* Like kv_tree_seek, but saves the search if the key is where it was guessed. */
void kv_tree_seek_guessed(struct kv_node *root, const struct kv_guesses *guesses, const uint8_t *key, size_t key_size,
			  struct kv_path *ret_path);

/* Prefetches a record that one of the next calls of kv_path_next will reach. */
void kv_path_prefetch_ahead(const struct kv_path *path);

#endif
