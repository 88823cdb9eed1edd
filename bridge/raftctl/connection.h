/*
 * A connection to the bridge on this host, which speaks the line protocol: one request at a time. For commands that need what only a bridge
 * has; the others ask the members.
 */
#ifndef RAFTCTL_CONNECTION_H
#define RAFTCTL_CONNECTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline bool begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

struct connection {
	int fd; /* -1: none */
	char *line;
	size_t len, capacity;
	char why[384]; /* there is none */
	int error;     /* errno of the last open, ask or read that failed; 0: the bridge closed the connection */
};

/* To the socket that the configuration names. True also if it is open already. */
bool connection_open(struct connection *connection, const char *config_path);
void connection_close(struct connection *connection);
/* The connection counts as broken when the bridge reads or answers nothing for longer; 0: it may take any time. */
void connection_limit(const struct connection *connection, uint64_t ms);

/* A request: its beginning as it is, then words, quoted where they must be. Then ask sends it and reads the answer; send only sends it. */
bool connection_begin(struct connection *connection, const char *text);
bool connection_add(struct connection *connection, const char *word);
bool connection_add_bytes(struct connection *connection, const uint8_t *data, size_t size);
bool connection_end(struct connection *connection); /* in place of sending it: the request is complete in `line` */
bool connection_send(struct connection *connection);
/* The answer is one line without its end, and valid until the next call. False: the connection is broken. */
bool connection_ask(struct connection *connection, char **ret_line);
/* After connection_ask has failed: the bridge stopped before it read the request, and has not executed it. */
bool connection_is_unread(const struct connection *connection);
/* The next line, whether it was asked for or not. */
bool connection_read(struct connection *connection, char **ret_line);

/* An error that may be over soon: no leader, no room, a bridge that stops. */
bool connection_is_temporary_error(const char *answer);
/* An answer that is an error, for people. For requests that came with version 0.3, such as hold and watch. */
const char *connection_explain(const char *answer);

#define CONNECTION_RETRY_US 200000u

#endif
