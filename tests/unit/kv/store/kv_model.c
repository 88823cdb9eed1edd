#include "tests/unit/kv/store/kv_model.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static int compare_keys(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size)
{
	int order = memcmp(a, b, a_size < b_size ? a_size : b_size);

	return order != 0 ? order : (a_size > b_size) - (a_size < b_size);
}

size_t kv_model_find(const struct kv_model *model, const uint8_t *key, size_t key_size, bool *ret_found)
{
	size_t i = 0, end = model->count;

	while (i < end) {
		size_t middle = (i + end) / 2;

		if (compare_keys(model->items[middle].key, model->items[middle].key_size, key, key_size) < 0)
			i = middle + 1;
		else
			end = middle;
	}
	*ret_found = i < model->count && compare_keys(model->items[i].key, model->items[i].key_size, key, key_size) == 0;
	return i;
}

void kv_model_fill(uint8_t *value, size_t size, uint64_t revision)
{
	for (size_t i = 0; i < size; i++)
		value[i] = (uint8_t)(revision * 31 + i * 7 + (revision >> 8));
}

void kv_model_put(struct kv_model *model, const uint8_t *key, size_t key_size, size_t value_size, uint64_t revision)
{
	bool found;
	size_t i = kv_model_find(model, key, key_size, &found);

	if (!found) {
		assert_true(model->count < KV_MODEL_ITEMS_MAX);
		memmove(model->items + i + 1, model->items + i, (model->count - i) * sizeof(model->items[0]));
		model->count++;
		memcpy(model->items[i].key, key, key_size);
		model->items[i].key_size = (uint16_t)key_size;
	}
	model->items[i].value_size = (uint16_t)value_size;
	model->items[i].revision = revision;
}

struct kv_model kv_model_new(void)
{
	struct kv_model model = {.items = malloc(KV_MODEL_ITEMS_MAX * sizeof(model.items[0]))};

	assert_non_null(model.items);
	return model;
}

struct kv_model kv_model_copy(const struct kv_model *model)
{
	struct kv_model copy = {.items = malloc((model->count + 1) * sizeof(model->items[0])), .count = model->count};

	assert_non_null(copy.items);
	memcpy(copy.items, model->items, model->count * sizeof(model->items[0]));
	return copy;
}

/* State of a walk that compares a snapshot's items with the model and stops after `limit` items. */
struct comparison {
	const struct kv_model *model;
	size_t next;
	size_t limit;
};

static bool compare_item(void *arg, const struct kv_item *item)
{
	struct comparison *comparison = arg;
	const struct kv_model_item *expected = &comparison->model->items[comparison->next];
	uint8_t value[KV_MODEL_VALUE_SIZE_MAX];

	assert_true(comparison->next < comparison->model->count);
	assert_int_equal(item->key_size, expected->key_size);
	assert_memory_equal(item->key, expected->key, expected->key_size);
	assert_int_equal(item->revision, expected->revision);
	assert_int_equal(item->value_size, expected->value_size);
	kv_model_fill(value, expected->value_size, expected->revision);
	assert_memory_equal(item->value, value, expected->value_size);
	comparison->next++;
	return --comparison->limit > 0;
}

void kv_model_compare(const struct kv_snapshot *snapshot, const struct kv_model *model)
{
	struct comparison comparison = {.model = model, .limit = SIZE_MAX};

	kv_snapshot_walk(snapshot, NULL, 0, false, compare_item, &comparison);
	assert_int_equal(comparison.next, model->count);
}

void kv_model_compare_from(const struct kv_snapshot *snapshot, const struct kv_model *model, const uint8_t *key, size_t key_size,
			   bool after)
{
	bool found;
	size_t first = kv_model_find(model, key, key_size, &found);
	struct comparison comparison = {.model = model, .next = first + (found && after), .limit = 100};
	size_t start = comparison.next, expected = model->count - start < 100 ? model->count - start : 100;

	kv_snapshot_walk(snapshot, key, key_size, after, compare_item, &comparison);
	assert_int_equal(comparison.next - start, expected);
}

static bool compare_quietly(void *arg, const struct kv_item *item)
{
	struct comparison *comparison = arg;
	const struct kv_model_item *expected = &comparison->model->items[comparison->next];
	uint8_t value[KV_MODEL_VALUE_SIZE_MAX];

	if (comparison->next == comparison->model->count || item->revision != expected->revision ||
	    item->value_size != expected->value_size)
		return false;
	kv_model_fill(value, item->value_size, item->revision);
	if (memcmp(item->value, value, item->value_size) != 0 ||
	    compare_keys(item->key, item->key_size, expected->key, expected->key_size) != 0)
		return false;
	comparison->next++;
	return true;
}

bool kv_model_equals(const struct kv_snapshot *snapshot, const struct kv_model *model)
{
	struct comparison comparison = {.model = model};

	kv_snapshot_walk(snapshot, NULL, 0, false, compare_quietly, &comparison);
	return comparison.next == model->count;
}
