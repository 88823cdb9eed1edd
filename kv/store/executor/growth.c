/*
 * Computes an upper bound for the memory that a command adds to the store. Removals are not subtracted, and a key that is not known to
 * exist counts as new. So the bounds of several steps can be added, even if the steps use the same keys.
 */
#include "kv/store/executor/growth.h"

#include "common/base/minmax.h"
#include "kv/format/number.h"
#include "kv/format/operations.h"
#include "kv/store/scope.h"
#include "kv/store/state.h"

/* Extra bytes that the allocator's rounding may add when a record grows. */
#define ROUNDING 15U
/* Upper bound for the bytes of a record other than its key and value. */
#define RECORD_OVERHEAD 41U

struct estimate {
	const struct kv_store *store; /* the store in which written keys are looked up; NULL: every written key counts as new */
	/* The store in which the source keys of COPY and MOVE are looked up if `store` is NULL. */
	const struct kv_store *sources;
	const struct kv_scope *scope; /* NULL: the whole store */
	uint64_t largest;	      /* upper bound for the size of any value written by earlier steps or commands */
	uint64_t computed;	      /* value bytes produced by COPY, MOVE and OVERWRITE so far; at most KV_TOUCHED_SIZE_MAX */
	struct kv_growth growth;
};

static enum kv_effect effect_of(const struct kv_step *step)
{
	return kv_step_type(step->operation)->effect;
}

static bool is_in_scope(const struct estimate *estimate, const uint8_t *key, size_t key_size)
{
	return estimate->scope == NULL || kv_scope_contains(estimate->scope, key, key_size);
}

static const struct kv_record *find(const struct estimate *estimate, const uint8_t *key, size_t key_size)
{
	return estimate->store != NULL ? kv_tree_find(estimate->store->tree.root, key, key_size) : NULL;
}

static uint64_t value_size_of(const struct kv_record *record)
{
	return record != NULL ? kv_record_value_size(record) : 0;
}

static uint64_t stored_size(const struct kv_store *store, const uint8_t *key, size_t key_size)
{
	return value_size_of(kv_tree_find(store->tree.root, key, key_size));
}

/* Returns the current size of the source value of a COPY or MOVE, or the maximum size if it is unknown. Pending writes are not
 * considered. */
static uint64_t source_size(const struct estimate *estimate, const struct kv_step *step)
{
	const struct kv_store *store = estimate->store != NULL ? estimate->store : estimate->sources;

	if (store == NULL)
		return (uint64_t)KV_VALUE_SIZE_MAX;
	return stored_size(store, step->argument, step->argument_size);
}

/* Adds memory of nodes or indexes, which the limit of a scope does not count. */
static void add_overhead(struct estimate *estimate, uint64_t bytes)
{
	if (estimate->scope == NULL)
		estimate->growth.bytes += bytes;
}

/* Adds a written value to the estimate. Returns true if the write creates the key or enlarges its value. */
static bool add_value(struct estimate *estimate, const struct kv_record *record, size_t key_size, uint64_t value_size)
{
	if (record == NULL) {
		estimate->growth.bytes += RECORD_OVERHEAD + key_size + value_size;
		add_overhead(estimate, KV_SLOT_MEMORY);
	} else if (value_size > value_size_of(record)) {
		estimate->growth.bytes += value_size - value_size_of(record) + ROUNDING;
	}
	return record == NULL || value_size > value_size_of(record);
}

/* Adds a value that a step computes to the estimate of growth. The total growth from such values is capped at KV_TOUCHED_SIZE_MAX. */
static bool add_computed_value(struct estimate *estimate, const struct kv_record *record, size_t key_size, uint64_t value_size)
{
	uint64_t old_size = value_size_of(record);
	uint64_t gain = value_size > old_size ? value_size - old_size : 0;

	gain = min_u64(gain, (uint64_t)KV_TOUCHED_SIZE_MAX - estimate->computed);
	estimate->computed += gain;
	return add_value(estimate, record, key_size, old_size + gain);
}

/* Adds the cost of a TTL or lease: a field in the record, and an index entry. Returns false if the record already has that field. */
static bool add_number(struct estimate *estimate, const struct kv_record *record, size_t key_size, uint16_t flag)
{
	if (record != NULL && (kv_record_flags(record) & flag) != 0)
		return false;
	estimate->growth.bytes += KV_RECORD_NUMBER_SIZE + ROUNDING;
	add_overhead(estimate, RECORD_OVERHEAD + KV_RECORD_NUMBER_SIZE + key_size + KV_SLOT_MEMORY);
	return true;
}

/* Adds the cost of attributes. Returns false if the record already has some. */
static bool add_attributes(struct estimate *estimate, const struct kv_record *record)
{
	if (record != NULL && kv_record_has_attributes(record))
		return false;
	estimate->growth.bytes += KV_ATTRIBUTES_SIZE + ROUNDING;
	return true;
}

/* Returns an upper bound for the size of the value that the step writes. For OVERWRITE, this is the end of the written range, even if
 * the existing value is longer. For APPEND, the existing value counts only if `record` is given. */
static uint64_t written_size(const struct estimate *estimate, const struct kv_step *step, const struct kv_record *record)
{
	switch (effect_of(step)) {
	case KV_EFFECT_STORE:
		return step->argument_size;
	case KV_EFFECT_INTEGER:
		return KV_INTEGER_TEXT_MAX;
	case KV_EFFECT_DECIMAL:
		return KV_DECIMAL_TEXT_MAX;
	case KV_EFFECT_APPEND:
		return value_size_of(record) + step->argument_size;
	case KV_EFFECT_OVERWRITE:
		/* A step whose offset exceeds the size limit fails, and writes nothing. */
		return step->first <= (int64_t)KV_VALUE_SIZE_MAX ? (uint64_t)step->first + step->argument_size : 0;
	case KV_EFFECT_COPY:
	case KV_EFFECT_MOVE:
		return max_u64(estimate->largest, source_size(estimate, step));
	case KV_EFFECT_READ:
	case KV_EFFECT_NO_GROWTH:
	case KV_EFFECT_TTL:
		break;
	}
	return 0;
}

/* Adds the cost of renaming a key to a longer name, in its record and in the deadline index. Returns true if the new name is longer. */
static bool add_longer_name(struct estimate *estimate, const struct kv_step *step)
{
	uint64_t gain;

	if (step->key_size <= step->argument_size)
		return false;
	gain = step->key_size - step->argument_size + ROUNDING;
	estimate->growth.bytes += gain;
	add_overhead(estimate, gain);
	return true;
}

/* Adds one step of a transaction to the estimate. Returns true if the step adds a key, a TTL or a lease, or makes a key or value longer. */
static bool add_step(struct estimate *estimate, const struct kv_step *step, const struct kv_record *record, uint64_t size)
{
	bool timed = step->deadline >= KV_DEADLINE_AT;
	bool enlarges = false;

	switch (effect_of(step)) {
	case KV_EFFECT_STORE:
		if (timed)
			enlarges |= add_number(estimate, record, step->key_size, KV_RECORD_HAS_DEADLINE);
		if (kv_attributes_exist(&step->attributes))
			enlarges |= add_attributes(estimate, record);
		if ((step->flags & KV_STEP_LEASE) != 0 || step->attributes.attachment != KV_ATTACH_NONE)
			enlarges |= add_number(estimate, record, step->key_size, KV_RECORD_HAS_LEASE);
		return add_value(estimate, record, step->key_size, size) || enlarges;
	case KV_EFFECT_INTEGER:
	case KV_EFFECT_DECIMAL:
		return add_value(estimate, record, step->key_size, size) && record == NULL;
	case KV_EFFECT_APPEND:
		return add_value(estimate, record, step->key_size, size);
	case KV_EFFECT_OVERWRITE:
		return step->argument_size > 0 && add_computed_value(estimate, record, step->key_size, size);
	case KV_EFFECT_TTL:
		return timed && add_number(estimate, record, step->key_size, KV_RECORD_HAS_DEADLINE) && record != NULL;
	case KV_EFFECT_COPY:
	case KV_EFFECT_MOVE:
		if (effect_of(step) == KV_EFFECT_MOVE && is_in_scope(estimate, step->argument, step->argument_size))
			return add_longer_name(estimate, step);
		estimate->growth.imports |= !is_in_scope(estimate, step->argument, step->argument_size);
		/* The destination of a COPY or MOVE counts as a new key, because a write in flight may change the size of the source
		 * value. */
		(void)add_number(estimate, NULL, step->key_size, KV_RECORD_HAS_DEADLINE);
		(void)add_attributes(estimate, NULL);
		return add_computed_value(estimate, NULL, step->key_size, size);
	case KV_EFFECT_READ:
	case KV_EFFECT_NO_GROWTH:
		break;
	}
	return false;
}

static void add_steps(struct estimate *estimate, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;

	while (kv_steps_next(&steps, &step)) {
		const struct kv_record *record = find(estimate, step.key, step.key_size);
		uint64_t size = written_size(estimate, &step, record);
		uint64_t appended = effect_of(&step) == KV_EFFECT_APPEND ? step.argument_size : 0;
		uint64_t reached = appended > 0 && estimate->store == NULL ? (uint64_t)KV_VALUE_SIZE_MAX : size;

		estimate->largest = min_u64(max_u64(estimate->largest + appended, reached), (uint64_t)KV_VALUE_SIZE_MAX);
		estimate->growth.largest = max_u64(estimate->growth.largest, min_u64(reached, estimate->largest));
		/* Count every write after a MOVE as a new key, because the MOVE may have renamed the existing key. */
		if (estimate->growth.moves) {
			size = effect_of(&step) == KV_EFFECT_APPEND ? appended : size;
			record = NULL;
		}
		if (is_in_scope(estimate, step.key, step.key_size)) {
			estimate->growth.enlarges |= add_step(estimate, &step, record, size);
			estimate->growth.moves |= effect_of(&step) == KV_EFFECT_MOVE;
		}
	}
}

static struct kv_growth add_command(struct estimate *estimate, const struct kv_command *command)
{
	if (command->operation == KV_TRANSACTION)
		add_steps(estimate, command);
	if ((command->operation == KV_PUT || command->operation == KV_CAS) && is_in_scope(estimate, command->key, command->key_size)) {
		estimate->growth.enlarges =
			add_value(estimate, find(estimate, command->key, command->key_size), command->key_size, command->value_size);
		estimate->growth.largest = command->value_size;
	}
	return estimate->growth;
}

struct kv_growth kv_command_growth(const struct kv_store *store, const struct kv_command *command, const struct kv_scope *scope)
{
	struct estimate estimate = {.store = store, .scope = scope};

	return add_command(&estimate, command);
}

struct kv_growth kv_command_growth_after(const struct kv_store *store, uint64_t largest_before, const struct kv_command *command,
					 const struct kv_scope *scope)
{
	struct estimate estimate = {.sources = store, .scope = scope, .largest = largest_before};

	return add_command(&estimate, command);
}

/* Traffic ---------------------------------------------------------------------------------------------- */

static uint64_t part_size(const struct kv_step *step, uint64_t value_size)
{
	/* If exactly one offset of a part counts from the end, the bound is the whole value. */
	if ((step->first < 0) != (step->last < 0))
		return value_size;
	return step->first <= step->last ? min_u64((uint64_t)(step->last - step->first) + 1, value_size) : 0;
}

static uint64_t returned_by(const struct kv_store *store, const struct kv_step *step)
{
	if (!kv_step_returns_stored(step))
		return 0;
	switch (kv_step_type(step->operation)->returns) {
	case KV_RETURNS_VALUE:
		return stored_size(store, step->key, step->key_size);
	case KV_RETURNS_PART:
		return part_size(step, stored_size(store, step->key, step->key_size));
	case KV_RETURNS_LIST:
		return (uint64_t)KV_LISTED_SIZE_MAX;
	case KV_RETURNS_NOTHING:
	case KV_RETURNS_DECIMAL:
		break;
	}
	return 0;
}

static uint64_t rewritten_by(const struct kv_store *store, const struct kv_step *step)
{
	switch (effect_of(step)) {
	case KV_EFFECT_COPY:
	case KV_EFFECT_MOVE:
		return stored_size(store, step->argument, step->argument_size);
	case KV_EFFECT_OVERWRITE:
		if (step->first <= (int64_t)KV_VALUE_SIZE_MAX)
			return max_u64(stored_size(store, step->key, step->key_size), (uint64_t)step->first);
		break;
	case KV_EFFECT_APPEND:
	case KV_EFFECT_TTL:
		return stored_size(store, step->key, step->key_size);
	case KV_EFFECT_READ:
	case KV_EFFECT_NO_GROWTH:
	case KV_EFFECT_STORE:
	case KV_EFFECT_INTEGER:
	case KV_EFFECT_DECIMAL:
		break;
	}
	return kv_condition_type(step->condition)->hashes ? stored_size(store, step->key, step->key_size) : 0;
}

struct kv_traffic kv_command_traffic(const struct kv_store *store, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_traffic traffic = {.returned = 0};
	struct kv_step step;

	while (command->operation == KV_TRANSACTION && kv_steps_next(&steps, &step)) {
		traffic.returned = min_u64(traffic.returned + returned_by(store, &step), KV_RETURNED_SIZE_MAX);
		traffic.rewritten = min_u64(traffic.rewritten + rewritten_by(store, &step), KV_TOUCHED_SIZE_MAX);
	}
	return traffic;
}

bool kv_store_has_applied(const struct kv_store *store, const struct kv_command *command)
{
	return command->session != 0 && kv_sessions_has_applied(&store->sessions, command->session, command->sequence);
}
