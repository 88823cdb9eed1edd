/*
 * evhttp rejects malformed and oversized requests itself, with an HTML page that names neither the cause nor the limit. libevent 2.1 has no
 * hook for that page, so this module replaces it in the connection's output.
 */
#ifndef RAFT_KV_COMMON_METRICS_HTTP_REJECTIONS_H
#define RAFT_KV_COMMON_METRICS_HTTP_REJECTIONS_H

#include <event2/bufferevent.h>
#include <event2/http.h>

struct http_size_limits {
	unsigned head_max; /* This covers the request line and the headers together. */
	unsigned body_max;
};

void http_set_size_limits(struct evhttp *http, const struct http_size_limits *limits);
/* Call this for each new connection of that server. The limits must outlive the stream. */
void http_explain_rejections(struct bufferevent *stream, const struct http_size_limits *limits);

#endif
