/*
 * The state of a running step, and the helpers with which the handlers in operations/ read and write the step's key.
 *
 * A handler is called after its key has been looked up and its condition has held. It sets the fields of `result`, and returns the status.
 * A handler that fails must have written nothing, so it tests all limits before its first write.
 */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_STEP_H
#define RAFT_KV_KV_STORE_EXECUTOR_STEP_H

#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"
#include "kv/store/executor/lock_protection.h"
#include "kv/store/state.h"

/* The state of a transaction while it executes. */
struct execution {
	struct kv_store *store;
	const struct kv_command *command;
	uint64_t index;		   /* the transaction's log index, which becomes the revision of the keys that it writes */
	uint64_t time_ms;	   /* the current time, taken from the log entry */
	uint64_t returned;	   /* value bytes returned so far, limited by KV_RETURNED_SIZE_MAX */
	uint64_t touched;	   /* value bytes read, written or removed so far, limited by KV_TOUCHED_SIZE_MAX */
	struct kv_removal removed; /* what the transaction's CLEAR and REVOKE steps have removed so far */
	uint64_t spared;	   /* the keys that its CLEAR steps have skipped so far, limited by KV_SPARED_KEYS_MAX */
	struct kv_named_keys named;
	const struct kv_record *broken_lock; /* the lock that the transaction would end, or NULL */
	bool step_checks_lock;		     /* The transaction's only operation tests by itself whether it would end a lock. */
	bool mismatched;		     /* the previous step ended with KV_STEP_MISMATCH */
};

/* The state of one step while it executes. */
struct step_execution {
	struct execution *execution;
	const struct kv_step *step;
	struct kv_path path;
	struct kv_record *record;	/* the record of the step's key; NULL if the key does not exist */
	const struct kv_record *source; /* the record that a KV_ARGUMENT_SOURCE names */
	uint64_t unlocked_lease;	/* the ended client lease whose lock the step's write releases, or 0 */
	bool keeps_ttl;			/* The step writes an unchanged value to a held key, which keeps its TTL. */
	bool marks_lock;		/* The step makes its key a lock, or keeps it one. */
	struct kv_result result;
};

/* Declares the handler of every operation. */
#define OPERATION(constant, number, name, level, target, argument, effect, returns, event, handler, ...)                                   \
	uint8_t handler(struct step_execution *operation);
#include "kv/format/operations.def"

/* Adds `size` bytes to the buffer, and returns their address. */
uint8_t *kv_buffer_extend(struct kv_buffer *buffer, size_t size);

/* The key before the step. These functions treat a missing key as empty. -------------------------------------- */

static inline uint32_t step_old_size(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_value_size(operation->record) : 0;
}

static inline uint64_t step_old_deadline(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_store_deadline(operation->execution->store, operation->record) : 0;
}

static inline uint64_t step_old_lease(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_lease(operation->record) : 0;
}

static inline struct kv_attributes step_old_attributes(const struct step_execution *operation)
{
	return operation->record != NULL ? kv_record_attributes(operation->record) : (struct kv_attributes){.flags = 0};
}

/* Returns true if a SET stores the value, the flags and the lock index that the record has, and no TTL. */
bool kv_set_puts_back(const struct kv_step *step, const struct kv_record *record);

/* Limits. These functions return false if the step would exceed a limit. -------------------------------------- */

/* Counts value bytes that the step reads as a whole, writes or removes. */
static inline bool step_may_touch(struct execution *execution, uint64_t bytes)
{
	if (bytes > KV_TOUCHED_SIZE_MAX - execution->touched)
		return false;
	execution->touched += bytes;
	return true;
}

/* Appends a value to the step's result. Call this before the step writes, because the write may overwrite `value`. */
bool step_return_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size);
/* Appends the key's value to the step's result, if the key exists and the step has the flag KV_STEP_VALUE. */
bool step_return_old_value(struct step_execution *operation);

/* Expiry times and leases ------------------------------------------------------------------------------------- */

/* Returns the key's expiry time after the step, given its `old` one. 0 means that the key has no TTL. */
uint64_t step_new_deadline(const struct step_execution *operation, uint64_t old);
bool step_is_set_to_past(const struct step_execution *operation, uint64_t deadline);
/* Returns true if the key's lease has ended, so that a write releases the key from it. */
bool step_leaves_ended_lease(const struct step_execution *operation);
/* Gives `content` the key's lease and attributes. Every write that keeps the holder uses this. A lease that has ended is not kept, because
 * it would delete the new value. The write then releases the key, as KV_EXPIRE would have done. */
void step_keep_holder(struct step_execution *operation, struct kv_content *content);
/* Marks the result with KV_KEY_IS_LEASED, and returns the step's status, which is `status` unless a limit is exceeded. */
uint8_t step_fail_as_leased(struct step_execution *operation, uint8_t status);

/* Writing. These functions also record their change for watchers. --------------------------------------------- */

/* Records the change that the step is about to make, so that watchers can be notified. */
void step_record_change(struct step_execution *operation, enum kv_event_kind kind, const struct kv_content *content);
void step_write_key(struct step_execution *operation, const struct kv_content *content);
/* Writes a computed value, and keeps the key's TTL and holder. */
void step_write_value(struct step_execution *operation, const uint8_t *value, uint32_t value_size);
/* Changes the key's expiry time, and keeps everything else. */
void step_write_deadline(struct step_execution *operation, uint64_t deadline);
/* Stores the argument of a PUT or SET, with the lease and the attributes of `content`. Returns the step's status. */
uint8_t step_store_argument(struct step_execution *operation, struct kv_content *content);
void step_drop_key(struct step_execution *operation);

#endif
