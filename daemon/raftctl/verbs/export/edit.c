/*
 * raftctl edit: opens an export in the user's editor, and writes only what the user has changed.
 *
 * Each key has three versions: the original that the editor was given, the user's line, and the present one in the store. The user's
 * text is deleted only after it was written.
 */
#include "common/base/clock.h"
#include "common/host/progress.h"
#include "common/host/shell_quote.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/verbs/export/commands.h"
#include "daemon/raftctl/verbs/export/difference.h"
#include "kv/client/blocking/quoting.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

struct edit_command {
	struct ctl *ctl;
	struct fixed_string path;
	struct key_file original, edited;
	struct difference difference;
};

/* The original ---------------------------------------------------------------------------------------- */

static int keep_key(void *arg, const struct file_key *key)
{
	struct file_key copy = *key;
	copy.key = key_file_copy(arg, key->key);
	copy.value = key_file_copy(arg, key->value);
	return key_file_add(arg, &copy);
}

static int read_original(void *arg, struct state_reader *reader)
{
	struct edit_command *edit = arg;
	key_file_free(&edit->original);
	edit->original.name = "the store";
	edit->original.origin = (struct export_origin){
		.prefix = edit->difference.prefix, .revision = reader->source.revision, .cluster = reader->source.cluster};
	return stored_keys_export(reader, edit->difference.prefix, NULL, keep_key, &edit->original);
}

/* Only the user may read the file, because values can be secrets. */
static int write_original(struct edit_command *edit)
{
	const char *folder = getenv("TMPDIR");
	edit->path = string_format("%s/raftctl-edit-XXXXXX.txt", folder != NULL && folder[0] == '/' ? folder : "/tmp");
	int fd = mkstemps(edit->path.text, (int)strlen(".txt"));
	FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
	if (file == NULL)
		return ctl_fail(CTL_FAILED, "cannot create %s: %s. Set TMPDIR to another folder", edit->path.text, strerror(errno));
	key_file_write_header(file, &edit->original.origin);
	(void)fputs("# A line is put [-t TTL] [-f FLAGS] KEY VALUE. Quote values with spaces. Remove a line to delete its key.\n", file);
	for (size_t k = 0; k < edit->original.n_keys; k++)
		key_file_write_line(file, &edit->original.keys[k]);
	key_file_write_end(file, &edit->original.origin);
	bool has_failed = ferror(file) != 0;
	if (fclose(file) == 0 && !has_failed)
		return CTL_OK;
	int code = ctl_fail(CTL_FAILED, "cannot write %s: %s. Set TMPDIR to another folder", edit->path.text, strerror(errno));
	(void)unlink(edit->path.text);
	return code;
}

/* The user -------------------------------------------------------------------------------------------- */

static void ignore_signal(int number)
{
	(void)number;
}

/* VISUAL comes first, as for git, but only for a person. A script that sets EDITOR must not get the VISUAL of its user's profile. */
static const char *choose_editor(const struct ctl_options *options)
{
	bool is_interactive = !options->yes && isatty(STDIN_FILENO) == 1;
	const char *const variables[] = {"VISUAL", "EDITOR", "VISUAL"};
	for (size_t k = is_interactive ? 0 : 1; k < sizeof variables / sizeof variables[0]; k++) {
		const char *editor = getenv(variables[k]);
		if (editor != NULL && editor[0] != '\0')
			return editor;
	}
	return "\"$(command -v editor || command -v nano || echo vi)\"";
}

/* The editor is a shell command, and gets the path as a word of its own. The trap lets the shell survive a Ctrl-C for the editor. */
static int run_editor(struct edit_command *edit)
{
	char script[] = "trap : INT; eval \"$2 \\\"\\$1\\\"\"";
	char *editor = (char *)(uintptr_t)choose_editor(&edit->ctl->options); /* posix_spawn does not change the arguments. */
	char shell[] = "/bin/sh", option[] = "-c", *argv[] = {shell, option, script, shell, edit->path.text, editor, NULL};
	struct sigaction before;
	pid_t pid;
	int status = 0;
	progress_clear();
	links_close(&edit->ctl->links);
	/* Ctrl-C is meant for the editor, which would inherit SIG_IGN, but not a handler. */
	(void)sigaction(SIGINT, &(struct sigaction){.sa_handler = ignore_signal, .sa_flags = SA_RESTART}, &before);
	int error = posix_spawn(&pid, shell, NULL, NULL, argv, environ);
	if (error == 0 && waitpid(pid, &status, 0) < 0)
		error = errno;
	(void)sigaction(SIGINT, &before, NULL);
	if (error != 0)
		return ctl_fail(CTL_FAILED, "cannot start %s for the editor: %s. Use export and import instead", shell, strerror(error));
	if (status != 0)
		return ctl_fail(CTL_FAILED,
				"the editor failed or was cancelled; the variables VISUAL and EDITOR select it. Nothing was changed");
	return CTL_OK;
}

/* The end of the input and Ctrl-C mean no, so that the user learns where the text is. */
static bool confirm(struct edit_command *edit, const char *question)
{
	struct sigaction before;
	links_close(&edit->ctl->links);
	(void)sigaction(SIGINT, &(struct sigaction){.sa_handler = ignore_signal}, &before);
	bool is_confirmed = terminal_confirm(question);
	(void)sigaction(SIGINT, &before, NULL);
	return is_confirmed;
}

/* The changes ----------------------------------------------------------------------------------------- */

static bool is_same(const struct file_key *a, const struct file_key *b)
{
	return a == NULL || b == NULL ? a == b : file_key_same_data(a, b) && file_key_same_ttl(a, b);
}

static int check_line(const struct edit_command *edit, const struct file_key *line, bool sets_ttl)
{
	if (!key_has_prefix(line->key.data, line->key.size, edit->difference.prefix))
		return key_file_reject(&edit->edited, line, "the key must begin with %s",
				       key_quote_short(edit->difference.prefix, 100).text);
	if (side_keys_is_sync_record(line->key))
		return key_file_reject(&edit->edited, line, "the key is reserved for 'raftctl sync'");
	if (side_keys_is_reserved(line->key))
		return key_file_reject(&edit->edited, line, "the key is reserved for the HTTP gateway");
	if (sets_ttl && line->deadline == KV_DEADLINE_AT && line->time <= clock_ms(CLOCK_REALTIME))
		return key_file_reject(&edit->edited, line, "the expiry time has passed. To delete a key, remove its line");
	return CTL_OK;
}

static int compare_key(struct difference *difference, const struct file_key *line, const struct stored_key *old)
{
	const struct edit_command *edit = difference->arg;
	const struct file_key absent = {0}, *present = old != NULL ? &old->content : &absent;
	const struct file_key *original = key_file_find(&edit->original, line != NULL ? line->key : present->key);
	if (is_same(line, original))
		return CTL_OK;
	/* A TTL that the user has not edited stays as it is now, because a client may have renewed it. */
	bool keeps_ttl = line != NULL && original != NULL && file_key_same_ttl(line, original);
	struct file_key wanted = line != NULL ? *line : absent;
	wanted.deadline = keeps_ttl ? present->deadline : wanted.deadline;
	wanted.time = keeps_ttl ? present->time : wanted.time;
	if (line != NULL)
		CTL_TRY(check_line(edit, line, !keeps_ttl));
	if (line != NULL && old != NULL && !old->is_ephemeral && is_same(&wanted, present))
		return CTL_OK;
	original = original != NULL ? original : &absent;
	enum change_kind kind = CHANGE_WRITE;
	if (old != NULL && old->is_held)
		kind = CHANGE_HELD;
	else if (present->revision != original->revision || (!keeps_ttl && present->time != original->time))
		kind = CHANGE_CONFLICT;
	return difference_add(difference, kind, line != NULL ? &wanted : NULL, old);
}

static int reject_conflicts(struct difference *difference)
{
	size_t n = difference_name_keys(difference, CHANGE_HELD, "clients hold these keys as locks");
	n += difference_name_keys(difference, CHANGE_CONFLICT, "other clients have changed these keys since the editor started");
	return n == 0 ? CTL_OK : ctl_fail(CTL_NEGATIVE, "your changes conflict with theirs. Nothing was changed");
}

static int edit_once(struct edit_command *edit)
{
	key_file_free(&edit->edited);
	CTL_TRY(run_editor(edit));
	CTL_TRY(key_file_read(&edit->edited, edit->path.text));
	if (edit->edited.n_keys == 0 && !edit->edited.is_export)
		return key_file_reject(&edit->edited, NULL, "the file is empty. To delete all keys, keep its first and last line");
	return difference_read(&edit->difference);
}

static int edit_and_write(struct edit_command *edit)
{
	struct difference *difference = &edit->difference;
	bool asks = !edit->ctl->options.yes;
	int code = edit_once(edit);
	while (code != CTL_OK && code != CTL_FAILED && asks && isatty(STDIN_FILENO) == 1 && confirm(edit, "Edit your text again?"))
		code = edit_once(edit);
	if (code != CTL_OK)
		return code;
	if (difference->n_changes == 0) {
		ctl_note("there are no changes to write. If your editor is still open, saving there has no effect: it must wait for its "
			 "window, as 'code --wait' and 'gvim -f' do");
		return CTL_OK;
	}
	difference_print(difference);
	if (asks)
		CTL_TRY(difference_check_size(difference));
	if (asks && !confirm(edit, "Write these changes?"))
		return ctl_fail(CTL_NEGATIVE, "the changes were not confirmed; a script needs --yes. Nothing was changed");
	CTL_TRY(difference_apply(difference));
	printf("OK revision %" PRIu64 ", %zu added, %zu changed, %zu deleted\n", difference->source.revision, difference->n_added,
	       difference->n_changed, difference->n_deleted);
	return CTL_OK;
}

static int edit_in_file(struct edit_command *edit)
{
	CTL_TRY(write_original(edit));
	const int code = edit_and_write(edit);
	if (code == CTL_OK)
		(void)unlink(edit->path.text);
	else
		ctl_note("your text is kept in %s", shell_quote(edit->path.text).text);
	return code;
}

int ctl_edit(struct ctl *ctl)
{
	struct edit_command edit = {.ctl = ctl,
				    .difference = {.ctl = ctl,
						   .file = &edit.edited,
						   .prefix = bytes_of(ctl->arguments[0]),
						   .compare = compare_key,
						   .review = reject_conflicts,
						   .arg = &edit,
						   .keeps_old_values = true}};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "edit writes through the leader. Leave out --id");
	int code = ctl_check_prefix(ctl->arguments[0]);
	if (code == CTL_OK)
		code = state_read(ctl, edit.difference.prefix, read_original, &edit);
	if (code == CTL_OK)
		code = edit_in_file(&edit);
	difference_free(&edit.difference);
	key_file_free(&edit.original);
	key_file_free(&edit.edited);
	return code;
}
