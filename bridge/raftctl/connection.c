/* See connection.h. */
#include "bridge/raftctl/connection.h"

#include "bridge/common/line.h"
#include "bridge/raftctl/fail.h"
#include "daemon/config/config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define READ_SIZE 65536u

bool connection_open(struct connection *connection, const char *config_path)
{
	static struct config config;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (connection->fd >= 0)
		return true;
	const char *path = config_read(config_path, &config, ctl_ignore_mistake, NULL) == 0 ? config.bridge_socket
											    : "/run/raft/kv.sock";
	if (strlen(path) >= sizeof address.sun_path) {
		(void)snprintf(connection->error_text, sizeof connection->error_text,
			       "the path of the socket is too long");
		return false;
	}
	memcpy(address.sun_path, path, strlen(path));
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0) {
		connection->fd = fd;
		return true;
	}
	connection->last_errno = errno;
	(void)snprintf(connection->error_text, sizeof connection->error_text, "cannot connect to %.110s: %s%s", path,
		       strerror(errno),
		       errno == EACCES
			       ? ". Run raftctl as root. Users in the group raft-client can run it, too, and can "
				 "read and write all data. For the socket of one application, see raft-bridge(8)"
			       : "");
	if (fd >= 0)
		(void)close(fd);
	return false;
}

void connection_close(struct connection *connection)
{
	if (connection->fd >= 0)
		(void)close(connection->fd);
	free(connection->line);
	connection->fd = -1;
	connection->line = NULL;
	connection->len = connection->capacity = 0;
}

void connection_limit(const struct connection *connection, uint64_t ms)
{
	const struct timeval limit = {.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)};
	(void)setsockopt(connection->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
	(void)setsockopt(connection->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

/* Makes room for `size` more bytes in the line, and returns where they go. Returns NULL if memory is short. */
static char *reserve(struct connection *connection, size_t size)
{
	if (connection->capacity - connection->len < size) {
		size_t capacity = 2 * (connection->len + size);
		char *line = realloc(connection->line, capacity);
		if (line == NULL)
			return NULL;
		connection->line = line;
		connection->capacity = capacity;
	}
	return connection->line + connection->len;
}

static bool add(struct connection *connection, const char *text, size_t size)
{
	char *at = reserve(connection, size);
	if (at == NULL)
		return false;
	memcpy(at, text, size);
	connection->len += size;
	return true;
}

bool connection_begin(struct connection *connection, const char *text)
{
	connection->len = 0;
	return add(connection, text, strlen(text));
}

bool connection_add_bytes(struct connection *connection, const uint8_t *data, size_t size)
{
	if (!add(connection, " ", 1) || reserve(connection, line_written_size(data, size)) == NULL)
		return false;
	connection->len += line_write_word((uint8_t *)connection->line + connection->len, data, size);
	return true;
}

bool connection_add(struct connection *connection, const char *word)
{
	return connection_add_bytes(connection, (const uint8_t *)word, strlen(word));
}

static bool fail(struct connection *connection, int error)
{
	connection->last_errno = error;
	(void)snprintf(connection->error_text, sizeof connection->error_text, "%s",
		       error == EAGAIN	 ? "the bridge has not answered in time"
		       : error == ENOMEM ? "out of memory"
					 : "the bridge has closed the connection");
	return false;
}

bool connection_end(struct connection *connection)
{
	return add(connection, "\n", 1);
}

bool connection_send(struct connection *connection)
{
	if (!connection_end(connection))
		return fail(connection, ENOMEM);
	for (size_t at = 0; at < connection->len;) {
		ssize_t n = send(connection->fd, connection->line + at, connection->len - at, MSG_NOSIGNAL);
		if (n < 0 && errno != EINTR)
			return fail(connection, errno);
		at += n > 0 ? (size_t)n : 0;
	}
	return true;
}

bool connection_ask(struct connection *connection, char **ret_line)
{
	return connection_send(connection) && connection_read(connection, ret_line);
}

/* Returns true if the bridge closed the connection without reading all that was sent. The kernel reports that as EPIPE or ECONNRESET. */
bool connection_is_unread(const struct connection *connection)
{
	return connection->last_errno == EPIPE || connection->last_errno == ECONNRESET;
}

/* Peeks first and then reads only one line. Later lines stay in the socket, so that poll still reports them. */
bool connection_read(struct connection *connection, char **ret_line)
{
	connection->len = 0;
	for (;;) {
		char *at = reserve(connection, READ_SIZE);
		if (at == NULL)
			return fail(connection, ENOMEM);
		ssize_t n = recv(connection->fd, at, READ_SIZE, MSG_PEEK);
		const char *end = n > 0 ? memchr(at, '\n', (size_t)n) : NULL;
		if (n > 0)
			n = recv(connection->fd, at, end != NULL ? (size_t)(end - at) + 1 : (size_t)n, 0);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return fail(connection, n < 0 ? errno : 0);
		connection->len += (size_t)n;
		if (connection->line[connection->len - 1] == '\n') {
			connection->line[connection->len - 1] = '\0';
			*ret_line = connection->line;
			return true;
		}
	}
}

bool connection_is_temporary_error(const char *answer)
{
	return begins(answer, "ERR no_quorum ") || begins(answer, "ERR unknown ") || begins(answer, "ERR busy ");
}

const char *connection_explain(const char *answer)
{
	/* An old bridge may answer an unknown command with "too many words", because it counts the words before it looks up the command. */
	if (!begins(answer, "ERR unknown_command the first word is not a command") &&
	    !begins(answer, "ERR bad_request too many words"))
		return answer;
	return "the bridge of this host is too old: this needs version 0.3 or newer. After an upgrade, run 'systemctl "
	       "restart raft-bridge'";
}
