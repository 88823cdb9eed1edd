/*
 * Implements transactions and key expiry in the reference model. It follows the specification in kv/format/transaction.h,
 * and was written independently of the store. Exponents are not modelled, and the limits on the
 * total sizes only for the operations that simulated clients use on large values (large_values.h).
 */
#include "tests/sim/model/model_internal.h"

#include "common/base/assert.h"
#include "kv/format/limits.h"
#include "kv/format/number.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The state of a transaction while it executes. */
struct run {
	struct model *model;
	uint64_t index, time_ms;
	uint8_t *results;
	size_t size;
	uint64_t removed, touched, returned;
	uint8_t last_status;
	bool is_marked, keeps_lock_ttl, protects_locks;
};

static bool equals(const struct model_key *key, const uint8_t *bytes, uint32_t size)
{
	return key->value_size == size && (size == 0 || memcmp(key->bytes, bytes, size) == 0);
}

static bool is_above(const struct model_key *key, int64_t limit)
{
	char text[32] = "", canonical[32];
	if (key->value_size >= sizeof text)
		return false;
	memcpy(text, key->bytes, key->value_size);
	long long number = strtoll(text, NULL, 10);
	int size = snprintf(canonical, sizeof canonical, "%lld", number);
	return equals(key, (const uint8_t *)canonical, (uint32_t)size) && number > limit;
}

static bool has_prefix(const struct model_key *key, const struct kv_step *step)
{
	return key->revision > 0 && key->size >= step->key_size &&
	       (step->key_size == 0 || memcmp(key->name, step->key, step->key_size) == 0);
}

static uint64_t count_prefix(const struct model *model, const struct kv_step *step)
{
	uint64_t n = 0;
	for (size_t k = 0; k < model->n_keys; k++)
		n += has_prefix(&model->keys[k], step);
	return n;
}

static bool is_released(const struct model_key *key)
{
	return key->revision > 0 && key->lease == 0 && key->attributes.lock_index > 0;
}

static bool is_owned(struct model *model, const struct model_key *key, const struct kv_step *step)
{
	return model_details(key).lease != 0 && key->lease == model_named_lease(model, step->anchor, step->anchor_size);
}

bool model_condition_holds(struct model *model, const struct model_key *key, const struct kv_step *step)
{
	bool there = key->revision > 0;
	if (!there && (step->condition & KV_OR_ABSENT) != 0)
		return true;
	switch ((enum kv_condition)(step->condition & ~KV_OR_ABSENT)) {
	case KV_IF_ANY:
		return true;
	case KV_IF_ABSENT:
		return !there;
	case KV_IF_PRESENT:
		return there;
	case KV_IF_REVISION:
		return key->revision == step->revision;
	case KV_IF_UNCHANGED:
		return key->revision == step->revision && (there ? key->deadline : 0) == step->wanted_deadline;
	case KV_IF_EQUAL:
		return there && equals(key, step->wanted, step->wanted_size);
	case KV_IF_DIFFERENT:
		return !there || !equals(key, step->wanted, step->wanted_size);
	case KV_IF_BEGINS:
		return there && key->value_size >= step->wanted_size &&
		       (step->wanted_size == 0 || memcmp(key->bytes, step->wanted, step->wanted_size) == 0);
	case KV_IF_DIGEST:
		return there && model_hash(key->bytes, key->value_size) == step->revision;
	case KV_IF_OTHER_DIGEST:
		return !there || model_hash(key->bytes, key->value_size) != step->revision;
	case KV_IF_LEASED:
		return there && key->lease != 0 && key->lease == step->revision;
	case KV_IF_ABOVE:
		return there && is_above(key, (int64_t)step->revision);
	case KV_IF_ALIVE:
		return model_named_lease(model, key->name, key->size) != 0;
	case KV_IF_UNLEASED:
		return model_details(key).lease == 0;
	case KV_IF_ATTACHED:
		return is_owned(model, key, step);
	case KV_IF_AVAILABLE:
		return model_details(key).lease == 0 || is_owned(model, key, step);
	case KV_IF_LOCKABLE:
		return !there || is_released(key) || is_owned(model, key, step);
	case KV_IF_PERMANENT:
		return !there || (key->lease == 0 && key->deadline == 0);
	case KV_IF_UNDELAYED:
		return true; /* The simulator has no HTTP gateways. */
	case KV_IF_AT_MOST:
		return count_prefix(model, step) <= step->revision;
	}
	return false;
}

/* Copies a value into the step's result. */
static void copy_to_result(struct run *run, struct kv_result *result, const uint8_t *value, uint32_t size)
{
	result->has_value = true;
	result->value_size = size;
	if (size > 0)
		memcpy(run->results + run->size + KV_RESULT_HEADER_SIZE, value, size);
}

static uint64_t expiry_after(const struct run *run, const struct kv_step *step, uint64_t old)
{
	uint64_t from = step->deadline == KV_DEADLINE_LATER && old != 0 ? old : run->time_ms;
	if (step->deadline == KV_DEADLINE_NONE)
		return 0;
	if (step->deadline == KV_DEADLINE_KEEP)
		return old;
	if (step->deadline == KV_DEADLINE_AT)
		return step->time == 0 ? 1 : step->time; /* time 0 becomes 1, because an expiry time of 0 means "no TTL" */
	return from + step->time;
}

/* Returns what a write that keeps the holder leaves of the key's details. A delay has the id after that of its lease. */
static struct kv_details kept_details(const struct run *run, const struct model_key *key)
{
	const struct kv_details old = model_details(key);
	uint64_t lease = old.attributes.attachment == KV_ATTACH_LINGER ? old.lease - 1 : old.lease;
	if (!run->is_marked || model_live_lease(run->model, lease) != NULL)
		return old;
	return (struct kv_details){.attributes = {.flags = old.attributes.flags, .lock_index = old.attributes.lock_index}};
}

static bool update_keeps_lease(const struct run *run, const struct kv_step *step, const struct model_key *key)
{
	const struct kv_attributes old = model_details(key).attributes;
	if (key->revision == 0 || step->attributes.attachment != KV_ATTACH_NONE)
		return false;
	if (!run->is_marked)
		return old.attachment == KV_ATTACH_DELETE || old.attachment == KV_ATTACH_DETACH;
	if (old.attachment != KV_ATTACH_ANCHOR && old.attachment != KV_ATTACH_NONE)
		return true;
	return equals(key, step->argument, step->argument_size) && step->deadline == KV_DEADLINE_NONE &&
	       old.flags == step->attributes.flags && kv_lock_index(&old) == kv_lock_index(&step->attributes);
}

/* Finds the lease and the attributes that a PUT or a SET gives to the key. Returns false if the step names a lease that is not alive. */
static bool details_after(const struct run *run, const struct kv_step *step, const struct model_key *key, struct kv_details *ret)
{
	struct model *model = run->model;
	const struct kv_details old = kept_details(run, key);
	*ret = (struct kv_details){.attributes = step->attributes, .lease = step->lease};
	if ((step->flags & KV_STEP_LEASE) != 0)
		return model_is_bridge_lease(step->lease) && model_live_lease(model, step->lease) != NULL;
	if (step->deadline == KV_DEADLINE_KEEP)
		*ret = old;
	if ((step->flags & KV_SET_KEEP_HOLDER) != 0 && update_keeps_lease(run, step, key)) {
		*ret = old;
		ret->attributes.flags = step->attributes.flags;
		ret->attributes.lock_index = step->attributes.lock_index;
	}
	if ((step->flags & KV_SET_KEEP_HOLDER) != 0 && old.attributes.lock_index != 0 && ret->attributes.lock_index == 0)
		ret->attributes.lock_index = KV_LOCK_INDEX_ZERO;
	if (step->attributes.attachment == KV_ATTACH_NONE)
		return true;
	ret->lease = model_named_lease(model, step->anchor, step->anchor_size);
	bool is_lock = step->condition == KV_IF_LOCKABLE || (ret->lease == model_details(key).lease && old.attributes.lock_index != 0);
	if (run->protects_locks && is_lock && ret->attributes.lock_index == 0)
		ret->attributes.lock_index = KV_LOCK_INDEX_ZERO;
	if (ret->lease == 0 || step->attributes.attachment != KV_ATTACH_LINGER)
		return ret->lease != 0;
	if (model_delay_of(model, ret->lease) != NULL)
		ret->lease = model_delay_of(model, ret->lease)->id;
	else
		ret->attributes.attachment = KV_ATTACH_DELETE;
	return true;
}

static uint8_t run_put(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	uint64_t deadline = expiry_after(run, step, key->revision > 0 ? key->deadline : 0);
	struct kv_details old = model_details(key), details;
	if (!details_after(run, step, key, &details)) {
		result->has_value = false;
		result->value_size = 0;
		return step->operation == KV_STEP_PUT ? KV_STEP_NOT_FOUND : KV_STEP_NO_LEASE;
	}
	if (deadline != 0 && !model_is_bridge_lease(details.lease)) {
		result->number = KV_KEY_IS_LEASED;
		return KV_STEP_MISMATCH;
	}
	bool stays_held = step->operation == KV_STEP_SET && details.lease != 0 && model_is_bridge_lease(details.lease);
	if (stays_held && run->keeps_lock_ttl)
		deadline = key->deadline;
	if (step->deadline >= KV_DEADLINE_AT && deadline <= run->time_ms) {
		if (key->revision > 0)
			model_remove(run->model, key, KV_EVENT_DELETE);
		return KV_STEP_OK;
	}
	result->number = (int64_t)deadline;
	if (run->protects_locks && step->condition == KV_IF_LOCKABLE && old.attributes.lock_index == 0 && old.lease != 0 &&
	    details.attributes.lock_index == KV_LOCK_INDEX_ZERO)
		old.attributes.lock_index = KV_LOCK_INDEX_ZERO; /* A key that only becomes a lock keeps its revision. */
	if ((step->flags & KV_SET_IF_CHANGED) != 0 && key->revision > 0 && equals(key, step->argument, step->argument_size) &&
	    model_details_hash(&old) == model_details_hash(&details)) {
		key->attributes.lock_index = old.attributes.lock_index;
		model_set_deadline(run->model, key, deadline);
	} else {
		model_set(run->model, key, run->index, step->argument, step->argument_size, deadline, details);
	}
	return KV_STEP_OK;
}

static uint8_t run_grant(struct run *run, const struct kv_step *step, struct model_key *key)
{
	if (key->revision > 0)
		return KV_STEP_MISMATCH;
	const struct kv_details details = {.attributes = step->attributes, .lease = model_grant(run->model, &step->attributes)};
	model_set(run->model, key, run->index, step->argument, step->argument_size, 0, details);
	return KV_STEP_OK;
}

/* Executes RENEW or REVOKE. */
static uint8_t run_on_lease(struct run *run, const struct kv_step *step, struct model_key *anchor, struct kv_result *result)
{
	struct model_lease *lease = model_live_lease(run->model, model_named_lease(run->model, anchor->name, anchor->size));
	uint64_t removed = run->removed;
	if (lease == NULL)
		return KV_STEP_NO_LEASE;
	if (step->operation == KV_STEP_REVOKE) {
		model_remove(run->model, anchor, KV_EVENT_DELETE);
		result->more = !model_release_keys(run->model, lease->id, &run->removed);
		result->number = (int64_t)(run->removed - removed);
	} else if (lease->ends != KV_LEASE_ENDLESS) {
		lease->ends = run->model->lease_now + anchor->attributes.ttl_ms;
		result->number = anchor->attributes.ttl_ms;
	}
	return KV_STEP_OK;
}

static uint8_t run_inspect(struct run *run, const struct model_key *key, struct kv_result *result)
{
	const struct model_lease *lease = model_live_lease(run->model, key->lease);
	struct kv_details details = model_details(key);
	if (lease != NULL && lease->ends == KV_LEASE_ENDLESS)
		details.lease_left_ms = KV_LEASE_ENDLESS;
	else if (lease != NULL)
		details.lease_left_ms = lease->ends > run->model->lease_now ? lease->ends - run->model->lease_now : 1;
	kv_details_encode(&details, run->results + run->size + KV_RESULT_HEADER_SIZE + result->value_size);
	result->has_details = true;
	result->number = (int64_t)key->deadline;
	return KV_STEP_OK;
}

static uint8_t run_expire(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	uint64_t old = key->deadline, deadline = expiry_after(run, step, old);
	bool later = old != 0 && (deadline == 0 || deadline > old), earlier = deadline != 0 && (old == 0 || deadline < old);
	if (deadline != 0 && !model_is_bridge_lease(key->lease)) {
		result->number = KV_KEY_IS_LEASED;
		return KV_STEP_MISMATCH;
	}
	result->number = (int64_t)old;
	if (((step->flags & KV_STEP_IF_NO_DEADLINE) != 0 && old != 0) || ((step->flags & KV_STEP_IF_DEADLINE) != 0 && old == 0) ||
	    ((step->flags & KV_STEP_IF_LATER) != 0 && !later) || ((step->flags & KV_STEP_IF_EARLIER) != 0 && !earlier))
		return KV_STEP_MISMATCH;
	bool passed = step->deadline >= KV_DEADLINE_AT && deadline <= run->time_ms;
	result->number = passed ? 0 : (int64_t)deadline;
	if (passed)
		model_remove(run->model, key, KV_EVENT_DELETE);
	else if (deadline == 0 && old == 0 && kept_details(run, key).lease != key->lease)
		model_set(run->model, key, run->index, key->bytes, key->value_size, 0, kept_details(run, key));
	else
		model_set_deadline(run->model, key, deadline);
	return KV_STEP_OK;
}

static uint8_t run_add(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	char text[32] = "0", again[32];
	if (key->revision > 0) {
		if (key->value_size == 0 || key->value_size >= sizeof text)
			return KV_STEP_NO_NUMBER;
		memcpy(text, key->bytes, key->value_size);
		text[key->value_size] = '\0';
	}
	long long number = strtoll(text, NULL, 10);
	(void)snprintf(again, sizeof again, "%lld", number);
	if (strcmp(text, again) != 0 || (key->revision > 0 && strlen(again) != key->value_size))
		return KV_STEP_NO_NUMBER;
	result->number = number + step->first; /* the sum cannot overflow, because simulated clients use small numbers */
	int size = snprintf(text, sizeof text, "%" PRId64, result->number);
	model_set(run->model, key, run->index, (const uint8_t *)text, (uint32_t)size, key->revision > 0 ? key->deadline : 0,
		  kept_details(run, key));
	return KV_STEP_OK;
}

static uint8_t run_write_at(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	uint32_t size = key->revision > 0 ? key->value_size : 0;
	uint32_t place = step->operation == KV_STEP_APPEND ? size : (uint32_t)step->first;
	uint32_t end = place + step->argument_size;
	if (step->operation == KV_STEP_OVERWRITE && step->argument_size == 0) {
		result->number = size;
		return KV_STEP_OK;
	}
	if (end > KV_VALUE_SIZE_MAX)
		return KV_STEP_VALUE_SIZE;
	uint8_t *value = calloc(1, (size_t)(end > size ? end : size) + 1);
	raft_assert(value != NULL);
	if (size > 0)
		memcpy(value, key->bytes, size);
	if (step->argument_size > 0)
		memcpy(value + place, step->argument, step->argument_size);
	result->number = end > size ? end : size;
	model_set(run->model, key, run->index, value, (uint32_t)result->number, key->revision > 0 ? key->deadline : 0,
		  kept_details(run, key));
	free(value);
	return KV_STEP_OK;
}

/* Executes COPY or MOVE. The caller has already looked up both keys, so model_find() will not reallocate the array. */
static uint8_t run_copy(struct run *run, const struct kv_step *step, struct kv_result *result)
{
	struct model_key *from = model_find(run->model, step->argument, (uint16_t)step->argument_size);
	struct model_key *to = model_find(run->model, step->key, step->key_size);
	if (from == to)
		return KV_STEP_OK;
	if (step->operation == KV_STEP_MOVE && !model_is_bridge_lease(from->lease)) {
		result->number = KV_KEY_IS_LEASED;
		return KV_STEP_NOT_FOUND;
	}
	model_set(run->model, to, run->index, from->bytes, from->value_size, from->deadline,
		  (struct kv_details){.attributes.flags = from->attributes.flags});
	if (step->operation == KV_STEP_MOVE)
		model_remove(run->model, from, KV_EVENT_DELETE);
	return KV_STEP_OK;
}

static uint8_t run_part(struct run *run, const struct kv_step *step, const struct model_key *key, struct kv_result *result)
{
	int64_t size = key->value_size;
	int64_t first = step->first < 0 ? step->first + size : step->first;
	int64_t last = step->last < 0 ? step->last + size : step->last;
	if (first < 0)
		first = 0;
	if (last < 0)
		last = 0;
	if (last >= size)
		last = size - 1;
	bool empty = first > last || (step->first < 0 && step->last < 0 && step->first > step->last);
	copy_to_result(run, result, key->bytes + (empty ? 0 : first), empty ? 0 : (uint32_t)(last - first + 1));
	return KV_STEP_OK;
}

static uint8_t run_on_existing_key(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	switch ((enum kv_step_operation)step->operation) {
	case KV_STEP_GET:
		result->number = (int64_t)key->deadline;
		return KV_STEP_OK;
	case KV_STEP_SIZE:
		result->number = key->value_size;
		return KV_STEP_OK;
	case KV_STEP_PART:
		return run_part(run, step, key, result);
	case KV_STEP_DELETE:
		model_remove(run->model, key, KV_EVENT_DELETE);
		return KV_STEP_OK;
	case KV_STEP_EXPIRE:
		return run_expire(run, step, key, result);
	case KV_STEP_INSPECT:
		return run_inspect(run, key, result);
	case KV_STEP_CHECK:
	case KV_STEP_PUT:
	case KV_STEP_ADD:
	case KV_STEP_ADD_DECIMAL:
	case KV_STEP_APPEND:
	case KV_STEP_OVERWRITE:
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
	case KV_STEP_CLEAR:
	case KV_STEP_PUBLISH:
	case KV_STEP_KEYS:
	case KV_STEP_GRANT:
	case KV_STEP_RENEW:
	case KV_STEP_REVOKE:
	case KV_STEP_SET:
		break;
	}
	abort(); /* not reached, because the caller itself executes the operations that also work on missing keys */
}

/* Decimal fractions are counted in their last place, 10^-17. */
#define DECIMAL_ONE UINT64_C(100000000000000000)
__extension__ static const __int128 decimal_end = (__int128)DECIMAL_ONE * DECIMAL_ONE * 1000;

__extension__ static bool parse_decimal(const uint8_t *text, size_t size, __int128 *ret_number)
{
	__int128 number = 0;
	uint64_t place = DECIMAL_ONE;
	bool negative = size > 0 && text[0] == '-', has_point = false, has_digit = false;
	for (size_t k = negative; k < size; k++) {
		unsigned digit = text[k] - (unsigned)'0';
		if (text[k] == '.' && !has_point) {
			has_point = true;
			continue;
		}
		if (digit > 9)
			return false;
		has_digit = true;
		if (!has_point)
			number = number * 10 + (__int128)digit * DECIMAL_ONE;
		else
			number += place == 1 ? digit >= 5 : digit * (place / 10); /* the 18th digit rounds */
		place = has_point ? place / 10 : place;
		if (number >= decimal_end)
			return false;
	}
	*ret_number = negative ? -number : number;
	return has_digit && size <= KV_DECIMAL_SIZE_MAX;
}

__extension__ static uint8_t run_add_decimal(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	__int128 sum = 0, addend;
	uint8_t text[KV_DECIMAL_TEXT_MAX];
	uint8_t *end = text + sizeof text, *begin = end;
	if ((key->revision > 0 && !parse_decimal(key->bytes, key->value_size, &sum)) ||
	    !parse_decimal(step->argument, step->argument_size, &addend))
		return KV_STEP_NO_NUMBER;
	sum += addend;
	__int128 rest = sum < 0 ? -sum : sum;
	if (rest >= decimal_end)
		return KV_STEP_OVERFLOW;
	for (unsigned place = 0; rest > 0 || place <= 17; place++, rest /= 10) {
		if (place == 17 && begin < end)
			*--begin = '.';
		if (place >= 17 || begin < end || rest % 10 != 0)
			*--begin = (uint8_t)('0' + (rest % 10));
	}
	if (sum < 0)
		*--begin = '-';
	copy_to_result(run, result, begin, (uint32_t)(end - begin));
	model_set(run->model, key, run->index, begin, (uint32_t)(end - begin), key->revision > 0 ? key->deadline : 0,
		  kept_details(run, key));
	return KV_STEP_OK;
}

static uint8_t run_condition_held(struct run *run, const struct kv_step *step, struct model_key *key, struct kv_result *result)
{
	switch (step->operation) {
	case KV_STEP_CHECK:
		return KV_STEP_OK;
	case KV_STEP_PUT:
	case KV_STEP_SET:
		return run_put(run, step, key, result);
	case KV_STEP_GRANT:
		return run_grant(run, step, key);
	case KV_STEP_RENEW:
	case KV_STEP_REVOKE:
		return run_on_lease(run, step, key, result);
	case KV_STEP_ADD:
		return run_add(run, step, key, result);
	case KV_STEP_ADD_DECIMAL:
		return run_add_decimal(run, step, key, result);
	case KV_STEP_APPEND:
	case KV_STEP_OVERWRITE:
		return run_write_at(run, step, key, result);
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		return run_copy(run, step, result);
	default:
		return key->revision > 0 ? run_on_existing_key(run, step, key, result) : KV_STEP_NOT_FOUND;
	}
}

/* Returns the smallest existing key that has the step's key as a prefix, or NULL. If `after` is not NULL, only keys greater than it
 * count. If the step has an anchor, only the other keys of its lease count. */
static struct model_key *first_with(struct model *model, const struct kv_step *step, const struct model_key *after)
{
	struct model_key *first = NULL;
	for (size_t k = 0; k < model->n_keys; k++) {
		struct model_key *key = &model->keys[k];
		if (step->anchor_size > 0 && (!is_owned(model, key, step) || key->attributes.attachment == KV_ATTACH_ANCHOR))
			continue;
		if (has_prefix(key, step) && (after == NULL || model_compare_names(key, after) > 0) &&
		    (first == NULL || model_compare_names(key, first) < 0))
			first = key;
	}
	return first;
}

static void run_clear(struct run *run, const struct kv_step *step, struct kv_result *result)
{
	struct model_key *key = NULL;
	while ((key = first_with(run->model, step, key)) != NULL) {
		if (run->protects_locks && model_is_protected(run->model, key)) {
			result->revision++;
			continue;
		}
		if (result->number == step->first || run->removed == KV_REMOVED_KEYS_MAX)
			break;
		model_remove(run->model, key, KV_EVENT_DELETE);
		run->removed++;
		result->number++;
	}
	result->more = key != NULL;
}

static void run_keys(struct run *run, const struct kv_step *step, struct kv_result *result)
{
	uint8_t *list = run->results + run->size + KV_RESULT_HEADER_SIZE;
	const struct model_key *key =
		step->argument_size > 0 ? model_find(run->model, step->argument, (uint16_t)step->argument_size) : NULL;
	result->has_value = (step->flags & KV_STEP_VALUE) != 0;
	while ((key = first_with(run->model, step, key)) != NULL && (!result->has_value || result->number < step->first)) {
		result->number++;
		if (!result->has_value)
			continue;
		list[result->value_size++] = (uint8_t)key->size;
		list[result->value_size++] = (uint8_t)(key->size >> 8);
		memcpy(list + result->value_size, key->name, key->size);
		result->value_size += key->size;
	}
	result->more = key != NULL;
}

/* Counts the bytes that the step hashes, replaces, removes or returns. Returns false if they exceed a limit of the transaction. */
static bool count_sizes(struct run *run, const struct kv_step *step, const struct model_key *key)
{
	uint64_t size = key->revision > 0 ? key->value_size : 0;
	uint64_t touched = run->touched + (step->condition == KV_IF_OTHER_DIGEST ? size : 0);
	if (step->operation == KV_STEP_PUT || step->operation == KV_STEP_DELETE)
		touched += size + step->argument_size;
	if (touched > (uint64_t)KV_TOUCHED_SIZE_MAX)
		return false;
	run->touched = touched;
	if ((step->flags & KV_STEP_VALUE) == 0)
		return true;
	if (run->returned + size > KV_RETURNED_SIZE_MAX)
		return false;
	run->returned += size;
	return true;
}

static uint8_t run_step(struct run *run, const struct kv_step *step, struct kv_result *result)
{
	if ((step->flags & KV_STEP_THEN) != 0 && run->last_status == KV_STEP_MISMATCH)
		return KV_STEP_MISMATCH;
	if (step->operation == KV_STEP_PUBLISH) {
		model_publish(run->model, model_find(run->model, step->key, step->key_size), step->argument, step->argument_size);
		return KV_STEP_OK;
	}
	if (step->operation == KV_STEP_KEYS) {
		if (step->anchor_size > 0 && model_named_lease(run->model, step->anchor, step->anchor_size) == 0)
			return KV_STEP_NO_LEASE;
		run_keys(run, step, result);
		return KV_STEP_OK;
	}
	if (step->operation == KV_STEP_CLEAR) {
		run_clear(run, step, result);
		return KV_STEP_OK;
	}
	bool copies = step->operation == KV_STEP_COPY || step->operation == KV_STEP_MOVE;
	if (copies && model_find(run->model, step->argument, (uint16_t)step->argument_size)->revision == 0)
		return KV_STEP_NOT_FOUND;
	struct model_key *key = model_find(run->model, step->key, step->key_size);
	if (!count_sizes(run, step, key)) {
		result->revision = key->revision;
		return KV_STEP_LIMIT;
	}
	if ((step->flags & KV_STEP_VALUE) != 0 && key->revision > 0)
		copy_to_result(run, result, key->bytes, key->value_size);
	uint8_t status = KV_STEP_MISMATCH;
	if (model_condition_holds(run->model, key, step))
		status = run_condition_held(run, step, key, result);
	else if ((step->flags & KV_STEP_LEASE) != 0)
		result->number = is_released(key) ? KV_LOCK_RELEASED : (int64_t)model_details(key).lease;
	result->revision = model_find(run->model, step->key, step->key_size)->revision;
	return status;
}

static void record_seen(struct model_seen *seen, const struct kv_step *step, const struct kv_result *result, const uint8_t *value)
{
	if ((step->operation != KV_STEP_GET && step->operation != KV_STEP_CHECK) || seen->n == MODEL_SEEN_MAX)
		return;
	seen->keys[seen->n].revision = result->revision;
	if (result->value_size >= sizeof(uint64_t))
		memcpy(&seen->keys[seen->n].value, value, sizeof(uint64_t));
	seen->n++;
}

/* Returns the status with which the step fails an atomic transaction, or KV_STEP_OK. */
static uint8_t failure_of(const struct kv_step *step, const struct kv_result *result)
{
	if (step->operation == KV_STEP_CLEAR && result->more)
		return KV_STEP_LIMIT;
	bool needs_more_than_key = step->operation == KV_STEP_PUT || step->operation == KV_STEP_COPY || step->operation == KV_STEP_MOVE;
	return result->status == KV_STEP_NOT_FOUND && !needs_more_than_key ? KV_STEP_OK : result->status;
}

/* Tries an atomic transaction on a copy of the model. If its checks hold but an operation fails, this appends the transaction's only
 * result, and returns false. */
static bool try_atomic(struct run *run, struct kv_steps steps)
{
	struct run trial = *run;
	struct kv_result failure = {.status = KV_STEP_OK, .number = -1};
	struct kv_step step;
	trial.model = model_copy(run->model);
	while (failure.status == KV_STEP_OK && kv_steps_next(&steps, &step)) {
		struct kv_result result = {.status = KV_STEP_OK};
		result.status = run_step(&trial, &step, &result);
		failure.status = failure_of(&step, &result);
		failure.number++;
	}
	model_free_copy(trial.model, run->model);
	if (failure.status == KV_STEP_OK || step.operation == KV_STEP_CHECK)
		return true;
	kv_result_encode(&failure, run->results + run->size);
	run->size += KV_RESULT_HEADER_SIZE;
	return false;
}

static bool is_read(const struct kv_step *step)
{
	return step->operation == KV_STEP_GET || step->operation == KV_STEP_SIZE || step->operation == KV_STEP_PART ||
	       step->operation == KV_STEP_KEYS || step->operation == KV_STEP_INSPECT;
}

/* Tries a strict transaction on a copy of the model. Returns true if a size limit forbids all its operations. */
static bool is_oversized(const struct run *run, struct kv_steps steps)
{
	struct run trial = *run;
	struct kv_step step;
	unsigned n_operations = 0, n_reads = 0, n_plain_deletes = 0;
	bool exceeds = false;
	trial.model = model_copy(run->model);
	while (kv_steps_next(&steps, &step)) {
		trial.last_status = run_step(&trial, &step, &(struct kv_result){.status = KV_STEP_OK});
		if (step.operation == KV_STEP_CHECK)
			continue;
		exceeds |= trial.last_status == KV_STEP_LIMIT || trial.last_status == KV_STEP_VALUE_SIZE;
		n_operations++;
		n_reads += is_read(&step);
		n_plain_deletes += step.operation == KV_STEP_DELETE && step.condition == KV_IF_ANY && step.flags == 0;
	}
	model_free_copy(trial.model, run->model);
	return exceeds && n_operations > 1 && n_reads < n_operations && n_plain_deletes < n_operations;
}

void model_transact(struct model *model, uint64_t index, uint64_t time_ms, const struct kv_command *command, struct model_effect *effect)
{
	struct run run = {.model = model,
			  .index = index,
			  .time_ms = time_ms,
			  .is_marked = command->is_marked,
			  .keeps_lock_ttl = command->keeps_lock_ttl,
			  .protects_locks = command->protects_locks,
			  .results = malloc(KV_RESULTS_SIZE_MAX)};
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	raft_assert(run.results != NULL);
	effect->reply = (struct kv_reply){.status = KV_DONE, .revision = index};
	for (unsigned k = 0; k < 8; k++)
		run.results[run.size++] = (uint8_t)(time_ms >> (8 * k));
	if (command->is_atomic && !try_atomic(&run, steps))
		effect->reply.status = KV_CHECK_FAILED;
	bool skips_operations = command->is_strict && !command->is_atomic && is_oversized(&run, steps);
	for (int64_t number = 0; effect->reply.status == KV_DONE && kv_steps_next(&steps, &step); number++) {
		struct kv_result result = {.status = KV_STEP_OK};
		bool is_skipped = skips_operations && step.operation != KV_STEP_CHECK;
		result.status = run.last_status = is_skipped ? KV_STEP_LIMIT : run_step(&run, &step, &result);
		if (step.operation == KV_STEP_CHECK && result.status == KV_STEP_OK)
			continue;
		if (step.operation == KV_STEP_CHECK)
			result.number = number;
		kv_result_encode(&result, run.results + run.size);
		record_seen(&effect->seen, &step, &result, run.results + run.size + KV_RESULT_HEADER_SIZE);
		run.size += KV_RESULT_HEADER_SIZE + result.value_size + (result.has_details ? KV_DETAILS_SIZE : 0);
		if (step.operation == KV_STEP_CHECK) {
			effect->reply.status = KV_CHECK_FAILED;
			effect->seen.failed = (unsigned)number;
		}
	}
	effect->changed = effect->reply.status == KV_DONE;
	effect->results = model_hash(run.results, run.size);
	free(run.results);
}

struct due {
	struct model_key *key;
};

static int compare_due(const void *a, const void *b)
{
	const struct model_key *left = ((const struct due *)a)->key, *right = ((const struct due *)b)->key;
	if (left->deadline != right->deadline)
		return left->deadline < right->deadline ? -1 : 1;
	return model_compare_names(left, right);
}

void model_move_deadlines(struct model *model, int64_t step_ms)
{
	for (size_t k = 0; k < model->n_keys; k++) {
		struct model_key *key = &model->keys[k];
		if (key->revision == 0 || key->deadline == 0)
			continue;
		if (step_ms < 0 && key->deadline <= (uint64_t)-step_ms)
			key->deadline = 1;
		else if (step_ms > 0 && key->deadline + (uint64_t)step_ms > KV_TIME_MAX)
			key->deadline = KV_TIME_MAX;
		else
			key->deadline += (uint64_t)step_ms;
	}
}

void model_expire(struct model *model, uint64_t time_ms)
{
	struct due *due = calloc(model->n_keys + 1, sizeof *due);
	size_t n = 0, ended = model_end_leases(model);
	raft_assert(due != NULL);
	for (size_t k = 0; k < model->n_keys; k++)
		if (model->keys[k].revision > 0 && model->keys[k].deadline != 0 && model->keys[k].deadline <= time_ms)
			due[n++].key = &model->keys[k];
	if (n > 0)
		qsort(due, n, sizeof *due, compare_due);
	for (size_t k = 0; k < n && k + ended < KV_REMOVED_KEYS_MAX; k++)
		model_remove(model, due[k].key, KV_EVENT_EXPIRE);
	free(due);
}
