/*
 * Writes a difference in as few transactions as possible.
 *
 * Each operation has its own condition. If all changes fit into one transaction, that one is atomic: a conflict writes nothing, and the
 * comparison is repeated. Otherwise a conflict leaves out only its own key.
 */
#include "common/host/progress.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/export/difference.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

#include <stdlib.h>

#define TRIES 5u

struct change_batch {
	const struct difference *difference;
	/* The last attempt of an import has the weakest safe conditions, so that a busy key does not prevent a repair. */
	bool insists;
	bool is_atomic;
	/* The position runs over the changes twice, first for the puts and then for the deletions, so that an interrupted import has
	 * deleted nothing before its replacement exists. */
	size_t position;
	size_t n_changes, size;
	struct kv_step steps[KV_STEPS_MAX];
	struct change *changes[KV_STEPS_MAX]; /* Each step belongs to this change. */

	/* These fields are the outcome. */
	uint64_t revision;
	size_t n_conflicts;
	int code;
	bool is_rejected; /* A conflict has prevented the whole atomic transaction. */
	bool in_doubt;	  /* Some or all of the transaction may have taken effect. */
};

static struct change_batch *batch_new(const struct difference *difference)
{
	struct change_batch *batch = calloc(1, sizeof *batch);
	if (batch == NULL)
		exit(ctl_out_of_memory());
	batch->difference = difference;
	return batch;
}

static size_t count_writes(const struct difference *difference)
{
	return difference->n_added + difference->n_changed + difference->n_deleted;
}

static struct kv_step writing_step(const struct change_batch *batch, const struct change *change)
{
	const struct difference *difference = batch->difference;
	const struct file_key *wanted = &change->wanted;
	struct kv_step step = {.operation = change_deletes(change) ? KV_STEP_DELETE : KV_STEP_PUT,
			       .condition = change->old.revision != 0 ? KV_IF_UNCHANGED : KV_IF_ABSENT,
			       .revision = change->old.revision,
			       .wanted_deadline = change->old.time,
			       .key = wanted->key.data,
			       .key_size = (uint16_t)wanted->key.size};
	if (batch->insists && difference->overrides_writes(difference, change)) {
		step.condition = difference->ctl->options.force ? KV_IF_UNLEASED : KV_IF_PERMANENT;
		step.revision = step.wanted_deadline = 0;
	}
	step.deadline = wanted->deadline;
	step.time = wanted->time;
	step.argument = wanted->value.data;
	step.argument_size = (uint32_t)wanted->value.size;
	step.attributes.flags = wanted->flags;
	step.attributes.lock_index = wanted->is_lock ? KV_LOCK_INDEX_ZERO : 0;
	if (kv_attributes_exist(&step.attributes))
		step.operation = KV_STEP_SET;
	return step;
}

/* Fills the batch with the next transaction. Returns false after the last one. */
static bool batch_next(struct change_batch *batch)
{
	size_t n_all = batch->difference->n_changes, touched = 0;
	batch->n_changes = batch->size = 0;
	for (; batch->position < 2 * n_all; batch->position++) {
		bool is_first_pass = batch->position < n_all;
		struct change *change = &batch->difference->changes[is_first_pass ? batch->position : batch->position - n_all];
		if (!change_is_written(change) || change_deletes(change) == is_first_pass)
			continue;
		const struct kv_step step = writing_step(batch, change);
		const size_t size = batch->size + kv_step_size(&step);
		touched += change->old.value.size;
		/* The transaction's own size is a bound for its new values. */
		if (batch->n_changes > 0 &&
		    (batch->n_changes == KV_STEPS_MAX || size > KV_STEPS_SIZE_MAX || touched + size > KV_TOUCHED_SIZE_MAX))
			break;
		batch->steps[batch->n_changes] = step;
		batch->changes[batch->n_changes++] = change;
		batch->size = size;
	}
	return batch->n_changes > 0;
}

static size_t count_transactions(const struct difference *difference)
{
	struct change_batch *batch = batch_new(difference);
	size_t n = 0;
	while (batch_next(batch))
		n++;
	free(batch);
	return n;
}

int difference_check_size(const struct difference *difference)
{
	const struct ctl *ctl = difference->ctl;
	const size_t n = count_transactions(difference);
	if (n <= 1)
		return CTL_OK;
	ctl_note("this %s is not atomic: its %zu changes need %zu transactions, as each holds at most 4096 keys and 1 MiB. "
		 "Clients can see the states in between",
		 ctl->command, count_writes(difference), n);
	if (ctl->options.allow_parts || count_writes(difference) == difference->n_added)
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "a service could get a mix of old and new values. Change fewer keys at once, or accept that with "
				   "--allow-parts. Nothing was changed");
}

static void receive_outcome(void *arg, const struct answer *answer)
{
	struct change_batch *batch = arg;
	struct kv_results results;
	struct kv_result result;
	if (answer->kind == ANSWER_PROBLEM) {
		enum line_error error = answer->problem->error;
		batch->in_doubt = error == LINE_E_UNKNOWN;
		if (error == LINE_E_UNKNOWN || error == LINE_E_NO_QUORUM)
			batch->code = ctl_fail(CTL_TIMEOUT, "no leader replied in time. Run 'raftctl status', or raise --timeout");
		else
			batch->code = ctl_fail(error == LINE_E_BUSY ? CTL_TIMEOUT : CTL_FAILED, "%s", answer->problem->text);
		if ((error == LINE_E_QUOTA || error == LINE_E_STORE_FULL) && batch->difference->n_deleted > 0)
			ctl_note("the deletions of this %s make no space for its writes. Delete those keys first, in a separate step",
				 batch->difference->ctl->command);
		return;
	}
	batch->revision = answer->number;
	batch->in_doubt = !kv_results_decode(answer->data, answer->size, &results);
	for (size_t k = 0; !batch->in_doubt && k < batch->n_changes && kv_results_next(&results, &result); k++) {
		batch->in_doubt = result.status == KV_STEP_LIMIT;
		if (result.status == KV_STEP_MISMATCH && batch->is_atomic) {
			batch->is_rejected = true;
		} else if (result.status == KV_STEP_MISMATCH) {
			batch->changes[k]->kind = CHANGE_CONFLICT;
			batch->n_conflicts++;
		}
	}
	if (batch->in_doubt)
		batch->code = ctl_fail(CTL_FAILED, "the leader did not confirm every operation of a transaction");
}

static int submit(struct ctl *ctl, struct change_batch *batch)
{
	struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = batch->steps, .n_steps = batch->n_changes};
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_submit(ctl, &call, receive_outcome, batch));
	return batch->code;
}

static int write_batches(struct difference *difference, struct change_batch *batch)
{
	size_t n_sent = 0, n_all = count_writes(difference);
	int code = ctl_connect(difference->ctl, 0);
	while (code == CTL_OK && batch_next(batch)) {
		if (batch->is_atomic)
			batch->steps[0].flags |= KV_STEP_ATOMIC;
		progress_show("keys written", n_sent, n_all);
		code = submit(difference->ctl, batch);
		n_sent += code == CTL_OK ? batch->n_changes : 0;
		difference->source.revision = batch->revision;
	}
	progress_clear();
	if (difference_name_keys(difference, CHANGE_CONFLICT, "other clients changed these keys just now, so they were not written") > 0)
		code = code == CTL_OK ? CTL_NEGATIVE : code;
	size_t n_written = n_sent > batch->n_conflicts ? n_sent - batch->n_conflicts : 0;
	difference->ctl->wrote = !batch->is_rejected && (n_written > 0 || batch->in_doubt);
	/* Repeating `raftctl edit` would not write the remaining changes, because it opens a new file without the user's edits. */
	const char *advice = strcmp(difference->ctl->command, "edit") == 0 ? "" : ". Run the same command again to finish";
	if (code != CTL_OK && !difference->ctl->wrote)
		ctl_note("nothing was changed");
	else if (code != CTL_OK && batch->in_doubt)
		ctl_note("%zu of %zu changes were written, and perhaps %zu more%s", n_written, n_all, batch->n_changes, advice);
	else if (code != CTL_OK)
		ctl_note("%zu of %zu changes were written%s", n_written, n_all, advice);
	return code;
}

int difference_apply(struct difference *difference)
{
	for (unsigned tries = 1; tries <= TRIES; tries++) {
		CTL_TRY(difference_read(difference));
		CTL_TRY(difference_check_size(difference));
		struct change_batch *batch = batch_new(difference);
		batch->is_atomic = count_transactions(difference) <= 1;
		batch->insists = (tries == TRIES || !batch->is_atomic) && difference->overrides_writes != NULL;
		const int code = write_batches(difference, batch);
		bool is_rejected = batch->is_rejected;
		free(batch);
		if (!is_rejected)
			return code;
	}
	return ctl_fail(CTL_NEGATIVE, "other clients changed or renewed these keys during each of %u attempts. Nothing was changed", TRIES);
}
