#include "kv/store/executor/step.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/store/anchor.h"
#include "kv/store/http/lock_delay.h"

#include <stdlib.h>

#define BUFFER_CAPACITY_MIN 512u

/* Results ----------------------------------------------------------------------------------------------------- */

uint8_t *kv_buffer_extend(struct kv_buffer *buffer, size_t size)
{
	if (buffer->capacity - buffer->size < size) {
		size_t capacity = 2 * (buffer->size + size) + BUFFER_CAPACITY_MIN;
		uint8_t *bytes = realloc(buffer->bytes, capacity);

		raft_assert(bytes != NULL);
		buffer->bytes = bytes;
		buffer->capacity = capacity;
	}
	buffer->size += size;
	return buffer->bytes + buffer->size - size;
}

bool step_return_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size)
{
	struct execution *execution = operation->execution;

	if (value_size > KV_RETURNED_SIZE_MAX - execution->returned)
		return false;
	execution->returned += value_size;
	execution->store->effort += value_size / KV_EFFORT_BYTES;
	put_bytes(kv_buffer_extend(&execution->store->results, value_size), value, value_size);
	operation->result.has_value = true;
	operation->result.value_size = value_size;
	return true;
}

bool step_return_old_value(struct step_execution *operation)
{
	if ((operation->step->flags & KV_STEP_VALUE) == 0 || operation->record == NULL)
		return true;
	return step_return_value(operation, kv_record_value(operation->record), step_old_size(operation));
}

uint8_t step_fail_as_leased(struct step_execution *operation, uint8_t status)
{
	operation->result.number = KV_KEY_IS_LEASED;
	return step_return_old_value(operation) ? status : KV_STEP_LIMIT;
}

/* Expiry times and leases ------------------------------------------------------------------------------------- */

static uint64_t later(uint64_t time, uint64_t by)
{
	return by < KV_TIME_MAX - time ? time + by : KV_TIME_MAX;
}

uint64_t step_new_deadline(const struct step_execution *operation, uint64_t old)
{
	const struct kv_step *step = operation->step;
	uint64_t now = operation->execution->time_ms < KV_TIME_MAX ? operation->execution->time_ms : KV_TIME_MAX;

	switch ((enum kv_deadline)step->deadline) {
	case KV_DEADLINE_NONE:
		return 0;
	case KV_DEADLINE_KEEP:
		return old;
	case KV_DEADLINE_AT:
		return step->time > 0 ? step->time : 1; /* a deadline of 0 would mean "no deadline", so use 1 */
	case KV_DEADLINE_AFTER:
		return later(now, step->time);
	case KV_DEADLINE_LATER:
		return later(old != 0 ? old : now, step->time);
	}
	return 0;
}

bool step_is_set_to_past(const struct step_execution *operation, uint64_t deadline)
{
	return operation->step->deadline >= KV_DEADLINE_AT && deadline <= operation->execution->time_ms;
}

bool step_leaves_ended_lease(const struct step_execution *operation)
{
	const struct execution *execution = operation->execution;

	return step_old_lease(operation) != 0 && execution->command->is_marked &&
	       kv_record_is_orphaned(execution->store, operation->record);
}

void step_keep_holder(struct step_execution *operation, struct kv_content *content)
{
	const struct kv_attributes old = step_old_attributes(operation);

	content->lease = step_old_lease(operation);
	content->attributes = old;
	if (!step_leaves_ended_lease(operation))
		return;
	if (old.holder_size > 0 && kv_lease_kind(content->lease) == KV_LEASE_OF_CLIENT)
		operation->unlocked_lease = content->lease;
	content->lease = 0;
	content->attributes = (struct kv_attributes){.flags = old.flags, .lock_index = old.lock_index};
}

/* Writing ----------------------------------------------------------------------------------------------------- */

void step_record_change(struct step_execution *operation, enum kv_event_kind kind, const struct kv_content *content)
{
	const struct kv_step *step = operation->step;
	bool timed = kind == KV_EVENT_PUT && step->deadline >= KV_DEADLINE_AT;

	kv_changes_record(&operation->execution->store->changes,
			  &(struct kv_event){.index = operation->execution->index,
					     .kind = (uint8_t)kind,
					     .cause = step->operation,
					     .timed = timed,
					     .key = step->key,
					     .key_size = step->key_size,
					     .value = content->value,
					     .value_size = content->value_size,
					     .details = {.attributes = content->attributes, .lease = content->lease}});
}

void step_write_key(struct step_execution *operation, const struct kv_content *content)
{
	const struct kv_step *step = operation->step;

	step_record_change(operation, KV_EVENT_PUT, content);
	kv_store_write(operation->execution->store, &operation->path, step->key, step->key_size, content);
	operation->result.revision = content->revision;
	if (operation->unlocked_lease != 0)
		kv_lock_delay_start(operation->execution->store, step->key, step->key_size, operation->unlocked_lease);
}

void step_drop_key(struct step_execution *operation)
{
	if (operation->record != NULL) {
		step_record_change(operation, KV_EVENT_DELETE, &(struct kv_content){.value_size = 0});
		kv_store_remove(operation->execution->store, &operation->path);
	}
	operation->result.revision = 0;
}

void step_write_deadline(struct step_execution *operation, uint64_t deadline)
{
	const struct kv_step *step = operation->step;
	struct kv_content content = kv_store_content(operation->execution->store, operation->record);

	content.deadline = deadline;
	step_record_change(operation, deadline != 0 ? KV_EVENT_TIME : KV_EVENT_TIMELESS, &(struct kv_content){.value_size = 0});
	kv_store_write(operation->execution->store, &operation->path, step->key, step->key_size, &content);
}

void step_write_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size)
{
	struct kv_content content = {
		.value = value,
		.value_size = value_size,
		.revision = operation->execution->index,
		.deadline = step_old_deadline(operation),
	};

	step_keep_holder(operation, &content);
	step_write_key(operation, &content);
}

static bool has_value(const struct kv_record *record, const uint8_t *value, uint32_t size)
{
	return record != NULL && kv_record_value_size(record) == size && memcmp(kv_record_value(record), value, size) == 0;
}

bool kv_set_puts_back(const struct kv_step *step, const struct kv_record *record)
{
	const struct kv_attributes old = kv_record_attributes(record);

	return step->deadline == KV_DEADLINE_NONE && step->attributes.flags == old.flags &&
	       kv_lock_index(&step->attributes) == kv_lock_index(&old) && has_value(record, step->argument, step->argument_size);
}

/* Returns true if the step makes the key a lock without changing the lock index that clients see. */
static bool only_marks_lock(const struct step_execution *operation, const struct kv_content *content)
{
	return operation->marks_lock && step_old_attributes(operation).lock_index == 0 &&
	       content->attributes.lock_index == KV_LOCK_INDEX_ZERO;
}

static bool is_stored(const struct step_execution *operation, const struct kv_content *content)
{
	struct kv_attributes attributes = step_old_attributes(operation);

	if (only_marks_lock(operation, content))
		attributes.lock_index = KV_LOCK_INDEX_ZERO;
	return step_old_lease(operation) == content->lease && kv_attributes_equal(&attributes, &content->attributes) &&
	       has_value(operation->record, content->value, content->value_size);
}

/* The key keeps its revision, which is the holder's fencing token, so watchers see no change. */
static void write_lock_mark(struct step_execution *operation, struct kv_content *content)
{
	content->revision = kv_record_revision(operation->record);
	kv_store_write(operation->execution->store, &operation->path, operation->step->key, operation->step->key_size, content);
}

uint8_t step_store_argument(struct step_execution *operation, struct kv_content *content)
{
	const struct kv_step *step = operation->step;
	uint64_t old = step_old_deadline(operation);
	uint64_t deadline = operation->keeps_ttl ? old : step_new_deadline(operation, old);

	if (!step_may_touch(operation->execution, (uint64_t)step_old_size(operation) + step->argument_size) ||
	    !step_return_old_value(operation))
		return KV_STEP_LIMIT;
	if (step_is_set_to_past(operation, deadline)) {
		step_drop_key(operation);
		return KV_STEP_OK;
	}
	operation->result.number = (int64_t)deadline;
	content->value = step->argument;
	content->value_size = step->argument_size;
	content->revision = operation->execution->index;
	content->deadline = deadline;
	if ((step->flags & KV_SET_IF_CHANGED) == 0 || !is_stored(operation, content))
		step_write_key(operation, content);
	else if (only_marks_lock(operation, content))
		write_lock_mark(operation, content);
	else if (old != deadline)
		step_write_deadline(operation, deadline);
	return KV_STEP_OK;
}
