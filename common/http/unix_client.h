/*
 * A non-blocking HTTP client for a Unix socket of another raft-kv program. Each request has its own connection, and the server closes that
 * connection after its reply.
 */
#ifndef RAFT_KV_COMMON_HTTP_UNIX_CLIENT_H
#define RAFT_KV_COMMON_HTTP_UNIX_CLIENT_H

#include <event2/buffer.h>
#include <event2/bufferevent.h>

struct http_client_reply {
	int status;
	char *head;	  /* The status line and the headers are a string in the input buffer, which is valid until that buffer changes. */
	size_t head_size; /* This includes the empty line, so it is the offset of the body in the input buffer. */
	size_t body_size;
};

/* Connects to the socket, and starts reading. The stream reports a timeout when the server is silent for `timeout_s`. The caller sets the
 * callbacks, writes the request, and frees the stream. Returns 0 or a negative errno. */
int http_client_connect(struct event_base *base, const char *path, time_t timeout_s, struct bufferevent **ret_stream);
/* Parses the input of a connection that has ended. Returns false unless it is a whole reply, whose body has the size in Content-Length. */
bool http_client_parse_reply(struct evbuffer *input, struct http_client_reply *ret_reply);
/* Returns the header's value, which ends at "\r" or at the end of the head, or NULL. `name` has the form "\r\nName: ". */
const char *http_client_find_header(const struct http_client_reply *reply, const char *name);

#endif
