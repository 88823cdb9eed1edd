/*
 * raftctl import: compares a file with the store, and writes the difference in as few transactions as possible.
 *
 * Keys that already have the file's value and TTL are not written, so their revisions stay and watchers are not woken. For the same reason
 * an import that failed halfway can simply be run again.
 */
#include "daemon/raftctl/raftctl.h"

#include "common/base/clock.h"
#include "daemon/raftctl/export/formats/key_file.h"
#include "daemon/raftctl/export/state_reader.h"
#include "daemon/raftctl/progress.h"

#include <inttypes.h>
#include <stdlib.h>

struct change {
	const struct file_key *wanted; /* NULL: the key is deleted. */
	struct file_key old;	       /* The change owns old.key, which is NULL for a new key. Only a dry run keeps the old value. */
};

struct import {
	struct ctl *ctl;
	struct key_file file;
	struct line_word delete_prefix; /* The data are NULL without --delete. */
	struct change *changes;
	size_t n_changes, capacity;
	size_t n_added, n_deleted;
	uint64_t revision;
};

/* Comparing the file with the store ------------------------------------------------------------------- */

static void forget_changes(struct import *import)
{
	for (size_t k = 0; k < import->n_changes; k++)
		free((void *)import->changes[k].old.key.data);
	import->n_changes = import->n_added = import->n_deleted = 0;
}

static int add_change(struct import *import, const struct file_key *wanted, const struct kv_item *old)
{
	struct change change = {.wanted = wanted};
	if (import->n_changes == import->capacity) {
		size_t capacity = 2 * import->capacity + 256;
		struct change *changes = reallocarray(import->changes, capacity, sizeof *changes);
		if (changes == NULL)
			return ctl_out_of_memory();
		import->changes = changes;
		import->capacity = capacity;
	}
	if (old != NULL) {
		size_t kept_size = import->ctl->options.dry_run ? old->value_size : 0;
		uint8_t *copy = malloc(old->key_size + kept_size);
		if (copy == NULL)
			return ctl_out_of_memory();
		memcpy(copy, old->key, old->key_size);
		memcpy(copy + old->key_size, old->value, kept_size);
		change.old = (struct file_key){.key = {copy, old->key_size},
					       .value = {copy + old->key_size, old->value_size},
					       .deadline = old->deadline != 0 ? KV_DEADLINE_AT : KV_DEADLINE_NONE,
					       .time = old->deadline};
	}
	import->changes[import->n_changes++] = change;
	import->n_added += old == NULL;
	import->n_deleted += wanted == NULL;
	return CTL_OK;
}

static int compare_key(struct import *import, const struct file_key *wanted, const struct kv_item *old)
{
	if (old->lease != 0)
		return key_file_reject(&import->file, wanted,
				       "a client holds this key as a lock. Remove the key from the file, or stop the client");
	bool same = line_compare(&wanted->value, &(struct line_word){old->value, old->value_size}) == 0 &&
		    wanted->deadline != KV_DEADLINE_AFTER && wanted->time == old->deadline;
	return same ? CTL_OK : add_change(import, wanted, old);
}

/* Returns the smaller of the file's key number `next` and the prefix of --delete, if that is still ahead. The data are NULL if neither is
 * left. */
static struct line_word next_relevant_key(const struct import *import, size_t next, bool prefix_is_ahead)
{
	struct line_word key =
		import->file.keys != NULL && next < import->file.n_keys ? import->file.keys[next].key : (struct line_word){0};
	if (prefix_is_ahead && (key.data == NULL || line_compare(&import->delete_prefix, &key) < 0))
		return import->delete_prefix;
	return key;
}

/* Merges the sorted keys of the file with those of the store. */
static int compare(void *arg, struct state_reader *reader)
{
	struct import *import = arg;
	const struct line_word prefix = import->delete_prefix;
	const struct kv_item *old = &reader->item;
	int code = CTL_OK;
	forget_changes(import);
	import->revision = reader->revision;
	for (size_t next = 0; code == CTL_OK && (next < import->file.n_keys || old->key != NULL);) {
		const struct file_key *wanted = next < import->file.n_keys ? &import->file.keys[next] : NULL;
		const struct line_word key = {old->key, old->key_size};
		int order = old->key == NULL ? -1 : wanted == NULL ? 1 : line_compare(&wanted->key, &key);
		progress_show("keys compared", next, import->file.n_keys);
		if (order > 0 && (prefix.data == NULL || !key_has_prefix(key.data, key.size, prefix))) {
			struct line_word target = next_relevant_key(import, next, prefix.data != NULL && line_compare(&key, &prefix) < 0);
			if (target.data == NULL)
				break;
			code = state_reader_seek(reader, target);
			continue;
		}
		if (order < 0)
			code = add_change(import, wanted, NULL);
		else if (order == 0)
			code = compare_key(import, wanted, old);
		else if (old->lease == 0)
			code = add_change(import, NULL, old);
		next += order <= 0;
		if (code == CTL_OK && order >= 0)
			code = state_reader_next(reader);
	}
	return code;
}

/* Writing --------------------------------------------------------------------------------------------- */

/* Fills `steps` with the next transaction, and returns its number of operations. *position runs over the changes twice, first for the puts
 * and then for the deletes, so that an interrupted import has deleted nothing before its replacement exists. */
static size_t next_transaction(const struct import *import, size_t *position, struct kv_step steps[KV_STEPS_MAX])
{
	size_t n = 0, size = 0, touched = 0;
	for (; *position < 2 * import->n_changes && n < KV_STEPS_MAX; (*position)++) {
		bool is_first_pass = *position < import->n_changes;
		const struct change *change = &import->changes[is_first_pass ? *position : *position - import->n_changes];
		const struct file_key *wanted = change->wanted;
		if ((wanted != NULL) != is_first_pass)
			continue;
		if (wanted != NULL)
			steps[n] = (struct kv_step){.operation = KV_STEP_PUT,
						    .deadline = wanted->deadline,
						    .time = wanted->time,
						    .key = wanted->key.data,
						    .key_size = (uint16_t)wanted->key.size,
						    .argument = wanted->value.data,
						    .argument_size = (uint32_t)wanted->value.size};
		else
			steps[n] = (struct kv_step){
				.operation = KV_STEP_DELETE, .key = change->old.key.data, .key_size = (uint16_t)change->old.key.size};
		size += kv_step_size(&steps[n]);
		touched += change->old.value.size + steps[n].argument_size;
		if (size > KV_STEPS_SIZE_MAX || touched > KV_TOUCHED_SIZE_MAX)
			break;
		n++;
	}
	return n;
}

struct write_outcome {
	uint64_t revision;
	int code;
	bool in_doubt; /* Some or all of the transaction may have taken effect. */
};

static void receive_outcome(void *arg, const struct answer *answer)
{
	struct write_outcome *outcome = arg;
	struct kv_results results;
	struct kv_result result;
	if (answer->kind == ANSWER_PROBLEM) {
		enum line_error error = answer->problem->error;
		outcome->in_doubt = error == LINE_E_UNKNOWN;
		if (error == LINE_E_UNKNOWN || error == LINE_E_NO_QUORUM)
			outcome->code = ctl_fail(CTL_TIMEOUT, "no leader replied in time. Run 'raftctl status', or raise --timeout");
		else
			outcome->code = ctl_fail(error == LINE_E_BUSY ? CTL_TIMEOUT : CTL_FAILED, "%s", answer->problem->text);
		return;
	}
	outcome->revision = answer->number;
	outcome->in_doubt = !kv_results_decode(answer->data, answer->size, &results);
	while (!outcome->in_doubt && kv_results_next(&results, &result))
		outcome->in_doubt = result.status == KV_STEP_LIMIT;
	if (outcome->in_doubt)
		outcome->code = ctl_fail(CTL_FAILED, "other clients have enlarged the old values in the meantime, so some keys were "
						     "not written");
}

static int write_changes(struct import *import, struct kv_step *steps)
{
	struct ctl *ctl = import->ctl;
	size_t n_written = 0;
	int code = ctl_connect(ctl, 0);
	for (size_t position = 0, n; code == CTL_OK && (n = next_transaction(import, &position, steps)) > 0;) {
		struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = steps, .n_steps = n};
		struct write_outcome outcome = {0};
		progress_show("keys written", n_written, import->n_changes);
		ctl->deadline_us = ctl_deadline_us(ctl);
		code = ctl_submit(ctl, &call, receive_outcome, &outcome);
		code = code != CTL_OK ? code : outcome.code;
		if (code == CTL_OK) {
			n_written += n;
			import->revision = outcome.revision;
		} else if (n_written == 0 && !outcome.in_doubt) {
			ctl_note("nothing was changed");
		} else {
			ctl_note("%zu of %zu changes were written, and perhaps %zu more. Run the same command again to finish the import",
				 n_written, import->n_changes, outcome.in_doubt ? n : 0);
		}
	}
	return code;
}

/* Running the command --------------------------------------------------------------------------------- */

static void print_difference(const struct import *import)
{
	for (const struct change *change = import->changes; change < import->changes + import->n_changes; change++) {
		if (change->old.key.data != NULL) {
			(void)putchar('-');
			key_file_write_line(stdout, &change->old);
		}
		if (change->wanted != NULL) {
			(void)putchar('+');
			key_file_write_line(stdout, change->wanted);
		}
	}
}

static int apply(struct import *import)
{
	static struct kv_step steps[KV_STEPS_MAX];
	size_t n_transactions = 0, n_changed = import->n_changes - import->n_added - import->n_deleted;
	bool dry_run = import->ctl->options.dry_run;
	for (size_t position = 0; next_transaction(import, &position, steps) > 0;)
		n_transactions++;
	if (n_transactions > 1)
		ctl_note("this import is not atomic: its %zu changes need %zu transactions, as each holds at most 4096 keys and 1 MiB. "
			 "Clients can see the states in between",
			 import->n_changes, n_transactions);
	int code = dry_run ? CTL_OK : write_changes(import, steps);
	if (code != CTL_OK)
		return code;
	progress_clear();
	if (dry_run) {
		print_difference(import);
		(void)fflush(stdout); /* The summary follows the difference also in a pipe. raftctl checks stdout before it exits. */
		ctl_note("dry run: %zu to add, %zu to change, %zu to delete. Nothing was changed", import->n_added, n_changed,
			 import->n_deleted);
	} else {
		printf("OK revision %" PRIu64 ", %zu added, %zu changed, %zu deleted, %zu unchanged\n", import->revision, import->n_added,
		       n_changed, import->n_deleted, import->file.n_keys - import->n_added - n_changed);
	}
	return CTL_OK;
}

/* An empty or wrong file, as after a failed export into a pipe, must neither pass as a success nor empty the prefix. */
static int check_intent(const struct import *import)
{
	const struct ctl_options *options = &import->ctl->options;
	bool has_key = false;
	if (import->file.size == 0 && !options->yes)
		return ctl_fail(CTL_USAGE, "%s is empty, as after an export that failed. If that is intended, add --yes",
				import->file.name);
	if (options->delete_prefix == NULL || options->yes || options->dry_run)
		return CTL_OK;
	if (import->delete_prefix.size == 0)
		return ctl_fail(CTL_USAGE, "an empty prefix means all keys. To delete every key that the file lacks, add --yes");
	for (size_t k = 0; k < import->file.n_keys && !has_key; k++)
		has_key = key_has_prefix(import->file.keys[k].key.data, import->file.keys[k].key.size, import->delete_prefix);
	if (has_key)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"%s has no key with the prefix of --delete, so all keys with that prefix would be deleted. To do so, add --yes",
			import->file.name);
}

int ctl_import(struct ctl *ctl)
{
	const char *prefix = ctl->options.delete_prefix;
	struct import import = {.ctl = ctl, .delete_prefix = prefix != NULL ? word_of_text(prefix) : (struct line_word){0}};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "import writes through the leader. Leave out --id");
	if (prefix != NULL && ctl_check_prefix(prefix) != CTL_OK)
		return CTL_USAGE;
	int code = key_file_read(ctl->arguments[0], clock_ms(CLOCK_REALTIME), &import.file);
	if (code == CTL_OK)
		code = check_intent(&import);
	struct line_word first = next_relevant_key(&import, 0, prefix != NULL);
	if (code == CTL_OK)
		code = state_read(ctl, first.data != NULL ? first : word_of_text(""), compare, &import);
	if (code == CTL_OK)
		code = apply(&import);
	forget_changes(&import);
	free(import.changes);
	key_file_free(&import.file);
	return code;
}
