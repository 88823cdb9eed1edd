/*
 * Executes the steps of transactions on the store. transaction.h describes each step.
 *
 * Start reading at kv_store_transact(), which loops over the steps. execute_operation() looks up the key and tests the condition. Then the
 * operation's own execute_*() function does the work.
 */
#include "kv/format/transaction.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/store/anchor.h"
#include "kv/store/executor/condition.h"
#include "kv/store/executor/forecast.h"
#include "kv/store/executor/grant_limits.h"
#include "kv/format/number.h"
#include "kv/store/range_read.h"
#include "kv/format/http_layout.h"
#include "kv/store/http/lock_delay.h"
#include "kv/store/state.h"
#include "kv/store/trial.h"

#include <stdlib.h>

#define BUFFER_CAPACITY_MIN 512u
#define DECIMAL_EFFORT 4u /* extra work units for a decimal addition, which parses two numbers digit by digit */

/* The state of a transaction while it executes. */
struct execution {
	struct kv_store *store;
	const struct kv_command *command;
	uint64_t index;		   /* the transaction's log index, which becomes the revision of the keys that it writes */
	uint64_t time_ms;	   /* the current time, taken from the log entry */
	uint64_t returned;	   /* value bytes returned so far, limited by KV_RETURNED_SIZE_MAX */
	uint64_t touched;	   /* value bytes read, written or removed so far, limited by KV_TOUCHED_SIZE_MAX */
	struct kv_removal removed; /* what the transaction's CLEAR and REVOKE steps have removed so far */
	bool mismatched;	   /* the previous step ended with KV_STEP_MISMATCH */
};

/* The state of one step while it executes. */
struct step_execution {
	struct execution *execution;
	const struct kv_step *step;
	struct kv_path path;
	struct kv_record *record;	/* the record of the step's key; NULL if the key does not exist */
	const struct kv_record *source; /* the record that a KV_ARGUMENT_SOURCE names */
	uint64_t unlocked_lease;	/* the ended client lease whose lock the step's write releases, or 0 */
	bool keeps_ttl;			/* The step writes an unchanged value to a held key, which keeps its TTL. */
	struct kv_result result;
};

static uint8_t *extend(struct kv_buffer *buffer, size_t size)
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

/* Limits. These functions return false if the step would exceed a limit. -------------------------------------- */

static bool may_touch(struct execution *execution, uint64_t bytes)
{
	if (bytes > KV_TOUCHED_SIZE_MAX - execution->touched)
		return false;
	execution->touched += bytes;
	return true;
}

/* Appends a value to the step's result. Call this before the step writes, because the write may overwrite `value`. */
static bool return_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size)
{
	struct execution *execution = operation->execution;

	if (value_size > KV_RETURNED_SIZE_MAX - execution->returned)
		return false;
	execution->returned += value_size;
	execution->store->effort += value_size / KV_EFFORT_BYTES;
	put_bytes(extend(&execution->store->results, value_size), value, value_size);
	operation->result.has_value = true;
	operation->result.value_size = value_size;
	return true;
}

static uint32_t old_size(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_value_size(operation->record) : 0;
}

static bool return_old_value(struct step_execution *operation)
{
	if ((operation->step->flags & KV_STEP_VALUE) == 0 || operation->record == NULL)
		return true;
	return return_value(operation, kv_record_value(operation->record), old_size(operation));
}

/* Conditions -------------------------------------------------------------------------------------------------- */

/* Tests the step's condition. Returns KV_STEP_OK, KV_STEP_MISMATCH, or KV_STEP_LIMIT if hashing the value would exceed
 * KV_TOUCHED_SIZE_MAX. */
static uint8_t test_condition(struct step_execution *operation)
{
	struct kv_store *store = operation->execution->store;

	if (kv_condition_type(operation->step->condition)->hashes) {
		if (!may_touch(operation->execution, old_size(operation)))
			return KV_STEP_LIMIT;
		store->effort += old_size(operation) / KV_EFFORT_BYTES;
	}
	if (kv_condition_type(operation->step->condition)->on_prefix)
		store->effort += KV_RANGE_COUNT_EFFORT;
	if ((operation->step->condition & ~KV_OR_ABSENT) == KV_IF_UNDELAYED)
		store->effort += kv_lock_delay_effort(operation->step->key_size);
	return kv_condition_holds(store, operation->record, operation->step) ? KV_STEP_OK : KV_STEP_MISMATCH;
}

/* Expiry times ------------------------------------------------------------------------------------------ */

static uint64_t later(uint64_t time, uint64_t by)
{
	return by < KV_TIME_MAX - time ? time + by : KV_TIME_MAX;
}

/* Returns the key's expiry time after the step, given its `old` one. 0 means that the key has no TTL. */
static uint64_t new_deadline(const struct step_execution *operation, uint64_t old)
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

static bool is_set_to_past(const struct step_execution *operation, uint64_t deadline)
{
	return operation->step->deadline >= KV_DEADLINE_AT && deadline <= operation->execution->time_ms;
}

/* Writing ----------------------------------------------------------------------------------------------------- */

/* Records the change that the step is about to make, so that watchers can be notified. */
static void record_change(struct step_execution *operation, enum kv_event_kind kind, const struct kv_content *content)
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

static void write_key(struct step_execution *operation, const struct kv_content *content)
{
	const struct kv_step *step = operation->step;

	record_change(operation, KV_EVENT_PUT, content);
	kv_store_write(operation->execution->store, &operation->path, step->key, step->key_size, content);
	operation->result.revision = content->revision;
	if (operation->unlocked_lease != 0)
		kv_lock_delay_start(operation->execution->store, step->key, step->key_size, operation->unlocked_lease);
}

static void drop_key(struct step_execution *operation)
{
	if (operation->record != NULL) {
		record_change(operation, KV_EVENT_DELETE, &(struct kv_content){.value_size = 0});
		kv_store_remove(operation->execution->store, &operation->path);
	}
	operation->result.revision = 0;
}

/* Changes the key's expiry time, and keeps everything else. */
static void write_deadline(struct step_execution *operation, uint64_t deadline)
{
	const struct kv_step *step = operation->step;
	struct kv_content content = kv_store_content(operation->execution->store, operation->record);

	content.deadline = deadline;
	record_change(operation, deadline != 0 ? KV_EVENT_TIME : KV_EVENT_TIMELESS, &(struct kv_content){.value_size = 0});
	kv_store_write(operation->execution->store, &operation->path, step->key, step->key_size, &content);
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

static uint64_t old_deadline(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_store_deadline(operation->execution->store, operation->record) : 0;
}

static uint64_t old_lease(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_lease(operation->record) : 0;
}

static struct kv_attributes old_attributes(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_attributes(operation->record) : (struct kv_attributes){.flags = 0};
}

static bool leaves_ended_lease(const struct step_execution *operation)
{
	const struct execution *execution = operation->execution;

	return old_lease(operation) != 0 && execution->command->is_marked && kv_record_is_orphaned(execution->store, operation->record);
}

/* Gives `content` the key's lease and attributes. Every write that keeps the holder uses this. A lease that has ended is not kept, because
 * it would delete the new value. The write then releases the key, as KV_EXPIRE would have done. */
static void keep_holder(struct step_execution *operation, struct kv_content *content)
{
	const struct kv_attributes old = old_attributes(operation);

	content->lease = old_lease(operation);
	content->attributes = old;
	if (!leaves_ended_lease(operation))
		return;
	if (old.holder_size > 0 && kv_lease_kind(content->lease) == KV_LEASE_OF_CLIENT)
		operation->unlocked_lease = content->lease;
	content->lease = 0;
	content->attributes = (struct kv_attributes){.flags = old.flags, .lock_index = old.lock_index};
}

/* Writes a computed value, and keeps the key's TTL and holder. */
static void write_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size)
{
	struct kv_content content = {
		.value = value,
		.value_size = value_size,
		.revision = operation->execution->index,
		.deadline = old_deadline(operation),
	};

	keep_holder(operation, &content);
	write_key(operation, &content);
}

/* The operations. Each function returns the step's status. ---------------------------------------------------- */

static uint8_t fail_as_leased(struct step_execution *operation, uint8_t status)
{
	operation->result.number = KV_KEY_IS_LEASED;
	return return_old_value(operation) ? status : KV_STEP_LIMIT;
}

static uint8_t execute_check(struct step_execution *operation)
{
	(void)operation; /* The caller has already tested the condition. */
	return KV_STEP_OK;
}

static uint8_t execute_get(struct step_execution *operation)
{
	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	operation->result.number = (int64_t)old_deadline(operation);
	return return_old_value(operation) ? KV_STEP_OK : KV_STEP_LIMIT;
}

static uint8_t execute_size(struct step_execution *operation)
{
	operation->result.number = old_size(operation);
	return operation->record != NULL ? KV_STEP_OK : KV_STEP_NOT_FOUND;
}

/* Converts a negative offset, which counts from the end as in Redis, to an absolute offset of at least 0. */
static int64_t absolute_offset(int64_t offset, uint32_t size)
{
	if (offset < 0)
		offset = offset < -(int64_t)size ? 0 : offset + size;
	return offset;
}

static uint8_t execute_part(struct step_execution *operation)
{
	uint32_t size = old_size(operation);
	int64_t first = absolute_offset(operation->step->first, size);
	int64_t last = absolute_offset(operation->step->last, size);

	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (last >= (int64_t)size)
		last = (int64_t)size - 1;
	/* As in Redis, two negative offsets in the wrong order give an empty result, even if both were clamped to 0. */
	if (operation->step->last < 0 && operation->step->first < 0 && operation->step->first > operation->step->last)
		last = first - 1;
	uint32_t part_size = first <= last ? (uint32_t)(last - first + 1) : 0;
	const uint8_t *part = kv_record_value(operation->record) + (part_size > 0 ? first : 0);
	return return_value(operation, part, part_size) ? KV_STEP_OK : KV_STEP_LIMIT;
}

static bool has_value(const struct step_execution *operation, const uint8_t *value, uint32_t size)
{
	return operation->record != NULL && old_size(operation) == size && memcmp(kv_record_value(operation->record), value, size) == 0;
}

static bool is_stored(const struct step_execution *operation, const struct kv_content *content)
{
	struct kv_attributes attributes = old_attributes(operation);

	return old_lease(operation) == content->lease && kv_attributes_equal(&attributes, &content->attributes) &&
	       has_value(operation, content->value, content->value_size);
}

/* Stores the argument of a PUT or SET, with the lease and the attributes of `content`. */
static uint8_t store_argument(struct step_execution *operation, struct kv_content *content)
{
	const struct kv_step *step = operation->step;
	uint64_t old = old_deadline(operation);
	uint64_t deadline = operation->keeps_ttl ? old : new_deadline(operation, old);

	if (!may_touch(operation->execution, (uint64_t)old_size(operation) + step->argument_size) || !return_old_value(operation))
		return KV_STEP_LIMIT;
	if (is_set_to_past(operation, deadline)) {
		drop_key(operation);
		return KV_STEP_OK;
	}
	operation->result.number = (int64_t)deadline;
	content->value = step->argument;
	content->value_size = step->argument_size;
	content->revision = operation->execution->index;
	content->deadline = deadline;
	if ((step->flags & KV_SET_IF_CHANGED) == 0 || !is_stored(operation, content))
		write_key(operation, content);
	else if (old != deadline)
		write_deadline(operation, deadline);
	return KV_STEP_OK;
}

static uint8_t execute_put(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;
	struct kv_content content = {.lease = step->lease};

	if ((step->flags & KV_STEP_LEASE) != 0) {
		if (kv_lease_kind(step->lease) != KV_LEASE_OF_BRIDGE || !kv_leases_has(&operation->execution->store->leases, step->lease))
			return KV_STEP_NOT_FOUND;
	} else if (step->deadline == KV_DEADLINE_KEEP) {
		keep_holder(operation, &content);
	}
	return store_argument(operation, &content);
}

static uint8_t execute_delete(struct step_execution *operation)
{
	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (!may_touch(operation->execution, old_size(operation)) || !return_old_value(operation))
		return KV_STEP_LIMIT;
	drop_key(operation);
	return KV_STEP_OK;
}

static uint8_t execute_add(struct step_execution *operation)
{
	const struct kv_record *record = operation->record;
	uint8_t text[KV_INTEGER_TEXT_MAX];
	int64_t number = 0;

	if (record != NULL && !kv_integer_parse(kv_record_value(record), old_size(operation), &number))
		return KV_STEP_NO_NUMBER;
	if (__builtin_add_overflow(number, operation->step->first, &number))
		return KV_STEP_OVERFLOW;
	operation->result.number = number;
	write_value(operation, text, (uint32_t)kv_integer_write(number, text));
	return KV_STEP_OK;
}

static uint8_t execute_add_decimal(struct step_execution *operation)
{
	const struct kv_record *record = operation->record;
	const struct kv_step *step = operation->step;
	uint8_t text[KV_DECIMAL_TEXT_MAX];
	struct kv_decimal number = {.negative = false}, addend;
	uint32_t size;

	operation->execution->store->effort += DECIMAL_EFFORT;
	if (record != NULL && !kv_decimal_parse(kv_record_value(record), old_size(operation), &number))
		return KV_STEP_NO_NUMBER;
	if (!kv_decimal_parse(step->argument, step->argument_size, &addend))
		return KV_STEP_NO_NUMBER;
	if (!kv_decimal_add(&number, &addend, &number))
		return KV_STEP_OVERFLOW;
	size = (uint32_t)kv_decimal_write(&number, text);
	if (!return_value(operation, text, size))
		return KV_STEP_LIMIT;
	write_value(operation, text, size);
	return KV_STEP_OK;
}

/* For SETRANGE and APPEND, writes the client's bytes into the stored value at `offset`. A gap before `offset` is filled with zeros. */
static uint8_t write_at(struct step_execution *operation, uint64_t offset)
{
	const struct kv_step *step = operation->step;
	struct kv_buffer *buffer = &operation->execution->store->value;
	uint32_t size = old_size(operation);
	uint64_t new_size = offset + step->argument_size > size ? offset + step->argument_size : size;

	if (new_size > KV_VALUE_SIZE_MAX)
		return KV_STEP_VALUE_SIZE;
	if (!may_touch(operation->execution, size + new_size))
		return KV_STEP_LIMIT;
	operation->execution->store->effort += new_size / KV_EFFORT_BYTES;
	buffer->size = 0;
	uint8_t *value = extend(buffer, new_size + 1); /* one extra byte, so that the pointer is valid even for an empty value */
	if (operation->record != NULL)
		put_bytes(value, kv_record_value(operation->record), size);
	memset(value + size, 0, new_size - size);
	put_bytes(value + offset, step->argument, step->argument_size);
	operation->result.number = (int64_t)new_size;
	write_value(operation, value, (uint32_t)new_size);
	return KV_STEP_OK;
}

static uint8_t execute_append(struct step_execution *operation)
{
	return write_at(operation, old_size(operation));
}

static uint8_t execute_overwrite(struct step_execution *operation)
{
	if (operation->step->argument_size == 0) {
		operation->result.number = old_size(operation);
		return KV_STEP_OK; /* writing zero bytes at an offset does not create a missing key */
	}
	if (operation->step->first > (int64_t)KV_VALUE_SIZE_MAX)
		return KV_STEP_VALUE_SIZE;
	return write_at(operation, (uint64_t)operation->step->first);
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

static uint8_t execute_expire(struct step_execution *operation)
{
	struct kv_record *record = operation->record;
	uint64_t old, deadline;

	if (record == NULL)
		return KV_STEP_NOT_FOUND;
	old = old_deadline(operation);
	deadline = new_deadline(operation, old);
	operation->result.number = (int64_t)old;
	if (deadline != 0 && old_attributes(operation).attachment != KV_ATTACH_NONE)
		return fail_as_leased(operation, KV_STEP_MISMATCH);
	if (!deadline_rules_hold(operation->step, old, deadline))
		return return_old_value(operation) ? KV_STEP_MISMATCH : KV_STEP_LIMIT;
	if (!may_touch(operation->execution, old_size(operation)) || !return_old_value(operation))
		return KV_STEP_LIMIT;
	operation->result.number = 0;
	if (is_set_to_past(operation, deadline)) {
		drop_key(operation);
		return KV_STEP_OK;
	}
	operation->result.number = (int64_t)deadline;
	/* Removing the TTL is also how HTTP gateways write an unchanged value, so it follows the rule of keep_holder. */
	if (deadline == 0 && old == 0 && leaves_ended_lease(operation))
		write_value(operation, kv_record_value(record), old_size(operation));
	else if (deadline != old)
		write_deadline(operation, deadline);
	return KV_STEP_OK;
}

/* Executes COPY or MOVE. */
static uint8_t execute_copy(struct step_execution *operation)
{
	const struct kv_record *other = operation->source;
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_path path;

	if (other == operation->record)
		return KV_STEP_OK; /* source and destination are the same key */
	if (step->operation == KV_STEP_MOVE && kv_record_attributes(other).attachment != KV_ATTACH_NONE)
		return fail_as_leased(operation, KV_STEP_NOT_FOUND);
	if (!may_touch(execution, (uint64_t)old_size(operation) + 2 * (uint64_t)kv_record_value_size(other)))
		return KV_STEP_LIMIT;
	write_key(operation, &(struct kv_content){.value = kv_record_value(other),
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

/* Seeks the first key that has the step's key as its prefix. Returns false if there is no such key. */
static bool find_next(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;

	kv_tree_seek_guessed(operation->execution->store->tree.root, &operation->execution->store->guesses, step->key, step->key_size,
			     &operation->path);
	if (!kv_path_settle(&operation->path))
		return false;
	operation->path.found = true;
	operation->record = kv_path_record(&operation->path);
	return kv_record_key_size(operation->record) >= step->key_size &&
	       memcmp(kv_record_key(operation->record), step->key, step->key_size) == 0;
}

static uint8_t execute_clear(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	bool more = find_next(operation);

	while (more && operation->result.number < operation->step->first && kv_removal_has_capacity(&execution->removed)) {
		execution->removed.keys++;
		execution->removed.bytes += old_size(operation);
		kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * kv_record_key_size(operation->record));
		operation->result.number++;
		remove_other(execution, operation->step, &operation->path);
		more = find_next(operation);
	}
	operation->result.more = more;
	operation->result.revision = 0;
	return KV_STEP_OK;
}

static uint8_t execute_publish(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;

	record_change(operation, KV_EVENT_MESSAGE, &(struct kv_content){.value = step->argument, .value_size = step->argument_size});
	return KV_STEP_OK;
}

/* The keys that a KEYS step reads. In the index of leased keys, each of them follows the id of its lease. */
struct key_listing {
	struct kv_node *root;
	size_t id_size, prefix_size, after_size;
	uint8_t prefix[KV_INDEX_KEY_SIZE_MAX], after[KV_INDEX_KEY_SIZE_MAX];
};

/* Returns false if the step's anchor has no live lease. */
static bool open_listing(const struct kv_store *store, const struct kv_step *step, struct key_listing *listing)
{
	uint64_t lease = step->anchor_size > 0 ? kv_anchor_find(store, step->anchor, step->anchor_size) : 0;
	uint64_t big_endian = htobe64(lease);

	listing->root = lease != 0 ? store->leases.keys.tree.root : store->tree.root;
	listing->id_size = lease != 0 ? sizeof big_endian : 0;
	listing->prefix_size = listing->id_size + step->key_size;
	listing->after_size = listing->id_size + step->argument_size;
	memcpy(listing->prefix, &big_endian, listing->id_size);
	put_bytes(listing->prefix + listing->id_size, step->key, step->key_size);
	memcpy(listing->after, &big_endian, listing->id_size);
	put_bytes(listing->after + listing->id_size, step->argument, step->argument_size);
	return step->anchor_size == 0 || lease != 0;
}

/* Seeks the first key that sorts at or after the prefix, and strictly after the cursor. Returns false at the end of the tree. */
static bool seek_listed(const struct key_listing *listing, struct kv_path *path)
{
	kv_tree_seek(listing->root, listing->prefix, listing->prefix_size, path);
	if (!kv_path_settle(path))
		return false;
	if (kv_record_compare(kv_path_record(path), listing->after, listing->after_size, 0) > 0)
		return true;
	kv_tree_seek(listing->root, listing->after, listing->after_size, path);
	return path->found ? kv_path_next(path) : kv_path_settle(path);
}

static uint8_t execute_keys(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_result *result = &operation->result;
	struct key_listing listing;

	if (!open_listing(execution->store, step, &listing))
		return KV_STEP_NO_LEASE;
	if ((step->flags & KV_STEP_VALUE) == 0) {
		execution->store->effort += KV_RANGE_COUNT_EFFORT;
		result->number = (int64_t)kv_tree_usage(listing.root, listing.prefix, listing.prefix_size).keys;
		return KV_STEP_OK;
	}
	result->has_value = true;
	for (bool more = seek_listed(&listing, &operation->path); more; more = kv_path_next(&operation->path)) {
		const struct kv_record *record = kv_path_record(&operation->path);
		uint16_t key_size = (uint16_t)(kv_record_key_size(record) - listing.id_size);
		uint32_t size = (uint32_t)sizeof(key_size) + key_size;

		if (key_size < step->key_size || memcmp(kv_record_key(record), listing.prefix, listing.prefix_size) != 0)
			break;
		result->more = result->number == step->first || result->value_size + size > KV_LISTED_SIZE_MAX;
		if (result->more)
			break;
		if (size > KV_RETURNED_SIZE_MAX - execution->returned)
			return KV_STEP_LIMIT;
		uint8_t *item = extend(&execution->store->results, size);
		put_le16(item, key_size);
		put_bytes(item + sizeof(key_size), kv_record_key(record) + listing.id_size, key_size);
		execution->store->effort += result->number % KV_RANGE_ITEMS_PER_EFFORT == 0;
		execution->returned += size;
		result->value_size += size;
		result->number++;
	}
	return KV_STEP_OK;
}

/* Client leases and attributes -------------------------------------------------------------------------------- */

static uint8_t execute_grant(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_content content = {
		.value = step->argument, .value_size = step->argument_size, .revision = execution->index, .attributes = step->attributes};

	if (operation->record != NULL)
		return KV_STEP_MISMATCH;
	if (!may_touch(execution, step->argument_size))
		return KV_STEP_LIMIT;
	content.lease = kv_leases_grant(&execution->store->leases, execution->time_ms, step->attributes.ttl_ms,
					step->attributes.delay_ms > 0, kv_grant_owner(execution->command));
	write_key(operation, &content);
	return KV_STEP_OK;
}

static uint8_t execute_renew(struct step_execution *operation)
{
	struct kv_store *store = operation->execution->store;
	uint64_t lease = kv_anchor_lease(store, operation->record);
	uint32_t ttl_ms = old_attributes(operation).ttl_ms;

	if (lease == 0)
		return KV_STEP_NO_LEASE;
	if (ttl_ms > 0)
		(void)kv_leases_renew(&store->leases, lease, ttl_ms);
	operation->result.number = ttl_ms;
	return KV_STEP_OK;
}

static uint8_t execute_revoke(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	uint64_t lease = kv_anchor_lease(execution->store, operation->record);
	uint64_t removed_before = execution->removed.keys;

	if (lease == 0)
		return KV_STEP_NO_LEASE;
	if (!may_touch(execution, old_size(operation)))
		return KV_STEP_LIMIT;
	drop_key(operation);
	operation->result.more = !kv_store_release(execution->store, lease, &execution->removed);
	operation->result.number = (int64_t)(execution->removed.keys - removed_before);
	return KV_STEP_OK;
}

/* Returns true if a SET stores the value, the flags and the lock index that the key has, and no TTL. */
static bool puts_back(const struct step_execution *operation)
{
	const struct kv_step *step = operation->step;
	const struct kv_attributes old = old_attributes(operation);

	return step->deadline == KV_DEADLINE_NONE && step->attributes.flags == old.flags &&
	       kv_lock_index(&step->attributes) == kv_lock_index(&old) && has_value(operation, step->argument, step->argument_size);
}

static bool set_keeps_holder(const struct step_execution *operation)
{
	uint8_t attachment = old_attributes(operation).attachment;

	if ((operation->step->flags & KV_SET_KEEP_HOLDER) == 0 || old_lease(operation) == 0)
		return false;
	if (attachment == KV_ATTACH_DELETE || attachment == KV_ATTACH_DETACH)
		return true;
	return operation->execution->command->is_marked && (attachment == KV_ATTACH_LINGER || puts_back(operation));
}

static uint8_t execute_set(struct step_execution *operation)
{
	const struct kv_store *store = operation->execution->store;
	const struct kv_step *step = operation->step;
	struct kv_content content = {.attributes = step->attributes};
	struct kv_attributes old = old_attributes(operation);

	if (step->attributes.attachment != KV_ATTACH_NONE) {
		uint64_t lease = kv_anchor_find(store, step->anchor, step->anchor_size);

		if (lease == 0)
			return KV_STEP_NO_LEASE;
		kv_anchor_attach(store, lease, &content);
	} else if (set_keeps_holder(operation)) {
		keep_holder(operation, &content);
		content.attributes.flags = step->attributes.flags;
		content.attributes.lock_index = step->attributes.lock_index;
		operation->keeps_ttl = content.lease != 0 && operation->execution->command->keeps_lock_ttl;
	}
	if (content.lease != 0 && step->deadline != KV_DEADLINE_NONE)
		return fail_as_leased(operation, KV_STEP_MISMATCH);
	if ((step->flags & KV_SET_KEEP_HOLDER) != 0 && old.lock_index != 0)
		kv_set_lock_index(&content.attributes, step->attributes.lock_index);
	return store_argument(operation, &content);
}

static uint8_t execute_inspect(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	struct kv_details details = {.attributes = old_attributes(operation), .lease = old_lease(operation)};
	uint64_t size = KV_DETAILS_SIZE + ((operation->step->flags & KV_STEP_VALUE) != 0 ? old_size(operation) : 0);

	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (size > KV_RETURNED_SIZE_MAX - execution->returned)
		return KV_STEP_LIMIT;
	(void)execute_get(operation); /* The key exists, and its value fits. */
	details.lease_left_ms = kv_leases_left(&execution->store->leases, details.lease, execution->time_ms);
	kv_details_encode(&details, extend(&execution->store->results, KV_DETAILS_SIZE));
	execution->returned += KV_DETAILS_SIZE;
	operation->result.has_details = true;
	return KV_STEP_OK;
}

/* Steps ------------------------------------------------------------------------------------------------------- */

static uint8_t dispatch(struct step_execution *operation)
{
	/* The switch has no default, so that the compiler reports an operation without a row. */
	switch ((enum kv_step_operation)operation->step->operation) {
#define OPERATION(constant, name, level, target, argument, effect, handler, ...)                                                           \
	case KV_STEP_##constant:                                                                                                           \
		return handler(operation);
#include "kv/format/operations.def"
	}
	raft_assert(false); /* the decoder rejects unknown operations */
	return KV_STEP_OK;
}

static uint8_t execute_operation(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;
	struct kv_node *root = operation->execution->store->tree.root;
	const struct kv_step_type *type = kv_step_type(step->operation);
	uint8_t status;

	if ((step->flags & KV_STEP_THEN) != 0 && operation->execution->mismatched)
		return KV_STEP_MISMATCH;
	if (type->argument == KV_ARGUMENT_SOURCE) {
		operation->source = kv_tree_find(root, step->argument, step->argument_size);
		if (operation->source == NULL)
			return KV_STEP_NOT_FOUND;
	}
	if (type->target != KV_TARGET_KEY)
		return dispatch(operation);
	kv_tree_seek(root, step->key, step->key_size, &operation->path);
	operation->record = operation->path.found ? kv_path_record(&operation->path) : NULL;
	operation->result.revision = operation->record != NULL ? kv_record_revision(operation->record) : 0;
	status = test_condition(operation);
	if (status == KV_STEP_OK)
		return dispatch(operation);
	if ((step->flags & KV_STEP_LEASE) != 0)
		operation->result.number = kv_record_is_released(operation->record) ? KV_LOCK_RELEASED : (int64_t)old_lease(operation);
	return status == KV_STEP_LIMIT || return_old_value(operation) ? status : KV_STEP_LIMIT;
}

/* Runs a step, and appends its encoded result to store->results. Returns that result, without its value. */
static struct kv_result execute_step(struct execution *execution, const struct kv_step *step, unsigned number)
{
	struct kv_buffer *results = &execution->store->results;
	size_t header = results->size;
	struct step_execution operation = {.execution = execution, .step = step};

	kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step->key_size + step->wanted_size);
	if (step->anchor_size > 0)
		kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step->anchor_size);
	(void)extend(results, KV_RESULT_HEADER_SIZE);
	operation.result.status = execute_operation(&operation);
	execution->mismatched = operation.result.status == KV_STEP_MISMATCH;
	if (step->operation == KV_STEP_CHECK)
		operation.result.number = number;
	kv_result_encode(&operation.result, results->bytes + header);
	return operation.result;
}

/* Runs the operations on a copy of the store. `number` is the index of the first of them. If one is skipped or cut short, this appends its
 * result in the form of a failed check, and returns false. */
static bool try_operations(const struct execution *execution, struct kv_steps operations, unsigned number)
{
	struct kv_store trial;
	struct execution attempt = *execution;
	struct kv_step step;
	bool is_complete = true;

	kv_trial_begin(execution->store, &trial);
	attempt.store = &trial;
	for (; is_complete && kv_steps_next(&operations, &step); number++) {
		const struct kv_result result = execute_step(&attempt, &step, number);

		is_complete = !kv_result_is_incomplete(&step, &result);
		if (is_complete)
			continue;
		/* A CLEAR that is cut short has the status KV_STEP_OK. */
		const struct kv_result failure = {.status = result.more ? KV_STEP_LIMIT : result.status, .number = number};
		kv_result_encode(&failure, extend(&execution->store->results, KV_RESULT_HEADER_SIZE));
	}
	kv_trial_end(execution->store, &trial);
	return is_complete;
}

static bool will_complete(const struct execution *execution, struct kv_steps operations, unsigned number)
{
	return kv_operations_surely_complete(execution->store, operations, execution->touched) ||
	       try_operations(execution, operations, number);
}

/* Returns false if a check fails, or if an atomic transaction cannot be completed. Nothing has been written then. */
static bool execute_steps(struct execution *execution, struct kv_steps steps)
{
	bool is_undecided = execution->command->is_atomic;
	struct kv_steps rest = steps; /* the steps from the current one on */
	struct kv_step step;

	for (unsigned number = 0; kv_steps_next(&steps, &step); number++, rest = steps) {
		if (is_undecided && step.operation != KV_STEP_CHECK) {
			if (!will_complete(execution, rest, number))
				return false;
			is_undecided = false;
		}
		uint8_t status = execute_step(execution, &step, number).status;

		if (step.operation != KV_STEP_CHECK)
			continue;
		if (status != KV_STEP_OK)
			return false;
		execution->store->results.size = KV_RESULTS_HEADER_SIZE; /* discard the result of a successful check */
	}
	return true;
}

/* If a GRANT exceeds the leases of the cluster or of an application, appends its result and returns false. */
static bool check_grants(struct kv_store *store, const struct kv_command *command)
{
	struct kv_result result;

	if (command->n_grants == 0 || kv_grants_fit(store, command, &result))
		return true;
	kv_result_encode(&result, extend(&store->results, KV_RESULT_HEADER_SIZE));
	return false;
}

struct kv_reply kv_store_transact(struct kv_store *store, uint64_t index, uint64_t time_ms, const struct kv_command *command)
{
	struct execution execution = {.store = store, .command = command, .index = index, .time_ms = time_ms};
	const struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_reply reply = {.status = KV_CHECK_FAILED, .revision = index};

	store->changes.command_value = command->value;
	store->changes.command_value_size = command->value_size;
	store->results.size = 0;
	put_le64(extend(&store->results, KV_RESULTS_HEADER_SIZE), time_ms);
	if (check_grants(store, command) && execute_steps(&execution, steps))
		reply.status = KV_DONE;
	store->changes.command_value_size = 0;
	store->changes.command_value = NULL;
	reply.results = store->results.bytes;
	reply.results_size = (uint32_t)store->results.size;
	return reply;
}

struct kv_reply kv_store_read(struct kv_store *store, uint64_t time_ms, const uint8_t *steps, size_t size)
{
	struct kv_command command = {.value = steps, .value_size = (uint32_t)size};

	if (size > KV_STEPS_SIZE_MAX || !kv_steps_summarize(&command) || command.steps_write || command.is_atomic ||
	    kv_http_rejects(store->http_converted, command.http_layouts, command.steps_level))
		return (struct kv_reply){.status = KV_BAD_COMMAND};
	return kv_store_transact(store, store->applied, time_ms, &command);
}
