/*
 * Accepts the connections of an evhttp server, and limits their number. evhttp has no such limit, so without one a client could take all
 * descriptors of the process.
 */
#ifndef RAFT_KV_BRIDGE_SHARED_HTTP_LISTENER_H
#define RAFT_KV_BRIDGE_SHARED_HTTP_LISTENER_H

#include <event2/http.h>
#include <event2/listener.h>

/* Connections that are limited together share a quota. Its owner sets the maximum, and the listener maintains the other fields. */
struct connection_quota {
	unsigned n_connections, connections_max;
	size_t unsent_size; /* the bytes of replies that the clients have not read yet */
};

struct http_listener_hooks {
	/* Returns the quota of a new connection. The quota must outlive the connection. */
	struct connection_quota *(*find_quota)(void *arg, int fd);
	/* This optional hook runs just before the listener closes a connection that exceeds its quota. */
	void (*rejected)(struct bufferevent *stream);
	/* These two optional hooks let a server keep state for each admitted connection. `closed` gets the result of `opened`. */
	void *(*opened)(struct bufferevent *stream);
	void (*closed)(void *state);
	/* This hook runs when accept() has failed. It must call listener_pause, or be that function. */
	evconnlistener_errorcb accept_failed;
};

struct http_listener {
	struct evhttp *http; /* The owner sets the server's request handler and its limits on requests. */
	struct evconnlistener *socket;
	const struct http_listener_hooks *hooks;
	void *arg;
};

/* Serves a listening, non-blocking socket. The listener must keep its address. Returns 0 or -ENOMEM. */
int http_listener_open(struct http_listener *listener, struct event_base *base, int fd, const struct http_listener_hooks *hooks, void *arg);
void http_listener_stop(struct http_listener *listener); /* Accepts no more connections, but keeps those that are open. */

/* Stops accepting for a moment. A listening socket stays readable after accept() has failed, so the event loop would otherwise spin. The
 * second parameter is unused, and makes this function an evconnlistener_errorcb. */
void listener_pause(struct evconnlistener *socket, void *arg);

#endif
