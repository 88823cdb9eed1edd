/*
 * raftctl import: makes the keys in the store equal to those of a file, except for locks and caches.
 *
 * Keys that already have the file's value, flags and TTL are not written, so their revisions stay and watchers are not woken. For the same
 * reason an import that failed halfway can simply be run again. check_changes has the reasons for which an import writes nothing.
 */
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/verbs/export/commands.h"
#include "daemon/raftctl/verbs/export/later_changes.h"

#include <ctype.h>
#include <inttypes.h>
#include <strings.h>
#include <sys/stat.h>

#define MOVED_EXPIRY_MS 1000u

/* Consul's clients keep the holders of a semaphore in an ordinary key with these flags. */
#define SEMAPHORE_FLAGS UINT64_C(16210313421097356768)

struct import {
	struct ctl *ctl;
	struct key_file file;
	struct difference difference;
	bool follows_prefix[UINT8_MAX + 1];   /* A key of the file continues the prefix of --delete with this byte. */
	struct fixed_string databases;	      /* --delete also covers this folder, which has the Redis databases of its prefix. */
	bool has_other_word;		      /* A key of the file continues the prefix of --delete without a separator. */
	bool stays_in_origin;		      /* All keys of the file have the prefix that it was exported with. */
	bool may_revert;		      /* The user wants the file's state, whatever has changed since. */
	bool lacks_log;			      /* Deletions and TTL changes after the file's revision are unknown. */
	bool deletes_in_databases;	      /* --delete also applies to the Redis databases that its prefix covers. */
	bool spares_caches, spares_databases; /* --delete has come across such keys, and has left them alone. */
};

/* Comparing the file with the store ------------------------------------------------------------------- */

/* Returns true if the file's revision can be compared with those in the store. A file without a cluster ID may be this cluster's. */
static bool has_own_revision(const struct difference *difference)
{
	const struct key_file *file = difference->file;
	return (file->is_export || file->origin.revision != 0) && file->origin.revision <= difference->source.revision &&
	       (file->origin.cluster == 0 || file->origin.cluster == difference->source.cluster);
}

/* A restore or a recovery gives the cluster a new ID, and continues its revisions after a gap. The cluster does not know its former IDs, so
 * any export from before such a gap may be its own. The export can be somewhat newer than the restored backup. */
static bool may_precede_recovery(const struct difference *difference)
{
	return difference->file->is_export && difference->file->origin.revision + (RAFT_RECOVERY_GAP / 2) <= difference->source.revision;
}

/* Returns true if the file's lines show the same keys of this cluster as they once were. */
static bool is_own_export(const struct difference *difference)
{
	return difference->file->is_export && difference->file->added_prefix.size == 0 && has_own_revision(difference);
}

/* The store cannot tell a Redis lock from another key with a TTL, and no file can prove that a key is not one. */
static bool may_be_lock(const struct difference *difference, const struct file_key *key)
{
	return !difference->ctl->options.force && (key->deadline == KV_DEADLINE_AT || key->flags == SEMAPHORE_FLAGS);
}

/* A key that this cluster has exported and no longer has may be a lock that its holder has released. */
static bool may_revive_lock(const struct difference *difference, const struct file_key *line)
{
	return is_own_export(difference) && difference->file->origin.cluster != 0 && may_be_lock(difference, line);
}

static bool overrides_writes(const struct difference *difference, const struct change *change)
{
	return difference->ctl->options.force || change->wanted.flags != SEMAPHORE_FLAGS;
}

/* Returns true if the user wrote the line. An export or a dump differs from a lock that has changed since, but that is not a failure. */
static bool is_users_line(const struct difference *difference, const struct file_key *line, const struct file_key *old)
{
	const struct key_file *file = difference->file;
	if (key_file_has_settings(file))
		return true;
	if (!file->is_export)
		return file->has_ttls && line->deadline != KV_DEADLINE_AT && old->deadline == KV_DEADLINE_AT;
	return is_own_export(difference) && old->revision <= file->origin.revision && !file_key_same_data(line, old);
}

static bool is_covered_by_delete(const struct ctl_options *options, struct bytes key)
{
	return options->delete_prefix != NULL && key_has_prefix(key.data, key.size, bytes_of(options->delete_prefix));
}

/* Returns true if the file or the prefix of --delete shows that the user means the Redis databases, too. The exports of Consul, of etcd, of
 * another prefix and of a cluster before feature level 10 lack the databases, although nobody has deleted them. */
static bool means_databases(const struct import *import)
{
	const char *prefix = import->ctl->options.delete_prefix;
	bool is_meant = prefix != NULL && strncmp(prefix, KV_DATABASES_FOLDER, strlen(KV_DATABASES_FOLDER)) == 0;
	for (size_t k = 0; k < import->file.n_keys && !is_meant; k++)
		is_meant = databases_contain(import->file.keys[k].key);
	return is_meant;
}

static bool is_in_deleted_databases(const struct import *import, struct bytes key)
{
	return import->databases.text[0] != '\0' && key_has_prefix(key.data, key.size, bytes_of(import->databases.text));
}

/* Returns the name by which --delete covers the key. For a key in a database beside the prefix, that name begins with its owner. */
static struct bytes deleted_name(const struct import *import, struct bytes key)
{
	const size_t offset = is_in_deleted_databases(import, key) ? strlen(KV_DATABASES_FOLDER) : 0;
	return (struct bytes){key.data + offset, key.size - offset};
}

/* An export of a prefix has its databases, so --delete covers them too, if the file has a key in one of them. */
static void cover_databases(struct import *import)
{
	bool has_key = false;
	import->databases = databases_folder_beside(import->ctl->options.delete_prefix);
	for (size_t k = 0; k < import->file.n_keys && !has_key; k++)
		has_key = is_in_deleted_databases(import, import->file.keys[k].key);
	if (has_key)
		import->difference.second_prefix = bytes_of(import->databases.text);
	else
		import->databases.text[0] = '\0';
}

static bool has_origins_prefix(const struct key_file *file, struct bytes name)
{
	const size_t size = file->added_prefix.size;
	return key_has_prefix(name.data, name.size, file->added_prefix) &&
	       key_has_prefix(name.data + size, name.size - size, file->origin.prefix);
}

static void find_meant_keys(struct import *import)
{
	const struct ctl_options *options = &import->ctl->options;
	const size_t size = strlen(options->delete_prefix);
	import->stays_in_origin = true;
	for (size_t k = 0; k < import->file.n_keys; k++) {
		const struct bytes name = deleted_name(import, import->file.keys[k].key);
		import->stays_in_origin &= has_origins_prefix(&import->file, name) || databases_contain(name);
		if (!is_covered_by_delete(options, name) || name.size == size)
			continue;
		import->has_other_word |= !ispunct(name.data[size]);
		import->follows_prefix[name.data[size]] = true;
	}
}

/* `--delete web` means web/ and not website/, if the file's keys continue that prefix with the slash. If they continue it inside a word, as
 * page1 and page2 do, it is meant for such keys, but for no folder. */
static bool is_meant_by_delete(const struct import *import, struct bytes name)
{
	const char *prefix = import->ctl->options.delete_prefix;
	const size_t size = strlen(prefix);
	if (import->stays_in_origin ? !has_origins_prefix(&import->file, name)
				    : !key_has_prefix(name.data, name.size, import->file.added_prefix))
		return false;
	if (size == 0 || ispunct((unsigned char)prefix[size - 1]) || name.size == size)
		return true;
	if (ispunct(name.data[size]) && import->follows_prefix[name.data[size]])
		return true;
	return import->has_other_word && memchr(name.data + size, '/', name.size - size) == NULL;
}

/* A file of settings cannot know the keys that an application has written. An application with the empty prefix has no keys of its own. */
static bool may_be_applications(const struct difference *difference, struct bytes key)
{
	if (!key_file_has_settings(difference->file) || difference->ctl->options.force)
		return false;
	for (unsigned k = 0; k < difference->apps->n; k++) {
		const struct kv_app *app = &difference->apps->rows[k];
		if (!app->read_only && app->prefix[0] != '\0' && key_has_prefix(key.data, key.size, bytes_of(app->prefix)))
			return true;
	}
	return false;
}

/* Old entries would make a cache serve outdated data, so only an import that stays within one cache changes that cache. */
static bool is_in_skipped_cache(const struct difference *difference, struct bytes key)
{
	return databases_skips_cache(difference->apps, difference->range, key);
}

/* Decides about a stored key that the file lacks. */
static int compare_missing_key(struct difference *difference, const struct stored_key *old)
{
	const struct ctl_options *options = &difference->ctl->options;
	struct import *import = difference->arg;
	const struct bytes key = old->content.key;
	enum change_kind kind = CHANGE_WRITE;
	if (old->is_held && old->is_ephemeral)
		return CTL_OK;
	if (!is_covered_by_delete(options, deleted_name(import, key)))
		return key_file_is_in_array(difference->file, key) ? difference_add(difference, CHANGE_SURPLUS, NULL, old) : CTL_OK;
	if (is_in_skipped_cache(difference, key)) {
		import->spares_caches = true;
		return CTL_OK;
	}
	if (!import->deletes_in_databases && databases_contain(key)) {
		import->spares_databases = true;
		return CTL_OK;
	}
	if (old->is_held)
		kind = CHANGE_HELD;
	else if (may_be_lock(difference, &old->content))
		kind = CHANGE_MAY_BE_LOCK;
	else if (!options->yes && !is_meant_by_delete(import, deleted_name(import, key)))
		kind = CHANGE_OUTSIDE;
	else if (may_be_applications(difference, key))
		kind = CHANGE_OF_APPLICATION;
	return difference_add(difference, kind, NULL, old);
}

/* True if the key has the expiry time of its line. Small steps of the cluster time may have moved that time since an export. */
static bool has_same_expiry(const struct key_file *file, const struct file_key *line, const struct file_key *stored)
{
	uint64_t distance_ms = line->time > stored->time ? line->time - stored->time : stored->time - line->time;
	return line->deadline == stored->deadline && distance_ms <= (file->is_export ? MOVED_EXPIRY_MS : 0);
}

static int compare_key(struct difference *difference, const struct file_key *line, const struct stored_key *old)
{
	const struct key_file *file = difference->file;
	if (line == NULL)
		return compare_missing_key(difference, old);
	if (line->is_skipped || (old != NULL && difference->ctl->options.only_missing))
		return CTL_OK;
	if (is_in_skipped_cache(difference, line->key))
		return difference_add(difference, CHANGE_CACHE, line, NULL);
	if (old == NULL)
		return difference_add(difference, may_revive_lock(difference, line) ? CHANGE_MAY_BE_LOCK : CHANGE_WRITE, line, NULL);
	struct file_key wanted = *line;
	wanted.flags = line->has_flags ? line->flags : old->content.flags;
	if (file_key_same_data(&wanted, &old->content) && (!file->has_ttls || has_same_expiry(file, &wanted, &old->content))) {
		bool setting_expires = key_file_has_settings(file) && old->content.deadline != KV_DEADLINE_NONE;
		return setting_expires ? difference_add(difference, CHANGE_EXPIRING, &wanted, old) : CTL_OK;
	}
	if (old->is_held && (key_file_has_settings(file) || (file->has_ttls && !file->is_export)))
		return key_file_reject(file, line, "a client holds this key as a lock. Remove the key from the file, or stop the client");
	if (old->is_held)
		return difference_add(difference, CHANGE_HELD, &wanted, old);
	enum change_kind kind = CHANGE_WRITE;
	if (may_be_lock(difference, &old->content))
		kind = is_users_line(difference, &wanted, &old->content) ? CHANGE_EDITS_LOCK : CHANGE_MAY_BE_LOCK;
	return difference_add(difference, kind, &wanted, old);
}

static int find_later_changes(struct difference *difference)
{
	struct import *import = difference->arg;
	bool is_comparable = has_own_revision(difference) || may_precede_recovery(difference), is_complete = true;
	if (import->ctl->options.if_unchanged && !is_own_export(difference))
		return key_file_reject(&import->file, NULL,
				       "--if-unchanged needs an export of this cluster with its revision, and no --prefix");
	difference->overrides_writes =
		(is_comparable && !import->may_revert) || import->ctl->options.only_missing ? NULL : overrides_writes;
	int code = is_comparable ? later_changes_mark(difference, import->file.origin.revision, &is_complete) : CTL_OK;
	import->lacks_log = !is_complete;
	return code;
}

/* Reasons to write nothing ---------------------------------------------------------------------------- */

static int check_later_changes(const struct import *import)
{
	const struct difference *difference = &import->difference;
	const bool is_strict = import->ctl->options.if_unchanged;
	const char *const advice = is_strict ? "Export again, or use 'raftctl edit'"
					     : "Export again, or use 'raftctl edit'. To go back to the file's state, add --revert";
	if (difference_name_keys(difference, CHANGE_REVERT, "these keys have changed after the file's revision") > 0)
		return ctl_fail(CTL_NEGATIVE, "the import would revert those changes. %s. Nothing was changed", advice);
	if (import->lacks_log && (difference->n_added > 0 || is_strict))
		return ctl_fail(CTL_NEGATIVE,
				"the history no longer shows which keys were deleted%s after the file's revision; 'raftctl status' says "
				"how far it reaches. %s. Nothing was changed",
				is_strict ? " or got a TTL" : "", advice);
	return CTL_OK;
}

/* The advice to add --force must not hide what else that option would change. */
static void name_forced_keys(const struct difference *difference)
{
	if (!difference->ctl->options.dry_run) /* A dry run has named them already. */
		difference_name_keys(difference, CHANGE_MAY_BE_LOCK, "--force would also change these keys, which may be locks");
}

static int check_changes(const struct import *import)
{
	const struct difference *difference = &import->difference;
	if (difference_name_keys(difference, CHANGE_OUTSIDE, "--delete covers these keys, too") > 0)
		return ctl_fail(CTL_USAGE,
				"they are outside the prefix of the file's keys. Give --delete that whole prefix, or add --yes to "
				"delete them. Nothing was changed");
	if (difference_name_keys(difference, CHANGE_OF_APPLICATION, "--delete covers these keys of an application") > 0) {
		name_forced_keys(difference);
		return ctl_fail(CTL_USAGE, "the application may have written them itself. Leave out --delete, or add --force to delete "
					   "them. Nothing was changed");
	}
	if (difference_name_keys(difference, CHANGE_EDITS_LOCK, "these keys have a TTL or belong to a semaphore") > 0)
		return ctl_fail(CTL_NEGATIVE, "they may be locks. Remove them from the file, or add --force if they are not. Nothing was "
					      "changed");
	return import->may_revert ? CTL_OK : check_later_changes(import);
}

static int review(struct difference *difference)
{
	CTL_TRY(find_later_changes(difference));
	return difference->ctl->options.dry_run ? CTL_OK : check_changes(difference->arg);
}

/* Running the command --------------------------------------------------------------------------------- */

static void print_skipped_databases(const struct import *import)
{
	size_t n_cached = 0;
	for (size_t k = 0; k < import->difference.n_changes; k++)
		n_cached += import->difference.changes[k].kind == CHANGE_CACHE;
	if (n_cached > 0)
		ctl_note("skipping the keys of caches: %zu. An import writes to a cache only if the file and --delete cover no other keys",
			 n_cached);
	if (import->spares_caches)
		ctl_note("--delete leaves the caches alone");
	if (import->spares_databases)
		ctl_note("--delete leaves the Redis databases 1 to 15 alone, because the file has no key in any of them. To empty them, "
			 "too, import it again with --yes --delete " KV_DATABASES_FOLDER);
}

static void print_notes(const struct import *import)
{
	const struct difference *difference = &import->difference;
	difference_name_keys(difference, CHANGE_HELD, "skipping keys that clients hold as locks");
	difference_name_keys(difference, CHANGE_MAY_BE_LOCK,
			     "skipping keys that may be locks, because they have a TTL or belong to a semaphore; --force includes them");
	difference_name_keys(difference, CHANGE_SURPLUS,
			     "the file's arrays no longer have these keys, which stay in the store; 'raftctl delete KEY' removes one");
	difference_name_keys(difference, CHANGE_EXPIRING,
			     "these keys have the file's value, but will expire; 'raftctl expire KEY never' keeps them");
	print_skipped_databases(import);
	if (import->may_revert)
		difference_name_keys(difference, CHANGE_REVERT, "undoing the later changes of these keys");
}

/* A dry run shows the difference, and then fails if the import would. */
static int run_dry(struct import *import)
{
	struct difference *difference = &import->difference;
	CTL_TRY(difference_read(difference));
	difference_print(difference);
	print_notes(import);
	ctl_note("dry run: %zu to add, %zu to change, %zu to delete. Nothing was changed", difference->n_added, difference->n_changed,
		 difference->n_deleted);
	CTL_TRY(check_changes(import));
	return difference_check_size(difference);
}

/* Counts the file's keys that the store had already. A skipped key is not among them. */
static size_t count_unchanged(const struct difference *difference)
{
	size_t n_keys = 0, n_different = 0;
	for (size_t k = 0; k < difference->file->n_keys; k++)
		n_keys += !difference->file->keys[k].is_skipped;
	for (size_t k = 0; k < difference->n_changes; k++)
		n_different += !change_deletes(&difference->changes[k]) && difference->changes[k].kind != CHANGE_EXPIRING;
	raft_assert(n_different <= n_keys);
	return n_keys - n_different;
}

static int run(struct import *import)
{
	struct difference *difference = &import->difference;
	int code = difference_apply(difference);
	if (code == CTL_OK || import->ctl->wrote)
		print_notes(import);
	if (code != CTL_OK)
		return code;
	if (import->file.is_blank && difference->n_deleted > 0)
		ctl_note("warning: %s was empty, so the import has only deleted keys. If a command before it has failed, see \"Undo a "
			 "mistake\" in raft-kv-export(7)",
			 import->file.name);
	printf("OK revision %" PRIu64 ", %zu added, %zu changed, %zu deleted, %zu unchanged\n", difference->source.revision,
	       difference->n_added, difference->n_changed, difference->n_deleted, count_unchanged(difference));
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
	if (import->file.is_blank && !options->yes)
		return ctl_fail(CTL_USAGE, "%s is empty, as after an export that failed. If that is intended, add --yes",
				import->file.name);
	if (options->delete_prefix == NULL || options->yes || options->dry_run)
		return CTL_OK;
	if (options->delete_prefix[0] == '\0')
		return ctl_fail(CTL_USAGE, "an empty prefix means all keys. To delete every key that the file lacks, add --yes");
	for (size_t k = 0; k < import->file.n_keys && !has_key; k++)
		has_key = !import->file.keys[k].is_skipped && is_covered_by_delete(options, deleted_name(import, import->file.keys[k].key));
	if (has_key)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"%s has no key with the prefix of --delete, so all keys with that prefix would be deleted. To do so, add --yes",
			import->file.name);
}

static int parse_format(const char *name, enum key_file_format *ret)
{
	static const char *const names[] = {
		[KEY_FILE_CONSUL] = "consul", [KEY_FILE_ENV] = "env", [KEY_FILE_NESTED_JSON] = "json", [KEY_FILE_DIRECTORY] = "files"};
	for (*ret = KEY_FILE_CONSUL; *ret < sizeof names / sizeof names[0]; (*ret)++)
		if (strcasecmp(name, names[*ret]) == 0)
			return CTL_OK;
	return ctl_fail(CTL_USAGE, "--format must be files, env, json or consul. Exports and etcd's JSON are recognised without it");
}

static int select_format(const struct ctl_options *options, const char *path, struct key_file *file)
{
	struct stat status;
	bool is_directory = strcmp(path, "-") != 0 && stat(path, &status) == 0 && S_ISDIR(status.st_mode);
	file->format = is_directory ? KEY_FILE_DIRECTORY : KEY_FILE_DETECT;
	if (options->format != NULL && parse_format(options->format, &file->format) != CTL_OK)
		return CTL_USAGE;
	if (is_directory && file->format != KEY_FILE_DIRECTORY)
		return ctl_fail(CTL_USAGE, "%s is a directory. Name a file in it, or leave out --format to make each file a key", path);
	if (!is_directory && file->format == KEY_FILE_DIRECTORY)
		return ctl_fail(CTL_USAGE, "--format files reads a directory, but %s is none", path);
	if (key_file_has_settings(file) && options->added_prefix == NULL)
		return ctl_fail(CTL_USAGE, "an import of settings needs --prefix for their keys, such as --prefix shop/");
	return CTL_OK;
}

int ctl_import(struct ctl *ctl)
{
	const struct ctl_options *options = &ctl->options;
	const char *prefix = options->delete_prefix, *added = options->added_prefix != NULL ? options->added_prefix : "";
	struct import import = {.ctl = ctl,
				.file.added_prefix = bytes_of(added),
				.difference = {.ctl = ctl,
					       .file = &import.file,
					       .prefix = prefix != NULL ? bytes_of(prefix) : (struct bytes){0},
					       .compare = compare_key,
					       .review = review,
					       .arg = &import,
					       .keeps_old_values = options->dry_run}};
	if (options->id != 0)
		return ctl_fail(CTL_USAGE, "import writes through the leader. Leave out --id");
	if (options->revert && options->if_unchanged)
		return ctl_fail(CTL_USAGE, "--revert and --if-unchanged contradict each other. Leave out one of them");
	if ((prefix != NULL && ctl_check_prefix(prefix) != CTL_OK) || ctl_check_prefix(added) != CTL_OK ||
	    select_format(options, ctl->arguments[0], &import.file) != CTL_OK)
		return CTL_USAGE;
	int code = key_file_read(&import.file, ctl->arguments[0]);
	if (code == CTL_OK)
		code = side_keys_resolve_file(&import.file);
	if (code == CTL_OK) {
		skip_expired(&import.file, clock_ms(CLOCK_REALTIME));
		import.deletes_in_databases = means_databases(&import);
		import.may_revert = options->revert || (import.file.origin.reverts && !options->if_unchanged);
		if (prefix != NULL) {
			cover_databases(&import);
			find_meant_keys(&import);
		}
		code = check_intent(&import);
	}
	if (code == CTL_OK)
		code = options->dry_run ? run_dry(&import) : run(&import);
	difference_free(&import.difference);
	key_file_free(&import.file);
	return code;
}
