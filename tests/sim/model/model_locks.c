/* The protection of locks in the reference model, written from the rule in kv/README.md. */
#include "tests/sim/model/model_internal.h"

#include "kv/format/lock_conflict.h"
#include "kv/format/operation_numbers.h"

#include <string.h>

static enum kv_lock_kind kind_of(struct model *model, const struct model_key *key)
{
	const struct kv_details details = model_details(key);
	const uint8_t mode = details.attributes.attachment;
	if (details.lease == 0 || mode == KV_ATTACH_LINGER || model_live_lease(model, details.lease) == NULL)
		return KV_LOCK_NONE;
	if (model_is_bridge_lease(details.lease))
		return KV_LOCK_HELD;
	if (mode == KV_ATTACH_ANCHOR)
		return KV_LOCK_ANCHOR;
	if (details.attributes.lock_index == 0)
		return KV_LOCK_NONE;
	return details.attributes.holder_size > 0 ? KV_LOCK_SESSION : KV_LOCK_LEASE;
}

static const struct model_key *anchor_of(const struct model *model, uint64_t lease)
{
	for (size_t k = 0; k < model->n_keys; k++) {
		const struct kv_details details = model_details(&model->keys[k]);
		if (details.lease == lease && details.attributes.attachment == KV_ATTACH_ANCHOR)
			return &model->keys[k];
	}
	return NULL;
}

static bool is_blind(const struct kv_step *step)
{
	const unsigned condition = step->condition & ~KV_OR_ABSENT;
	return condition == KV_IF_ANY || condition == KV_IF_PRESENT || condition == KV_IF_DIFFERENT || condition == KV_IF_OTHER_DIGEST ||
	       condition == KV_IF_ABOVE || condition == KV_IF_UNDELAYED || condition == KV_IF_AT_MOST;
}

static void name_keys(struct model *model, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->operation == KV_TRANSACTION ? command->value_size : 0};
	struct kv_step step;
	while (kv_steps_next(&steps, &step)) {
		const unsigned condition = step.condition & ~KV_OR_ABSENT;
		if (is_blind(&step) || condition == KV_IF_ABSENT || condition == KV_IF_UNLEASED || condition == KV_IF_PERMANENT)
			continue;
		struct model_key *key = model_find(model, step.key, step.key_size);
		if (step.operation == KV_STEP_CHECK || (condition != KV_IF_DIGEST && model_condition_holds(model, key, &step)))
			key->named_at = model->index;
	}
}

bool model_is_protected(struct model *model, const struct model_key *key)
{
	const enum kv_lock_kind kind = kind_of(model, key);
	if (kind == KV_LOCK_NONE || key->named_at == model->index)
		return false;
	return kind == KV_LOCK_HELD || anchor_of(model, key->lease)->named_at != model->index;
}

static bool is_unchanged_update(const struct kv_step *step, const struct model_key *key)
{
	return (step->flags & KV_SET_IF_CHANGED) != 0 && step->deadline == KV_DEADLINE_NONE && key->value_size == step->argument_size &&
	       (key->value_size == 0 || memcmp(key->bytes, step->argument, key->value_size) == 0) &&
	       key->attributes.flags == step->attributes.flags && kv_lock_index(&key->attributes) == kv_lock_index(&step->attributes);
}

static bool would_end(struct model *model, const struct kv_step *step, const struct model_key *key)
{
	const uint8_t operation = step->operation;
	const enum kv_lock_kind kind = kind_of(model, key);
	const bool must_not_change = kind == KV_LOCK_HELD || kind == KV_LOCK_ANCHOR;
	if (operation == KV_STEP_DELETE || operation == KV_STEP_COPY || operation == KV_STEP_MOVE)
		return true;
	if (operation == KV_STEP_EXPIRE)
		return kind == KV_LOCK_HELD && step->deadline != KV_DEADLINE_NONE;
	if (operation == KV_STEP_SET && step->attributes.attachment != KV_ATTACH_NONE)
		return model_named_lease(model, step->anchor, step->anchor_size) != key->lease;
	if (operation == KV_STEP_SET)
		return (step->flags & KV_SET_KEEP_HOLDER) == 0 || (must_not_change && !is_unchanged_update(step, key));
	if (operation == KV_STEP_PUT && (step->deadline != KV_DEADLINE_KEEP || (step->flags & KV_STEP_LEASE) != 0))
		return true;
	return must_not_change && (operation == KV_STEP_PUT || operation == KV_STEP_ADD || operation == KV_STEP_ADD_DECIMAL ||
				   operation == KV_STEP_APPEND || operation == KV_STEP_OVERWRITE);
}

/* Returns NULL if a check fails first, because the transaction then reports that check. */
static const struct model_key *find_ended_lock(struct model *model, struct kv_steps steps)
{
	struct kv_step step;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CLEAR || step.operation == KV_STEP_KEYS || step.operation == KV_STEP_PUBLISH)
			continue;
		const struct model_key *key = model_find(model, step.key, step.key_size);
		if (step.operation == KV_STEP_CHECK && !model_condition_holds(model, key, &step))
			return NULL;
		if (is_blind(&step) && model_is_protected(model, key) && would_end(model, &step, key))
			return key;
		if (step.operation != KV_STEP_MOVE)
			continue;
		key = model_find(model, step.argument, (uint16_t)step.argument_size);
		if (kind_of(model, key) == KV_LOCK_HELD && model_is_protected(model, key))
			return key;
	}
	return NULL;
}

static void report(struct model *model, uint64_t time_ms, const struct model_key *lock, struct model_effect *effect)
{
	uint8_t results[KV_RESULTS_HEADER_SIZE + KV_RESULT_HEADER_SIZE + 2 + (2 * KV_KEY_SIZE_MAX)];
	struct kv_lock_conflict conflict = {
		.kind = kind_of(model, lock), .token = lock->revision, .key = lock->name, .key_size = lock->size};
	if (conflict.kind == KV_LOCK_HELD) {
		conflict.holder = lock->bytes;
		conflict.holder_size = lock->value_size < KV_KEY_SIZE_MAX ? lock->value_size : KV_KEY_SIZE_MAX;
	} else if (conflict.kind == KV_LOCK_SESSION) {
		conflict.holder = lock->attributes.holder;
		conflict.holder_size = lock->attributes.holder_size;
	} else if (conflict.kind == KV_LOCK_LEASE) {
		conflict.holder = anchor_of(model, lock->lease)->name;
		conflict.holder_size = anchor_of(model, lock->lease)->size;
	}
	for (unsigned k = 0; k < KV_RESULTS_HEADER_SIZE; k++)
		results[k] = (uint8_t)(time_ms >> (8 * k));
	kv_lock_conflict_encode(&conflict, results + KV_RESULTS_HEADER_SIZE);
	effect->reply = (struct kv_reply){.status = KV_CHECK_FAILED, .revision = model->index};
	effect->results = model_hash(results, KV_RESULTS_HEADER_SIZE + kv_lock_conflict_size(&conflict));
}

bool model_rejects_for_lock(struct model *model, uint64_t time_ms, const struct kv_command *command, struct model_effect *effect)
{
	const struct model_key *lock = NULL;
	if (!command->protects_locks)
		return false;
	name_keys(model, command);
	if (command->operation == KV_TRANSACTION) {
		lock = find_ended_lock(model, (struct kv_steps){.cursor = command->value, .size = command->value_size});
	} else if (command->operation != KV_CAS) {
		lock = model_find(model, command->key, command->key_size);
		lock = model_is_protected(model, lock) && lock->revision != command->expected ? lock : NULL;
	}
	if (lock != NULL)
		report(model, time_ms, lock, effect);
	return lock != NULL;
}
