/*
 * How large the answer to a command will be: see kv_store_answer_size in store.h.
 */
#include "kv/state.h"
#include "kv/transaction.h"

/* Of a value of that size. Places that are counted from different ends say nothing yet: then it is the whole value at most. */
static uint64_t part_size(const struct kv_step *step, uint64_t size)
{
	uint64_t part;

	if ((step->first < 0) != (step->last < 0))
		return size;
	part = step->first <= step->last ? (uint64_t)(step->last - step->first) + 1 : 0;
	return part < size ? part : size;
}

uint64_t kv_store_answer_size(const struct kv_store *store, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	uint64_t total = 0;

	if (command->operation != KV_TRANSACTION)
		return 0;
	while (kv_steps_next(&steps, &step)) {
		if ((step.flags & KV_STEP_VALUE) == 0 && step.operation != KV_STEP_PART)
			continue;
		if (step.operation == KV_STEP_KEYS) {
			total += KV_LISTED_SIZE_MAX;
			continue;
		}
		const struct kv_record *record = kv_tree_find(store->tree.root, step.key, step.key_size);
		uint64_t size = record != NULL ? kv_record_value_size(record) : 0;
		total += step.operation == KV_STEP_PART ? part_size(&step, size) : size;
	}
	return total < KV_RETURNED_SIZE_MAX ? total : KV_RETURNED_SIZE_MAX;
}
