/*
 * raftctl export: prints the keys of a prefix as of one revision, in a format that `raftctl import` reads. Locks are left out, because they
 * belong to running clients.
 *
 * The output is collected in a temporary file first. A partial export would look like a complete one, and `import --delete` would then
 * remove the missing keys.
 */
#include "daemon/raftctl/raftctl.h"

#include "common/base/clock.h"
#include "common/metrics/json.h"
#include "daemon/raftctl/export/formats/key_file.h"
#include "daemon/raftctl/export/replay.h"
#include "daemon/raftctl/export/state_reader.h"
#include "daemon/raftctl/progress.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

struct export_command {
	struct ctl *ctl;
	struct line_word prefix;
	FILE *file;
	uint64_t n_keys;
};

static int fail_temporary_file(void)
{
	return ctl_fail(CTL_FAILED, "cannot collect the export in a temporary file in /tmp: %s", strerror(errno));
}

static int begin_output(struct export_command *command, uint64_t revision)
{
	FILE *file = command->file;
	command->n_keys = 0;
	if (fseek(file, 0, SEEK_SET) != 0 || ftruncate(fileno(file), 0) < 0)
		return fail_temporary_file();
	if (command->ctl->options.json) {
		(void)fprintf(file, "{\"revision\":%" PRIu64 ",\"keys\":[", revision);
	} else {
		(void)fputs("# raftctl export of", file);
		ctl_add_word(file, command->prefix.data, command->prefix.size);
		(void)fprintf(file, " at revision %" PRIu64 "\n", revision);
	}
	return CTL_OK;
}

/* Returns false after the last key of the prefix. JSON also has one key per line, so that two exports can be compared with diff. */
static bool write_item(void *arg, const struct kv_item *item)
{
	struct export_command *command = arg;
	if (!key_has_prefix(item->key, item->key_size, command->prefix))
		return false;
	if (item->lease != 0)
		return true;
	if (command->ctl->options.json) {
		struct json json = {.file = command->file};
		(void)fputs(command->n_keys > 0 ? ",\n" : "\n", command->file);
		json_begin_object(&json, NULL);
		json_bytes(&json, "key", item->key, item->key_size);
		json_bytes(&json, "value", item->value, item->value_size);
		json_u64_or_null(&json, "expires_ms", item->deadline != 0, item->deadline);
		json_end_object(&json);
	} else {
		key_file_write_line(command->file, &(struct file_key){.key = {item->key, item->key_size},
								      .value = {item->value, item->value_size},
								      .deadline = item->deadline != 0 ? KV_DEADLINE_AT : KV_DEADLINE_NONE,
								      .time = item->deadline});
	}
	progress_show("keys exported", ++command->n_keys, 0);
	return true;
}

static int print_output(const struct export_command *command)
{
	char block[65536];
	progress_clear();
	if (command->ctl->options.json)
		(void)fputs("\n]}\n", command->file);
	if (fflush(command->file) != 0 || ferror(command->file) != 0 || fseek(command->file, 0, SEEK_SET) != 0)
		return fail_temporary_file();
	for (size_t size; (size = fread(block, 1, sizeof block, command->file)) > 0 && fwrite(block, 1, size, stdout) == size;)
		; /* raftctl checks stdout before it exits. */
	return ferror(command->file) == 0 ? CTL_OK : ctl_mark_incomplete(fail_temporary_file());
}

static int export_present(void *arg, struct state_reader *reader)
{
	int code = begin_output(arg, reader->revision);
	while (code == CTL_OK && write_item(arg, &reader->item))
		code = state_reader_next(reader);
	return code;
}

static int export_store(struct export_command *command, struct kv_store *store, uint64_t revision)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	int code = snapshot != NULL ? begin_output(command, revision) : ctl_out_of_memory();
	if (code == CTL_OK)
		kv_snapshot_walk(snapshot, command->prefix.data, command->prefix.size, false, write_item, command);
	kv_snapshot_free(snapshot);
	return code;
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
		return ctl_fail(CTL_NEGATIVE,
				"--at %s: the history reaches back only to revision %" PRIu64
				" (%s). For an older state, run 'raftctl export "
				"--backup FILE PREFIX' with an older backup",
				at, replay->base.revision, date_format(replay->base.time_ms).text);
	return CTL_OK;
}

static int export_past(struct export_command *command)
{
	struct history_point point;
	struct replay replay;
	const char *at = command->ctl->options.at, *problem = history_point_parse(at, clock_ms(CLOCK_REALTIME), &point);
	if (problem != NULL)
		return ctl_fail(CTL_USAGE, "--at %s: %s", at, problem);
	int code = replay_open(command->ctl, &replay);
	if (code == CTL_OK)
		code = check_reach(&replay, point);
	if (code == CTL_OK)
		code = replay_run(&replay, point, NULL, NULL);
	if (code == CTL_OK)
		code = export_store(command, replay.store, replay.revision);
	kv_store_free(replay.store);
	return code;
}

static int export_backup(struct export_command *command)
{
	struct replay replay = {.ctl = command->ctl, .memory_max = replay_memory_max(0)};
	int code = replay_load_backup(&replay);
	if (code == CTL_OK)
		code = export_store(command, replay.store, replay.base.revision);
	kv_store_free(replay.store);
	return code;
}

int ctl_export(struct ctl *ctl)
{
	struct export_command command = {.ctl = ctl, .prefix = word_of_text(ctl->arguments[0])};
	int code = ctl_check_prefix(ctl->arguments[0]);
	if (code != CTL_OK)
		return code;
	command.file = tmpfile();
	if (command.file == NULL)
		return fail_temporary_file();
	if (ctl->options.at != NULL)
		code = export_past(&command);
	else if (ctl->options.backup != NULL)
		code = export_backup(&command);
	else
		code = state_read(ctl, command.prefix, export_present, &command);
	if (code == CTL_OK)
		code = print_output(&command);
	(void)fclose(command.file);
	return code;
}
