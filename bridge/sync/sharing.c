/* Rejects a prefix whose keys an application can write. */
#include "bridge/sync/sharing.h"

#include "kv/client/blocking/bridge_connection.h"

static int read_applications(struct bridge_connection *connection, const char *prefix, struct sync_problem *problem)
{
	const struct reply_line *line;
	while ((line = connection_read(connection)) != NULL && line->kind == REPLY_KEY) {
		if (!line_word_is(&line->value, "write") || line->prefix.size == 0)
			continue;
		const struct fixed_string written = string_format("%.*s", (int)line->prefix.size, (const char *)line->prefix.data);
		if (prefixes_overlap(written.text, prefix))
			return sync_fail(problem, CTL_USAGE,
					 "the application %.*s writes the keys below %s, and would control the files. Use another prefix, "
					 "or add --force to allow that",
					 (int)line->key.size, (const char *)line->key.data, written.text);
	}
	if (line == NULL)
		return sync_fail(problem, CTL_UNREACHABLE, "%s", connection->error_text);
	/* The socket in raft.conf may be confined to a prefix, and then the operator has chosen whose keys sync delivers. */
	if (line->kind == REPLY_REPORTED || reply_line_is_error(line, LINE_E_DENIED))
		return CTL_OK;
	return sync_fail(problem, connection_is_temporary_error(line) ? CTL_TIMEOUT : CTL_FAILED, "cannot read the applications: %s",
			 connection->last_line);
}

int sync_check_sharing(const struct sync_settings *settings, struct sync_problem *problem)
{
	struct bridge_connection connection = {.fd = -1};
	if (!connection_open(&connection, settings->bridge))
		return sync_fail(problem, CTL_UNREACHABLE, "%s", connection.error_text);
	connection_limit(&connection, settings->bridge.timeout_ms);
	(void)connection_send(&connection, "apps", "-x", NULL); /* A failure shows at the next read. */
	int code = read_applications(&connection, settings->prefix, problem);
	connection_close(&connection);
	return code;
}
