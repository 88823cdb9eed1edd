#include "kv/store/executor/condition.h"

#include "common/base/hash.h"
#include "kv/store/anchor.h"
#include "kv/format/number.h"
#include "kv/store/range_read.h"
#include "kv/store/http/lock_delay.h"

static bool value_equals(const struct kv_record *record, const struct kv_step *step, uint32_t size)
{
	return size == step->wanted_size && memcmp(kv_record_value(record), step->wanted, size) == 0;
}

static bool has_digest(const struct kv_record *record, uint64_t digest)
{
	return hash_bytes(kv_record_value(record), kv_record_value_size(record)) == digest;
}

static bool is_attached(const struct kv_store *store, const struct kv_record *record, const struct kv_step *step)
{
	return kv_record_lease(record) != 0 && kv_record_lease(record) == kv_anchor_find(store, step->anchor, step->anchor_size);
}

bool kv_record_is_released(const struct kv_record *record)
{
	return record != NULL && kv_record_lease(record) == 0 && kv_record_attributes(record).lock_index > 0;
}

static bool has_few_keys(const struct kv_store *store, const struct kv_step *step)
{
	struct kv_usage usage = kv_prefix_usage(store, step->key, step->key_size);

	return usage.keys <= step->revision && usage.bytes <= KV_REMOVED_SIZE_MAX;
}

static bool holds_for(const struct kv_store *store, const struct kv_record *record, const struct kv_step *step)
{
	uint32_t size = kv_record_value_size(record);
	int64_t number;

	switch ((enum kv_condition)(step->condition & ~KV_OR_ABSENT)) {
	case KV_IF_ANY:
	case KV_IF_PRESENT:
		return true;
	case KV_IF_ABSENT:
		return false;
	case KV_IF_REVISION:
		return kv_record_revision(record) == step->revision;
	case KV_IF_UNCHANGED:
		return kv_record_revision(record) == step->revision && kv_store_deadline(store, record) == step->wanted_deadline;
	case KV_IF_EQUAL:
		return value_equals(record, step, size);
	case KV_IF_DIFFERENT:
		return !value_equals(record, step, size);
	case KV_IF_BEGINS:
		return size >= step->wanted_size && value_equals(record, step, step->wanted_size);
	case KV_IF_DIGEST:
		return has_digest(record, step->revision);
	case KV_IF_OTHER_DIGEST:
		return !has_digest(record, step->revision);
	case KV_IF_LEASED:
		return step->revision != 0 && kv_record_lease(record) == step->revision;
	case KV_IF_ABOVE:
		return kv_integer_parse(kv_record_value(record), size, &number) && number > (int64_t)step->revision;
	case KV_IF_ALIVE:
		return kv_anchor_lease(store, record) != 0;
	case KV_IF_UNLEASED:
		return kv_record_lease(record) == 0;
	case KV_IF_PERMANENT:
		return kv_record_lease(record) == 0 && !kv_record_has_deadline(record);
	case KV_IF_ATTACHED:
		return is_attached(store, record, step);
	case KV_IF_AVAILABLE:
		return kv_record_lease(record) == 0 || is_attached(store, record, step);
	case KV_IF_LOCKABLE:
		return kv_record_is_released(record) || is_attached(store, record, step);
	case KV_IF_UNDELAYED:
		return !kv_lock_delay_runs(store, step->key, step->key_size);
	case KV_IF_AT_MOST:
		return has_few_keys(store, step);
	}
	return false;
}

static bool holds_for_absent(const struct kv_store *store, const struct kv_step *step)
{
	if ((step->condition & KV_OR_ABSENT) != 0)
		return true;
	switch ((enum kv_condition)step->condition) {
	case KV_IF_ANY:
	case KV_IF_ABSENT:
	case KV_IF_DIFFERENT:
	case KV_IF_OTHER_DIGEST:
	case KV_IF_UNLEASED:
	case KV_IF_AVAILABLE:
	case KV_IF_LOCKABLE:
	case KV_IF_PERMANENT:
		return true;
	case KV_IF_REVISION:
	case KV_IF_UNCHANGED:
		return step->revision == 0 && step->wanted_deadline == 0;
	case KV_IF_UNDELAYED:
		return !kv_lock_delay_runs(store, step->key, step->key_size);
	case KV_IF_AT_MOST:
		return has_few_keys(store, step);
	case KV_IF_PRESENT:
	case KV_IF_EQUAL:
	case KV_IF_BEGINS:
	case KV_IF_DIGEST:
	case KV_IF_LEASED:
	case KV_IF_ABOVE:
	case KV_IF_ALIVE:
	case KV_IF_ATTACHED:
		break;
	}
	return false;
}

bool kv_condition_holds(const struct kv_store *store, const struct kv_record *record, const struct kv_step *step)
{
	return record != NULL ? holds_for(store, record, step) : holds_for_absent(store, step);
}
