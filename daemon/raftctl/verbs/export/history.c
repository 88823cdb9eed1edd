/*
 * raftctl history: replays the log, and prints the changes that it makes to a key or a prefix.
 *
 * The log alone would not do, because only the store knows whether a conditional write took effect, or which keys have expired.
 */
#include "common/base/assert.h"
#include "common/host/progress.h"
#include "common/host/shell_quote.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/local/replay.h"
#include "daemon/raftctl/verbs/export/authors.h"
#include "daemon/raftctl/verbs/export/commands.h"
#include "daemon/raftctl/verbs/export/databases.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"
#include "kv/store/changes.h"

#include <inttypes.h>

struct history {
	struct replay *replay;
	struct bytes key; /* With -p, this is a prefix. */
	struct json json;
	uint64_t time_ms;	   /* The entry that was just applied has this time. */
	struct kv_command command; /* That entry holds this command. */
	struct key_view keys;
	struct fixed_string databases; /* With -p, the prefix's Redis databases are in this folder, unless it is "". */
	bool has_database_changes;
};

/* An expiry has no author, even if it was a client's write that came across the expired key. */
static bool is_by_client(const struct history *history, const struct kv_event *event)
{
	return event->kind != KV_EVENT_EXPIRE && kv_clients_may_send(history->command.operation);
}

/* Returns the key's expiry after the entry, or 0. */
static uint64_t expiry_of(const struct history *history, const struct kv_event *event)
{
	uint8_t bytes[KV_STEP_HEADER_SIZE + KV_KEY_SIZE_MAX];
	const struct kv_step get = {.operation = KV_STEP_GET, .key = event->key, .key_size = event->key_size};
	struct kv_results results;
	struct kv_result result;
	kv_step_encode(&get, bytes);
	struct kv_reply reply = kv_store_read(history->replay->store, history->time_ms, bytes, kv_step_size(&get));
	return kv_results_decode(reply.results, reply.results_size, &results) && kv_results_next(&results, &result)
		       ? (uint64_t)result.number
		       : 0;
}

static void print_json(struct history *history, const char *name, const struct kv_event *event)
{
	struct json *json = &history->json;
	uint64_t expires_ms = expiry_of(history, event);
	json_begin_object(json, NULL);
	json_u64(json, "revision", event->index);
	json_u64(json, "time_ms", history->time_ms);
	json_string(json, "event", name);
	json_bytes(json, "key", event->key, event->key_size);
	if (event->kind == KV_EVENT_PUT && !event->value_is_lost)
		json_bytes(json, "value", event->value, event->value_size);
	else
		json_null(json, "value");
	json_u64_or_null(json, "expires_ms", expires_ms != 0 && event->kind != KV_EVENT_DELETE && event->kind != KV_EVENT_EXPIRE,
			 expires_ms);
	if (is_by_client(history, event))
		authors_write_json(history->keys.list, history->command.author, json);
	else
		json_null(json, "author");
	json_end_object(json);
}

static void print_text(const struct history *history, const char *name, const struct kv_event *event)
{
	printf("%" PRIu64 " %s %s", event->index, date_format(history->time_ms).text, name);
	ctl_add_word(stdout, event->key, event->key_size);
	if (event->kind == KV_EVENT_PUT && !event->value_is_lost)
		ctl_add_word(stdout, event->value, event->value_size);
	if (event->kind == KV_EVENT_TIME || event->kind == KV_EVENT_TIMELESS) {
		uint64_t expires_ms = expiry_of(history, event);
		printf(" %s", expires_ms != 0 ? date_format(expires_ms).text : "never");
	}
	if (is_by_client(history, event) && !history->replay->ctl->options.no_authors)
		authors_print_text(history->keys.list, history->command.author);
	(void)putchar('\n');
}

/* The output begins as late as possible, because the replay can start again with a newer base until then. */
static void begin_output(struct history *history)
{
	struct replay *replay = history->replay;
	if (replay->has_output)
		return;
	replay->has_output = true;
	if (!replay->ctl->options.json)
		return;
	history->json = ctl_json_begin();
	json_u64(&history->json, "oldest_revision", replay->base.revision);
	json_u64_or_null(&history->json, "oldest_time_ms", replay->base.time_ms != 0, replay->base.time_ms);
	json_begin_array(&history->json, "changes");
}

static bool print_event(void *arg, const struct kv_event *event)
{
	static const char *const names[] = {[KV_EVENT_PUT] = "put",
					    [KV_EVENT_DELETE] = "delete",
					    [KV_EVENT_EXPIRE] = "expire",
					    [KV_EVENT_TIME] = "ttl",
					    [KV_EVENT_TIMELESS] = "ttl"};
	struct history *history = arg;
	const struct ctl_options *options = &history->replay->ctl->options;
	if (history->databases.text[0] != '\0' && key_has_prefix(event->key, event->key_size, bytes_of(history->databases.text)))
		history->has_database_changes = true;
	if (event->kind >= sizeof names / sizeof names[0] || !key_has_prefix(event->key, event->key_size, history->key) ||
	    (!options->prefix && event->key_size != history->key.size))
		return true;
	progress_clear();
	begin_output(history);
	if (options->json)
		print_json(history, names[event->kind], event);
	else
		print_text(history, names[event->kind], event);
	return true;
}

static void print_changes(void *arg, const struct kv_log_item *entry)
{
	struct history *history = arg;
	struct kv_changes_reader reader;
	bool is_decoded = kv_command_decode(entry->data, entry->size, &history->command) == KV_DECODE_OK;
	raft_assert(is_decoded); /* The replay stops at any other entry. */
	history->time_ms = entry->time_ms;
	kv_changes_read(history->replay->store, entry->index - 1, &reader);
	(void)kv_changes_visit(&reader, entry->index, entry->data, entry->size, print_event, history);
}

static int print_history(void *arg, struct replay *replay)
{
	struct history *history = arg;
	const struct history_point base = replay->base;
	bool as_json = replay->ctl->options.json;
	history->replay = replay;
	kv_changes_loaded(replay->store, base.revision);
	int code = authors_fetch_keys(replay->ctl, replay->member, &history->keys);
	if (code == CTL_OK)
		code = replay_run(replay, (struct history_point){UINT64_MAX, UINT64_MAX}, print_changes, history);
	key_view_fini(&history->keys);
	if (code != CTL_OK)
		return replay->has_output && !as_json ? ctl_mark_incomplete(code) : code;
	if (as_json) {
		begin_output(history);
		json_end_array(&history->json);
		ctl_json_end(&history->json);
		return CTL_OK;
	}
	(void)fflush(stdout); /* The note follows the changes also in a pipe. raftctl checks stdout before it exits. */
	const char *none = replay->has_output ? "" : "no changes; ";
	if (base.revision == 0) {
		ctl_note("%sthe history reaches back to the creation of the cluster (revision 0)", none);
		return CTL_OK;
	}
	ctl_note("%sthe history reaches back to revision %" PRIu64 " (%s)", none, base.revision,
		 base.time_ms != 0 ? date_format(base.time_ms).text : "time unknown");
	ctl_note("for older values, try another member with --id N on its host, or 'raftctl export --backup FILE "
		 "PREFIX'. " REPLAY_KEEP_MORE_ADVICE);
	return CTL_OK;
}

int ctl_history(struct ctl *ctl)
{
	const char *key = ctl->arguments[0];
	struct history history = {.key = bytes_of(key)};
	CTL_TRY(ctl->options.prefix ? ctl_check_prefix(key) : ctl_check_key(key));
	if (ctl->options.prefix)
		history.databases = databases_folder_beside(key);
	CTL_TRY(replay_with(ctl, print_history, &history));
	if (history.has_database_changes)
		ctl_note("Redis databases of this prefix have changed, too. To see those changes, run the command with the prefix %s",
			 shell_quote(history.databases.text).text);
	return CTL_OK;
}
