/*
 * Which commands add to the state: a leader whose store is full refuses them. See kv_store_would_grow in store.h.
 *
 * Steps of a transaction are judged by the state before it, and in doubt they add: the store has a limit, and an answer that is too
 * strict costs the client a try after deleting something.
 */
#include "kv/state.h"
#include "kv/transaction.h"

static bool would_put_grow(const struct kv_store *store, const uint8_t *key, size_t key_size, uint64_t value_size)
{
	const struct kv_record *record = kv_tree_find(store->tree.root, key, key_size);

	return record == NULL || kv_record_value_size(record) < value_size;
}

static bool would_step_grow(const struct kv_store *store, const struct kv_step *step)
{
	const struct kv_record *record = kv_tree_find(store->tree.root, step->key, step->key_size);
	uint64_t size = record != NULL ? kv_record_value_size(record) : 0;
	bool adds_deadline = step->deadline >= KV_DEADLINE_AT && (record == NULL || !kv_record_has_deadline(record));
	bool adds_lease = (step->flags & KV_STEP_LEASE) != 0 && (record == NULL || kv_record_lease(record) == 0);

	switch ((enum kv_step_operation)step->operation) {
	case KV_STEP_CHECK:
	case KV_STEP_GET:
	case KV_STEP_SIZE:
	case KV_STEP_PART:
	case KV_STEP_DELETE:
	case KV_STEP_MOVE:
	case KV_STEP_CLEAR:
	case KV_STEP_PUBLISH:
	case KV_STEP_KEYS:
		return false;
	case KV_STEP_PUT:
		return record == NULL || size < step->argument_size || adds_deadline || adds_lease;
	case KV_STEP_ADD:
	case KV_STEP_ADD_DECIMAL:
		return record == NULL; /* a number stays short */
	case KV_STEP_APPEND:
		return record == NULL || step->argument_size > 0;
	case KV_STEP_OVERWRITE:
		return step->argument_size > 0 &&
		       (record == NULL || size < (uint64_t)step->first + step->argument_size);
	case KV_STEP_EXPIRE:
		return record != NULL && adds_deadline;
	case KV_STEP_COPY:
		break;
	}
	return true;
}

static bool writes_value(const struct kv_step *step)
{
	return step->operation == KV_STEP_PUT || step->operation == KV_STEP_ADD ||
	       step->operation == KV_STEP_ADD_DECIMAL || step->operation == KV_STEP_APPEND ||
	       step->operation == KV_STEP_OVERWRITE;
}

static bool would_steps_grow(const struct kv_store *store, const uint8_t *bytes, size_t size)
{
	struct kv_steps steps = {.cursor = bytes, .size = size};
	struct kv_step step;
	bool moved = false; /* a key that was there before may be written anew, beside the one that it became */

	while (kv_steps_next(&steps, &step)) {
		if (would_step_grow(store, &step) || (moved && writes_value(&step)))
			return true;
		moved |= step.operation == KV_STEP_MOVE;
	}
	return false;
}

bool kv_store_would_grow(const struct kv_store *store, const struct kv_command *command)
{
	if (command->operation != KV_PUT && command->operation != KV_CAS && command->operation != KV_TRANSACTION)
		return false;
	if (command->session != 0 && kv_sessions_has_applied(&store->sessions, command->session, command->sequence))
		return false;
	if (command->operation == KV_TRANSACTION)
		return would_steps_grow(store, command->value, command->value_size);
	return would_put_grow(store, command->key, command->key_size, command->value_size);
}
