/*
 * Generates random transactions. The operations and their fields are drawn from the rows of kv/format/operations.def, so a new row needs no
 * change here. The reference model does not read that table, and so notices a row that is wrong.
 */
#include "tests/sim/clients/transactions.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "kv/format/operations.h"

#include <string.h>

#define STEPS_MAX 6u
#define CHECKS_MAX 2u
#define KEYS 9u
#define ANCHORS 3u /* Two anchors have names that other steps rarely touch, so that their leases can live until they expire. */
#define TXN_KEY_SIZE 5u
#define TEXT_MAX 40u
#define FAR_OFFSET 600 /* writing at this offset in a value makes the value large, compared with the simulator's small stores */
#define FARTHEST_OFFSET 12000u
#define LONG_KEY_SIZE 200u
#define TTL_MAX_MS 3000u
#define SMALL_NUMBER 6
#define DEFAULT_WEIGHT 4u

/* How often an operation is drawn, if that differs from DEFAULT_WEIGHT, and in how many of four steps its key is the name of a lease. */
static const struct {
	uint8_t weight, anchor_quarters;
} preferences[UINT8_MAX + 1] = {
	[KV_STEP_PUT] = {.weight = 12},
	[KV_STEP_ADD] = {.weight = 6},
	[KV_STEP_ADD_DECIMAL] = {.weight = 2},
	[KV_STEP_EXPIRE] = {.weight = 8},
	[KV_STEP_CLEAR] = {.weight = 1}, /* The store would otherwise usually be empty. */
	[KV_STEP_PUBLISH] = {.weight = 12},
	[KV_STEP_KEYS] = {.weight = 6},
	[KV_STEP_GRANT] = {.weight = 8, .anchor_quarters = 4},
	[KV_STEP_RENEW] = {.weight = 5, .anchor_quarters = 4},
	[KV_STEP_REVOKE] = {.weight = 3, .anchor_quarters = 4},
	[KV_STEP_SET] = {.weight = 32},
	[KV_STEP_INSPECT] = {.weight = 5, .anchor_quarters = 1},
};

/* The arguments of sim_transaction_draw that decide which steps are possible. */
struct situation {
	uint64_t recent, lease;
	unsigned level;
};

/* Storage for the keys and values that one step points to. */
struct parts {
	uint8_t key[LONG_KEY_SIZE], other[TXN_KEY_SIZE], anchor[TXN_KEY_SIZE];
	uint8_t text[TEXT_MAX], wanted[TEXT_MAX];
};

static uint64_t below(struct sim_random *random, uint64_t bound)
{
	return sim_random_below(random, bound);
}

static void draw_key(struct sim_random *random, uint8_t key[TXN_KEY_SIZE])
{
	memcpy(key, "txn-", TXN_KEY_SIZE - 1);
	key[TXN_KEY_SIZE - 1] = (uint8_t)('0' + below(random, KEYS));
}

/* Generates a random value. Most values are short numbers, so that ADD steps can succeed. */
static uint32_t draw_text(struct sim_random *random, uint8_t text[TEXT_MAX])
{
	uint32_t size = (uint32_t)below(random, 3);
	memset(text, '0' + (int)below(random, 10), TEXT_MAX);
	if (below(random, 4) == 0)
		size = (uint32_t)below(random, TEXT_MAX + 1);
	return size;
}

static void draw_anchor_name(struct sim_random *random, uint8_t name[TXN_KEY_SIZE])
{
	draw_key(random, name);
	name[TXN_KEY_SIZE - 1] = (uint8_t)('0' + KEYS - 1 + below(random, ANCHORS));
}

static void draw_anchor(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	do
		draw_anchor_name(random, parts->anchor);
	while (memcmp(parts->anchor, parts->key, TXN_KEY_SIZE) == 0);
	step->anchor = parts->anchor;
	step->anchor_size = TXN_KEY_SIZE;
}

/* Conditions ---------------------------------------------------------------------------------------------- */

static void draw_plain_condition(struct sim_random *random, uint64_t recent, struct parts *parts, struct kv_step *step)
{
	step->condition = (uint8_t)below(random, KV_IF_OTHER_DIGEST + 1);
	step->revision = recent - below(random, recent < 16 ? recent + 1 : 16);
	if (step->condition == KV_IF_DIGEST || step->condition == KV_IF_OTHER_DIGEST)
		step->revision = XXH3_64bits(parts->wanted, draw_text(random, parts->wanted));
	if (step->condition == KV_IF_EQUAL || step->condition == KV_IF_DIFFERENT || step->condition == KV_IF_BEGINS) {
		step->wanted_size = draw_text(random, parts->wanted);
		step->wanted = parts->wanted;
	}
	if (below(random, 4) == 0)
		step->condition |= KV_OR_ABSENT;
	if (step->operation == KV_STEP_CHECK && step->condition == KV_IF_ANY)
		step->condition = KV_IF_PRESENT;
}

static void draw_lease_condition(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	const struct kv_condition_type *type;
	do {
		step->condition = (uint8_t)below(random, kv_condition_count);
		type = kv_condition_type(step->condition);
	} while (type->level < KV_COMMAND_LEVEL_ATTRIBUTES || (type->on_prefix && step->operation != KV_STEP_CHECK));
	step->revision = below(random, KEYS + ANCHORS);
	if (type->on_prefix)
		step->key_size = TXN_KEY_SIZE - 1;
	if (step->condition == KV_IF_ALIVE && step->anchor_size == 0)
		draw_anchor_name(random, parts->key);
	if (type->has_anchor)
		draw_anchor(random, parts, step);
}

static void draw_condition(struct sim_random *random, const struct situation *situation, struct parts *parts, struct kv_step *step)
{
	bool is_lease_operation = kv_step_type(step->operation)->level >= KV_COMMAND_LEVEL_ATTRIBUTES;
	if (below(random, 5) == 0) {
		draw_lease_condition(random, parts, step);
	} else if (is_lease_operation && below(random, 4) > 0) {
		return; /* Taking a lock needs several lease operations to succeed, which random conditions would mostly prevent. */
	} else if (below(random, 12) == 0) {
		step->condition = KV_IF_ABOVE;
		step->revision = below(random, 200) - 100;
	} else if (situation->lease != 0 && below(random, 6) == 0) {
		step->condition = KV_IF_LEASED;
		step->revision = situation->lease;
	} else if (step->operation == KV_STEP_CHECK || below(random, 5) == 0) {
		draw_plain_condition(random, situation->recent, parts, step);
	}
}

/* The fields of an operation ------------------------------------------------------------------------------ */

static uint8_t draw_operation(struct sim_random *random, unsigned level)
{
	uint64_t total = 0;
	uint8_t chosen = 0;
	for (unsigned operation = KV_STEP_CHECK + 1; operation <= kv_operation_count; operation++) {
		uint64_t weight = preferences[operation].weight != 0 ? preferences[operation].weight : DEFAULT_WEIGHT;
		if (kv_step_type((uint8_t)operation)->level > level)
			continue;
		total += weight;
		if (below(random, total) < weight)
			chosen = (uint8_t)operation;
	}
	return chosen;
}

static void draw_flags(struct sim_random *random, const struct situation *situation, struct kv_step *step)
{
	static const uint8_t rules[] = {0,
					0,
					0,
					KV_STEP_IF_NO_DEADLINE,
					KV_STEP_IF_DEADLINE,
					KV_STEP_IF_LATER,
					KV_STEP_IF_EARLIER,
					KV_STEP_IF_EARLIER | KV_STEP_IF_DEADLINE};
	const struct kv_step_type *type = kv_step_type(step->operation);
	step->flags = (uint8_t)(sim_random_u64(random) & type->flags);
	if (kv_has_deadline_rules(type))
		step->flags = (uint8_t)((step->flags & ~KV_STEP_DEADLINE_RULES) | rules[below(random, sizeof rules)]);
	if (situation->lease == 0 || below(random, 2) == 0)
		step->flags &= (uint8_t)~KV_STEP_LEASE;
	if ((step->flags & KV_STEP_LEASE) != 0)
		step->lease = situation->lease;
	if (step->operation != KV_STEP_CHECK && below(random, 8) == 0)
		step->flags |= KV_STEP_THEN;
}

static void draw_expiry(struct sim_random *random, struct kv_step *step)
{
	static const uint8_t modes[] = {KV_DEADLINE_NONE,  KV_DEADLINE_KEEP,  KV_DEADLINE_LATER,
					KV_DEADLINE_AFTER, KV_DEADLINE_AFTER, KV_DEADLINE_AT};
	const struct kv_step_type *type = kv_step_type(step->operation);
	if (type->attachments != 0 && below(random, 3) > 0)
		return; /* A key under a client lease cannot have a TTL, so most of these steps would fail. */
	do
		step->deadline = modes[below(random, sizeof modes)];
	while (step->deadline != KV_DEADLINE_NONE && (type->deadlines >> step->deadline & 1) == 0);
	if (step->deadline >= KV_DEADLINE_AT)
		step->time = below(random, 8) == 0 ? 0 : below(random, TTL_MAX_MS);
	if (step->deadline == KV_DEADLINE_AT && below(random, 2) == 0)
		/* Half of the absolute expiry times are never reached. The others are small random times, which lie in the distant past. */
		step->time = SIM_DEADLINE_NEVER;
}

static int64_t clamp_to_row(const struct kv_step_type *type, int64_t number)
{
	if (number < type->number_min)
		return type->number_min;
	return number > type->number_max ? type->number_max : number;
}

static int64_t draw_number(struct sim_random *random, const struct kv_step_type *type)
{
	int64_t magnitude = SMALL_NUMBER;
	if (type->effect == KV_EFFECT_OVERWRITE && below(random, 50) == 0)
		return clamp_to_row(type, FAR_OFFSET);
	if (type->effect == KV_EFFECT_OVERWRITE)
		magnitude = 50;
	if (type->effect == KV_EFFECT_INTEGER)
		magnitude = 1000;
	int64_t low = clamp_to_row(type, -magnitude), high = clamp_to_row(type, magnitude);
	return low + (int64_t)below(random, (uint64_t)(high - low) + 1);
}

/* The fraction has `size` characters, of which the first is a sign or a zero. */
static void draw_decimal(struct sim_random *random, uint32_t size, struct parts *parts, struct kv_step *step)
{
	memset(parts->text, '0' + (int)below(random, 10), TEXT_MAX);
	parts->text[0] = below(random, 2) == 0 ? '-' : '0';
	parts->text[1 + below(random, min_u64(size - 1, 22))] = '.';
	step->argument = parts->text;
	step->argument_size = size;
}

static void draw_other_key(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	draw_key(random, parts->other);
	step->argument = parts->other;
	step->argument_size = TXN_KEY_SIZE;
}

static void draw_argument(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	switch (kv_step_type(step->operation)->argument) {
	case KV_ARGUMENT_NONE:
		break;
	case KV_ARGUMENT_VALUE:
		step->argument_size = draw_text(random, parts->text);
		step->argument = parts->text;
		break;
	case KV_ARGUMENT_DECIMAL:
		draw_decimal(random, 3, parts, step);
		break;
	case KV_ARGUMENT_SOURCE:
		draw_other_key(random, parts, step);
		break;
	case KV_ARGUMENT_CURSOR:
		step->first = (step->flags & KV_STEP_VALUE) != 0 ? 1 + (int64_t)below(random, 3) : 0;
		if (step->first > 0 && below(random, 2) == 0)
			draw_other_key(random, parts, step);
		break;
	}
}

/* The values and the attributes have few variants, so that a SET often stores what the key has already. */
static void draw_attributes(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	struct kv_attributes *attributes = &step->attributes;
	do
		attributes->attachment = (uint8_t)below(random, KV_ATTACH_ANCHOR + 1);
	while ((kv_step_type(step->operation)->attachments >> attributes->attachment & 1) == 0);
	if (below(random, 4) > 0)
		step->argument_size = 0;
	if (attributes->attachment == KV_ATTACH_ANCHOR) {
		attributes->ttl_ms = below(random, 8) == 0 ? 0 : 1 + (uint32_t)below(random, TTL_MAX_MS);
		attributes->delay_ms = below(random, 3) == 0 ? 0 : (uint16_t)below(random, TTL_MAX_MS);
		return;
	}
	attributes->flags = below(random, 2) * UINT64_MAX;
	attributes->lock_index = below(random, 2);
	if (attributes->attachment == KV_ATTACH_NONE)
		return;
	step->flags &= (uint8_t)~KV_SET_KEEP_HOLDER;
	attributes->holder = (const uint8_t *)"01234567-89ab-cdef-0123-456789abcdef";
	attributes->holder_size = (uint8_t)(below(random, 2) * KV_HOLDER_SIZE_MAX);
	draw_anchor(random, parts, step);
}

/* Draws all fields that the operation's row allows, except the condition. */
static struct kv_step draw_fields(struct sim_random *random, const struct situation *situation, uint8_t operation, struct parts *parts)
{
	const struct kv_step_type *type = kv_step_type(operation);
	struct kv_step step = {.operation = operation, .key = parts->key, .key_size = TXN_KEY_SIZE};
	if (below(random, 4) < preferences[operation].anchor_quarters)
		draw_anchor_name(random, parts->key);
	else
		draw_key(random, parts->key);
	if (type->target == KV_TARGET_PREFIX && !type->writes && below(random, 2) == 0)
		step.key_size = TXN_KEY_SIZE - 1;
	draw_flags(random, situation, &step);
	if (type->deadlines != 0)
		draw_expiry(random, &step);
	if (type->numbers > 0)
		step.first = draw_number(random, type);
	if (type->numbers > 1)
		step.last = draw_number(random, type);
	draw_argument(random, parts, &step);
	if (type->attachments != 0)
		draw_attributes(random, parts, &step);
	if (type->may_have_anchor && below(random, 2) == 0)
		draw_anchor(random, parts, &step);
	return step;
}

/* Transactions -------------------------------------------------------------------------------------------- */

/* Gives the step the arguments that cost the store the most, among those that the reference model supports. */
static void make_expensive(struct sim_random *random, uint64_t lease, struct parts *parts, struct kv_step *step)
{
	const struct kv_step_type *type = kv_step_type(step->operation);
	step->flags &= (uint8_t)~KV_STEP_DEADLINE_RULES;
	if (type->target == KV_TARGET_KEY)
		step->condition = KV_IF_OTHER_DIGEST; /* this condition is true, but needs a hash of the whole value */
	if ((type->deadlines >> KV_DEADLINE_AFTER & 1) != 0 && type->attachments == 0) {
		step->deadline = KV_DEADLINE_AFTER;
		step->time = 1 + below(random, TTL_MAX_MS);
		step->flags |= type->flags & (KV_STEP_VALUE | (lease != 0 ? KV_STEP_LEASE : 0));
		step->lease = lease;
	}
	if (type->argument == KV_ARGUMENT_DECIMAL)
		draw_decimal(random, TEXT_MAX, parts, step);
	if (type->argument == KV_ARGUMENT_SOURCE) {
		memset(parts->key + TXN_KEY_SIZE, '-', LONG_KEY_SIZE - TXN_KEY_SIZE);
		step->key_size = below(random, 2) == 0 ? LONG_KEY_SIZE : TXN_KEY_SIZE;
	}
	if (type->effect == KV_EFFECT_OVERWRITE)
		step->first = clamp_to_row(type, (int64_t)below(random, FARTHEST_OFFSET));
	if (type->returns == KV_RETURNS_PART) {
		step->first = clamp_to_row(type, 0);
		step->last = clamp_to_row(type, -1);
	}
	if (kv_writes_prefix(type)) {
		step->key_size = TXN_KEY_SIZE - 1;
		step->first = type->number_max;
	}
}

/* Fills a transaction with expensive steps that all have the same operation. */
static uint32_t draw_expensive(struct sim_random *random, const struct situation *situation, uint8_t *ret_steps)
{
	uint8_t operation = draw_operation(random, situation->level);
	struct parts parts;
	for (uint32_t size = 0;;) {
		struct kv_step step = draw_fields(random, situation, operation, &parts);
		make_expensive(random, situation->lease, &parts, &step);
		if (size + kv_step_size(&step) > SIM_STEPS_SIZE_MAX)
			return size;
		kv_step_encode(&step, ret_steps + size);
		size += (uint32_t)kv_step_size(&step);
	}
}

/* Holds a key with a TTL, as `hold -t` does, and puts the same value back. */
static uint32_t draw_unchanged_lock(struct sim_random *random, uint64_t lease, uint8_t *ret_steps)
{
	uint8_t key[TXN_KEY_SIZE];
	const struct kv_step hold = {.operation = KV_STEP_PUT,
				     .flags = KV_STEP_LEASE,
				     .lease = lease,
				     .deadline = KV_DEADLINE_AFTER,
				     .time = 1 + below(random, TTL_MAX_MS),
				     .key = key,
				     .key_size = TXN_KEY_SIZE};
	const struct kv_step update = {
		.operation = KV_STEP_SET, .flags = KV_SET_KEEP_HOLDER | KV_SET_IF_CHANGED, .key = key, .key_size = TXN_KEY_SIZE};
	draw_key(random, key);
	kv_step_encode(&hold, ret_steps);
	kv_step_encode(&update, ret_steps + kv_step_size(&hold));
	return (uint32_t)(kv_step_size(&hold) + kv_step_size(&update));
}

uint32_t sim_transaction_draw(uint64_t number, uint64_t recent, uint64_t lease, unsigned level, bool greedy,
			      uint8_t ret_steps[SIM_STEPS_SIZE_MAX])
{
	const struct situation situation = {.recent = recent, .lease = lease, .level = level};
	struct sim_random random = {number};
	struct parts parts;
	uint32_t size = 0;
	if (greedy && below(&random, 8) == 0) {
		size = draw_expensive(&random, &situation, ret_steps);
		raft_assert(kv_steps_valid(ret_steps, size));
		return size;
	}
	if (level >= KV_COMMAND_LEVEL_MARK && lease != 0 && below(&random, 32) == 0)
		return draw_unchanged_lock(&random, lease, ret_steps);
	uint64_t checks = below(&random, 3) == 0 ? 1 + below(&random, CHECKS_MAX) : 0;
	uint64_t n = checks + 1 + below(&random, STEPS_MAX);
	for (uint64_t k = 0; k < n; k++) {
		uint8_t operation = k < checks ? KV_STEP_CHECK : draw_operation(&random, level);
		struct kv_step step = draw_fields(&random, &situation, operation, &parts);
		if (kv_step_type(operation)->target == KV_TARGET_KEY)
			draw_condition(&random, &situation, &parts, &step);
		if (operation == KV_STEP_OVERWRITE && level >= KV_COMMAND_LEVEL_STRICT && below(&random, 4) == 0)
			step.first = (int64_t)KV_VALUE_SIZE_MAX + 1;
		raft_assert(size + kv_step_size(&step) <= SIM_STEPS_SIZE_MAX);
		kv_step_encode(&step, ret_steps + size);
		size += (uint32_t)kv_step_size(&step);
	}
	if (level >= RAFT_LEVEL_ATOMIC)
		kv_steps_set_atomic(ret_steps, below(&random, 3) == 0);
	raft_assert(kv_steps_valid(ret_steps, size));
	return size;
}
