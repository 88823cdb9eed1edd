/* Generates random transactions that cover all kinds of step. */
#include "tests/sim/clients/transactions.h"

#include "common/base/assert.h"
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

static void draw_condition(struct sim_random *random, uint64_t recent, struct parts *parts, struct kv_step *step)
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

static void draw_expiry(struct sim_random *random, struct kv_step *step)
{
	static const uint8_t rules[] = {0,
					0,
					0,
					KV_STEP_IF_NO_DEADLINE,
					KV_STEP_IF_DEADLINE,
					KV_STEP_IF_LATER,
					KV_STEP_IF_EARLIER,
					KV_STEP_IF_EARLIER | KV_STEP_IF_DEADLINE};
	static const uint8_t of_put[] = {KV_DEADLINE_NONE, KV_DEADLINE_KEEP, KV_DEADLINE_AFTER, KV_DEADLINE_AFTER, KV_DEADLINE_AT};
	static const uint8_t of_expire[] = {KV_DEADLINE_NONE, KV_DEADLINE_LATER, KV_DEADLINE_AFTER, KV_DEADLINE_AFTER, KV_DEADLINE_AT};
	uint64_t mode = below(random, sizeof of_put);
	step->deadline = step->operation == KV_STEP_PUT ? of_put[mode] : of_expire[mode];
	if (step->deadline >= KV_DEADLINE_AT)
		step->time = below(random, 8) == 0 ? 0 : below(random, TTL_MAX_MS);
	if (step->deadline == KV_DEADLINE_AT && below(random, 2) == 0)
		/* Half of the absolute expiry times are never reached. The others are small random times, which lie in the distant past. */
		step->time = SIM_DEADLINE_NEVER;
	if (step->operation == KV_STEP_EXPIRE)
		step->flags |= rules[below(random, sizeof rules)];
}

static void draw_argument(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	switch (step->operation) {
	case KV_STEP_PUT:
	case KV_STEP_APPEND:
	case KV_STEP_OVERWRITE:
		step->argument_size = draw_text(random, parts->text);
		step->argument = parts->text;
		step->first = step->operation == KV_STEP_OVERWRITE ? (int64_t)below(random, 50) : 0;
		if (step->first == 49)
			step->first = FAR_OFFSET;
		return;
	case KV_STEP_ADD:
		step->first = (int64_t)below(random, 2000) - 1000;
		return;
	case KV_STEP_PART:
		step->first = (int64_t)below(random, 12) - 6;
		step->last = (int64_t)below(random, 12) - 6;
		return;
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		draw_key(random, parts->other);
		step->argument = parts->other;
		step->argument_size = TXN_KEY_SIZE;
		return;
	case KV_STEP_CLEAR:
		step->first = 1 + (int64_t)below(random, 4);
		return;
	default:
		return;
	}
}

static void draw_lease(struct sim_random *random, uint64_t lease, struct kv_step *step)
{
	if (lease == 0 || below(random, 3) > 0)
		return;
	if (step->operation == KV_STEP_PUT && below(random, 3) > 0) {
		step->flags |= KV_STEP_LEASE;
		step->lease = lease;
	} else if (step->operation != KV_STEP_CLEAR) {
		step->condition = KV_IF_LEASED;
		step->revision = lease;
		step->wanted_size = 0;
	}
}

static void draw_step(struct sim_random *random, uint64_t recent, uint64_t lease, bool check, struct parts *parts, struct kv_step *step)
{
	static const uint8_t operations[] = {KV_STEP_GET,    KV_STEP_SIZE, KV_STEP_PART, KV_STEP_PUT,	 KV_STEP_PUT,	    KV_STEP_PUT,
					     KV_STEP_DELETE, KV_STEP_ADD,  KV_STEP_ADD,	 KV_STEP_APPEND, KV_STEP_OVERWRITE, KV_STEP_EXPIRE,
					     KV_STEP_EXPIRE, KV_STEP_COPY, KV_STEP_MOVE, KV_STEP_CLEAR};
	*step = (struct kv_step){.operation = KV_STEP_CHECK, .key = parts->key, .key_size = TXN_KEY_SIZE};
	if (!check)
		step->operation = operations[below(random, sizeof operations)];
	draw_key(random, parts->key);
	if (step->operation == KV_STEP_CLEAR && below(random, 4) > 0)
		step->operation = KV_STEP_GET; /* most CLEAR steps become GET steps, because the store would otherwise usually be empty */
	if (step->operation == KV_STEP_GET || step->operation == KV_STEP_PUT || step->operation == KV_STEP_DELETE ||
	    step->operation == KV_STEP_EXPIRE)
		step->flags = (uint8_t)(below(random, 2) * KV_STEP_VALUE);
	if (step->operation == KV_STEP_PUT || step->operation == KV_STEP_EXPIRE)
		draw_expiry(random, step);
	draw_argument(random, parts, step);
	if (step->operation != KV_STEP_CLEAR && (check || below(random, 4) == 0))
		draw_condition(random, recent, parts, step);
	draw_lease(random, lease, step);
}

/* Sometimes turns a transaction step into a newer kind of step, which needs feature level KV_COMMAND_LEVEL_MESSAGE. */
static void draw_newer(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	uint64_t choice = below(random, 12);
	if (choice == 0 && step->operation != KV_STEP_CLEAR) {
		step->condition = KV_IF_ABOVE;
		step->revision = below(random, 200) - 100;
		step->wanted_size = 0;
	}
	if (step->operation == KV_STEP_CHECK)
		return;
	if (choice == 1 || choice == 2) {
		*step = (struct kv_step){.operation = KV_STEP_PUBLISH, .key = parts->key, .key_size = TXN_KEY_SIZE};
		step->argument_size = draw_text(random, parts->text);
		step->argument = parts->text;
	} else if (choice == 3) {
		*step = (struct kv_step){.operation = KV_STEP_KEYS, .key = parts->key, .argument = parts->other};
		step->key_size = (uint16_t)(TXN_KEY_SIZE - below(random, 2));
		step->first = (int64_t)below(random, 4);
		step->flags = step->first > 0 ? KV_STEP_VALUE : 0;
		step->argument_size = step->first > 0 && below(random, 2) == 0 ? TXN_KEY_SIZE : 0;
		draw_key(random, parts->other);
	}
	if (below(random, 6) == 0)
		step->flags |= KV_STEP_THEN;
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

/* The values and the attributes have few variants, so that a SET often stores what the key has already. */
static void draw_attributes(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	struct kv_attributes *attributes = &step->attributes;
	do
		attributes->attachment = (uint8_t)below(random, KV_ATTACH_ANCHOR + 1);
	while ((kv_step_type(step->operation)->attachments >> attributes->attachment & 1) == 0);
	step->argument = parts->text;
	step->argument_size = below(random, 4) == 0 ? draw_text(random, parts->text) : 0;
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

/* Replaces the step by one of the operations that the table has from KV_COMMAND_LEVEL_ATTRIBUTES on. Half of them are a SET. */
static void draw_lease_operation(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	const struct kv_step_type *type;
	*step = (struct kv_step){.operation = below(random, 2) == 0 ? KV_STEP_SET : 0, .key = parts->key, .key_size = TXN_KEY_SIZE};
	while ((type = kv_step_type(step->operation)) == NULL || type->level < KV_COMMAND_LEVEL_ATTRIBUTES)
		step->operation = (uint8_t)below(random, UINT8_MAX);
	if (step->operation == KV_STEP_REVOKE && below(random, 2) == 0)
		step->operation = KV_STEP_GRANT;
	type = kv_step_type(step->operation);
	step->flags = (uint8_t)(sim_random_u64(random) & type->flags);
	if (step->operation != KV_STEP_SET && (step->operation != KV_STEP_INSPECT || below(random, 4) == 0))
		draw_anchor_name(random, parts->key);
	if (type->attachments != 0)
		draw_attributes(random, parts, step);
	if (type->deadlines != 0 && below(random, 4) == 0) {
		step->deadline = KV_DEADLINE_AFTER;
		step->time = below(random, TTL_MAX_MS);
	}
}

static void draw_lease_condition(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	const struct kv_condition_type *type;
	do {
		step->condition = (uint8_t)below(random, kv_condition_count);
		type = kv_condition_type(step->condition);
	} while (type->level < KV_COMMAND_LEVEL_ATTRIBUTES || (type->on_prefix && step->operation != KV_STEP_CHECK));
	step->wanted_size = 0;
	step->revision = below(random, KEYS + ANCHORS);
	if (type->on_prefix)
		step->key_size = TXN_KEY_SIZE - 1;
	if (step->condition == KV_IF_ALIVE && step->anchor_size == 0)
		draw_anchor_name(random, parts->key);
	if (type->has_anchor)
		draw_anchor(random, parts, step);
}

/* Sometimes makes the step use client leases or attributes. */
static void draw_client_lease(struct sim_random *random, struct parts *parts, struct kv_step *step)
{
	if (step->operation != KV_STEP_CHECK && below(random, 5) < 2)
		draw_lease_operation(random, parts, step);
	const struct kv_step_type *type = kv_step_type(step->operation);
	if (type->may_have_anchor && below(random, 2) == 0)
		draw_anchor(random, parts, step);
	if (type->target == KV_TARGET_KEY && below(random, 5) == 0)
		draw_lease_condition(random, parts, step);
}

/* Gives the step the arguments that cost the store the most, among those that the reference model supports. */
static void make_expensive(struct sim_random *random, uint64_t lease, struct parts *parts, struct kv_step *step)
{
	step->flags &= (uint8_t) ~(KV_STEP_IF_NO_DEADLINE | KV_STEP_IF_DEADLINE | KV_STEP_IF_LATER | KV_STEP_IF_EARLIER);
	step->wanted_size = 0;
	if (step->operation != KV_STEP_CLEAR && step->operation != KV_STEP_KEYS && step->operation != KV_STEP_PUBLISH)
		step->condition = KV_IF_OTHER_DIGEST; /* this condition is true, but needs a hash of the whole value */
	switch (step->operation) {
	case KV_STEP_PUT:
	case KV_STEP_EXPIRE:
		step->deadline = KV_DEADLINE_AFTER;
		step->time = 1 + below(random, TTL_MAX_MS);
		step->flags |= KV_STEP_VALUE | (step->operation == KV_STEP_PUT && lease != 0 ? KV_STEP_LEASE : 0);
		step->lease = lease;
		break;
	case KV_STEP_ADD:
		if (below(random, 2) == 0)
			break;
		step->operation = KV_STEP_ADD_DECIMAL;
		step->first = 0;
		step->argument = parts->text;
		step->argument_size = TEXT_MAX;
		memset(parts->text, '0' + (int)below(random, 10), TEXT_MAX);
		parts->text[0] = below(random, 2) == 0 ? '-' : '0';
		parts->text[1 + below(random, 22)] = '.';
		break;
	case KV_STEP_OVERWRITE:
		step->first = (int64_t)below(random, FARTHEST_OFFSET);
		break;
	case KV_STEP_PART:
		step->first = 0;
		step->last = -1;
		break;
	case KV_STEP_CLEAR:
		step->key_size = TXN_KEY_SIZE - 1;
		step->first = KV_REMOVED_KEYS_MAX;
		break;
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		memset(parts->key + TXN_KEY_SIZE, '-', LONG_KEY_SIZE - TXN_KEY_SIZE);
		step->key_size = below(random, 2) == 0 ? LONG_KEY_SIZE : TXN_KEY_SIZE;
		break;
	default:
		break;
	}
}

/* Fills a transaction with expensive steps that all have the same operation. */
static uint32_t draw_expensive(struct sim_random *random, uint64_t lease, unsigned level, uint8_t *ret_steps)
{
	uint8_t operation = 0;
	struct kv_step step;
	struct parts parts;
	for (uint32_t size = 0;;) {
		draw_step(random, 0, 0, false, &parts, &step);
		if (level >= KV_COMMAND_LEVEL_MESSAGE)
			draw_newer(random, &parts, &step);
		if (level >= KV_COMMAND_LEVEL_ATTRIBUTES && below(random, 4) == 0)
			draw_lease_operation(random, &parts, &step);
		operation = size == 0 ? step.operation : operation;
		if (step.operation != operation)
			continue;
		make_expensive(random, lease, &parts, &step);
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
	struct sim_random random = {number};
	struct kv_step step;
	struct parts parts;
	uint32_t size = 0;
	if (greedy && below(&random, 8) == 0) {
		size = draw_expensive(&random, lease, level, ret_steps);
		raft_assert(kv_steps_valid(ret_steps, size));
		return size;
	}
	if (level >= KV_COMMAND_LEVEL_MARK && lease != 0 && below(&random, 32) == 0)
		return draw_unchanged_lock(&random, lease, ret_steps);
	uint64_t checks = below(&random, 3) == 0 ? 1 + below(&random, CHECKS_MAX) : 0;
	uint64_t n = checks + 1 + below(&random, STEPS_MAX);
	for (uint64_t k = 0; k < n; k++) {
		draw_step(&random, recent, lease, k < checks, &parts, &step);
		if (level >= KV_COMMAND_LEVEL_MESSAGE)
			draw_newer(&random, &parts, &step);
		if (level >= KV_COMMAND_LEVEL_ATTRIBUTES)
			draw_client_lease(&random, &parts, &step);
		raft_assert(size + kv_step_size(&step) <= SIM_STEPS_SIZE_MAX);
		kv_step_encode(&step, ret_steps + size);
		size += (uint32_t)kv_step_size(&step);
	}
	if (level >= RAFT_LEVEL_ATOMIC)
		kv_steps_set_atomic(ret_steps, below(&random, 3) == 0);
	raft_assert(kv_steps_valid(ret_steps, size));
	return size;
}
