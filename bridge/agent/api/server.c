#include "bridge/agent/api/server.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/api/queries.h"
#include "bridge/agent/api/routes.h"
#include "common/base/assert.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <event2/listener.h>

#define HEAD_SIZE_MAX 20000
#define BODY_SIZE_MAX (4 * DEFINITION_SIZE_MAX)
#define IDLE_MAX_S 30

static void on_request(struct evhttp_request *request, void *arg)
{
	struct api_call *call = api_call_new(request);
	(void)arg;
	if (call->caller == NULL)
		api_reject(call, 403,
			   "Permission denied: only root, the group raft-client, or the group of one application may use raft-agent");
	else
		api_route(call);
}

static void on_output_changed(struct evbuffer *output, const struct evbuffer_cb_info *change, void *arg)
{
	struct api_caller *caller = arg;
	(void)output;
	caller->unsent_size += change->n_added - change->n_deleted;
}

static void on_closed(struct evhttp_connection *connection, void *arg)
{
	struct api_caller *caller = arg;
	struct evbuffer *output = bufferevent_get_output(evhttp_connection_get_bufferevent(connection));
	evbuffer_remove_cb(output, on_output_changed, caller);
	caller->unsent_size -= evbuffer_get_length(output);
	caller->n_connections--;
}

/* Everybody can connect, so each caller has its own limit. Otherwise one could take the descriptors that the checks need. */
static void admit(struct evhttp_connection *connection, struct bufferevent *stream)
{
	static struct api_caller strangers = {.connections_max = 16};
	struct api_caller *caller = caller_identify(bufferevent_getfd(stream));
	if (caller == NULL)
		caller = &strangers;
	if (caller->n_connections >= caller->connections_max) {
		evhttp_connection_free(connection);
		return;
	}
	caller->n_connections++;
	evbuffer_add_cb(bufferevent_get_output(stream), on_output_changed, caller);
	evhttp_connection_set_closecb(connection, on_closed, caller);
}

/* libevent 2.1 has no callback for a new connection. This one runs before the first read, when evhttp has set the stream up. */
static void on_ready(EVENT_ARGUMENTS)
{
	struct bufferevent *stream = arg;
	void *connection = NULL;
	bufferevent_getcb(stream, NULL, NULL, NULL, &connection);
	if (connection != NULL)
		admit(connection, stream);
	bufferevent_decref(stream);
}

static void on_accept_again(EVENT_ARGUMENTS)
{
	evconnlistener_enable(arg);
}

static struct bufferevent *on_accept(struct event_base *base, void *arg)
{
	struct bufferevent *stream = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
	(void)arg;
	raft_assert(stream != NULL);
	bufferevent_incref(stream);
	event_base_once(base, -1, EV_TIMEOUT, on_ready, stream, NULL);
	return stream;
}

/* The listening socket stays readable after a failure, so the loop would spin without a pause. */
static void on_accept_error(struct evconnlistener *listener, void *arg)
{
	(void)arg;
	evconnlistener_disable(listener);
	event_base_once(agent.base, -1, EV_TIMEOUT, on_accept_again, listener, &(struct timeval){.tv_usec = 100000});
}

int api_start(int listening_fd)
{
	struct evhttp *http = evhttp_new(agent.base);
	struct evconnlistener *listener = evconnlistener_new(agent.base, NULL, NULL, LEV_OPT_CLOSE_ON_EXEC, 0, listening_fd);
	if (http == NULL || listener == NULL || evhttp_bind_listener(http, listener) == NULL)
		return -ENOMEM;
	evconnlistener_set_error_cb(listener, on_accept_error);
	evhttp_set_allowed_methods(http, EVHTTP_REQ_GET | EVHTTP_REQ_PUT);
	evhttp_set_max_headers_size(http, HEAD_SIZE_MAX);
	evhttp_set_max_body_size(http, BODY_SIZE_MAX);
	evhttp_set_timeout(http, IDLE_MAX_S);
	evhttp_set_bevcb(http, on_accept, NULL);
	evhttp_set_gencb(http, on_request, NULL);
	callers_init();
	copy_set_observer(agent.copy, queries_observe, NULL);
	return 0;
}
