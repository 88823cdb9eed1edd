/*
 * raftctl export: prints the keys of a prefix as of one revision, in a format that `raftctl import` reads. Holders and ephemeral keys are
 * left out, because they belong to running clients. databases.h has the rules for Redis databases.
 *
 * The output is collected in a temporary file first, because the export begins again if the member drops its state. Only its first bytes,
 * which are always the same, are printed at once. An export that is killed therefore leaves a truncated file, which the import rejects,
 * and not an empty one, which `import --delete --yes` would take for a prefix without keys.
 */
#include "common/base/clock.h"
#include "common/host/progress.h"
#include "common/host/shell_quote.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/local/replay.h"
#include "daemon/raftctl/verbs/export/commands.h"
#include "daemon/raftctl/verbs/export/stored_key.h"
#include "kv/store/changes.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

struct export_command {
	struct ctl *ctl;
	struct export_origin origin;
	struct bytes prefix;
	FILE *file;
	uint64_t n_keys;
	struct history_point point; /* --at names this point. */
	struct key_ranges ranges;
	struct omitted_caches omitted;
};

static int fail_temporary_file(void)
{
	return ctl_fail(CTL_FAILED, "cannot collect the export in a temporary file in /tmp: %s", strerror(errno));
}

static const char *early_output(const struct ctl *ctl)
{
	if (isatty(STDOUT_FILENO) == 1)
		return "";
	return ctl->options.json ? "{" : KEY_FILE_HEADER;
}

void ctl_export_begin(const struct ctl *ctl)
{
	(void)fputs(early_output(ctl), stdout);
	(void)fflush(stdout); /* raftctl checks stdout before it exits. */
}

static int begin_output(struct export_command *command, const struct state_source *source)
{
	const struct ctl_options *options = &command->ctl->options;
	FILE *file = command->file;
	command->n_keys = 0;
	command->origin = (struct export_origin){.prefix = command->prefix,
						 .revision = source->revision,
						 .cluster = source->cluster,
						 .reverts = options->at != NULL || options->deleted_at != NULL || options->backup != NULL};
	if (fseek(file, 0, SEEK_SET) != 0 || ftruncate(fileno(file), 0) < 0)
		return fail_temporary_file();
	if (options->json) {
		struct json json = {.file = file};
		json_begin_object(&json, NULL);
		json_u64(&json, "revision", source->revision);
		json_hex(&json, "cluster", source->cluster);
		json_bytes(&json, "prefix", command->prefix.data, command->prefix.size);
		if (command->origin.reverts)
			json_bool(&json, "revert", true);
		json_begin_array(&json, "keys");
	} else {
		key_file_write_header(file, &command->origin);
	}
	return CTL_OK;
}

/* JSON also has one key per line, so that two exports can be compared with diff. */
static int write_key(void *arg, const struct file_key *key)
{
	struct export_command *command = arg;
	if (command->ctl->options.json) {
		(void)fputs(command->n_keys > 0 ? ",\n" : "\n", command->file);
		key_file_write_json_entry(command->file, key);
	} else {
		key_file_write_line(command->file, key);
	}
	progress_show("keys exported", ++command->n_keys, 0);
	return ferror(command->file) == 0 ? CTL_OK : fail_temporary_file();
}

static int print_output(const struct export_command *command)
{
	char block[65536];
	const long printed_size = (long)strlen(early_output(command->ctl));
	progress_clear();
	if (command->ctl->options.json)
		(void)fputs("\n]}\n", command->file);
	else
		key_file_write_end(command->file, &command->origin);
	if (fflush(command->file) != 0 || ferror(command->file) != 0 || fseek(command->file, printed_size, SEEK_SET) != 0)
		return fail_temporary_file();
	for (size_t size; (size = fread(block, 1, sizeof block, command->file)) > 0 && fwrite(block, 1, size, stdout) == size;)
		; /* raftctl checks stdout before it exits. */
	return ferror(command->file) == 0 ? CTL_OK : fail_temporary_file();
}

static int export_state(void *arg, struct state_reader *reader)
{
	struct export_command *command = arg;
	CTL_TRY(begin_output(command, &reader->source));
	command->omitted.n = 0;
	for (size_t k = 0; k < command->ranges.n; k++)
		CTL_TRY(stored_keys_export(reader, command->ranges.prefixes[k], &command->omitted, write_key, command));
	return CTL_OK;
}

/* Prints the command that exports an omitted cache from the same member or backup. It names the revision, because a relative time
 * such as '10m ago' would select another one. */
static void report_omitted(const struct export_command *command)
{
	const struct ctl_options *options = &command->ctl->options;
	struct fixed_string words = string_format("raftctl export%s", options->json ? " --json" : "");
	if (options->id != 0)
		words = string_format("%s --id %" PRIu64, words.text, options->id);
	if (options->backup != NULL)
		words = string_format("%s --backup %s", words.text, shell_quote(options->backup).text);
	if (options->at != NULL)
		words = string_format("%s --at %" PRIu64, words.text, command->origin.revision);
	omitted_caches_report(&command->omitted, words.text);
}

static int export_store(struct export_command *command, const struct replay *replay, uint64_t revision)
{
	const struct state_source source = {.revision = revision, .cluster = replay->status.identity};
	return state_read_store(replay->store, source, command->ranges.prefixes[0], export_state, command);
}

static int fail_beyond_history(const struct replay *replay, const char *subject)
{
	return ctl_fail(CTL_NEGATIVE,
			"%s: the history reaches back only to revision %" PRIu64
			" (%s). Another member's history may reach further: add --id N on its host. Otherwise run "
			"'raftctl export --backup FILE PREFIX' with an older backup. " REPLAY_KEEP_MORE_ADVICE,
			subject, replay->base.revision, date_format(replay->base.time_ms).text);
}

static int check_reach(const struct replay *replay, struct history_point point)
{
	const char *at = replay->ctl->options.at;
	if (point.revision != UINT64_MAX && point.revision > replay->status.commit)
		return ctl_fail(CTL_USAGE, "--at %s: the newest revision is %" PRIu64 ". For a time since 1970, write @MILLISECONDS", at,
				replay->status.commit);
	if (point.time_ms != UINT64_MAX && point.time_ms > replay->status.time_ms + KV_TIME_TOLERANCE_MS)
		return ctl_fail(CTL_USAGE, "--at %s means %s, but the cluster time is only %s. Check the time zone", at,
				date_format(point.time_ms).text, date_format(replay->status.time_ms).text);
	if (point.revision < replay->base.revision || point.time_ms < replay->base.time_ms)
		return fail_beyond_history(replay, string_format("--at %s", at).text);
	return CTL_OK;
}

static int export_replayed(void *arg, struct replay *replay)
{
	struct export_command *command = arg;
	CTL_TRY(check_reach(replay, command->point));
	const bool is_time = command->point.time_ms != UINT64_MAX;
	CTL_TRY(is_time ? replay_run_to_time(replay, command->point.time_ms) : replay_run(replay, command->point, NULL, NULL));
	return export_store(command, replay, replay->revision);
}

static int export_past(struct export_command *command)
{
	const char *at = command->ctl->options.at, *problem = history_point_parse(at, clock_ms(CLOCK_REALTIME), &command->point);
	if (problem != NULL)
		return ctl_fail(CTL_USAGE, "--at %s: %s", at, problem);
	return replay_with(command->ctl, export_replayed, command);
}

/* --deleted-at ----------------------------------------------------------------------------------------- */

/* One log entry whose deletions are exported. */
struct deletion {
	struct export_command *command;
	struct replay *replay;
	struct state_reader *before; /* The reader has the state just before the entry. */
	int code;
};

static bool export_deleted_key(void *arg, const struct kv_event *event)
{
	struct deletion *deletion = arg;
	const struct key_ranges *ranges = &deletion->command->ranges;
	const struct kv_item *item = &deletion->before->item;
	const struct bytes name = {event->key, event->key_size};
	if (event->kind != KV_EVENT_DELETE ||
	    !(bytes_begin_with(name, ranges->prefixes[0]) || bytes_begin_with(name, ranges->prefixes[ranges->n - 1])))
		return true;
	deletion->code = state_reader_rewind(deletion->before, name);
	if (deletion->code == CTL_OK && item->key != NULL && bytes_equal(name, (struct bytes){item->key, item->key_size})) {
		const struct stored_key key = stored_key_of(item, &(struct side_keys){0});
		deletion->code = key.is_ephemeral ? CTL_OK : write_key(deletion->command, &key.content);
	}
	return deletion->code == CTL_OK;
}

static void visit_changes(void *arg, const struct kv_log_item *entry)
{
	struct deletion *deletion = arg;
	struct kv_changes_reader reader;
	kv_changes_read(deletion->replay->store, entry->index - 1, &reader);
	(void)kv_changes_visit(&reader, entry->index, entry->data, entry->size, export_deleted_key, deletion);
}

static int export_next_entry(void *arg, struct state_reader *before)
{
	struct deletion *deletion = arg;
	deletion->before = before;
	CTL_TRY(replay_run(deletion->replay, (struct history_point){deletion->replay->revision + 1, UINT64_MAX}, visit_changes, deletion));
	return deletion->code;
}

static int export_deletion(struct export_command *command, struct replay *replay, uint64_t revision)
{
	const struct state_source source = {.revision = revision - 1, .cluster = replay->status.identity};
	if (revision > replay->status.commit)
		return ctl_fail(CTL_USAGE, "--deleted-at %" PRIu64 ": the newest revision is %" PRIu64, revision, replay->status.commit);
	if (source.revision < replay->base.revision)
		return fail_beyond_history(replay, string_format("--deleted-at %" PRIu64, revision).text);
	if (replay->revision == replay->base.revision)
		CTL_TRY(begin_output(command, &source));
	CTL_TRY(replay_run(replay, (struct history_point){source.revision, UINT64_MAX}, NULL, NULL));
	struct deletion deletion = {.command = command, .replay = replay};
	return state_read_store(replay->store, source, command->prefix, export_next_entry, &deletion);
}

static int export_deletions(void *arg, struct replay *replay)
{
	const char *at = replay->ctl->options.deleted_at;
	uint64_t revision = 0, previous = 0;
	kv_changes_loaded(replay->store, replay->base.revision);
	do {
		const struct bytes word = {(const uint8_t *)at, strcspn(at, ",")};
		if (!line_read_u64(&word, &revision) || revision <= previous)
			return ctl_fail(CTL_USAGE, "--deleted-at needs revisions in ascending order, such as 812,815");
		CTL_TRY(export_deletion(arg, replay, revision));
		previous = revision;
		at += word.size;
	} while (*at++ == ',');
	return CTL_OK;
}

/* The command ------------------------------------------------------------------------------------------ */

static int export_backup(struct export_command *command)
{
	struct replay replay = {.ctl = command->ctl, .memory_max = replay_memory_max(0)};
	int code = replay_load_backup(&replay);
	if (code == CTL_OK)
		code = export_store(command, &replay, replay.base.revision);
	kv_store_free(replay.store);
	return code;
}

int ctl_export(struct ctl *ctl)
{
	struct export_command command = {.ctl = ctl, .prefix = bytes_of(ctl->arguments[0])};
	CTL_TRY(ctl_check_prefix(ctl->arguments[0]));
	if (ctl->options.at != NULL && ctl->options.deleted_at != NULL)
		return ctl_fail(CTL_USAGE, "--at and --deleted-at contradict each other. Leave out one of them");
	command.file = tmpfile();
	if (command.file == NULL)
		return fail_temporary_file();
	key_ranges_init(&command.ranges, ctl->arguments[0]);
	int code;
	if (ctl->options.at != NULL)
		code = export_past(&command);
	else if (ctl->options.deleted_at != NULL)
		code = replay_with(ctl, export_deletions, &command);
	else if (ctl->options.backup != NULL)
		code = export_backup(&command);
	else
		code = state_read(ctl, command.ranges.prefixes[0], export_state, &command);
	if (code == CTL_OK)
		code = print_output(&command);
	if (code == CTL_OK)
		report_omitted(&command);
	(void)fclose(command.file);
	return code;
}
