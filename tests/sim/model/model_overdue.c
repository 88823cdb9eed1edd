/* Implements in the reference model that a strict entry first expires the overdue keys that it names. The limit on their total
 * size is not modelled, because no simulated store is that large. */
#include "tests/sim/model/model_internal.h"

#include "kv/format/key_list.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

struct removal {
	struct model *model;
	uint64_t time_ms;
};

static void expire_if_overdue(struct removal *removal, const uint8_t *name, size_t size)
{
	struct model_key *key = model_find(removal->model, name, (uint16_t)size);
	if (key->revision > 0 && key->deadline != 0 && key->deadline <= removal->time_ms)
		model_remove(removal->model, key, KV_EVENT_EXPIRE);
}

static bool names_key(const struct kv_step *step)
{
	return step->operation != KV_STEP_CLEAR && step->operation != KV_STEP_KEYS && step->operation != KV_STEP_PUBLISH &&
	       (step->condition & ~KV_OR_ABSENT) != KV_IF_AT_MOST;
}

void model_expire_named(struct model *model, uint64_t time_ms, const struct kv_command *command)
{
	struct removal removal = {.model = model, .time_ms = time_ms};
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_key_list list = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	const uint8_t *name;
	size_t size;
	if (!command->is_strict)
		return;
	if (command->key_size > 0)
		expire_if_overdue(&removal, command->key, command->key_size);
	while (command->operation == KV_EXPIRE_KEYS && kv_key_list_next(&list, &name, &size))
		expire_if_overdue(&removal, name, size);
	while (command->operation == KV_TRANSACTION && kv_steps_next(&steps, &step)) {
		if (names_key(&step))
			expire_if_overdue(&removal, step.key, step.key_size);
		if (step.operation == KV_STEP_COPY || step.operation == KV_STEP_MOVE)
			expire_if_overdue(&removal, step.argument, step.argument_size);
	}
}
