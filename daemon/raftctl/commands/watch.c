/*
 * raftctl watch: prints changes of keys.
 *
 * The command is a client of the bridge on this host. After a restart of the bridge, it continues from the last position that it received.
 */
#include "daemon/raftctl/raftctl.h"

#include "kv/client/base/line.h"
#include "daemon/raftctl/cluster/bridge_connection.h"
#include "common/json/json.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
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
	bool has_unreadable_line;
};

static void wait_for(struct watch_command *changes, const char *whom, const char *why)
{
	if (!changes->wait_reported)
		ctl_note("waiting for the %s: %s", whom, why);
	changes->wait_reported = true;
}

static char *read_line(struct watch_command *changes)
{
	if (connection_is_silent(&changes->connection, SILENCE_MS))
		wait_for(changes, "cluster", "the bridge hangs or has not reached a quorum for 10 s, so changes may arrive late");
	return connection_read(&changes->connection);
}

/* Prints one line of the watch as JSON, and decodes the line in place. The line is "PUT REVISION KEY VALUE", "DELETE REVISION KEY", "EXPIRE
 * REVISION KEY" or "AT REVISION". Returns false for a malformed line. */
static bool print_json(char *text)
{
	struct line line;
	char event[16];
	size_t size = 0;
	uint64_t revision = 0;
	if (line_split((uint8_t *)text, strlen(text), &line) != LINE_OK || line.n_words < 2)
		return false;
	for (; size < line.words[0].size && size + 1 < sizeof event; size++)
		event[size] = (char)tolower(line.words[0].data[size]);
	event[size] = '\0';
	(void)line_read_u64(&line.words[1], &revision);
	struct json json = ctl_json_begin();
	json_string(&json, "event", event);
	if (line.n_words > 2)
		json_bytes(&json, "key", line.words[2].data, line.words[2].size);
	json_u64(&json, "revision", revision);
	if (line.n_words > 3)
		json_bytes(&json, "value", line.words[3].data, line.words[3].size);
	else if (line.n_words > 2)
		json_null(&json, "value");
	ctl_json_end(&json);
	return true;
}

static void print_line(struct watch_command *changes, char *line)
{
	if (!changes->as_json)
		puts(line);
	else if (!print_json(line))
		changes->has_unreadable_line = true;
}

/* Handles a line that arrives after --count changes were printed. The remaining changes of the last transaction are still printed,
 * because a later watch cannot resume in the middle of a transaction. Returns true after it has printed the final "AT REVISION" line. */
static bool print_end(struct watch_command *changes, char *line, bool is_position, uint64_t revision)
{
	bool belongs = !is_position && revision == changes->last_printed_revision;
	char position[32];
	(void)snprintf(position, sizeof position, "AT %llu", (unsigned long long)changes->last_printed_revision);
	print_line(changes, is_position || belongs ? line : position);
	return !belongs;
}

/* Prints the lines of the watch. Returns CTL_OK when --count is reached, and CTL_UNREACHABLE if the caller should reconnect. */
static int print_lines(struct watch_command *changes, const struct ctl *ctl)
{
	const char *prefix = ctl->arguments[0];
	bool is_complete = false;
	for (char *line; (line = read_line(changes)) != NULL;) {
		/* A stopping bridge ends the watch with "OK REVISION". raftctl then reconnects and continues from the last position. */
		bool is_temporary = connection_is_temporary_error(line);
		if (is_temporary && !is_complete)
			wait_for(changes, "members", line);
		if (is_temporary || begins(line, "OK "))
			break;
		if (begins(line, "ERR "))
			return ctl_fail(begins(line, "ERR bad_request ") && connection_explain(line) == line ? CTL_USAGE : CTL_FAILED,
					"cannot watch %s: %s", prefix, connection_explain(line));
		bool is_position = begins(line, "AT ");
		uint64_t revision = strtoull(strchr(line, ' ') + 1, NULL, 10);
		/* With -i, the watch begins with a list of the existing keys. That list is sorted by key and not by revision. */
		bool is_listed = ctl->options.list && *changes->position == '\0';
		bool ends = is_complete && print_end(changes, line, is_position, revision);
		if (!is_complete)
			print_line(changes, line);
		if (changes->has_unreadable_line)
			return ctl_fail(CTL_FAILED, "the bridge sent a change that this version of raftctl cannot read");
		if (fflush(stdout) != 0)
			return ctl_fail(CTL_FAILED, "cannot write the output: %s", strerror(errno));
		if (ends)
			return CTL_OK;
		changes->wait_reported = false;
		if (is_position) {
			(void)snprintf(changes->position, sizeof changes->position, "%llu", (unsigned long long)revision);
		} else {
			changes->n_printed++;
			changes->last_printed_revision = revision;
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
	if (!connection_open(&changes.connection, &ctl->options))
		return ctl_fail(CTL_UNREACHABLE, "%s", changes.connection.error_text);
	while (code == CTL_UNREACHABLE) {
		if (connection_open(&changes.connection, &ctl->options)) {
			code = watch_on_connection(&changes, ctl);
			connection_close(&changes.connection);
		} else {
			wait_for(&changes, "bridge", changes.connection.error_text);
		}
		if (code == CTL_UNREACHABLE)
			(void)usleep(CONNECTION_RETRY_US);
	}
	return code;
}
