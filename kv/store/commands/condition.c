#include "kv/store/commands/condition.h"

#include "common/base/hash.h"
#include "kv/store/commands/number.h"

static bool value_equals(const struct kv_record *record, const struct kv_step *step, uint32_t size)
{
	return size == step->wanted_size && memcmp(kv_record_value(record), step->wanted, size) == 0;
}

static bool has_digest(const struct kv_record *record, uint64_t digest)
{
	return hash_bytes(kv_record_value(record), kv_record_value_size(record)) == digest;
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
	}
	return false;
}

static bool holds_for_absent(const struct kv_step *step)
{
	uint8_t condition = step->condition & (uint8_t)~KV_OR_ABSENT;

	if ((step->condition & KV_OR_ABSENT) != 0 || condition == KV_IF_ANY || condition == KV_IF_ABSENT || condition == KV_IF_DIFFERENT ||
	    condition == KV_IF_OTHER_DIGEST)
		return true;
	if (condition == KV_IF_UNCHANGED && step->wanted_deadline != 0)
		return false;
	return (condition == KV_IF_REVISION || condition == KV_IF_UNCHANGED) && step->revision == 0;
}

bool kv_condition_holds(const struct kv_store *store, const struct kv_record *record, const struct kv_step *step)
{
	return record != NULL ? holds_for(store, record, step) : holds_for_absent(step);
}
