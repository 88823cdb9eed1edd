/*
 * raftctl watch: prints changes of keys.
 *
 * The command is a client of the bridge on this host. After a restart of the bridge, it continues from the last position that it received.
 */
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/verbs/keys/commands.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SILENCE_MS 10000 /* A bridge that reaches a quorum sends an "AT" line every five seconds. */

struct watch_command {
	struct bridge_connection connection;
	char position[24]; /* The revision in the bridge's last "AT" line, where a new watch can resume. Empty: no such line came yet. */
	uint64_t n_printed;
	uint64_t last_printed_revision;
	bool wait_reported;
	bool as_json;
};

static void wait_for(struct watch_command *changes, const char *whom, const char *why)
{
	if (!changes->wait_reported)
		ctl_note("waiting for the %s: %s", whom, why);
	changes->wait_reported = true;
}

static const struct reply_line *read_line(struct watch_command *changes)
{
	if (connection_is_silent(&changes->connection, SILENCE_MS))
		wait_for(changes, "cluster", "the bridge hangs or has not reached a quorum for 10 s, so changes may arrive late");
	return connection_read(&changes->connection);
}

/* Returns NULL if the line does not belong in a watch. */
static const char *event_name(const struct reply_line *line)
{
	if (line->kind == REPLY_DELETE)
		return line->has_expired ? "expire" : "delete";
	if (line->kind == REPLY_PUT)
		return "put";
	return line->kind == REPLY_AT ? "at" : NULL;
}

static void print_json(const struct reply_line *line)
{
	struct json json = ctl_json_begin();
	json_string(&json, "event", event_name(line));
	if (line->kind != REPLY_AT)
		json_bytes(&json, "key", line->key.data, line->key.size);
	json_u64(&json, "revision", line->revision);
	if (line->kind == REPLY_PUT)
		json_bytes(&json, "value", line->value.data, line->value.size);
	else if (line->kind == REPLY_DELETE)
		json_null(&json, "value");
	ctl_json_end(&json);
}

static void print_line(const struct watch_command *changes, const struct reply_line *line)
{
	if (changes->as_json)
		print_json(line);
	else if (line->kind == REPLY_AT) /* The last position may be one that print_end has made up, so it is formatted here. */
		printf("AT %llu\n", (unsigned long long)line->revision);
	else
		puts(changes->connection.last_line);
}

/* Handles a line that arrives after --count changes were printed. The remaining changes of the last transaction are still printed,
 * because a later watch cannot resume in the middle of a transaction. Returns true after it has printed the final "AT REVISION" line. */
static bool print_end(const struct watch_command *changes, const struct reply_line *line)
{
	const struct reply_line position = {.kind = REPLY_AT, .revision = changes->last_printed_revision};
	bool belongs = line->kind != REPLY_AT && line->revision == changes->last_printed_revision;
	print_line(changes, line->kind == REPLY_AT || belongs ? line : &position);
	return !belongs;
}

static int report_error(struct watch_command *changes, const char *prefix, const struct reply_line *error)
{
	bool is_bad_request = reply_line_is_error(error, LINE_E_BAD_REQUEST);
	return ctl_fail(is_bad_request ? CTL_USAGE : CTL_FAILED, "cannot watch %s: %s", prefix, changes->connection.last_line);
}

/* Prints the lines of the watch. Returns CTL_OK when --count is reached, and CTL_UNREACHABLE if the caller should reconnect. */
static int print_lines(struct watch_command *changes, const struct ctl *ctl)
{
	const char *prefix = ctl->arguments[0];
	bool is_complete = false;
	for (const struct reply_line *line; (line = read_line(changes)) != NULL;) {
		/* A stopping bridge ends the watch with "OK REVISION". raftctl then reconnects and continues from the last position. */
		bool is_temporary = connection_is_temporary_error(line);
		if (is_temporary && !is_complete)
			wait_for(changes, "members", changes->connection.last_line);
		if (is_temporary || line->kind == REPLY_OK)
			break;
		if (line->kind == REPLY_ERROR)
			return report_error(changes, prefix, line);
		if (event_name(line) == NULL)
			return ctl_fail(CTL_FAILED, "the bridge sent a change that this version of raftctl cannot read");
		/* With -i, the watch begins with a list of the existing keys. That list is sorted by key and not by revision. */
		bool is_listed = ctl->options.list && *changes->position == '\0';
		bool ends = is_complete && print_end(changes, line);
		if (!is_complete)
			print_line(changes, line);
		if (!connection_has_line(&changes->connection) && fflush(stdout) != 0)
			return ctl_fail(CTL_FAILED, "cannot write the output: %s", strerror(errno));
		if (ends)
			return CTL_OK;
		changes->wait_reported = false;
		if (line->kind == REPLY_AT) {
			(void)snprintf(changes->position, sizeof changes->position, "%llu", (unsigned long long)line->revision);
		} else {
			changes->n_printed++;
			changes->last_printed_revision = line->revision;
		}
		is_complete = ctl->options.count != 0 && changes->n_printed >= ctl->options.count;
		if (is_complete && is_listed)
			return CTL_OK;
	}
	return is_complete ? CTL_OK : CTL_UNREACHABLE;
}

static int watch_on_connection(struct watch_command *changes, const struct ctl *ctl)
{
	const char *after = *changes->position != '\0' ? changes->position : ctl->n_arguments > 1 ? ctl->arguments[1] : NULL;
	bool lists = ctl->options.list && *changes->position == '\0';
	if (!connection_send(&changes->connection, lists ? "watch -i --" : "watch --", ctl->arguments[0], after))
		return CTL_UNREACHABLE;
	return print_lines(changes, ctl);
}

int ctl_watch_keys(struct ctl *ctl)
{
	struct watch_command changes = {.connection = {.fd = -1}, .as_json = ctl->options.json};
	int code = CTL_UNREACHABLE;
	if (!connection_open(&changes.connection, options_for_bridge(&ctl->options)))
		return ctl_fail(CTL_UNREACHABLE, "%s", changes.connection.error_text);
	while (code == CTL_UNREACHABLE) {
		if (connection_open(&changes.connection, options_for_bridge(&ctl->options))) {
			code = watch_on_connection(&changes, ctl);
			connection_close(&changes.connection);
			(void)fflush(stdout); /* raftctl checks stdout before it exits. */
		} else {
			wait_for(&changes, "bridge", changes.connection.error_text);
		}
		if (code == CTL_UNREACHABLE)
			(void)usleep(CONNECTION_RETRY_US);
	}
	return code;
}
