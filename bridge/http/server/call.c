#include "bridge/http/server/call.h"

#include "bridge/http/server/counters.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/json/json.h"
#include "common/service/service.h"
#include "common/base/allocator.h"
#include "kv/client/base/line.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <syslog.h>

static unsigned n_calls;

struct http_call *http_call_new(struct evhttp_request *request, const char *address)
{
	struct http_call *call = memory_zero(1, sizeof *call);
	raft_assert(call != NULL);
	call->request = request;
	call->method = evhttp_request_get_command(request);
	call->address = address;
	call->began_us = clock_us(CLOCK_MONOTONIC);
	n_calls++;
	return call;
}

unsigned http_calls_count(void)
{
	return n_calls;
}

struct bytes http_body(struct http_call *call)
{
	struct evbuffer *body = evhttp_request_get_input_buffer(call->request);
	size_t size = evbuffer_get_length(body);
	/* A body beyond every limit is rejected for its size alone, so it need not be made contiguous. */
	return (struct bytes){size <= JSON_SIZE_MAX ? evbuffer_pullup(body, -1) : NULL, size};
}

struct evbuffer *http_output(struct http_call *call)
{
	return evhttp_request_get_output_buffer(call->request);
}

struct json http_json(struct http_call *call)
{
	return json_to_buffer(http_output(call));
}

void http_add_header(struct http_call *call, const char *name, const char *value)
{
	evhttp_add_header(evhttp_request_get_output_headers(call->request), name, value);
}

void http_add_number_header(struct http_call *call, const char *name, uint64_t value)
{
	char text[LINE_U64_SIZE_MAX + 1] = "";
	(void)line_write_u64((uint8_t *)text, value);
	http_add_header(call, name, text);
}

static void on_client_input(evutil_socket_t fd, short what, void *arg)
{
	const struct http_call *call = arg;
	char byte;
	(void)what;
	ssize_t n = recv(fd, &byte, 1, MSG_PEEK);
	if (n == 0 || (n < 0 && errno != EAGAIN))
		call->on_hangup(call->hangup_arg);
}

/* evhttp does not read from a connection whose request is being served, and would not notice its end. */
bool http_watch_hangup(struct http_call *call, void (*handler)(void *arg), void *arg)
{
	struct evhttp_connection *connection = evhttp_request_get_connection(call->request);
	int fd = connection != NULL ? bufferevent_getfd(evhttp_connection_get_bufferevent(connection)) : -1;
	raft_assert(call->hangup == NULL);
	if (fd < 0)
		return false;
	call->on_hangup = handler;
	call->hangup_arg = arg;
	call->hangup = event_new(evhttp_connection_get_base(connection), fd, EV_READ, on_client_input, call);
	raft_assert(call->hangup != NULL);
	event_add(call->hangup, NULL);
	return true;
}

void http_ignore_hangup(struct http_call *call)
{
	if (call->hangup != NULL)
		event_free(call->hangup);
	call->hangup = NULL;
}

void http_reply(struct http_call *call, int status, const char *content_type)
{
	http_ignore_hangup(call);
	http_add_header(call, "Content-Type", content_type);
	http_add_header(call, "X-Content-Type-Options", "nosniff");
	if (call->method == EVHTTP_REQ_HEAD) /* evhttp would send the body. */
		evbuffer_drain(http_output(call), evbuffer_get_length(http_output(call)));
	struct evhttp_connection *connection = evhttp_request_get_connection(call->request);
	evhttp_send_reply(call->request, status, status == 429 ? "Too Many Requests" : NULL, NULL);
	/* evhttp would keep reading while it writes, and drop the rest of the reply if the client has closed its sending side. */
	if (connection != NULL)
		bufferevent_disable(evhttp_connection_get_bufferevent(connection), EV_READ);
	counters_add_reply(status);
	if (!call->waited)
		counters_add_duration(clock_us(CLOCK_MONOTONIC) - call->began_us);
	if (call->on_end != NULL)
		call->on_end(call->state);
	arena_release(&call->arena);
	memory_free(call);
	n_calls--;
}

void http_reply_json(struct http_call *call)
{
	http_reply(call, 200, JSON_TYPE);
}

void http_reply_bool(struct http_call *call, bool value)
{
	struct json json = http_json(call);
	json_bool(&json, NULL, value);
	http_reply_json(call);
}

/* The journal gets a limited number of lines about rejected requests, one for each distinct message. Messages that differ only in a quoted
 * name count as the same. Otherwise one client that sends many unknown IDs would use up the limit, and hide the errors of other clients. */
static uint64_t hash_without_quoted_names(const char *text)
{
	uint64_t hash = 0;
	for (bool is_quoted = false; *text != '\0'; is_quoted = !is_quoted) {
		size_t size = strcspn(text, "'");
		if (!is_quoted)
			hash = hash_seeded(text, size, hash);
		text += size + (text[size] != '\0');
	}
	return hash;
}

/* The line has no part of the URL, which can contain the token or a session ID. */
void http_log_rejection(struct http_problem problem)
{
	char cause[32];
	(void)snprintf(cause, sizeof cause, "%d %jx", problem.status, (uintmax_t)hash_without_quoted_names(problem.text));
	service_log_about(problem.status == 429 || problem.status == 500 ? LOG_WARNING : LOG_NOTICE, "http-rejected", cause,
			  "a request failed with the status %d: %s", problem.status, problem.text);
}

void http_reject(struct http_call *call, struct http_problem problem)
{
	http_log_rejection(problem);
	http_add_header(call, "X-Raft-Outcome", call->in_doubt ? "unknown" : "not-executed");
	evbuffer_add_printf(http_output(call), "%s%s\n", call->in_doubt ? "outcome unknown, the write may have been executed: " : "",
			    problem.text);
	http_reply(call, problem.status, "text/plain; charset=utf-8");
}
