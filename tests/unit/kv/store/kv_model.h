/* A reference model of the store: a sorted array of the expected items. */
#ifndef RAFT_KV_TESTS_UNIT_KV_STORE_KV_MODEL_H
#define RAFT_KV_TESTS_UNIT_KV_STORE_KV_MODEL_H

#include "kv/store/store.h"

#define KV_MODEL_KEY_SIZE_MAX 48u
#define KV_MODEL_ITEMS_MAX 8192u
#define KV_MODEL_VALUE_SIZE_MAX 300u

struct kv_model_item {
	uint8_t key[KV_MODEL_KEY_SIZE_MAX];
	uint16_t key_size;
	uint16_t value_size;
	uint64_t revision; /* the key's revision, from which the value's bytes are also generated */
};

struct kv_model {
	struct kv_model_item *items;
	size_t count;
};

struct kv_model kv_model_new(void);
struct kv_model kv_model_copy(const struct kv_model *model);
/* Returns the index of the first item whose key is >= `key`. */
size_t kv_model_find(const struct kv_model *model, const uint8_t *key, size_t key_size, bool *ret_found);
void kv_model_put(struct kv_model *model, const uint8_t *key, size_t key_size, size_t value_size, uint64_t revision);
void kv_model_fill(uint8_t *value, size_t size, uint64_t revision); /* generates the value for a revision */

/* Asserts that the snapshot has the model's items. The variant kv_model_compare_from() checks only 100 items, starting at a given key. */
void kv_model_compare(const struct kv_snapshot *snapshot, const struct kv_model *model);
bool kv_model_equals(const struct kv_snapshot *snapshot,
		     const struct kv_model *model); /* kv_model_equals() does not assert, so any thread may call it. */
void kv_model_compare_from(const struct kv_snapshot *snapshot, const struct kv_model *model, const uint8_t *key, size_t key_size,
			   bool after);

#endif
