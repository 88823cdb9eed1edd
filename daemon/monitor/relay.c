/* See relay.h. */
#include "daemon/monitor/relay.h"

#include "common/host/shell_quote.h"
#include "daemon/monitor/targets.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#define REPLY_SIZE_MAX ((size_t)2 * METRICS_TEXT_MAX)

void relay_reject(struct metrics_call *call, int code, const char *text)
{
	const struct fixed_string line = string_format("%s\n", text);
	metrics_call_reply(call, code, "text/plain; charset=utf-8", line.text, strlen(line.text));
}

struct relay_route relay_parse_path(const char *path)
{
	path += path[0] == '/';
	const char *slash = strchr(path, '/');
	if (slash == NULL)
		return (struct relay_route){{TARGET_BRIDGE}, path};
	return (struct relay_route){string_format("%.*s", (int)(slash - path), path), slash + 1};
}

/* Names the program that has failed. A reply for the dashboard also points to the members' own pages. */
static void report_failure(struct metrics_call *call, int code, const char *what)
{
	const char *advice = strcmp(call->path, "/") == 0 ? "\nIf this host has a member, /raft@ID/ shows that member's view." : "";
	relay_reject(call, code, string_format("%s %s%s", relay_parse_path(call->path).target.text, what, advice).text);
}

/* Returns the header's value, or "". `name` has the form "\r\nName: ". */
static struct fixed_string find_header(const char *head, const char *name)
{
	const char *value = strstr(head, name);
	value = value != NULL ? value + strlen(name) : "";
	return string_format("%.*s", (int)strcspn(value, "\r"), value);
}

/* Returns false if the reply is incomplete. Prometheus would take a part of the metrics for all of them. */
static bool pass_reply(struct metrics_call *call, struct evbuffer *input)
{
	const size_t size = evbuffer_get_length(input);
	const ssize_t head_size = evbuffer_search(input, "\r\n\r\n", 4, NULL).pos;
	const char *reply = (const char *)evbuffer_pullup(input, -1);
	if (head_size < (ssize_t)strlen("HTTP/1.1 200") || reply == NULL)
		return false;
	const struct fixed_string head = string_format("%.*s", (int)head_size, reply);
	const size_t body_size = size - (size_t)head_size - 4;
	if (strcmp(find_header(head.text, "\r\nContent-Length: ").text, string_format("%zu", body_size).text) != 0)
		return false;
	metrics_call_reply(call, (int)strtol(head.text + strlen("HTTP/1.1"), NULL, 10), find_header(head.text, "\r\nContent-Type: ").text,
			   reply + size - body_size, body_size);
	return true;
}

/* The stream is detached from the call first, because a reply may end the connection. */
static void on_closed(struct bufferevent *stream, short what, void *arg)
{
	struct metrics_call *call = arg;
	call->state = NULL;
	if ((what & BEV_EVENT_TIMEOUT) != 0)
		report_failure(call, 504, "does not reply");
	else if (!pass_reply(call, bufferevent_get_input(stream)))
		report_failure(call, 502, "has closed the connection before the end of its reply");
	bufferevent_free(stream);
}

/* Returns a connected socket, or a negative errno. */
static int connect_to(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (strlen(path) >= sizeof address.sun_path)
		return -ENAMETOOLONG;
	memcpy(address.sun_path, path, strlen(path) + 1);
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0)
		return fd;
	const int error = errno;
	if (fd >= 0)
		(void)close(fd);
	return -error;
}

void relay_start(struct event_base *base, struct metrics_call *call, const char *socket_path, const char *file)
{
	const int fd = connect_to(socket_path);
	struct bufferevent *stream = fd >= 0 ? bufferevent_socket_new(base, fd, BEV_OPT_CLOSE_ON_FREE) : NULL;
	if (stream == NULL) {
		if (fd >= 0)
			(void)close(fd);
		report_failure(call, 503, string_format("is down or hangs: %s: %s", socket_path, strerror(fd < 0 ? -fd : ENOMEM)).text);
		return;
	}
	call->state = stream;
	evbuffer_add_printf(bufferevent_get_output(stream), "GET /%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", file);
	bufferevent_setwatermark(stream, EV_READ, 0, REPLY_SIZE_MAX);
	bufferevent_set_timeouts(stream, &(struct timeval){.tv_sec = RELAY_TIMEOUT_S}, NULL);
	bufferevent_setcb(stream, NULL, NULL, on_closed, call);
	bufferevent_enable(stream, EV_READ);
}

void relay_end(void *state)
{
	bufferevent_free(state);
}
