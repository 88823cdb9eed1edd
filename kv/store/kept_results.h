/*
 * The results of transactions that are kept, in case the request arrives again: by the index of the transaction's entry.
 *
 * They are a tree, so that a snapshot shares them at no cost. Their size is limited; the oldest are dropped for new ones. Which
 * session needs which results, the session knows.
 */
#ifndef KV_KEPT_RESULTS_H
#define KV_KEPT_RESULTS_H

#include "kv/store/limits.h"
#include "kv/store/tree.h"

/* Counted for each in addition to its bytes: about what the tree takes. */
#define KV_KEPT_RESULTS_OVERHEAD 64u

struct kv_kept_results {
	struct kv_tree tree;
	uint32_t count;
	uint64_t bytes; /* of the results */
};

/* The index is greater than every index before. */
void kv_kept_results_add(struct kv_kept_results *kept, uint64_t index, const uint8_t *results, uint32_t size);
/* False: they were dropped, or there never were any. The results live until the next change. */
bool kv_kept_results_find(const struct kv_kept_results *kept, uint64_t index, const uint8_t **ret_results,
			  uint32_t *ret_size);
void kv_kept_results_remove(struct kv_kept_results *kept, uint64_t index); /* if they are there */
/* Whether the store keeps so many results of so many bytes. */
bool kv_kept_results_fit(uint64_t count, uint64_t bytes);
void kv_kept_results_fini(struct kv_kept_results *kept);

/* For snapshots: the key of the record, which is the index in bytes. */
#define KV_KEPT_RESULTS_KEY_SIZE 8u
void kv_kept_results_key(uint64_t index, uint8_t ret_key[KV_KEPT_RESULTS_KEY_SIZE]);

#endif
