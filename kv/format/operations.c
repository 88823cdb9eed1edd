#include "kv/format/operations.h"

#define TTL(mode) (1u << KV_DEADLINE_##mode)
#define ATTACH(mode) (1u << KV_ATTACH_##mode)
#define NUMBERS(count, min, max) .numbers = (count), .number_min = (min), .number_max = (max)

static const struct kv_step_type operations[] = {
#define OPERATION(constant, number, text, first_level, key, second, growth, returned, event, handler, ...)                                 \
	[constant] = {.name = (text),                                                                                                      \
		      .level = (first_level),                                                                                              \
		      .target = KV_TARGET_##key,                                                                                           \
		      .argument = KV_ARGUMENT_##second,                                                                                    \
		      .effect = KV_EFFECT_##growth,                                                                                        \
		      .returns = KV_RETURNS_##returned,                                                                                    \
		      .put_event = (event),                                                                                                \
		      .writes = KV_EFFECT_##growth != KV_EFFECT_READ,                                                                      \
		      __VA_ARGS__},
#include "kv/format/operations.def"
};
const unsigned kv_operation_count = sizeof operations / sizeof operations[0] - 1;

static const struct kv_condition_type conditions[] = {
	[KV_IF_ANY] = {.level = 3},
	[KV_IF_ABSENT] = {.level = 3, .on_lock = KV_CONDITION_EXCLUDES_LOCK},
	[KV_IF_PRESENT] = {.level = 3},
	[KV_IF_REVISION] = {.level = 3, .has_revision = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_UNCHANGED] = {.level = 3, .has_revision = true, .has_deadline = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_EQUAL] = {.level = 3, .has_wanted = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_DIFFERENT] = {.level = 3, .has_wanted = true},
	[KV_IF_BEGINS] = {.level = 3, .has_wanted = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_DIGEST] = {.level = 3, .has_revision = true, .hashes = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_OTHER_DIGEST] = {.level = 3, .has_revision = true, .hashes = true},
	[KV_IF_LEASED] = {.level = 4, .has_revision = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_ABOVE] = {.level = 5, .has_revision = true},
	[KV_IF_ALIVE] = {.level = 7, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_UNLEASED] = {.level = 7, .on_lock = KV_CONDITION_EXCLUDES_LOCK},
	[KV_IF_ATTACHED] = {.level = 7, .has_anchor = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_AVAILABLE] = {.level = 7, .has_anchor = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_LOCKABLE] = {.level = 7, .has_anchor = true, .on_lock = KV_CONDITION_NAMES_LOCK},
	[KV_IF_AT_MOST] = {.level = 7, .has_revision = true, .on_prefix = true},
	[KV_IF_PERMANENT] = {.level = 7, .on_lock = KV_CONDITION_EXCLUDES_LOCK},
	[KV_IF_UNDELAYED] = {.level = 7},
};
const unsigned kv_condition_count = sizeof conditions / sizeof conditions[0];

const struct kv_step_type *kv_step_type(uint8_t operation)
{
	return operation > 0 && operation <= kv_operation_count ? &operations[operation] : NULL;
}

const struct kv_condition_type *kv_condition_type(uint8_t condition)
{
	condition &= (uint8_t)~KV_OR_ABSENT;
	return condition < kv_condition_count ? &conditions[condition] : NULL;
}
