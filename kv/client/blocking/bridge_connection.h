/*
 * A connection to the bridge on this host. It speaks the line protocol, with one request at a time. `raftctl lock` and `raftctl watch`
 * always use the bridge. Other commands use the bridge only with --socket, or if the user has no credential.
 */
#ifndef RAFT_KV_KV_CLIENT_BLOCKING_BRIDGE_CONNECTION_H
#define RAFT_KV_KV_CLIENT_BLOCKING_BRIDGE_CONNECTION_H

#include "kv/client/base/reply_line.h"
#include "kv/client/blocking/bridge_settings.h"
#include "kv/client/blocking/line_request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline bool begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

#define CONNECTION_READ_SIZE 32768u

struct bridge_connection {
	int fd; /* -1: not connected */
	char error_text[384];
	int last_errno;	       /* the errno of the last failure; 0 if the bridge closed the connection */
	const char *last_line; /* This is the line that connection_read returned last, as the bridge has sent it. */

	/* The bytes from input_start to input_end were received, but connection_read has not returned them yet. */
	size_t input_start, input_end;
	char input[CONNECTION_READ_SIZE];
};

/* Returns the bridge's socket that --socket or raft.conf names. */
const char *connection_path(struct bridge_settings settings);
/* Connects to that socket. Also returns true if the connection is already open. */
bool connection_open(struct bridge_connection *connection, struct bridge_settings settings);
void connection_close(struct bridge_connection *connection);
/* Sets the timeout for sending and receiving. After a timeout the connection counts as broken. 0 means no timeout. */
void connection_limit(const struct bridge_connection *connection, uint64_t ms);
/* Waits up to `ms` milliseconds for a line or the end of the connection. Returns true if neither has come. */
bool connection_is_silent(const struct bridge_connection *connection, int ms);
/* Returns true if connection_read can return a line without waiting. A poll of `fd` does not report such a line. */
bool connection_has_line(const struct bridge_connection *connection);

/* The next five functions return false or NULL if the connection is broken. */
bool connection_write(struct bridge_connection *connection, const char *line, size_t len);
/* Sends `command` unchanged, and then the key and the value, which are quoted where necessary. The value may be NULL. */
bool connection_send(struct bridge_connection *connection, const char *command, const char *key, const char *value);
/* Reads and parses the next line. The result and connection->last_line are valid until the next read of any connection. A NUL
 * follows the text of a REPLY_ERROR or REPLY_STUCK line. */
const struct reply_line *connection_read(struct bridge_connection *connection);
/* Sends the request, and reads the first line of the reply. */
const struct reply_line *connection_ask(struct bridge_connection *connection, struct line_request request);
/* Works like connection_read, but asks for the next page of the request instead of returning MORE. */
const struct reply_line *connection_read_listing(struct bridge_connection *connection, struct line_request request);

/* Call this after a failure. True means that the bridge stopped before it read the request, so nothing was executed. */
bool connection_is_unread(const struct bridge_connection *connection);

/* Returns true if a retry may succeed: the cluster has no leader, the bridge is busy, or the bridge is stopping. */
bool connection_is_temporary_error(const struct reply_line *line);

#define CONNECTION_RETRY_US 200000u

#endif
