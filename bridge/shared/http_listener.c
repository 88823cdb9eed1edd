#include "bridge/shared/http_listener.h"

#include "common/base/assert.h"
#include "common/base/allocator.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>

#define ACCEPT_PAUSE_US 100000

struct listener_connection {
	const struct http_listener *listener;
	struct bufferevent *stream;
	struct connection_quota *quota;
	void *state;
};

static void on_output_changed(struct evbuffer *output, const struct evbuffer_cb_info *change, void *arg)
{
	struct connection_quota *quota = arg;
	(void)output;
	quota->unsent_size += change->n_added - change->n_deleted;
}

static void on_closed(struct evhttp_connection *http, void *arg)
{
	struct listener_connection *connection = arg;
	struct connection_quota *quota = connection->quota;
	struct evbuffer *output = bufferevent_get_output(connection->stream);
	(void)http;
	if (connection->listener->hooks->closed != NULL)
		connection->listener->hooks->closed(connection->state);
	evbuffer_remove_cb(output, on_output_changed, quota);
	quota->unsent_size -= evbuffer_get_length(output);
	quota->n_connections--;
	memory_free(connection);
}

/* Returns false after closing a connection that exceeds its quota. */
static bool admit(struct listener_connection *connection, struct evhttp_connection *http)
{
	const struct http_listener_hooks *hooks = connection->listener->hooks;
	struct connection_quota *quota = hooks->find_quota(connection->listener->arg, bufferevent_getfd(connection->stream));
	if (quota->n_connections >= quota->connections_max) {
		if (hooks->rejected != NULL)
			hooks->rejected(connection->stream);
		evhttp_connection_free(http);
		return false;
	}
	quota->n_connections++;
	connection->quota = quota;
	evbuffer_add_cb(bufferevent_get_output(connection->stream), on_output_changed, quota);
	evhttp_connection_set_closecb(http, on_closed, connection);
	if (hooks->opened != NULL)
		connection->state = hooks->opened(connection->stream);
	return true;
}

/* libevent 2.1 has no callback for a new connection. This one runs after evhttp has set the stream up and before its first read. It finds
 * evhttp's connection in the argument of the stream's callbacks, which is NULL if evhttp has already closed the connection. */
static void on_ready(evutil_socket_t fd, short what, void *arg)
{
	struct listener_connection *connection = arg;
	struct bufferevent *stream = connection->stream;
	void *http = NULL;
	(void)fd;
	(void)what;
	bufferevent_getcb(stream, NULL, NULL, NULL, &http);
	if (http == NULL || !admit(connection, http))
		memory_free(connection);
	bufferevent_decref(stream);
}

static struct bufferevent *on_accept(struct event_base *base, void *arg)
{
	struct bufferevent *stream = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
	struct listener_connection *connection = memory_get(sizeof *connection);
	raft_assert(stream != NULL && connection != NULL);
	*connection = (struct listener_connection){.listener = arg, .stream = stream};
	bufferevent_incref(stream);
	event_base_once(base, -1, EV_TIMEOUT, on_ready, connection, NULL);
	return stream;
}

int http_listener_open(struct http_listener *listener, struct event_base *base, int fd, const struct http_listener_hooks *hooks, void *arg)
{
	*listener = (struct http_listener){.http = evhttp_new(base), .hooks = hooks, .arg = arg};
	listener->socket = evconnlistener_new(base, NULL, NULL, LEV_OPT_CLOSE_ON_EXEC, 0, fd);
	if (listener->http == NULL || listener->socket == NULL || evhttp_bind_listener(listener->http, listener->socket) == NULL)
		return -ENOMEM;
	evconnlistener_set_error_cb(listener->socket, hooks->accept_failed);
	evhttp_set_bevcb(listener->http, on_accept, listener);
	return 0;
}

void http_listener_stop(struct http_listener *listener)
{
	evconnlistener_disable(listener->socket);
	/* libevent does not enable a listener that has no callback, so the end of a running pause cannot undo the stop. */
	evconnlistener_set_cb(listener->socket, NULL, NULL);
}

static void on_pause_end(evutil_socket_t fd, short what, void *socket)
{
	(void)fd;
	(void)what;
	evconnlistener_enable(socket);
}

void listener_pause(struct evconnlistener *socket, void *arg)
{
	(void)arg;
	evconnlistener_disable(socket);
	event_base_once(evconnlistener_get_base(socket), -1, EV_TIMEOUT, on_pause_end, socket,
			&(struct timeval){.tv_usec = ACCEPT_PAUSE_US});
}
