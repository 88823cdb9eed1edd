/* Fetches a file from a program's local socket, and passes its reply or the reason of the failure to the client. */
#include "daemon/monitor/relay.h"

#include "common/http/unix_client.h"
#include "daemon/monitor/targets.h"

#include <event2/event.h>
#include <string.h>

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

/* Returns false if the reply is incomplete. Prometheus would take a part of the metrics for all of them. */
static bool pass_reply(struct metrics_call *call, struct evbuffer *input)
{
	struct http_client_reply reply;
	const char *bytes = (const char *)evbuffer_pullup(input, -1);
	if (bytes == NULL || !http_client_parse_reply(input, &reply))
		return false;
	const char *type = http_client_find_header(&reply, "\r\nContent-Type: ");
	const struct fixed_string content_type =
		type != NULL ? string_format("%.*s", (int)strcspn(type, "\r"), type) : (struct fixed_string){""};
	metrics_call_reply(call, reply.status, content_type.text, bytes + reply.head_size, reply.body_size);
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

void relay_start(struct event_base *base, struct metrics_call *call, const char *socket_path, const char *file)
{
	struct bufferevent *stream = NULL;
	const int r = http_client_connect(base, socket_path, RELAY_TIMEOUT_S, &stream);
	if (r < 0) {
		report_failure(call, 503, string_format("is down or hangs: %s: %s", socket_path, strerror(-r)).text);
		return;
	}
	call->state = stream;
	evbuffer_add_printf(bufferevent_get_output(stream), "GET /%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", file);
	bufferevent_setwatermark(stream, EV_READ, 0, REPLY_SIZE_MAX);
	bufferevent_setcb(stream, NULL, NULL, on_closed, call);
}

void relay_end(void *state)
{
	bufferevent_free(state);
}
