/*
 * Estimates how many bytes of stored values a command will return or rewrite, before the command is applied.
 */
#include "kv/store/state.h"
#include "kv/store/transaction.h"

/* Returns an upper bound for the bytes that a KV_STEP_PART reads. If exactly one offset counts from the end, the bound is the whole
 * value. */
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

static uint64_t value_size_of(const struct kv_store *store, const uint8_t *key, size_t key_size)
{
	const struct kv_record *record = kv_tree_find(store->tree.root, key, key_size);

	return record != NULL ? kv_record_value_size(record) : 0;
}

static uint64_t rewritten_by(const struct kv_store *store, const struct kv_step *step)
{
	uint8_t condition = step->condition & (uint8_t)~KV_OR_ABSENT;
	uint64_t size;

	if (step->operation == KV_STEP_COPY || step->operation == KV_STEP_MOVE)
		return value_size_of(store, step->argument, step->argument_size);
	if (step->operation != KV_STEP_APPEND && step->operation != KV_STEP_OVERWRITE &&
	    step->operation != KV_STEP_EXPIRE && condition != KV_IF_DIGEST && condition != KV_IF_OTHER_DIGEST)
		return 0;
	size = value_size_of(store, step->key, step->key_size);
	if (step->operation == KV_STEP_OVERWRITE && step->first <= (int64_t)KV_VALUE_SIZE_MAX && size < (uint64_t)step->first)
		return (uint64_t)step->first;
	return size;
}

uint64_t kv_store_rewritten_size(const struct kv_store *store, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	uint64_t total = 0;

	while (command->operation == KV_TRANSACTION && kv_steps_next(&steps, &step))
		total += rewritten_by(store, &step);
	return total < KV_TOUCHED_SIZE_MAX ? total : KV_TOUCHED_SIZE_MAX;
}
