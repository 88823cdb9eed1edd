/* See http_rejections.h. */
#include "common/metrics/http_rejections.h"

#include <event2/buffer.h>
#include <stdio.h>
#include <string.h>

#define OWN_REPLY_SIZE_MAX 512U

/* evhttp adds its reply in several parts, and only the complete one matches. No handler sends HTML with these two statuses. */
static bool is_own_reply(const char *reply, size_t size, const char *status_line)
{
	static const char type[] = "\r\nContent-Type: text/html\r\n", end[] = "</HTML>\n";
	return size > strlen(status_line) && memcmp(reply, status_line, strlen(status_line)) == 0 &&
	       memcmp(reply + size - strlen(end), end, strlen(end)) == 0 && memmem(reply, size, type, strlen(type)) != NULL;
}

static void on_output_changed(struct evbuffer *output, const struct evbuffer_cb_info *change, void *arg)
{
	const struct http_size_limits *limits = arg;
	const size_t size = evbuffer_get_length(output);
	const char *reply = change->n_added > 0 && size < OWN_REPLY_SIZE_MAX ? (const char *)evbuffer_pullup(output, -1) : NULL;
	const bool is_body = reply != NULL && is_own_reply(reply, size, "HTTP/1.1 413");
	if (reply == NULL || (!is_body && !is_own_reply(reply, size, "HTTP/1.1 400")))
		return;
	char text[128];
	(void)snprintf(text, sizeof text, "the request is %s is %u bytes\n",
		       is_body ? "too large: the limit for its body" : "malformed or too large: the limit for its URL and headers",
		       is_body ? limits->body_max : limits->head_max);
	/* The old reply is removed last, because other callbacks would take a refilled output for a second reply. */
	if (evbuffer_add_printf(output,
				"HTTP/1.1 %s\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n"
				"X-Raft-Outcome: not-executed\r\nContent-Length: %zu\r\n\r\n%s",
				is_body ? "413 Content Too Large" : "400 Bad Request", strlen(text), text) < 0)
		return;
	(void)evbuffer_unfreeze(output, true); /* A socket's stream protects the front of its output between writes. */
	(void)evbuffer_drain(output, size);
	(void)evbuffer_freeze(output, true);
}

void http_set_size_limits(struct evhttp *http, const struct http_size_limits *limits)
{
	evhttp_set_max_headers_size(http, limits->head_max);
	evhttp_set_max_body_size(http, limits->body_max);
}

void http_explain_rejections(struct bufferevent *stream, const struct http_size_limits *limits)
{
	/* If memory is short, the client gets evhttp's page. */
	(void)evbuffer_add_cb(bufferevent_get_output(stream), on_output_changed, (void *)limits);
}
