/* What the store must hold, as a sorted array: too simple to be wrong. */
#ifndef TESTS_KV_MODEL_H
#define TESTS_KV_MODEL_H

#include "kv/store/store.h"

#define KV_MODEL_KEY_SIZE_MAX 48u
#define KV_MODEL_ITEMS_MAX 8192u
#define KV_MODEL_VALUE_SIZE_MAX 300u

struct kv_model_item {
	uint8_t key[KV_MODEL_KEY_SIZE_MAX];
	uint16_t key_size;
	uint16_t value_size;
	uint64_t revision; /* the value's bytes follow from it */
};

struct kv_model {
	struct kv_model_item *items;
	size_t count;
};

struct kv_model kv_model_new(void);
struct kv_model kv_model_copy(const struct kv_model *model);
/* The first item that is not below the key. */
size_t kv_model_find(const struct kv_model *model, const uint8_t *key, size_t key_size, bool *ret_found);
void kv_model_put(struct kv_model *model, const uint8_t *key, size_t key_size, size_t value_size, uint64_t revision);
void kv_model_fill(uint8_t *value, size_t size, uint64_t revision); /* the bytes of a value */

/* The snapshot has the same items: all, or the 100 that begin at the key or after it. */
void kv_model_compare(const struct kv_snapshot *snapshot, const struct kv_model *model);
bool kv_model_equals(const struct kv_snapshot *snapshot,
		     const struct kv_model *model); /* for a thread: fails no test */
void kv_model_compare_from(const struct kv_snapshot *snapshot, const struct kv_model *model, const uint8_t *key,
			   size_t key_size, bool after);

#endif
