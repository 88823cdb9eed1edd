#include "kv/store/executor/forecast.h"

#include "common/base/minmax.h"
#include "kv/format/operations.h"
#include "kv/store/anchor.h"
#include "kv/store/range_read.h"

/* The forecast checks a transaction's operations in order, without executing them. This is the worst case of what the operations that
 * it has checked so far would do to the store. */
struct forecast {
	struct kv_store *store;
	uint64_t touched, returned;
	uint64_t largest;	/* the size of the largest value that an earlier operation has stored */
	bool has_stored;	/* An earlier operation may have created a key. */
	bool has_attached;	/* An earlier operation may have put a key under a client lease. */
	bool has_removed;	/* An earlier operation may have used up some of the limits of CLEAR and REVOKE. */
	bool has_ended_lease;	/* An earlier operation may delete or change the key of a lease, which would end that lease. */
	const uint8_t *granted; /* the anchor that an earlier operation has created, or NULL */
	size_t granted_size;
};

static bool returns_value(const struct kv_step *step)
{
	return (step->flags & KV_STEP_VALUE) != 0;
}

static bool sets_ttl(const struct kv_step *step)
{
	return step->deadline >= KV_DEADLINE_AT;
}

/* Returns true if nothing but the size limits can make the operation fail. */
static bool depends_only_on_sizes(const struct kv_step *step)
{
	if (step->condition != KV_IF_ANY)
		return false;
	switch (step->operation) {
	case KV_STEP_GET:
	case KV_STEP_INSPECT:
	case KV_STEP_DELETE:
		return true;
	case KV_STEP_PUT:
		return (step->flags & KV_STEP_LEASE) == 0;
	case KV_STEP_EXPIRE:
		return !sets_ttl(step) && (step->flags & KV_STEP_DEADLINE_RULES) == 0;
	case KV_STEP_SET:
		return step->attributes.attachment == KV_ATTACH_NONE && (!sets_ttl(step) || (step->flags & KV_SET_KEEP_HOLDER) == 0);
	default:
		return false;
	}
}

/* Returns true if the operations complete in every state of the store, even if each key has the largest possible value. */
static bool complete_in_any_state(struct kv_steps operations, uint64_t touched)
{
	uint64_t returned = 0;
	struct kv_step step;

	while (kv_steps_next(&operations, &step)) {
		touched += (uint64_t)KV_VALUE_SIZE_MAX + step.argument_size;
		if (returns_value(&step) || step.operation == KV_STEP_INSPECT)
			returned += (uint64_t)KV_VALUE_SIZE_MAX + KV_DETAILS_SIZE;
		if (!depends_only_on_sizes(&step) || touched > (uint64_t)KV_TOUCHED_SIZE_MAX || returned > KV_RETURNED_SIZE_MAX)
			return false;
	}
	return true;
}

static bool is_granted(const struct forecast *forecast, const uint8_t *name, size_t size)
{
	return forecast->granted != NULL && forecast->granted_size == size && memcmp(forecast->granted, name, size) == 0;
}

static bool is_surely_alive(const struct forecast *forecast, const uint8_t *name, size_t size)
{
	kv_store_count_effort(forecast->store, KV_EFFORT_KEY_WEIGHT * size);
	return !forecast->has_ended_lease && (is_granted(forecast, name, size) || kv_anchor_find(forecast->store, name, size) != 0);
}

static uint8_t attachment_of(const struct kv_record *record)
{
	return record != NULL ? kv_record_attributes(record).attachment : KV_ATTACH_NONE;
}

static bool surely_accepts_ttl(const struct forecast *forecast, const struct kv_record *record)
{
	return !forecast->has_attached && attachment_of(record) == KV_ATTACH_NONE;
}

static bool surely_clears_all(const struct forecast *forecast, const struct kv_step *step)
{
	const struct kv_usage usage = kv_prefix_usage(forecast->store, step->key, step->key_size);

	forecast->store->effort += KV_RANGE_COUNT_EFFORT;
	if (forecast->has_stored || forecast->has_removed)
		return false;
	return usage.keys <= (uint64_t)step->first && usage.bytes < (uint64_t)KV_REMOVED_SIZE_MAX;
}

/* Returns true if the operation completes unless it exceeds the size limits. `record` is its key before the transaction. */
static bool surely_applies(const struct forecast *forecast, const struct kv_step *step, const struct kv_record *record)
{
	if (depends_only_on_sizes(step))
		return true;
	if (step->condition != KV_IF_ANY)
		return false;
	switch (step->operation) {
	case KV_STEP_EXPIRE:
		return (step->flags & KV_STEP_DEADLINE_RULES) == 0 && surely_accepts_ttl(forecast, record);
	case KV_STEP_SET:
		if (step->attributes.attachment != KV_ATTACH_NONE)
			return !sets_ttl(step) && is_surely_alive(forecast, step->anchor, step->anchor_size);
		return surely_accepts_ttl(forecast, record);
	case KV_STEP_GRANT:
		return record == NULL && !forecast->has_stored;
	case KV_STEP_RENEW:
	case KV_STEP_REVOKE:
		return is_surely_alive(forecast, step->key, step->key_size);
	case KV_STEP_CLEAR:
		return surely_clears_all(forecast, step);
	default:
		return false;
	}
}

/* Returns false if the operation may exceed a size limit. */
static bool add_sizes(struct forecast *forecast, const struct kv_step *step, const struct kv_record *record)
{
	uint64_t size = max_u64(record != NULL ? kv_record_value_size(record) : 0, forecast->largest);

	if (kv_step_type(step->operation)->writes)
		forecast->touched += size + step->argument_size;
	if (returns_value(step))
		forecast->returned += size;
	if (step->operation == KV_STEP_INSPECT)
		forecast->returned += KV_DETAILS_SIZE;
	forecast->largest = max_u64(forecast->largest, step->argument_size);
	return forecast->touched <= (uint64_t)KV_TOUCHED_SIZE_MAX && forecast->returned <= KV_RETURNED_SIZE_MAX;
}

static void add_effects(struct forecast *forecast, const struct kv_step *step, const struct kv_record *record)
{
	const struct kv_step_type *type = kv_step_type(step->operation);
	bool changes_key = type->writes && step->operation != KV_STEP_RENEW;
	bool is_anchor = attachment_of(record) == KV_ATTACH_ANCHOR || is_granted(forecast, step->key, step->key_size);

	forecast->has_stored |= type->effect == KV_EFFECT_STORE;
	forecast->has_attached |= step->attributes.attachment != KV_ATTACH_NONE;
	forecast->has_removed |= step->operation == KV_STEP_CLEAR || step->operation == KV_STEP_REVOKE;
	forecast->has_ended_lease |= step->operation == KV_STEP_CLEAR || (changes_key && is_anchor);
	if (step->operation == KV_STEP_GRANT) {
		forecast->granted = step->key;
		forecast->granted_size = step->key_size;
	}
}

bool kv_operations_surely_complete(struct kv_store *store, struct kv_steps operations, uint64_t touched)
{
	struct forecast forecast = {.store = store, .touched = touched};
	struct kv_step step;

	if (complete_in_any_state(operations, touched))
		return true;
	while (kv_steps_next(&operations, &step)) {
		bool is_on_key = kv_step_type(step.operation)->target == KV_TARGET_KEY;
		const struct kv_record *record = is_on_key ? kv_tree_find(store->tree.root, step.key, step.key_size) : NULL;

		kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step.key_size);
		if (!surely_applies(&forecast, &step, record) || !add_sizes(&forecast, &step, record))
			return false;
		add_effects(&forecast, &step, record);
	}
	return true;
}
