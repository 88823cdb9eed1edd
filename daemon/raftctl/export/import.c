/*
 * raftctl import: makes the keys in the store equal to those of a file, except for locks.
 *
 * Keys that already have the file's value, flags and TTL are not written, so their revisions stay and watchers are not woken. For the same
 * reason an import that failed halfway can simply be run again.
 */
#include "common/base/clock.h"
#include "daemon/raftctl/export/later_changes.h"

#include <inttypes.h>
#include <strings.h>

/* Consul's clients keep the holders of a semaphore in an ordinary key with these flags. */
#define SEMAPHORE_FLAGS UINT64_C(16210313421097356768)

struct import {
	struct ctl *ctl;
	struct key_file file;
	struct difference difference;
	bool lacks_log; /* Deletions and TTL changes after the file's revision are unknown. */
};

/* Comparing the file with the store ------------------------------------------------------------------- */

/* Returns true if the file's revision can be compared with those in the store. */
static bool is_own_export(const struct difference *difference)
{
	const struct key_file *file = difference->file;
	return file->is_export && file->added_prefix.size == 0 && file->origin.revision <= difference->source.revision &&
	       (file->origin.cluster == 0 || file->origin.cluster == difference->source.cluster);
}

/* The store cannot tell a Redis lock from another key with a TTL, and no file can prove that a key is not one. */
static bool may_be_lock(const struct difference *difference, const struct file_key *key)
{
	return !difference->ctl->options.force && (key->deadline == KV_DEADLINE_AT || key->flags == SEMAPHORE_FLAGS);
}

/* A key that this cluster has exported and no longer has may be a lock that its holder has released. */
static bool may_revive_lock(const struct difference *difference, const struct file_key *line)
{
	return line != NULL && is_own_export(difference) && difference->file->origin.cluster != 0 && may_be_lock(difference, line);
}

static bool overrides_writes(const struct difference *difference, const struct change *change)
{
	return difference->ctl->options.force || change->wanted.flags != SEMAPHORE_FLAGS;
}

/* Returns true if the user wrote the line. An export or a dump differs from a lock that has changed since, but that is not a failure. */
static bool is_users_line(const struct difference *difference, const struct file_key *line, const struct file_key *old)
{
	const struct key_file *file = difference->file;
	if (!file->is_export)
		return file->has_ttls && line->deadline != KV_DEADLINE_AT && old->deadline == KV_DEADLINE_AT;
	return is_own_export(difference) && old->revision <= file->origin.revision && !file_key_same_data(line, old);
}

static int compare_key(struct difference *difference, const struct file_key *line, const struct stored_key *old)
{
	const struct key_file *file = difference->file;
	struct file_key wanted;
	if (line != NULL && line->is_skipped)
		return CTL_OK;
	if (old == NULL)
		return difference_add(difference, may_revive_lock(difference, line) ? CHANGE_MAY_BE_LOCK : CHANGE_WRITE, line, NULL);
	if (line != NULL) {
		wanted = *line;
		wanted.flags = line->has_flags ? line->flags : old->content.flags;
		if (file_key_same_data(&wanted, &old->content) && (!file->has_ttls || file_key_same_ttl(&wanted, &old->content)))
			return CTL_OK;
		line = &wanted;
	}
	if (old->is_held && line != NULL && file->has_ttls && !file->is_export)
		return key_file_reject(file, line, "a client holds this key as a lock. Remove the key from the file, or stop the client");
	if (old->is_held)
		return line == NULL && old->is_ephemeral ? CTL_OK : difference_add(difference, CHANGE_HELD, line, old);
	bool is_spared = may_be_lock(difference, &old->content);
	int code = difference_add(difference, is_spared ? CHANGE_MAY_BE_LOCK : CHANGE_WRITE, line, old);
	if (code == CTL_OK && is_spared && line != NULL)
		difference->changes[difference->n_changes - 1].is_edit = is_users_line(difference, line, &old->content);
	return code;
}

static int find_later_changes(struct difference *difference)
{
	struct import *import = difference->arg;
	bool rejects = import->ctl->options.if_unchanged, is_complete = true;
	if (rejects && !is_own_export(difference))
		return key_file_reject(&import->file, NULL,
				       "--if-unchanged needs an export of this cluster with its revision, and no --prefix");
	int code = is_own_export(difference) ? later_changes_mark(difference, import->file.origin.revision, &is_complete) : CTL_OK;
	import->lacks_log = !is_complete;
	if (code != CTL_OK || !rejects)
		return code;
	if (difference_name_keys(difference, CHANGE_REVERT, "these keys have changed after the file's revision") > 0)
		return ctl_fail(CTL_NEGATIVE,
				"the import would revert those changes. Export again, or use 'raftctl edit'. Nothing was changed");
	if (import->lacks_log)
		return ctl_fail(CTL_NEGATIVE,
				"the log no longer shows which keys were deleted or got a TTL after the file's revision. Export "
				"again, or use 'raftctl edit'. Nothing was changed");
	return CTL_OK;
}

/* Running the command --------------------------------------------------------------------------------- */

static void print_notes(const struct import *import)
{
	const struct difference *difference = &import->difference;
	difference_name_keys(difference, CHANGE_HELD, "skipping keys that clients hold as locks");
	difference_name_keys(difference, CHANGE_MAY_BE_LOCK,
			     "skipping keys that may be locks, because they have a TTL or belong to a semaphore; --force includes them");
	difference_name_keys(difference, CHANGE_REVERT,
			     "the import reverts keys that changed after the file's revision; --if-unchanged prevents that");
	if (import->lacks_log)
		ctl_note("the log no longer shows which keys were deleted or got a TTL after the file's revision");
}

static int run_dry(struct import *import)
{
	struct difference *difference = &import->difference;
	int code = difference_read(difference);
	if (code != CTL_OK)
		return code;
	difference_warn_if_large(difference);
	difference_print(difference);
	print_notes(import);
	ctl_note("dry run: %zu to add, %zu to change, %zu to delete. Nothing was changed", difference->n_added, difference->n_changed,
		 difference->n_deleted);
	return CTL_OK;
}

static bool skips_edit(const struct difference *difference)
{
	for (size_t k = 0; k < difference->n_changes; k++)
		if (difference->changes[k].is_edit)
			return true;
	return false;
}

static int run(struct import *import)
{
	struct difference *difference = &import->difference;
	size_t n_keys = 0;
	int code = difference_apply(difference);
	if (code == CTL_OK || import->ctl->wrote)
		print_notes(import);
	if (code != CTL_OK)
		return code;
	if (skips_edit(difference))
		return ctl_fail(CTL_NEGATIVE, "all keys were imported except those named above. If they are not locks, add --force");
	for (size_t k = 0; k < import->file.n_keys; k++)
		n_keys += !import->file.keys[k].is_skipped;
	printf("OK revision %" PRIu64 ", %zu added, %zu changed, %zu deleted, %zu unchanged\n", difference->source.revision,
	       difference->n_added, difference->n_changed, difference->n_deleted, n_keys - difference->n_added - difference->n_changed);
	return CTL_OK;
}

/* A client may have renewed or rewritten a key whose line has expired, so that key is neither written nor deleted. */
static void skip_expired(struct key_file *file, uint64_t now_ms)
{
	size_t n = 0;
	uint32_t line = UINT32_MAX;
	for (size_t k = 0; k < file->n_keys; k++) {
		struct file_key *key = &file->keys[k];
		if (key->is_skipped || key->deadline != KV_DEADLINE_AT || key->time > now_ms)
			continue;
		key->is_skipped = true;
		line = key->line < line ? key->line : line;
		n++;
	}
	if (n > 0)
		ctl_note("skipping keys that have already expired: %zu, the first in line %" PRIu32, n, line);
}

/* An empty or wrong file, as after a failed export into a pipe, must neither pass as a success nor empty the prefix. */
static int check_intent(const struct import *import)
{
	const struct ctl_options *options = &import->ctl->options;
	bool has_key = false;
	bool is_blank = strspn((const char *)import->file.text, " \t\n") == import->file.size;
	if (is_blank && !options->yes)
		return ctl_fail(CTL_USAGE, "%s is empty, as after an export that failed. If that is intended, add --yes",
				import->file.name);
	if (options->delete_prefix == NULL || options->yes || options->dry_run)
		return CTL_OK;
	if (import->difference.prefix.size == 0)
		return ctl_fail(CTL_USAGE, "an empty prefix means all keys. To delete every key that the file lacks, add --yes");
	for (size_t k = 0; k < import->file.n_keys && !has_key; k++)
		has_key = !import->file.keys[k].is_skipped &&
			  key_has_prefix(import->file.keys[k].key.data, import->file.keys[k].key.size, import->difference.prefix);
	if (has_key)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"%s has no key with the prefix of --delete, so all keys with that prefix would be deleted. To do so, add --yes",
			import->file.name);
}

static int select_format(const struct ctl_options *options, struct key_file *file)
{
	static const char *const names[] = {[KEY_FILE_CONSUL] = "consul", [KEY_FILE_ENV] = "env", [KEY_FILE_NESTED_JSON] = "json"};
	for (enum key_file_format format = KEY_FILE_CONSUL; format < sizeof names / sizeof names[0]; format++)
		if (strcasecmp(options->format, names[format]) == 0)
			file->format = format;
	if (file->format == KEY_FILE_DETECT)
		return ctl_fail(CTL_USAGE, "--format must be env, json or consul. Exports and etcd's JSON are recognised without it");
	if (file->format != KEY_FILE_CONSUL && options->added_prefix == NULL)
		return ctl_fail(CTL_USAGE, "--format %s reads settings, and needs --prefix for their keys, such as --prefix shop/",
				options->format);
	return CTL_OK;
}

int ctl_import(struct ctl *ctl)
{
	const struct ctl_options *options = &ctl->options;
	const char *prefix = options->delete_prefix, *added = options->added_prefix != NULL ? options->added_prefix : "";
	struct import import = {.ctl = ctl,
				.file.added_prefix = word_of_text(added),
				.difference = {.ctl = ctl,
					       .file = &import.file,
					       .prefix = prefix != NULL ? word_of_text(prefix) : (struct line_word){0},
					       .compare = compare_key,
					       .review = find_later_changes,
					       .arg = &import,
					       .keeps_old_values = options->dry_run,
					       .overrides_writes = options->if_unchanged ? NULL : overrides_writes}};
	if (options->id != 0)
		return ctl_fail(CTL_USAGE, "import writes through the leader. Leave out --id");
	if ((prefix != NULL && ctl_check_prefix(prefix) != CTL_OK) || ctl_check_prefix(added) != CTL_OK ||
	    (options->format != NULL && select_format(options, &import.file) != CTL_OK))
		return CTL_USAGE;
	int code = key_file_read(&import.file, ctl->arguments[0]);
	if (code == CTL_OK)
		code = side_keys_resolve_file(&import.file);
	if (code == CTL_OK) {
		skip_expired(&import.file, clock_ms(CLOCK_REALTIME));
		code = check_intent(&import);
	}
	if (code == CTL_OK)
		code = options->dry_run ? run_dry(&import) : run(&import);
	difference_free(&import.difference);
	key_file_free(&import.file);
	return code;
}
