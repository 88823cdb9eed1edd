/* The operations that check, delete, expire, copy or rename whole keys, whatever their values are. */
#include "kv/store/executor/step.h"

#include "common/base/bytes.h"

uint8_t kv_execute_check(struct step_execution *operation)
{
	(void)operation; /* The caller has already tested the condition. */
	return KV_STEP_OK;
}

uint8_t kv_execute_delete(struct step_execution *operation)
{
	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (!step_may_touch(operation->execution, step_old_size(operation)) || !step_return_old_value(operation))
		return KV_STEP_LIMIT;
	step_drop_key(operation);
	return KV_STEP_OK;
}

/* Tests the KV_STEP_IF_* flags of an EXPIRE step against the old and the new deadline. */
static bool deadline_rules_hold(const struct kv_step *step, uint64_t old, uint64_t deadline)
{
	if ((step->flags & KV_STEP_IF_NO_DEADLINE) != 0 && old != 0)
		return false;
	if ((step->flags & KV_STEP_IF_DEADLINE) != 0 && old == 0)
		return false;
	/* Subtracting 1 wraps "no deadline" (0) around to UINT64_MAX, so that it compares later than every deadline. */
	if ((step->flags & KV_STEP_IF_LATER) != 0 && deadline - 1 <= old - 1)
		return false;
	return (step->flags & KV_STEP_IF_EARLIER) == 0 || deadline - 1 < old - 1;
}

uint8_t kv_execute_expire(struct step_execution *operation)
{
	struct kv_record *record = operation->record;
	uint64_t old, deadline;

	if (record == NULL)
		return KV_STEP_NOT_FOUND;
	old = step_old_deadline(operation);
	deadline = step_new_deadline(operation, old);
	operation->result.number = (int64_t)old;
	if (deadline != 0 && step_old_attributes(operation).attachment != KV_ATTACH_NONE)
		return step_fail_as_leased(operation, KV_STEP_MISMATCH);
	if (!deadline_rules_hold(operation->step, old, deadline))
		return step_return_old_value(operation) ? KV_STEP_MISMATCH : KV_STEP_LIMIT;
	if (!step_may_touch(operation->execution, step_old_size(operation)) || !step_return_old_value(operation))
		return KV_STEP_LIMIT;
	operation->result.number = 0;
	if (step_is_set_to_past(operation, deadline)) {
		step_drop_key(operation);
		return KV_STEP_OK;
	}
	operation->result.number = (int64_t)deadline;
	/* Removing the TTL is also how HTTP gateways write an unchanged value, so it follows the rule of step_keep_holder. */
	if (deadline == 0 && old == 0 && step_leaves_ended_lease(operation))
		step_write_value(operation, kv_record_value(record), step_old_size(operation));
	else if (deadline != old)
		step_write_deadline(operation, deadline);
	return KV_STEP_OK;
}

/* Removes the source key of a MOVE, or a key that matches the prefix of a CLEAR. */
static void remove_other(struct execution *execution, const struct kv_step *step, struct kv_path *path)
{
	const struct kv_record *record = kv_path_record(path);
	bool named = step->operation == KV_STEP_MOVE; /* a MOVE's source key is in the log entry, so the change history need not copy it */

	kv_changes_record(&execution->store->changes, &(struct kv_event){.index = execution->index,
									 .kind = KV_EVENT_DELETE,
									 .cause = step->operation,
									 .key = named ? step->argument : kv_record_key(record),
									 .key_size = (uint16_t)kv_record_key_size(record)});
	kv_store_remove(execution->store, path);
}

/* Executes COPY or MOVE. */
uint8_t kv_execute_copy(struct step_execution *operation)
{
	const struct kv_record *other = operation->source;
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_path path;

	if (other == operation->record)
		return KV_STEP_OK; /* source and destination are the same key */
	if (step->operation == KV_STEP_MOVE && kv_record_attributes(other).attachment != KV_ATTACH_NONE)
		return step_fail_as_leased(operation, KV_STEP_NOT_FOUND);
	if (!step_may_touch(execution, (uint64_t)step_old_size(operation) + 2 * (uint64_t)kv_record_value_size(other)))
		return KV_STEP_LIMIT;
	step_write_key(operation, &(struct kv_content){.value = kv_record_value(other),
						       .value_size = kv_record_value_size(other),
						       .revision = execution->index,
						       .deadline = kv_store_deadline(execution->store, other),
						       .attributes.flags = kv_record_attributes(other).flags});
	if (step->operation == KV_STEP_MOVE) {
		kv_tree_seek(execution->store->tree.root, step->argument, step->argument_size, &path);
		remove_other(execution, step, &path);
	}
	return KV_STEP_OK;
}

/* A CLEAR seeks each key anew, because a removal invalidates its path. The search begins at the prefix, or at the last spared key. */
struct clear_cursor {
	uint8_t key[KV_KEY_SIZE_MAX];
	size_t size;
	bool is_spared;
};

/* Makes the key at the tree cursor the current record. Returns false if that key lacks the prefix. */
static bool take_key(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;

	operation->path.found = true;
	operation->record = kv_path_record(&operation->path);
	return kv_record_key_size(operation->record) >= step->key_size &&
	       memcmp(kv_record_key(operation->record), step->key, step->key_size) == 0;
}

static bool seek_next(struct step_execution *operation, const struct clear_cursor *cursor)
{
	struct kv_store *store = operation->execution->store;

	kv_tree_seek_guessed(store->tree.root, &store->guesses, cursor->key, cursor->size, &operation->path);
	return (cursor->is_spared ? kv_path_next(&operation->path) : kv_path_settle(&operation->path)) && take_key(operation);
}

/* Returns true if the CLEAR must skip its present key, and counts that key. */
static bool spare_key(struct step_execution *operation, struct clear_cursor *cursor)
{
	struct execution *execution = operation->execution;
	const struct kv_record *record = operation->record;
	const enum kv_sparing sparing =
		execution->command->protects_locks ? kv_clear_spares(execution->store, record, &execution->named) : KV_SPARING_NONE;

	if (sparing == KV_SPARING_NONE)
		return false;
	kv_store_count_effort(execution->store, kv_record_key_size(record));
	execution->spared++;
	operation->result.revision += sparing == KV_SPARING_LOCK;
	cursor->size = kv_record_key_size(record);
	cursor->is_spared = true;
	put_bytes(cursor->key, kv_record_key(record), cursor->size);
	return true;
}

uint8_t kv_execute_clear(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	struct clear_cursor cursor;

	cursor.size = operation->step->key_size;
	cursor.is_spared = false;
	put_bytes(cursor.key, operation->step->key, cursor.size);
	bool more = seek_next(operation, &cursor);
	while (more && execution->spared <= KV_SPARED_KEYS_MAX) {
		if (spare_key(operation, &cursor)) {
			more = kv_path_next(&operation->path) && take_key(operation);
			continue;
		}
		if (operation->result.number == operation->step->first || !kv_removal_has_capacity(&execution->removed))
			break;
		execution->removed.keys++;
		execution->removed.bytes += step_old_size(operation);
		kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * kv_record_key_size(operation->record));
		operation->result.number++;
		remove_other(execution, operation->step, &operation->path);
		more = seek_next(operation, &cursor);
	}
	/* A client repeats a CLEAR that was cut short, so one that cannot get further must fail. */
	if (more && operation->result.number == 0 && execution->spared > KV_SPARED_KEYS_MAX)
		return KV_STEP_LIMIT;
	operation->result.more = more;
	return KV_STEP_OK;
}
