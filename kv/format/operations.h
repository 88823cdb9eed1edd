/* The properties of the operations and conditions of a transaction. operations.def has a row for each operation. */
#ifndef RAFT_KV_KV_FORMAT_OPERATIONS_H
#define RAFT_KV_KV_FORMAT_OPERATIONS_H

#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What the key of a step names. Only a step on a single key can have a condition. */
enum kv_target { KV_TARGET_KEY, KV_TARGET_PREFIX, KV_TARGET_CHANNEL };

enum kv_argument {
	KV_ARGUMENT_NONE,
	KV_ARGUMENT_VALUE,
	KV_ARGUMENT_DECIMAL,
	KV_ARGUMENT_SOURCE, /* The argument is a key that must exist. */
	/* With KV_STEP_VALUE, the argument is empty or the key after which a listing continues, and `first` limits the listing. Without
	 * that flag, the step only counts, and has neither. */
	KV_ARGUMENT_CURSOR,
};

/* How an operation can grow the store. growth.c has the upper bound for each effect. */
enum kv_effect {
	KV_EFFECT_READ,	     /* The operation needs no log entry. */
	KV_EFFECT_NO_GROWTH, /* The operation writes, but passes in a full store. */
	KV_EFFECT_STORE,     /* The argument becomes the value. */
	KV_EFFECT_INTEGER,
	KV_EFFECT_DECIMAL,
	KV_EFFECT_APPEND,
	KV_EFFECT_OVERWRITE,
	KV_EFFECT_TTL,
	KV_EFFECT_COPY,
	KV_EFFECT_MOVE,
};

/*
 * What an operation returns besides the fixed fields of its result. Backpressure limits the bytes that the replies of writes can have, and
 * growth.c has the upper bound for each kind. If the row allows KV_STEP_VALUE, only a step with that flag returns them.
 */
enum kv_returns {
	KV_RETURNS_NOTHING,
	KV_RETURNS_DECIMAL, /* The result has a number as text, which is too short to count. */
	KV_RETURNS_VALUE,   /* The result has at most the value that the key had before the step. */
	KV_RETURNS_PART,    /* The result has the bytes `first` to `last` of the value. */
	KV_RETURNS_LIST,    /* The result has up to KV_LISTED_SIZE_MAX bytes of keys. */
};

/* A step is malformed if it sets a field that its operation and its condition do not use. */
struct kv_step_type {
	const char *name;
	enum kv_target target;
	enum kv_argument argument;
	enum kv_effect effect;
	enum kv_returns returns;
	/* Keyspace notifications report a key that the operation stores under this name. It is NULL if the operation stores no key. */
	const char *put_event;
	const char *delete_event; /* If this is NULL, a key that the operation removes is reported as "del". */
	bool writes;
	uint8_t level;
	uint8_t flags;	     /* the allowed flags, besides KV_STEP_THEN and KV_STEP_ATOMIC */
	uint8_t deadlines;   /* one bit for each allowed enum kv_deadline, besides KV_DEADLINE_NONE */
	uint8_t attachments; /* one bit for each allowed enum kv_attachment; 0 if the step has no attributes */
	bool may_have_anchor;
	bool on_lease;			/* The operation can read or end the lease that its key shares with other keys. */
	uint8_t numbers;		/* 1 if the operation uses `first`, and 2 if it also uses `last` */
	int64_t number_min, number_max; /* the range of those numbers, inclusive */
};

/* What a condition shows about a write to a lock. */
enum kv_condition_on_lock {
	KV_CONDITION_IGNORES_LOCK,  /* The condition can hold for a lock of which the client knows nothing. */
	KV_CONDITION_NAMES_LOCK,    /* The condition compares the lock's revision, value or lease, so the client means this lock. */
	KV_CONDITION_EXCLUDES_LOCK, /* It never holds for a lock. */
};

struct kv_condition_type {
	enum kv_condition_on_lock on_lock;
	uint8_t level;
	bool has_revision, has_deadline, has_wanted; /* The condition uses `revision`, `wanted_deadline` or `wanted`. */
	bool hashes;				     /* The condition reads the whole value. */
	bool has_anchor;
	bool on_prefix; /* The key is a prefix, which only a check allows. */
};

/* Operations are numbered from 1, and conditions from 0. */
extern const unsigned kv_operation_count, kv_condition_count;

/* Both functions return NULL for an unknown number. KV_OR_ABSENT is ignored. */
const struct kv_step_type *kv_step_type(uint8_t operation);
const struct kv_condition_type *kv_condition_type(uint8_t condition);

/* Other operations give some of the bits of KV_STEP_DEADLINE_RULES another meaning. */
static inline bool kv_has_deadline_rules(const struct kv_step_type *type)
{
	return (type->flags & KV_STEP_DEADLINE_RULES) == KV_STEP_DEADLINE_RULES;
}

static inline bool kv_writes_prefix(const struct kv_step_type *type)
{
	return type->writes && type->target == KV_TARGET_PREFIX;
}

#endif
