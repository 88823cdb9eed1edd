/* Generates valid steps from the tables of operations and conditions, so that the random tests cover a new row without a change. */
#ifndef RAFT_KV_TESTS_UNIT_KV_STORE_RANDOM_STEPS_H
#define RAFT_KV_TESTS_UNIT_KV_STORE_RANDOM_STEPS_H

#include "tests/unit/kv/store/kv_steps.h"

#include "kv/format/operations.h"

struct step_source {
	uint64_t state;
	const char *const *keys;
	unsigned n_keys;
	unsigned size_max; /* Values and offsets stay below this size, which is at most 4096. */
};

static inline unsigned draw(struct step_source *source, unsigned below)
{
	source->state = source->state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (unsigned)((source->state >> 33) % below);
}

static inline const char *draw_key(struct step_source *source)
{
	return source->keys[draw(source, source->n_keys)];
}

static inline void draw_argument(struct step_source *source, struct kv_step *step)
{
	static const char value[4096] = "12.5";
	const char *text = "";

	switch (kv_step_type(step->operation)->argument) {
	case KV_ARGUMENT_NONE:
		break;
	case KV_ARGUMENT_VALUE:
		text = value;
		break;
	case KV_ARGUMENT_DECIMAL:
		text = "1000000000000000000.00000000000000001";
		break;
	case KV_ARGUMENT_SOURCE:
	case KV_ARGUMENT_CURSOR:
		text = draw_key(source);
		break;
	}
	step->argument = (const uint8_t *)text;
	step->argument_size = text == value ? draw(source, draw(source, 2) == 0 ? 5 : source->size_max) : (uint32_t)strlen(text);
}

static inline struct kv_attributes draw_attributes(struct step_source *source)
{
	struct kv_attributes attributes = {.holder = (const uint8_t *)"holder", .attachment = (uint8_t)draw(source, KV_ATTACH_ANCHOR + 1)};

	attributes.flags = draw(source, 2);
	attributes.lock_index = draw(source, 2);
	if (attributes.attachment != KV_ATTACH_NONE)
		attributes.holder_size = (uint8_t)draw(source, 7);
	if (attributes.attachment == KV_ATTACH_ANCHOR) {
		attributes.ttl_ms = draw(source, 4) * 100;
		attributes.delay_ms = (uint16_t)(draw(source, 2) * 100);
	}
	return attributes;
}

static inline struct kv_step draw_fields(struct step_source *source, uint8_t operation)
{
	const struct kv_step_type *type = kv_step_type(operation);
	const char *key = type->target == KV_TARGET_PREFIX && draw(source, 8) == 0 ? "" : draw_key(source);
	struct kv_step step = STEP(operation, key);
	unsigned deadline = draw(source, KV_DEADLINE_LATER + 1);

	draw_argument(source, &step);
	if (type->attachments != 0)
		step.attributes = draw_attributes(source);
	if (draw(source, 2) == 0) {
		step.anchor = (const uint8_t *)draw_key(source);
		step.anchor_size = (uint16_t)strlen((const char *)step.anchor);
	}
	if (draw(source, 4) == 0)
		step.condition = (uint8_t)draw(source, kv_condition_count);
	if (draw(source, 2) == 0)
		step.flags = (uint8_t)(draw(source, 256) & type->flags);
	if ((type->deadlines >> deadline & 1) != 0)
		step.deadline = (uint8_t)deadline;
	step.time = draw(source, 4) * 100u;
	step.first = type->effect == KV_EFFECT_INTEGER ? INT64_C(1) << draw(source, 62) : draw(source, source->size_max);
	return step;
}

/* Returns any operation except a check, which may only stand at the start of a transaction. */
static inline struct kv_step draw_step(struct step_source *source)
{
	uint8_t operation = (uint8_t)(KV_STEP_CHECK + 1 + draw(source, kv_operation_count - 1));
	uint8_t bytes[8192];

	for (unsigned attempt = 0;; attempt++) {
		struct kv_step step = draw_fields(source, operation);

		kv_step_encode(&step, bytes);
		if (kv_steps_valid(bytes, kv_step_size(&step)))
			return step;
		assert_true(attempt < 10000); /* The operation needs a field that draw_fields does not know. */
	}
}

#endif
