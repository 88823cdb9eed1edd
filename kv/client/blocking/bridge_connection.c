/* Connects to the bridge, sends it requests, and reads its replies line by line. */
#include "kv/client/blocking/bridge_connection.h"

#include "common/config/config.h"
#include "common/host/fail.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define LINE_BUFFER_SIZE (LINE_SIZE_MAX + 65536u)

const char *connection_path(struct bridge_settings settings)
{
	static struct config config;
	if (settings.socket_path != NULL)
		return settings.socket_path;
	return config_read(settings.config_path, &config, ctl_ignore_error, NULL) == 0 ? config.bridge_socket : "/run/raft/kv.sock";
}

bool connection_open(struct bridge_connection *connection, struct bridge_settings settings)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (connection->fd >= 0)
		return true;
	const char *path = connection_path(settings);
	if (strlen(path) >= sizeof address.sun_path) {
		(void)snprintf(connection->error_text, sizeof connection->error_text, "the path of the socket is too long");
		return false;
	}
	memcpy(address.sun_path, path, strlen(path));
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0) {
		connection->fd = fd;
		return true;
	}
	connection->last_errno = errno;
	(void)snprintf(
		connection->error_text, sizeof connection->error_text, "cannot connect to %.110s: %s%s", path, strerror(errno),
		errno == EACCES
			? ". Run raftctl as root. Users in the group raft-client can run it, too, and can "
			  "read and write all data. For one application, add --socket /run/raft/app/kv.sock; see raft-kv-applications(7)"
			: "");
	if (fd >= 0)
		(void)close(fd);
	return false;
}

void connection_close(struct bridge_connection *connection)
{
	if (connection->fd >= 0)
		(void)close(connection->fd);
	connection->fd = -1;
	connection->input_start = connection->input_end = 0;
}

void connection_limit(const struct bridge_connection *connection, uint64_t ms)
{
	const struct timeval limit = {.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)};
	(void)setsockopt(connection->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
	(void)setsockopt(connection->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

bool connection_is_silent(const struct bridge_connection *connection, int ms)
{
	return connection->input_start == connection->input_end &&
	       poll(&(struct pollfd){.fd = connection->fd, .events = POLLIN}, 1, ms) == 0;
}

static const char *find_line_end(const struct bridge_connection *connection)
{
	return memchr(connection->input + connection->input_start, '\n', connection->input_end - connection->input_start);
}

bool connection_has_line(const struct bridge_connection *connection)
{
	return find_line_end(connection) != NULL;
}

static bool fail(struct bridge_connection *connection, int error)
{
	connection->last_errno = error;
	(void)snprintf(connection->error_text, sizeof connection->error_text, "%s",
		       error == EAGAIN ? "the bridge has not replied in time" : "the bridge has closed the connection");
	return false;
}

bool connection_write(struct bridge_connection *connection, const char *line, size_t len)
{
	for (size_t at = 0; at < len;) {
		ssize_t n = send(connection->fd, line + at, len - at, MSG_NOSIGNAL);
		if (n < 0 && errno != EINTR)
			return fail(connection, errno);
		at += n > 0 ? (size_t)n : 0;
	}
	return true;
}

static bool send_page(struct bridge_connection *connection, struct line_request request, struct bytes after)
{
	CLEANUP(file_text_free) struct file_text line = line_request_format(request, after);
	return connection_write(connection, line.bytes, line.len);
}

bool connection_send(struct bridge_connection *connection, const char *command, const char *key, const char *value)
{
	return send_page(connection, LINE_REQUEST(command, bytes_of(key), value != NULL ? bytes_of(value) : (struct bytes){0}),
			 (struct bytes){0});
}

const struct reply_line *connection_ask(struct bridge_connection *connection, struct line_request request)
{
	return send_page(connection, request, (struct bytes){0}) ? connection_read(connection) : NULL;
}

const struct reply_line *connection_read_listing(struct bridge_connection *connection, struct line_request request)
{
	const struct reply_line *line;
	while ((line = connection_read(connection)) != NULL && line->kind == REPLY_MORE)
		(void)send_page(connection, request, line->key); /* A failure shows at the next read. */
	return line;
}

/* Returns true if the bridge closed the connection without reading all that was sent. The kernel reports that as EPIPE or ECONNRESET. */
bool connection_is_unread(const struct bridge_connection *connection)
{
	return connection->last_errno == EPIPE || connection->last_errno == ECONNRESET;
}

static bool receive(struct bridge_connection *connection)
{
	ssize_t n = TEMP_FAILURE_RETRY(recv(connection->fd, connection->input, sizeof connection->input, 0));
	if (n <= 0)
		return fail(connection, n < 0 ? errno : 0);
	connection->input_start = 0;
	connection->input_end = (size_t)n;
	return true;
}

const struct reply_line *connection_read(struct bridge_connection *connection)
{
	static char line[LINE_BUFFER_SIZE];
	static uint8_t decoded[LINE_BUFFER_SIZE];
	static struct reply_line parsed;
	size_t len = 0;
	while (len == 0 || line[len - 1] != '\n') {
		if (connection->input_start == connection->input_end && !receive(connection))
			return NULL;
		const char *start = connection->input + connection->input_start, *end = find_line_end(connection);
		const size_t size = end != NULL ? (size_t)(end + 1 - start) : connection->input_end - connection->input_start;
		if (size > sizeof line - len) {
			(void)fail(connection, 0);
			return NULL;
		}
		memcpy(line + len, start, size);
		connection->input_start += size;
		len += size;
	}
	line[len - 1] = '\0';
	connection->last_line = line;
	/* The parser gets a copy, because it decodes words in place, and some commands print the line unchanged. */
	memcpy(decoded, line, len);
	reply_line_parse(decoded, len - 1, &parsed);
	return &parsed;
}

bool connection_is_temporary_error(const struct reply_line *line)
{
	return reply_line_is_error(line, LINE_E_NO_QUORUM) || reply_line_is_error(line, LINE_E_UNKNOWN) ||
	       reply_line_is_error(line, LINE_E_BUSY);
}
