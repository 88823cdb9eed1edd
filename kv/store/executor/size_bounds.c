#include "kv/store/executor/size_bounds.h"

#include "common/base/minmax.h"
#include "kv/format/number.h"
#include "kv/format/operations.h"

/* COPY counts the most values against KV_TOUCHED_SIZE_MAX: one for its condition, the old value, and twice the new value. */
#define TOUCHES_PER_STEP UINT64_C(4)
/* Besides a stored value, a step returns at most its key's details or a number. */
#define EXTRA_RETURNED ((uint64_t)KV_DETAILS_SIZE + KV_DECIMAL_TEXT_MAX)
_Static_assert(KV_INTEGER_TEXT_MAX <= KV_DECIMAL_TEXT_MAX, "no addition stores more than KV_DECIMAL_TEXT_MAX bytes");

static bool are_within_limits(uint64_t touched, uint64_t returned)
{
	return touched <= (uint64_t)KV_TOUCHED_SIZE_MAX && returned <= KV_RETURNED_SIZE_MAX;
}

bool kv_command_is_small(const struct kv_store *store, const struct kv_command *command)
{
	uint64_t largest = max_u64(max_u64(store->value_size_peak, command->value_size), KV_DECIMAL_TEXT_MAX);
	uint64_t returned = (command->n_returning * largest) + (command->n_steps * EXTRA_RETURNED);

	return !command->steps_build_data && are_within_limits(TOUCHES_PER_STEP * command->n_steps * largest, returned);
}

static uint64_t stored_size(struct kv_store *store, const uint8_t *key, size_t key_size)
{
	const struct kv_record *record = kv_tree_find(store->tree.root, key, key_size);

	kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * key_size);
	return record != NULL ? kv_record_value_size(record) : 0;
}

/* Returns a bound for the value that the step stores, unless it copies a value that an earlier step has stored. */
static uint64_t new_size_of(struct kv_store *store, const struct kv_step *step, uint64_t old_size)
{
	switch (kv_step_type(step->operation)->effect) {
	case KV_EFFECT_STORE:
		return step->argument_size;
	case KV_EFFECT_INTEGER:
	case KV_EFFECT_DECIMAL:
		return KV_DECIMAL_TEXT_MAX;
	case KV_EFFECT_APPEND:
		return old_size + step->argument_size;
	case KV_EFFECT_OVERWRITE:
		return max_u64(old_size, (uint64_t)step->first + step->argument_size);
	case KV_EFFECT_COPY:
	case KV_EFFECT_MOVE:
		return stored_size(store, step->argument, step->argument_size);
	case KV_EFFECT_READ:
	case KV_EFFECT_NO_GROWTH:
	case KV_EFFECT_TTL:
		break;
	}
	return 0;
}

bool kv_operations_surely_fit(struct kv_store *store, struct kv_steps operations, uint64_t touched)
{
	uint64_t returned = 0, largest_written = 0;
	struct kv_step step;

	while (kv_steps_next(&operations, &step)) {
		uint64_t old_size = max_u64(stored_size(store, step.key, step.key_size), largest_written);

		largest_written = max_u64(largest_written, new_size_of(store, &step, old_size));
		if (largest_written > (uint64_t)KV_VALUE_SIZE_MAX || kv_step_type(step.operation)->returns == KV_RETURNS_LIST)
			return false;
		touched += TOUCHES_PER_STEP * max_u64(old_size, largest_written);
		returned += EXTRA_RETURNED + (kv_step_returns_stored(&step) ? old_size : 0);
	}
	return are_within_limits(touched, returned);
}
