#include "bridge/agent/api/call.h"

#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdlib.h>

static struct bufferevent *stream_of(struct evhttp_request *request)
{
	struct evhttp_connection *connection = evhttp_request_get_connection(request);
	return connection != NULL ? evhttp_connection_get_bufferevent(connection) : NULL;
}

struct api_call *api_call_new(const struct api_parts *agent, struct api_callers *callers, struct evhttp_request *request,
			      struct agent_time now)
{
	struct api_call *call = must_have(calloc(1, sizeof *call));
	call->agent = agent;
	call->arrival = now;
	call->request = request;
	call->fd = bufferevent_getfd(stream_of(request));
	call->caller = callers_identify(callers, call->fd);
	return call;
}

const char *api_option(const struct api_call *call, const char *name)
{
	struct bytes value = target_option(&call->target, name);
	return value.size > 0 ? (const char *)value.data : "";
}

bool api_parse_flag(struct bytes text, bool *ret)
{
	*ret = text.size == 0 || line_word_is(&text, "1") || strcasecmp((const char *)text.data, "true") == 0;
	return *ret || line_word_is(&text, "0") || strcasecmp((const char *)text.data, "false") == 0;
}

bool api_flag(const struct api_call *call, const char *name)
{
	bool value;
	return target_has(&call->target, name) && api_parse_flag(target_option(&call->target, name), &value) && value;
}

struct evbuffer *api_output(struct api_call *call)
{
	return evhttp_request_get_output_buffer(call->request);
}

void api_add_header(struct api_call *call, const char *name, const char *value)
{
	evhttp_add_header(evhttp_request_get_output_headers(call->request), name, value);
}

void api_add_number_header(struct api_call *call, const char *name, uint64_t value)
{
	char text[LINE_U64_SIZE_MAX + 1] = "";
	(void)line_write_u64((uint8_t *)text, value);
	api_add_header(call, name, text);
}

static void finish(struct api_call *call, int status)
{
	struct bufferevent *stream = stream_of(call->request);
	size_t size = evbuffer_get_length(api_output(call));
	api_add_header(call, "Content-Type", status == 200 && size > 0 ? "application/json" : "text/plain; charset=utf-8");
	/* evhttp omits the length for HTTP/1.0, but the gateway needs it to recognise a truncated reply. */
	api_add_number_header(call, "Content-Length", size);
	evhttp_send_reply(call->request, status, NULL, NULL);
	/* evhttp would keep reading while it writes, and drop the rest of the reply if the client has closed its sending side. */
	if (stream != NULL)
		bufferevent_disable(stream, EV_READ);
	arena_release(&call->arena);
	free(call);
}

void api_reply(struct api_call *call)
{
	if (evbuffer_get_length(api_output(call)) > 0 && call->caller->quota.unsent_size > call->caller->unsent_max)
		api_reject(call, 429, "too many replies of raft-agent have not been read yet; try again later");
	else
		finish(call, 200);
}

void api_reject(struct api_call *call, int status, const char *format, ...)
{
	va_list arguments;
	evbuffer_drain(api_output(call), evbuffer_get_length(api_output(call)));
	va_start(arguments, format);
	evbuffer_add_vprintf(api_output(call), format, arguments);
	va_end(arguments);
	evbuffer_add(api_output(call), "\n", 1);
	finish(call, status);
}
