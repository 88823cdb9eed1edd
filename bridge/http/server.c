#include "bridge/http/server.h"

#include "bridge/http/call.h"
#include "common/base/assert.h"
#include "common/service/service.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/bufferevent.h>
#include <event2/listener.h>
#include <netinet/tcp.h>
#include <strings.h>
#include <syslog.h>

#define HEADERS_SIZE_MAX (16u * 1024u)
/* Every endpoint accepts much less. But the text of evhttp's own 413 cannot be changed, and OpenTofu, which first sends its whole state,
 * splits it only after a reply with the words "too large". */
#define BODY_SIZE_MAX (32u * 1024u * 1024u)
#define IDLE_MAX_S 120 /* This is longer than the 90 s after which Go's clients close an idle connection themselves. */

struct http_listener {
	struct evhttp *http;
	struct evconnlistener *listener;
	const char *address;
	bool is_tcp;
};

static struct {
	struct event_base *base;
	struct line_word token;
	struct http_listener listeners[SERVER_LISTENERS_MAX];
	unsigned n_listeners, n_connections, connections_max;
	size_t unsent_size; /* This is the sum of the output buffers of all connections. */
	bool stopping;
} server;

/* Access ----------------------------------------------------------------------------------------------- */

/* A web site can make its own name resolve to 127.0.0.1 (DNS rebinding), but the browser then sends that name as the host. */
static bool is_own_host(const char *header)
{
	struct in6_addr address;
	char host[INET6_ADDRSTRLEN] = "";
	bool is_ipv6 = header[0] == '[';
	size_t size = strcspn(header + is_ipv6, is_ipv6 ? "]" : ":");
	if (size >= sizeof host)
		return false;
	memcpy(host, header + is_ipv6, size);
	return strcasecmp(host, "localhost") == 0 || inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host, &address) == 1;
}

/* The time of the comparison does not depend on how much of the token is right. */
static bool is_token(struct line_word given)
{
	unsigned difference = given.size != server.token.size;
	for (size_t k = 0; k < given.size; k++)
		difference |= given.data[k] ^ server.token.data[k % server.token.size];
	return difference == 0;
}

static struct http_problem check_access(const struct http_listener *listener, const struct http_call *call)
{
	const struct evkeyvalq *headers = evhttp_request_get_input_headers(call->request);
	const char *host = evhttp_find_header(headers, "Host"), *token = evhttp_find_header(headers, "X-Consul-Token");
	const char *authorization = evhttp_find_header(headers, "Authorization");
	if (evhttp_find_header(headers, "Origin") != NULL || evhttp_find_header(headers, "Sec-Fetch-Site") != NULL)
		return (struct http_problem){403, "Permission denied: requests from web browsers are not served"};
	if (listener->is_tcp && host != NULL && !is_own_host(host))
		return (struct http_problem){
			403, "Permission denied: the Host header must be localhost or an IP address; a proxy must replace it"};
	if (token == NULL && authorization != NULL && strncasecmp(authorization, "Bearer ", strlen("Bearer ")) == 0)
		token = authorization + strlen("Bearer ");
	struct line_word given = token != NULL ? word_of(token) : call->target.token;
	if (server.token.size == 0 || is_token(given))
		return (struct http_problem){0};
	return (struct http_problem){403, given.size == 0 ? "Permission denied: send the token in the header X-Consul-Token"
							  : "Permission denied: the token is wrong"};
}

static void on_request(struct evhttp_request *request, void *arg)
{
	const struct http_listener *listener = arg;
	struct http_call *call = call_new(request, listener->address);
	struct http_problem problem = decode_target(&call->arena, evhttp_request_get_uri(request), &call->target);
	if (problem.status == 0)
		problem = check_access(listener, call);
	if (problem.status == 0 && call_memory_is_short(evbuffer_get_length(evhttp_request_get_input_buffer(request))))
		problem = call_memory_problem;
	if (server.stopping)
		evhttp_add_header(evhttp_request_get_output_headers(request), "Connection", "close");
	if (problem.status != 0)
		call_reject(call, problem);
	else
		endpoints_serve(call);
}

/* Connections ------------------------------------------------------------------------------------------ */

/* evhttp does not limit the sum of all unfinished requests, nor what a client sends while it does not read its reply. */
static void on_input_changed(struct evbuffer *input, const struct evbuffer_cb_info *change, void *stream)
{
	size_t size = evbuffer_get_length(input);
	if (change->n_added > 0 && (size > BODY_SIZE_MAX + HEADERS_SIZE_MAX || call_memory_is_short(size)))
		(void)shutdown(bufferevent_getfd(stream),
			       SHUT_RDWR); /* evhttp then finds the end of the input, and frees the connection. */
}

static void on_output_changed(struct evbuffer *output, const struct evbuffer_cb_info *change, void *arg)
{
	(void)output;
	(void)arg;
	server.unsent_size += change->n_added - change->n_deleted;
}

static void on_connection_closed(struct evhttp_connection *connection, void *output)
{
	(void)connection;
	evbuffer_remove_cb(output, on_output_changed, NULL);
	server.unsent_size -= evbuffer_get_length(output);
	server.n_connections--;
}

/* libevent 2.1 has no callback for a new connection. This one runs after evhttp has set the stream up and before its first read, and finds
 * the connection in the argument of the stream's callbacks. */
static void on_connection_ready(evutil_socket_t fd, short what, void *stream)
{
	static const char too_many[] = "HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nX-Raft-Outcome: not-executed\r\n"
				       "Content-Length: 31\r\n\r\nthere are too many connections\n";
	void *connection = NULL;
	(void)fd;
	(void)what;
	bufferevent_getcb(stream, NULL, NULL, NULL, &connection);
	if (connection != NULL && server.n_connections == server.connections_max) {
		service_log_lasting(LOG_WARNING, "http-connections", NULL, "rejected a connection, because %u are open",
				    server.n_connections);
		(void)send(bufferevent_getfd(stream), too_many, sizeof too_many - 1, MSG_NOSIGNAL);
		evhttp_connection_free(connection);
	} else if (connection != NULL) {
		server.n_connections++;
		evbuffer_add_cb(bufferevent_get_output(stream), on_output_changed, NULL);
		evhttp_connection_set_closecb(connection, on_connection_closed, bufferevent_get_output(stream));
	}
	bufferevent_decref(stream);
}

static struct bufferevent *on_accept(struct event_base *base, void *arg)
{
	struct bufferevent *stream = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
	(void)arg;
	raft_assert(stream != NULL);
	bufferevent_set_max_single_write(stream, JSON_SIZE_MAX);
	evbuffer_add_cb(bufferevent_get_input(stream), on_input_changed, stream);
	bufferevent_incref(stream);
	event_base_once(base, -1, EV_TIMEOUT, on_connection_ready, stream, NULL);
	return stream;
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
	evhttp_set_max_headers_size(listener->http, HEADERS_SIZE_MAX);
	evhttp_set_max_body_size(listener->http, BODY_SIZE_MAX);
	evhttp_set_timeout(listener->http, IDLE_MAX_S);
	evhttp_set_bevcb(listener->http, on_accept, NULL);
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
	return calls_count() == 0 && server.unsent_size == 0;
}

void server_init(struct event_base *base, struct line_word token, unsigned connections_max)
{
	server.base = base;
	server.token = token;
	server.connections_max = connections_max;
}
