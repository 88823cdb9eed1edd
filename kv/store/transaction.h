/*
 * Transactions: steps that the store runs in order on one state, and the results of the steps. Pure functions over bytes.
 *
 * A transaction is the value of a KV_TRANSACTION command, or of a read. It consists of checks, then operations:
 *
 * - A check has a condition on one key. The first check that fails ends the transaction: nothing was written.
 * - An operation reads or writes one key, and sees what the operations before it wrote. It can have a condition of its own.
 *   An operation that fails changes nothing and says so in its result; the other operations take effect.
 *
 * kv/README.md has the bytes. transaction.c encodes and decodes them; execute.c runs the steps.
 */
#ifndef KV_TRANSACTION_H
#define KV_TRANSACTION_H

#include "kv/store/command.h"

#include "daemon/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Keys, values and everything else of a transaction fit one entry of the log. */
#define KV_STEPS_SIZE_MAX (RAFT_ENTRY_SIZE_MAX - KV_COMMAND_HEADER_SIZE)

enum kv_step_operation {
	KV_STEP_CHECK = 1, /* only the condition; before all operations */
	KV_STEP_GET = 2,   /* number: the deadline, 0: none. With KV_STEP_VALUE: the value */
	KV_STEP_SIZE = 3,  /* number: size of the value */
	KV_STEP_PART = 4, /* the bytes `first` … `last` of the value, both included. -1 is the last byte, and so on */
	KV_STEP_PUT = 5,  /* argument: the value. number: the deadline, 0: none */
	KV_STEP_DELETE = 6, /* removes the key */
	KV_STEP_ADD = 7,    /* adds `first` to the decimal integer in the value. number: the sum. No key counts as 0 */
	KV_STEP_ADD_DECIMAL = 8, /* adds the argument, a decimal fraction as text (number.h). Returns the sum as text */
	KV_STEP_APPEND = 9,	 /* argument: bytes for the end of the value. number: the size then */
	KV_STEP_OVERWRITE = 10,	 /* argument: bytes for the place `first`; zeros fill a gap. number: the size then */
	KV_STEP_EXPIRE = 11,	 /* only changes the deadline, not the revision. number: the deadline, 0: none */
	KV_STEP_COPY = 12,	 /* argument: another key, whose value and deadline this key gets */
	KV_STEP_MOVE = 13,	 /* the same, and the other key is removed */
	KV_STEP_CLEAR = 14, /* removes the first keys that begin with this key, at most `first`. number: how many */
	/* These two need KV_COMMAND_LEVEL_MESSAGE, as do KV_IF_ABOVE and KV_STEP_THEN. */
	KV_STEP_PUBLISH = 15, /* argument: a message for watchers (KV_EVENT_MESSAGE). No key changes */
	/* number: how many keys begin with this key. With KV_STEP_VALUE the value lists them instead, each as size u16 and bytes: at most `first`
	 * keys and KV_LISTED_SIZE_MAX bytes, and only keys after the argument. */
	KV_STEP_KEYS = 16,
};
#define KV_LISTED_SIZE_MAX (256u * 1024u)
const char *kv_step_name(uint8_t operation); /* "get" …, or NULL */

/* What must hold for a step to be carried out. The key is the step's, for COPY and MOVE the one that is written. */
enum kv_condition {
	KV_IF_ANY = 0,
	KV_IF_ABSENT = 1,
	KV_IF_PRESENT = 2,
	KV_IF_REVISION = 3,	/* `revision`; 0: the key is absent */
	KV_IF_UNCHANGED = 4,	/* `revision` and `wanted_deadline`; 0 0: the key is absent */
	KV_IF_EQUAL = 5,	/* the value is `wanted` */
	KV_IF_DIFFERENT = 6,	/* it is not, or the key is absent */
	KV_IF_BEGINS = 7,	/* the value begins with `wanted` */
	KV_IF_DIGEST = 8,	/* `revision` is the XXH3-64 of the value */
	KV_IF_OTHER_DIGEST = 9, /* it is not, or the key is absent */
	KV_IF_LEASED = 10,	/* the key belongs to the lease `revision` */
	KV_IF_ABOVE = 11,	/* the value is a decimal integer above `revision`, which is signed here */
};
#define KV_OR_ABSENT 0x80u /* flag of a condition: it also holds when the key is absent */

/* What becomes of the key's deadline, for PUT and EXPIRE. All other operations keep it. Times are milliseconds. The present is the
 * time of the log entry. A key whose deadline is not in the future is removed at once. */
enum kv_deadline {
	KV_DEADLINE_NONE = 0,  /* the key has none from now on */
	KV_DEADLINE_KEEP = 1,  /* PUT only */
	KV_DEADLINE_AT = 2,    /* at `time`, since 1970 */
	KV_DEADLINE_AFTER = 3, /* `time` after the present */
	KV_DEADLINE_LATER = 4, /* `time` after the present deadline; without one: after the present. EXPIRE only */
};
#define KV_TIME_MAX ((uint64_t)INT64_MAX)

/* Flags of a step. */
#define KV_STEP_VALUE 1u /* the result has the value. Of PUT, DELETE and EXPIRE: the one that was there before */
/* EXPIRE: only if the key has no deadline; only if it has one; only if the new one is later, or earlier. No deadline is later than all. */
#define KV_STEP_IF_NO_DEADLINE 2u
#define KV_STEP_IF_DEADLINE 4u
#define KV_STEP_IF_LATER 8u
#define KV_STEP_IF_EARLIER 16u
/* PUT: the key belongs to the `lease` from now on, and is removed after that has ended. Without this flag the key belongs to none, unless
 * it keeps its deadline: what keeps the deadline keeps the lease. A copy belongs to none. If the condition does not hold, the number of
 * the result is the lease that the key belongs to, 0: none. */
#define KV_STEP_LEASE 32u
/* Any operation: it is skipped, with KV_STEP_MISMATCH, if the step before it ended with that status. So one condition can guard several steps. */
#define KV_STEP_THEN 64u

/* What the operation, the condition and the deadline do not use is 0. */
struct kv_step {
	uint8_t operation; /* enum kv_step_operation */
	uint8_t condition; /* enum kv_condition, KV_OR_ABSENT */
	uint8_t deadline;  /* enum kv_deadline */
	uint8_t flags;
	uint16_t key_size;
	uint32_t wanted_size;
	uint32_t argument_size;
	uint64_t time;
	uint64_t revision;
	uint64_t wanted_deadline;
	uint64_t lease;
	int64_t first, last;
	const uint8_t *key; /* none of these is owned */
	const uint8_t *wanted;
	const uint8_t *argument;
};

#define KV_STEP_HEADER_SIZE 16u
size_t kv_step_size(const struct kv_step *step);
void kv_step_encode(const struct kv_step *step, uint8_t *buf); /* kv_step_size bytes */

/* Steps as bytes, read one by one: first the whole is checked, then every call returns a step that may be carried out. */
struct kv_steps {
	const uint8_t *cursor;
	size_t size; /* left */
};
bool kv_steps_valid(const uint8_t *bytes, size_t size);
/* The same. *ret_level: members below this feature level cannot decode the steps. */
bool kv_steps_check(const uint8_t *bytes, size_t size, uint8_t *ret_level);
bool kv_steps_next(struct kv_steps *steps, struct kv_step *ret_step); /* false: that was the last one */
/* The key of the first step, without a look at the others. False: it has none, or there is no step. */
bool kv_steps_peek_key(const uint8_t *bytes, size_t size, const uint8_t **ret_key, uint16_t *ret_size);
/* Whether one of the valid steps can change the state, or publishes. A transaction without such a step is a read and needs no log entry. */
bool kv_steps_write(const uint8_t *bytes, size_t size);

/* A muted message is a step of the same size that older members accept and that does nothing. Its `wanted` is the message. */
#define KV_MUTED_OPERATION KV_STEP_SIZE
#define KV_MUTED_CONDITION KV_IF_DIFFERENT
/* Mutes each KV_STEP_PUBLISH of the valid steps. False: there is none. */
bool kv_steps_mute(uint8_t *bytes, size_t size);

/* Results ------------------------------------------------------------------------------------------------ */

enum kv_step_status {
	KV_STEP_OK = 0,
	KV_STEP_NOT_FOUND = 1,	/* there is no such key; COPY, MOVE: no such other key; PUT: no such lease */
	KV_STEP_MISMATCH = 2,	/* the step's condition does not hold, or that on its deadline */
	KV_STEP_NO_NUMBER = 3,	/* the value, or the argument, is no number that can be added to */
	KV_STEP_OVERFLOW = 4,	/* the sum is out of range */
	KV_STEP_VALUE_SIZE = 5, /* the value would be larger than KV_VALUE_SIZE_MAX */
	KV_STEP_LIMIT = 6,	/* KV_RETURNED_SIZE_MAX or KV_TOUCHED_SIZE_MAX would be exceeded */
};
const char *kv_step_status_name(uint8_t status); /* "not_found" …, or NULL */

/* Of one operation. Checks have no result, but for one that fails: then it has the only one. */
struct kv_result {
	uint8_t status;	      /* enum kv_step_status */
	bool has_value;	      /* else there is no such key, or no value was asked for */
	bool more;	      /* CLEAR, KEYS: there are further keys */
	uint64_t revision;    /* of the key after the step; 0: there is no such key */
	int64_t number;	      /* as the operation says. Of a check: which step it is, from 0 */
	const uint8_t *value; /* not owned */
	uint32_t value_size;
};

#define KV_RESULTS_HEADER_SIZE 8u
#define KV_RESULT_HEADER_SIZE 24u
#define KV_RESULTS_SIZE_MAX (KV_RESULTS_HEADER_SIZE + KV_STEPS_MAX * KV_RESULT_HEADER_SIZE + KV_RETURNED_SIZE_MAX)

struct kv_results {
	uint64_t time_ms; /* the present in which the steps were run: a key has its deadline minus this time left */
	const uint8_t *cursor;
	size_t size; /* left */
};
bool kv_results_decode(const uint8_t *bytes, size_t size, struct kv_results *ret_results); /* checks the whole */
bool kv_results_next(struct kv_results *results, struct kv_result *ret_result);
void kv_result_encode(const struct kv_result *result, uint8_t *buf); /* the header only: the value follows it */

#endif
