/* Compares the keys of a file with those of the store, and collects the changes. */
#include "daemon/raftctl/verbs/export/difference.h"

#include "common/host/pause.h"
#include "common/host/progress.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/client/blocking/quoting.h"

#include <stdlib.h>

#define NAMED_KEYS_MAX 100u

void difference_free(struct difference *difference)
{
	free(difference->changes);
	difference->changes = NULL;
	difference->n_changes = difference->capacity = difference->n_added = difference->n_changed = difference->n_deleted = 0;
	key_file_free(&difference->memory);
}

int difference_add(struct difference *difference, enum change_kind kind, const struct file_key *wanted, const struct stored_key *old)
{
	struct change change = {.kind = kind};
	if (difference->n_changes == difference->capacity) {
		size_t capacity = 2 * difference->capacity + 256;
		struct change *changes = reallocarray(difference->changes, capacity, sizeof *changes);
		if (changes == NULL)
			return ctl_out_of_memory();
		difference->changes = changes;
		difference->capacity = capacity;
	}
	if (old != NULL) {
		change.old = old->content;
		change.old.key = wanted != NULL ? wanted->key : key_file_copy(&difference->memory, old->content.key);
		change.old.value.data = difference->keeps_old_values ? key_file_copy(&difference->memory, old->content.value).data : NULL;
	}
	change.wanted = wanted != NULL ? *wanted : (struct file_key){.key = change.old.key};
	difference->changes[difference->n_changes++] = change;
	if (change_is_written(&change)) {
		difference->n_added += old == NULL;
		difference->n_changed += old != NULL && wanted != NULL;
		difference->n_deleted += wanted == NULL;
	}
	return CTL_OK;
}

/* Merges the sorted keys of the file with those of the store. */
static int merge(void *arg, struct state_reader *reader)
{
	struct difference *difference = arg;
	const struct key_file *file = difference->file;
	difference_free(difference);
	difference->source = reader->source;
	difference->apps = &reader->apps;
	if (reader->source.has_side_keys)
		return CTL_OK; /* difference_read tries again. */
	for (size_t next = 0; next < file->n_keys || reader->item.key != NULL;) {
		const struct bytes key = {reader->item.key, reader->item.key_size};
		int order = key.data == NULL ? -1 : next == file->n_keys ? 1 : line_compare(&file->keys[next].key, &key);
		progress_show("keys compared", next, file->n_keys);
		if (order < 0) {
			CTL_TRY(difference->compare(difference, &file->keys[next++], NULL));
			continue;
		}
		struct kv_selector selector = {.key = key.data, .key_size = key.size};
		if (order > 0 && !selection_find(&difference->selection, key, &selector))
			break;
		const struct bytes target = {selector.key, selector.key_size};
		if (order > 0 && line_compare(&target, &key) > 0) {
			CTL_TRY(state_reader_seek(reader, target));
			continue;
		}
		const struct stored_key old = stored_key_of(&reader->item, &(struct side_keys){0});
		CTL_TRY(difference->compare(difference, order == 0 ? &file->keys[next++] : NULL, &old));
		CTL_TRY(state_reader_next(reader));
	}
	return CTL_OK;
}

static struct bytes common_prefix(struct bytes a, struct bytes b)
{
	size_t size = 0;
	while (size < a.size && size < b.size && a.data[size] == b.data[size])
		size++;
	return (struct bytes){a.data, size};
}

static struct bytes range_of(const struct selection *selection)
{
	const struct key_file *file = selection->file;
	const struct bytes *prefixes = selection->prefixes;
	struct bytes range = file->n_keys > 0		 ? common_prefix(file->keys[0].key, file->keys[file->n_keys - 1].key)
			     : selection->n_prefixes > 0 ? prefixes[0]
							 : bytes_of("");
	for (size_t k = 0; k < selection->n_prefixes; k++)
		range = common_prefix(range, prefixes[k]);
	return range;
}

int difference_read(struct difference *difference)
{
	const uint64_t deadline_us = ctl_deadline_us(difference->ctl);
	struct selection *selection = &difference->selection;
	CTL_TRY(selection_init(selection, difference->file, (struct bytes[]){difference->prefix, difference->second_prefix}, 2));
	difference->range = range_of(selection);
	int code;
	do
		code = state_read_selected(difference->ctl, selection, difference->range, merge, difference);
	while (code == CTL_OK && difference->source.has_side_keys && ctl_pause(deadline_us));
	free(selection->prefixes);
	if (code == CTL_OK && difference->source.has_side_keys)
		return ctl_fail(CTL_TIMEOUT,
				"nothing was changed, because the leader has not converted the HTTP sessions of release 0.6 yet. "
				"See 'raftctl health'");
	return code == CTL_OK ? difference->review(difference) : code;
}

void difference_print(const struct difference *difference)
{
	progress_clear();
	for (size_t k = 0; k < difference->n_changes; k++) {
		const struct change *change = &difference->changes[k];
		if (change_is_written(change) && change->old.revision != 0) {
			(void)putchar('-');
			key_file_write_line(stdout, &change->old);
		}
		if (change_is_written(change) && !change_deletes(change)) {
			(void)putchar('+');
			key_file_write_line(stdout, &change->wanted);
		}
	}
	(void)fflush(stdout); /* Notes follow the difference also in a pipe. raftctl checks stdout before it exits. */
}

size_t difference_name_keys(const struct difference *difference, enum change_kind kind, const char *title)
{
	size_t n = 0, n_max = difference->ctl->options.dry_run ? SIZE_MAX : NAMED_KEYS_MAX;
	for (size_t k = 0; k < difference->n_changes; k++) {
		if (difference->changes[k].kind != kind)
			continue;
		if (n == 0)
			ctl_note("%s:", title);
		if (n++ < n_max)
			(void)fprintf(stderr, "  %s\n", key_quote(difference->changes[k].wanted.key).text);
	}
	if (n > n_max)
		(void)fprintf(stderr, "  and %zu more\n", n - n_max);
	return n;
}
