#include "bridge/http/server/server.h"

#include "bridge/http/server/admission.h"
#include "bridge/http/server/connection.h"
#include "bridge/http/server/router.h"
#include "common/base/assert.h"
#include "common/service/service.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/keyvalq_struct.h>
#include <event2/listener.h>
#include <netinet/tcp.h>
#include <strings.h>
#include <sys/queue.h>
#include <syslog.h>

struct http_listener {
	struct evhttp *http;
	struct evconnlistener *listener;
	const char *address;
	bool is_tcp;
};

static struct {
	struct event_base *base;
	struct http_listener listeners[SERVER_LISTENERS_MAX];
	unsigned n_listeners;
	bool stopping;
} server;

/* evhttp decodes no transfer coding but chunked. It would pass such a body on undecoded, or take it for the next request. */
static bool has_unreadable_body(const struct http_call *call)
{
	const struct evkeyvalq *headers = evhttp_request_get_input_headers(call->request);
	if (call->method != EVHTTP_REQ_PUT) /* The other methods use no body. */
		return false;
	const char *readable = evhttp_find_header(headers, "Content-Length") != NULL ? "identity" : "chunked";
	for (const struct evkeyval *header = TAILQ_FIRST(headers); header != NULL; header = TAILQ_NEXT(header, next))
		if (strcasecmp(header->key, "Transfer-Encoding") == 0 && strcasecmp(header->value, readable) != 0)
			return true;
	return false;
}

static void on_request(struct evhttp_request *request, void *arg)
{
	const struct http_listener *listener = arg;
	struct http_call *call = http_call_new(request, listener->address);
	struct http_problem problem = admission_check(call, listener->is_tcp);
	connection_end_request(request);
	if (problem.status == 0 && budget_is_short(evbuffer_get_length(evhttp_request_get_input_buffer(request))))
		problem = budget_memory_problem;
	bool is_unreadable = has_unreadable_body(call);
	if (problem.status == 0 && is_unreadable)
		problem = bad_request("this Transfer-Encoding is not supported; send the body either chunked or with a Content-Length");
	if (server.stopping || is_unreadable)
		http_add_header(call, "Connection", "close");
	if (problem.status != 0)
		http_reject(call, problem);
	else
		router_serve(call);
}

static void on_accept_again(evutil_socket_t fd, short what, void *listener)
{
	(void)fd;
	(void)what;
	if (!server.stopping)
		evconnlistener_enable(listener);
}

/* The listening socket stays readable after a failure, so the loop would spin without a pause. */
static void on_accept_error(struct evconnlistener *listener, void *arg)
{
	(void)arg;
	service_log_lasting(LOG_WARNING, "http-connections", NULL, "cannot accept a connection: %s", strerror(errno));
	evconnlistener_disable(listener);
	event_base_once(server.base, -1, EV_TIMEOUT, on_accept_again, listener, &(struct timeval){.tv_usec = 100000});
}

int server_listen(int fd, const char *address, bool is_tcp)
{
	raft_assert(server.n_listeners < SERVER_LISTENERS_MAX);
	struct http_listener *listener = &server.listeners[server.n_listeners];
	*listener = (struct http_listener){.http = evhttp_new(server.base), .address = address, .is_tcp = is_tcp};
	listener->listener = evconnlistener_new(server.base, NULL, NULL, LEV_OPT_CLOSE_ON_EXEC, 0, fd);
	if (listener->http == NULL || listener->listener == NULL || evhttp_bind_listener(listener->http, listener->listener) == NULL)
		return -ENOMEM;
	if (is_tcp && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0) /* Accepted sockets inherit the option. */
		return -errno;
	evconnlistener_set_error_cb(listener->listener, on_accept_error);
	evhttp_set_allowed_methods(listener->http, EVHTTP_REQ_GET | EVHTTP_REQ_PUT | EVHTTP_REQ_DELETE | EVHTTP_REQ_POST |
							   EVHTTP_REQ_OPTIONS | EVHTTP_REQ_HEAD | EVHTTP_REQ_PATCH);
	connections_manage(listener->http);
	evhttp_set_gencb(listener->http, on_request, listener);
	server.n_listeners++;
	return 0;
}

void server_stop_accepting(void)
{
	server.stopping = true;
	for (unsigned k = 0; k < server.n_listeners; k++)
		evconnlistener_disable(server.listeners[k].listener);
}

bool server_is_idle(void)
{
	return http_calls_count() == 0 && !connections_have_output();
}

void server_init(struct event_base *base, unsigned connections_max)
{
	server.base = base;
	connections_init(connections_max);
}
