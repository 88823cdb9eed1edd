/*
 * See growth.h. What a command removes is not subtracted, and a key that is not known counts as absent. So the bounds of steps can be added
 * up, whatever the steps do to each other's keys.
 */
#include "kv/store/growth.h"

#include "daemon/base/minmax.h"
#include "kv/store/number.h"
#include "kv/store/state.h"
#include "kv/store/transaction.h"

#include <string.h>

/* A record that becomes longer may also be rounded up to the allocator's next size. */
#define ROUNDING 15U
/* The bytes of a record besides key and value, rounded up. */
#define RECORD_OVERHEAD 41U
#define LEAF_MEMORY                                                                                                    \
	(sizeof(struct kv_node) + 16 + RECORD_OVERHEAD + KV_RECORD_NUMBER_SIZE +                                       \
	 KV_KEY_SIZE_MAX) /* with its separator */
#define INNER_MEMORY (sizeof(struct kv_node) + 16 + KV_NODE_SLOTS * sizeof(struct kv_node *))
/* A node that was split or merged has room for at least KV_NODE_SLOTS_MIN - 1 keys. Those and the one that splits it pay for the next node. */
#define SLOT_MEMORY ((LEAF_MEMORY + INNER_MEMORY / (KV_NODE_SLOTS_MIN - 1)) / KV_NODE_SLOTS_MIN + 1)
#define TREES 3U
#define INNER_LEVELS_MAX 8U /* for 64 billion keys */

struct estimate {
	const struct kv_store *store; /* NULL: no key is known */
	const struct kv_store *
		sources; /* without `store`: a key with the prefix has the size that it has here, or at most `largest` */
	const uint8_t *prefix;
	size_t prefix_size;
	uint64_t largest;  /* no value is larger that earlier steps or commands wrote */
	uint64_t computed; /* bytes of values that are not in the command; KV_TOUCHED_SIZE_MAX limits them */
	struct kv_growth growth;
};

static bool has_prefix(const struct estimate *estimate, const uint8_t *key, size_t key_size)
{
	return estimate->prefix_size == 0 ||
	       (key_size >= estimate->prefix_size && memcmp(key, estimate->prefix, estimate->prefix_size) == 0);
}

static const struct kv_record *find(const struct estimate *estimate, const uint8_t *key, size_t key_size)
{
	return estimate->store != NULL ? kv_tree_find(estimate->store->tree.root, key, key_size) : NULL;
}

static uint64_t value_size_of(const struct kv_record *record)
{
	return record != NULL ? kv_record_value_size(record) : 0;
}

/* The size of the value that COPY or MOVE reads, unless something has written that key before. */
static uint64_t source_size(const struct estimate *estimate, const struct kv_step *step)
{
	const struct kv_store *store = estimate->store;

	if (store == NULL && has_prefix(estimate, step->argument, step->argument_size))
		store = estimate->sources;
	if (store == NULL)
		return (uint64_t)KV_VALUE_SIZE_MAX;
	return value_size_of(kv_tree_find(store->tree.root, step->argument, step->argument_size));
}

static void add_slot(struct estimate *estimate)
{
	estimate->growth.slots++;
	estimate->growth.most.memory += SLOT_MEMORY;
}

static void add_bytes(struct estimate *estimate, uint64_t bytes)
{
	estimate->growth.most.bytes += bytes;
	estimate->growth.most.memory += bytes;
}

/* Adds a written value to the estimate. True: the write creates the key or makes its value larger. */
static bool add_value(struct estimate *estimate, const struct kv_record *record, size_t key_size, uint64_t value_size)
{
	if (record == NULL) {
		estimate->growth.most.keys++;
		add_slot(estimate);
		add_bytes(estimate, RECORD_OVERHEAD + key_size + value_size);
	} else if (value_size > value_size_of(record)) {
		add_bytes(estimate, value_size - value_size_of(record) + ROUNDING);
	}
	return record == NULL || value_size > value_size_of(record);
}

/* The same for a value that may be much larger than the step that makes it. */
static bool add_computed_value(struct estimate *estimate, const struct kv_record *record, size_t key_size,
			       uint64_t value_size)
{
	uint64_t old_size = value_size_of(record);
	uint64_t gain = value_size > old_size ? value_size - old_size : 0;

	gain = min_u64(gain, (uint64_t)KV_TOUCHED_SIZE_MAX - estimate->computed);
	estimate->computed += gain;
	return add_value(estimate, record, key_size, old_size + gain);
}

/* A deadline or a lease: a number in the record, and a key in an index. Returns whether the record lacks it. */
static bool add_number(struct estimate *estimate, const struct kv_record *record, size_t key_size, uint16_t flag)
{
	size_t index_key_size = KV_RECORD_NUMBER_SIZE + key_size;

	if (record != NULL && (kv_record_flags(record) & flag) != 0)
		return false;
	add_bytes(estimate, KV_RECORD_NUMBER_SIZE + ROUNDING);
	estimate->growth.most.memory += RECORD_OVERHEAD + index_key_size;
	add_slot(estimate);
	return true;
}

/* The size of the value that the step gives its key, at most. For APPEND and OVERWRITE the key may have a longer value already. */
static uint64_t written_size(const struct estimate *estimate, const struct kv_step *step,
			     const struct kv_record *record)
{
	switch (step->operation) {
	case KV_STEP_PUT:
		return step->argument_size;
	case KV_STEP_ADD:
		return KV_INTEGER_TEXT_MAX;
	case KV_STEP_ADD_DECIMAL:
		return KV_DECIMAL_TEXT_MAX;
	case KV_STEP_APPEND:
		return value_size_of(record) + step->argument_size;
	case KV_STEP_OVERWRITE:
		/* Beyond the limit the step fails. */
		return step->first <= (int64_t)KV_VALUE_SIZE_MAX ? (uint64_t)step->first + step->argument_size : 0;
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		return max_u64(estimate->largest, source_size(estimate, step));
	default:
		return 0;
	}
}

/* The record and its key in the index of deadlines get the longer name. Returns whether the name is longer. */
static bool add_longer_name(struct estimate *estimate, const struct kv_step *step)
{
	uint64_t gain;

	if (step->key_size <= step->argument_size)
		return false;
	gain = step->key_size - step->argument_size + ROUNDING;
	add_bytes(estimate, gain);
	estimate->growth.most.memory += gain;
	add_slot(estimate);
	add_slot(estimate);
	return true;
}

/* Returns whether the step enlarges. */
static bool add_step(struct estimate *estimate, const struct kv_step *step, const struct kv_record *record,
		     uint64_t size)
{
	bool timed = step->deadline >= KV_DEADLINE_AT;
	bool enlarges = false;

	switch (step->operation) {
	case KV_STEP_PUT:
		if (timed)
			enlarges |= add_number(estimate, record, step->key_size, KV_RECORD_HAS_DEADLINE);
		if ((step->flags & KV_STEP_LEASE) != 0)
			enlarges |= add_number(estimate, record, step->key_size, KV_RECORD_HAS_LEASE);
		return add_value(estimate, record, step->key_size, size) || enlarges;
	case KV_STEP_ADD:
	case KV_STEP_ADD_DECIMAL:
		return add_value(estimate, record, step->key_size, size) && record == NULL;
	case KV_STEP_APPEND:
		return add_value(estimate, record, step->key_size, size);
	case KV_STEP_OVERWRITE:
		return step->argument_size > 0 && add_computed_value(estimate, record, step->key_size, size);
	case KV_STEP_EXPIRE:
		return timed && add_number(estimate, record, step->key_size, KV_RECORD_HAS_DEADLINE) && record != NULL;
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		if (step->operation == KV_STEP_MOVE && has_prefix(estimate, step->argument, step->argument_size))
			return add_longer_name(estimate, step);
		/* As a new key: a write in flight may have changed the other key, whose size is then not known. */
		(void)add_number(estimate, NULL, step->key_size, KV_RECORD_HAS_DEADLINE);
		return add_computed_value(estimate, NULL, step->key_size, size);
	default:
		return false; /* reads and removes */
	}
}

static void add_steps(struct estimate *estimate, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;

	while (kv_steps_next(&steps, &step)) {
		const struct kv_record *record = find(estimate, step.key, step.key_size);
		uint64_t size = written_size(estimate, &step, record);
		uint64_t appended = step.operation == KV_STEP_APPEND ? step.argument_size : 0;
		uint64_t reached = appended > 0 && estimate->store == NULL ? (uint64_t)KV_VALUE_SIZE_MAX : size;

		estimate->largest =
			min_u64(max_u64(estimate->largest + appended, reached), (uint64_t)KV_VALUE_SIZE_MAX);
		estimate->growth.largest = max_u64(estimate->growth.largest, min_u64(reached, estimate->largest));
		/* After a move, a key of the state before may be written anew beside the key that it became. */
		if (estimate->growth.moves) {
			size = step.operation == KV_STEP_APPEND ? appended : size;
			record = NULL;
		}
		if (has_prefix(estimate, step.key, step.key_size)) {
			estimate->growth.enlarges |= add_step(estimate, &step, record, size);
			estimate->growth.moves |= step.operation == KV_STEP_MOVE;
		}
	}
}

static struct kv_growth add_command(struct estimate *estimate, const struct kv_command *command)
{
	if (command->operation == KV_TRANSACTION)
		add_steps(estimate, command);
	if ((command->operation == KV_PUT || command->operation == KV_CAS) &&
	    has_prefix(estimate, command->key, command->key_size)) {
		estimate->growth.enlarges = add_value(estimate, find(estimate, command->key, command->key_size),
						      command->key_size, command->value_size);
		estimate->growth.largest = command->value_size;
	}
	return estimate->growth;
}

struct kv_growth kv_command_growth(const struct kv_store *store, const struct kv_command *command,
				   const uint8_t *prefix, size_t prefix_size)
{
	struct estimate estimate = {.store = store, .prefix = prefix, .prefix_size = prefix_size};

	return add_command(&estimate, command);
}

struct kv_growth kv_command_growth_after(const struct kv_store *store, uint64_t largest_before,
					 const struct kv_command *command, const uint8_t *prefix, size_t prefix_size)
{
	struct estimate estimate = {
		.sources = store, .prefix = prefix, .prefix_size = prefix_size, .largest = largest_before};

	return add_command(&estimate, command);
}

uint64_t kv_store_slots(const struct kv_store *store)
{
	return store->keys + store->deadlines.count + store->leases.keys.count;
}

/* Only nodes that are more than three quarters full split before they are paid for. Each tree may also need a new root. */
uint64_t kv_split_memory(uint64_t used_slots, uint64_t new_slots)
{
	uint64_t full_leaves = used_slots / (KV_NODE_SLOTS - KV_NODE_SLOTS_MIN);
	uint64_t full_inner = used_slots / ((uint64_t)(KV_NODE_SLOTS_MIN - 1) * (KV_NODE_SLOTS - KV_NODE_SLOTS_MIN));

	return (min_u64(new_slots, full_leaves + TREES) * LEAF_MEMORY) +
	       (min_u64(new_slots * INNER_LEVELS_MAX, full_inner + TREES) * INNER_MEMORY);
}

bool kv_store_has_applied(const struct kv_store *store, const struct kv_command *command)
{
	return command->session != 0 && kv_sessions_has_applied(&store->sessions, command->session, command->sequence);
}
