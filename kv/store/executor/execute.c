/*
 * Executes transactions on the store. kv/format/transaction.h describes them.
 *
 * Start reading at kv_store_transact(), which loops over the steps. execute_operation() looks up the key and tests the condition. Then the
 * operation's handler in operations/ does the work.
 */
#include "kv/store/executor/step.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/format/http_layout.h"
#include "kv/format/operations.h"
#include "kv/store/executor/condition.h"
#include "kv/store/executor/forecast.h"
#include "kv/store/executor/grant_limits.h"
#include "kv/store/executor/size_bounds.h"
#include "kv/store/http/lock_delay.h"
#include "kv/store/range_read.h"
#include "kv/store/trial.h"

#include <stdlib.h>

/* Tests the step's condition. Returns KV_STEP_OK, KV_STEP_MISMATCH, or KV_STEP_LIMIT if hashing the value would exceed
 * KV_TOUCHED_SIZE_MAX. */
static uint8_t test_condition(struct step_execution *operation)
{
	struct kv_store *store = operation->execution->store;

	if (kv_condition_type(operation->step->condition)->hashes) {
		if (!step_may_touch(operation->execution, step_old_size(operation)))
			return KV_STEP_LIMIT;
		store->effort += step_old_size(operation) / KV_EFFORT_BYTES;
	}
	if (kv_condition_type(operation->step->condition)->on_prefix)
		store->effort += KV_RANGE_COUNT_EFFORT;
	if ((operation->step->condition & ~KV_OR_ABSENT) == KV_IF_UNDELAYED)
		store->effort += kv_lock_delay_effort(operation->step->key_size);
	return kv_condition_holds(store, operation->record, operation->step) ? KV_STEP_OK : KV_STEP_MISMATCH;
}

static uint8_t dispatch(struct step_execution *operation)
{
	switch ((enum kv_step_operation)operation->step->operation) {
#define OPERATION(constant, number, name, level, target, argument, effect, returns, event, handler, ...)                                   \
	case constant:                                                                                                                     \
		return handler(operation);
#include "kv/format/operations.def"
	}
	raft_assert(false); /* the decoder rejects unknown operations */
	return KV_STEP_OK;
}

static uint8_t execute_operation(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_node *root = execution->store->tree.root;
	const struct kv_step_type *type = kv_step_type(step->operation);
	uint8_t status;

	if ((step->flags & KV_STEP_THEN) != 0 && execution->mismatched)
		return KV_STEP_MISMATCH;
	if (type->argument == KV_ARGUMENT_SOURCE) {
		operation->source = kv_tree_find(root, step->argument, step->argument_size);
		if (operation->source == NULL)
			return KV_STEP_NOT_FOUND;
	}
	if (type->target != KV_TARGET_KEY)
		return dispatch(operation);
	kv_tree_seek(root, step->key, step->key_size, &operation->path);
	operation->record = operation->path.found ? kv_path_record(&operation->path) : NULL;
	operation->result.revision = operation->record != NULL ? kv_record_revision(operation->record) : 0;
	if (execution->step_checks_lock &&
	    kv_step_breaks_lock(execution->store, execution->command, step, operation->record, &execution->named)) {
		execution->broken_lock = operation->record;
		return KV_STEP_LOCKED;
	}
	status = test_condition(operation);
	if (status == KV_STEP_OK)
		return dispatch(operation);
	if ((step->flags & KV_STEP_LEASE) != 0)
		operation->result.number = kv_record_is_released(operation->record) ? KV_LOCK_RELEASED : (int64_t)step_old_lease(operation);
	return status == KV_STEP_LIMIT || step_return_old_value(operation) ? status : KV_STEP_LIMIT;
}

/* Runs a step, and appends its encoded result to store->results. Returns that result, without its value. */
static struct kv_result execute_step(struct execution *execution, const struct kv_step *step, unsigned number)
{
	struct kv_buffer *results = &execution->store->results;
	size_t header = results->size;
	struct step_execution operation = {.execution = execution, .step = step};

	kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step->key_size + step->wanted_size);
	if (step->anchor_size > 0)
		kv_store_count_effort(execution->store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step->anchor_size);
	(void)kv_buffer_extend(results, KV_RESULT_HEADER_SIZE);
	operation.result.status = execute_operation(&operation);
	execution->mismatched = operation.result.status == KV_STEP_MISMATCH;
	if (step->operation == KV_STEP_CHECK)
		operation.result.number = number;
	kv_result_encode(&operation.result, results->bytes + header);
	return operation.result;
}

/* Runs the operations on a copy of the store. `number` is the index of the first of them. If one is skipped or cut short, this appends its
 * result in the form of a failed check, and returns false. */
static bool try_operations(const struct execution *execution, struct kv_steps operations, unsigned number)
{
	struct kv_store trial;
	struct execution attempt = *execution;
	struct kv_step step;
	bool is_complete = true;

	kv_trial_begin(execution->store, &trial);
	attempt.store = &trial;
	for (; is_complete && kv_steps_next(&operations, &step); number++) {
		const struct kv_result result = execute_step(&attempt, &step, number);

		is_complete = !kv_result_is_incomplete(&step, &result);
		if (is_complete)
			continue;
		/* A CLEAR that is cut short has the status KV_STEP_OK. */
		const struct kv_result failure = {.status = result.more ? KV_STEP_LIMIT : result.status, .number = number};
		kv_result_encode(&failure, kv_buffer_extend(&execution->store->results, KV_RESULT_HEADER_SIZE));
	}
	kv_trial_end(execution->store, &trial);
	return is_complete;
}

static bool will_complete(const struct execution *execution, struct kv_steps operations, unsigned number)
{
	return kv_operations_surely_complete(execution->store, operations, execution->touched) ||
	       try_operations(execution, operations, number);
}

static bool are_plain_deletes(struct kv_steps operations)
{
	struct kv_step step;

	while (kv_steps_next(&operations, &step))
		if (step.operation != KV_STEP_DELETE || step.condition != KV_IF_ANY || step.flags != 0)
			return false;
	return true;
}

static bool trial_exceeds_limit(const struct execution *execution, struct kv_steps operations)
{
	struct kv_store trial;
	struct execution attempt = *execution;
	struct kv_step step;
	bool exceeds = false;

	kv_trial_begin(execution->store, &trial);
	attempt.store = &trial;
	while (!exceeds && kv_steps_next(&operations, &step)) {
		const struct kv_result result = execute_step(&attempt, &step, 0);

		exceeds = kv_result_exceeds_limit(&step, &result);
	}
	kv_trial_end(execution->store, &trial);
	return exceeds;
}

/* Returns true if a size limit forbids all operations of a transaction that is not atomic. kv/format/transaction.h has the rule. */
static bool is_oversized(const struct execution *execution, struct kv_steps operations, unsigned n_checks)
{
	const struct kv_command *command = execution->command;
	bool may_write_in_part = command->steps_write && command->n_steps - n_checks > 1;

	if (!command->is_strict || !may_write_in_part || kv_command_is_small(execution->store, command) || are_plain_deletes(operations))
		return false;
	return !kv_operations_surely_fit(execution->store, operations, execution->touched) && trial_exceeds_limit(execution, operations);
}

static void add_limit_result(struct kv_store *store, unsigned number)
{
	kv_result_encode(&(struct kv_result){.status = KV_STEP_LIMIT, .number = number},
			 kv_buffer_extend(&store->results, KV_RESULT_HEADER_SIZE));
}

/*
 * Gives every operation the result KV_STEP_LIMIT, and returns true. The form of a failed check would be shorter, but bridges turn that into
 * a null reply to EXEC, which clients retry for ever. Only a transaction that is atomic or has no operation gets that form, and this
 * function then returns false.
 */
static bool skip_operations(const struct execution *execution, struct kv_steps steps)
{
	unsigned n_checks = 0, n_operations = 0;
	struct kv_step step;

	while (kv_steps_next(&steps, &step)) {
		n_checks += step.operation == KV_STEP_CHECK;
		n_operations += step.operation != KV_STEP_CHECK;
	}
	if (execution->command->is_atomic || n_operations == 0) {
		add_limit_result(execution->store, n_operations > 0 ? n_checks : 0);
		return false;
	}
	for (unsigned k = 0; k < n_operations; k++)
		add_limit_result(execution->store, 0);
	return true;
}

/* Returns false if one of the operations would end a lock. `first` is the first of them. The usual transaction has one operation on one
 * key, and that operation makes the test itself, which saves a second lookup. */
static bool spares_locks(struct execution *execution, const struct kv_step *first, struct kv_steps operations, bool is_last)
{
	const struct kv_command *command = execution->command;

	if (!command->protects_locks || (execution->store->leases.count == 0 && command->n_grants == 0))
		return true;
	const struct kv_step_type *type = kv_step_type(first->operation);
	execution->step_checks_lock =
		is_last && !command->is_atomic && type->target == KV_TARGET_KEY && type->argument != KV_ARGUMENT_SOURCE;
	if (!execution->step_checks_lock)
		execution->broken_lock = kv_find_broken_lock(execution->store, command, operations, &execution->named);
	return execution->broken_lock == NULL;
}

/* Returns false if a check fails, or if an atomic transaction cannot be completed. Nothing has been written then. */
static bool execute_steps(struct execution *execution, struct kv_steps steps)
{
	bool is_atomic = execution->command->is_atomic, is_undecided = true;
	struct kv_steps rest = steps; /* the steps from the current one on */
	struct kv_step step;

	for (unsigned number = 0; kv_steps_next(&steps, &step); number++, rest = steps) {
		if (is_undecided && step.operation != KV_STEP_CHECK) {
			if (!spares_locks(execution, &step, rest, steps.size == 0))
				return false;
			if (is_atomic && !will_complete(execution, rest, number))
				return false;
			if (!is_atomic && is_oversized(execution, rest, number))
				return skip_operations(execution, rest);
			is_undecided = false;
		}
		uint8_t status = execute_step(execution, &step, number).status;

		if (step.operation != KV_STEP_CHECK)
			continue;
		if (status != KV_STEP_OK)
			return false;
		execution->store->results.size = KV_RESULTS_HEADER_SIZE; /* discard the result of a successful check */
	}
	return true;
}

/* If a GRANT exceeds the leases of the cluster or of an application, appends its result and returns false. */
static bool check_grants(struct kv_store *store, const struct kv_command *command)
{
	struct kv_result result;

	if (command->n_grants == 0 || kv_grants_fit(store, command, &result))
		return true;
	kv_result_encode(&result, kv_buffer_extend(&store->results, KV_RESULT_HEADER_SIZE));
	return false;
}

/* Returns false if the transaction's only result has the form of a failed check. */
static bool execute_transaction(struct execution *execution, struct kv_steps steps)
{
	const struct kv_command *command = execution->command;

	if (command->is_strict && !kv_store_expire_named(execution->store, execution->time_ms, command))
		return skip_operations(execution, steps);
	return check_grants(execution->store, command) && execute_steps(execution, steps);
}

struct kv_reply kv_store_transact(struct kv_store *store, uint64_t index, uint64_t time_ms, const struct kv_command *command)
{
	struct execution execution = {.store = store, .command = command, .index = index, .time_ms = time_ms};
	const struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_reply reply = {.status = KV_CHECK_FAILED, .revision = index};

	store->results.size = 0;
	put_le64(kv_buffer_extend(&store->results, KV_RESULTS_HEADER_SIZE), time_ms);
	bool is_done = execute_transaction(&execution, steps);
	if (execution.broken_lock != NULL)
		kv_report_lock(store, time_ms, execution.broken_lock);
	else if (is_done)
		reply.status = KV_DONE;
	free(execution.named.keys);
	reply.results = store->results.bytes;
	reply.results_size = (uint32_t)store->results.size;
	return reply;
}

struct kv_reply kv_store_read(struct kv_store *store, uint64_t time_ms, const uint8_t *steps, size_t size)
{
	struct kv_command command = {.value = steps, .value_size = (uint32_t)size};

	if (size > KV_STEPS_SIZE_MAX || !kv_steps_summarize(&command) || command.steps_write || command.is_atomic ||
	    kv_http_rejects(store->http_converted, command.http_layouts, command.steps_level))
		return (struct kv_reply){.status = KV_BAD_COMMAND};
	return kv_store_transact(store, store->applied, time_ms, &command);
}
