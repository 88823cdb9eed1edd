/* See endpoint.h. */
#include "common/metrics/endpoint.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/unix_socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define BACKLOG 16
#define TICK_MS 50u
#define ACCEPT_AGAIN_MS 200u
/* Whatever stands in a page, a browser runs and loads only files of this endpoint, and no other site may frame them. */
#define POLICY                                                                                                         \
	"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri "       \
	"'none'; "                                                                                                     \
	"form-action 'none'; frame-ancestors 'none'"

/* evhttp tells of a connection when it begins and, once a request was handed over, of its end. One that never sends a
 * request, or one that evhttp refuses by itself, would be known to nobody: so each is held here from the beginning, looked
 * at a few times a second, and ended here when its time is over. */
struct connection {
	struct metrics_call call; /* This comes first, so that a call leads to its connection. */
	struct metrics_endpoint *endpoint;
	struct bufferevent *stream;	/* one reference is ours, and with it the descriptor; NULL: the slot is free */
	struct evhttp_connection *http; /* known once there was a request */
	struct evhttp_request *waiting; /* for the state or the owner's reply; NULL: none */
	struct event *tick;
	unsigned ticks;
};

/* What was written last, for further requests of the same moment. */
struct rendering {
	char *text; /* NULL: nothing is cached */
	size_t len;
};

struct metrics_endpoint {
	struct metrics_endpoint_options options;
	char path[sizeof((struct sockaddr_un *)NULL)->sun_path];
	struct evhttp *http;
	struct evconnlistener *listener; /* owned by http once that has it */
	struct metrics_endpoint_stats stats;
	struct rendering metrics, state;
	struct event *forget; /* ends the cache's life */
	struct event *again;  /* listens again after accept() failed */
	struct metrics_endpoint *next;
	struct connection connections[];
};

/* Those that listen. evhttp needs the argument of the listener's callbacks for itself: on_accept_error looks its endpoint up here. */
static struct metrics_endpoint *endpoints;

/* Connections ----------------------------------------------------------------------------------------- */

static void release(struct connection *connection)
{
	struct metrics_endpoint *endpoint = connection->endpoint;

	raft_assert(connection->stream != NULL && endpoint->stats.connections > 0);
	if (connection->call.state != NULL)
		endpoint->options.end(connection->call.state);
	connection->call.state = NULL;
	/* evhttp leaves a request without an answer to us when its connection has ended. */
	if (connection->waiting != NULL && evhttp_request_get_connection(connection->waiting) == NULL)
		evhttp_request_free(connection->waiting);
	connection->waiting = NULL;
	if (connection->http != NULL)
		evhttp_connection_set_closecb(connection->http, NULL, NULL);
	connection->http = NULL;
	(void)event_del(connection->tick); /* fails only when it was never set up */
	(void)bufferevent_decref(connection->stream);
	connection->stream = NULL;
	endpoint->stats.connections--;
	if (endpoint->listener != NULL)
		(void)evconnlistener_enable(
			endpoint->listener); /* fails without memory; the next release tries again */
}

static void on_close(struct evhttp_connection *http, void *arg)
{
	struct connection *connection = arg;
	raft_assert(connection->http == http);
	release(connection);
}

/* evhttp has freed the stream, but for our reference. */
static bool is_abandoned(struct bufferevent *stream)
{
	bufferevent_event_cb on_event = NULL;
	bufferevent_getcb(stream, NULL, NULL, &on_event, NULL);
	return on_event == NULL;
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct connection *connection = arg;
	(void)fd;
	(void)what;
	if (is_abandoned(connection->stream)) {
		release(connection);
		return;
	}
	if (++connection->ticks < connection->endpoint->options.connection_seconds * 1000u / TICK_MS)
		return;
	if (connection->waiting != NULL)
		evhttp_send_error(connection->waiting, HTTP_SERVUNAVAIL, NULL); /* gives the request back to evhttp */
	connection->waiting = NULL;
	/* What is left of the connection ends by itself, as evhttp reads the end of its input. */
	connection->endpoint->stats.cut++;
	(void)shutdown(bufferevent_getfd(connection->stream), SHUT_RDWR); /* closed already: fine */
	release(connection);
}

/* The stream of a connection that is being accepted; there is a free slot whenever the listener is enabled. NULL, when
 * memory is short, lets evhttp make one of its own, if it can: that one is ended by evhttp's timeout for silent clients. */
static struct bufferevent *on_accept(struct event_base *base, void *arg)
{
	static const struct timeval tick = {.tv_usec = TICK_MS * 1000};
	struct metrics_endpoint *endpoint = arg;
	struct connection *connection = endpoint->connections;

	while (connection->stream != NULL)
		connection++;
	raft_assert(connection < endpoint->connections + endpoint->options.connections_max);
	struct bufferevent *stream = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
	if (stream == NULL || event_add(connection->tick, &tick) < 0) {
		if (stream != NULL)
			bufferevent_free(stream);
		return NULL;
	}
	(void)bufferevent_priority_set(stream, endpoint->options.priority); /* without it, a little earlier or later */
	bufferevent_incref(stream);
	connection->stream = stream;
	connection->ticks = 0;
	if (++endpoint->stats.connections == endpoint->options.connections_max)
		(void)evconnlistener_disable(endpoint->listener);
	return stream;
}

/* No descriptor is left, or no memory: who knocked stays at the door, and the loop must not turn for that all the time. */
static void on_accept_error(struct evconnlistener *listener, void *http)
{
	static const struct timeval wait = {.tv_usec = ACCEPT_AGAIN_MS * 1000};
	struct metrics_endpoint *endpoint = endpoints;
	(void)http;
	while (endpoint != NULL && endpoint->listener != listener)
		endpoint = endpoint->next;
	raft_assert(endpoint != NULL);
	if (event_add(endpoint->again, &wait) == 0)
		(void)evconnlistener_disable(listener); /* if not, it is called again */
}

static void on_again(evutil_socket_t fd, short what, void *arg)
{
	struct metrics_endpoint *endpoint = arg;
	(void)fd;
	(void)what;
	if (endpoint->stats.connections < endpoint->options.connections_max) /* or the next release does it */
		(void)evconnlistener_enable(endpoint->listener);
}

/* Answers --------------------------------------------------------------------------------------------- */

static void send_answer(struct evhttp_request *request, int code, const char *reason, const char *type,
			const char *body, size_t len)
{
	struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
	struct evbuffer *out = evbuffer_new();

	/* What cannot be added for want of memory is missed by the client, and the connection still ends. */
	(void)evhttp_add_header(headers, "Content-Type", type);
	(void)evhttp_add_header(headers, "Connection", "close");
	(void)evhttp_add_header(headers, "Cache-Control", "no-store");
	(void)evhttp_add_header(headers, "X-Content-Type-Options", "nosniff");
	(void)evhttp_add_header(headers, "Content-Security-Policy", POLICY);
	(void)evhttp_add_header(headers, "Cross-Origin-Resource-Policy", "same-origin");
	(void)evhttp_add_header(headers, "Referrer-Policy", "no-referrer");
	if (evhttp_request_get_command(request) == EVHTTP_REQ_HEAD) {
		char size[32];
		(void)snprintf(size, sizeof size, "%zu", len);
		(void)evhttp_add_header(headers, "Content-Length", size); /* of the body that GET gets */
		len = 0;
	}
	if (out == NULL || evbuffer_add(out, body, len) < 0)
		evhttp_send_error(request, HTTP_INTERNAL, NULL);
	else
		evhttp_send_reply(request, code, reason, out);
	if (out != NULL)
		evbuffer_free(out);
}

static void send_text(struct evhttp_request *request, int code, const char *reason, const char *body)
{
	send_answer(request, code, reason, "text/plain; charset=utf-8", body, strlen(body));
}

static void on_forget(evutil_socket_t fd, short what, void *arg)
{
	struct metrics_endpoint *endpoint = arg;
	(void)fd;
	(void)what;
	free(endpoint->metrics.text);
	free(endpoint->state.text);
	endpoint->metrics = endpoint->state = (struct rendering){0};
}

/* Renders endpoint->metrics or endpoint->state, unless it is cached. Returns 0, -EAGAIN while the state is being asked for, or -ENOMEM
 * if there is no memory or the text does not fit. */
static int render(struct metrics_endpoint *endpoint, struct rendering *rendering)
{
	static const struct timeval life = {.tv_usec = METRICS_CACHE_MS * 1000};
	uint64_t begin_us = clock_us(CLOCK_MONOTONIC);
	bool waits = false;

	if (rendering->text != NULL)
		return 0;
	char *buf = malloc(METRICS_TEXT_MAX);
	if (buf == NULL)
		return -ENOMEM;
	struct metrics_text text = metrics_text(buf, METRICS_TEXT_MAX);
	if (rendering == &endpoint->metrics) {
		endpoint->options.render(endpoint->options.arg, &text);
		endpoint->stats.render_us_max =
			max_u64(endpoint->stats.render_us_max, clock_us(CLOCK_MONOTONIC) - begin_us);
	} else {
		waits = !endpoint->options.state(endpoint->options.arg, &text);
	}
	if (waits || text.overflow || event_add(endpoint->forget, &life) < 0) {
		free(buf);
		return waits ? -EAGAIN : -ENOMEM;
	}
	*rendering = (struct rendering){buf, text.len};
	return 0;
}

static void answer_metrics(struct metrics_endpoint *endpoint, struct evhttp_request *request)
{
	if (render(endpoint, &endpoint->metrics) < 0)
		send_text(request, HTTP_INTERNAL, "Internal Server Error", "the metrics do not fit into memory\n");
	else
		send_answer(request, HTTP_OK, "OK", "text/plain; version=0.0.4; charset=utf-8", endpoint->metrics.text,
			    endpoint->metrics.len);
}

/* False: the request has to wait. */
static bool answer_state(struct metrics_endpoint *endpoint, struct evhttp_request *request)
{
	int r = render(endpoint, &endpoint->state);

	if (r == -EAGAIN)
		return false;
	if (r < 0)
		send_text(request, HTTP_INTERNAL, "Internal Server Error", "the state does not fit into memory\n");
	else
		send_answer(request, HTTP_OK, "OK", "application/json", endpoint->state.text, endpoint->state.len);
	return true;
}

void metrics_endpoint_resume(struct metrics_endpoint *endpoint)
{
	for (unsigned k = 0; k < endpoint->options.connections_max; k++) {
		struct connection *connection = &endpoint->connections[k];
		struct evhttp_request *request = connection->waiting;
		if (request == NULL)
			continue;
		connection->waiting = NULL; /* the answer may end the connection */
		if (!answer_state(endpoint, request))
			connection->waiting = request;
	}
}

static bool answer_file(const struct metrics_endpoint *endpoint, struct evhttp_request *request, const char *path)
{
	for (const struct metrics_file *file = endpoint->options.files; file != NULL && file->path != NULL; file++) {
		if (strcmp(file->path, path) != 0)
			continue;
		send_answer(request, HTTP_OK, "OK", file->type, file->bytes, file->size);
		return true;
	}
	return false;
}

static void answer_check(struct metrics_endpoint *endpoint, struct evhttp_request *request, bool ready)
{
	char body[2048];
	struct metrics_text text = metrics_text(body, sizeof body);
	bool fine = endpoint->options.check(endpoint->options.arg, ready, &text);

	metrics_line(&text, "%s", fine ? "ok" : "failed");
	raft_assert(!text.overflow);
	send_text(request, fine ? HTTP_OK : HTTP_SERVUNAVAIL, fine ? "OK" : "Service Unavailable", body);
}

/* NULL: memory was short when it was accepted. */
static struct connection *note_connection(struct metrics_endpoint *endpoint, struct evhttp_request *request)
{
	struct evhttp_connection *http = evhttp_request_get_connection(request);
	const struct bufferevent *stream = evhttp_connection_get_bufferevent(http);

	for (unsigned k = 0; k < endpoint->options.connections_max; k++) {
		struct connection *connection = &endpoint->connections[k];
		if (connection->stream != stream)
			continue;
		connection->http = http;
		evhttp_connection_set_closecb(http, on_close, connection);
		return connection;
	}
	return NULL;
}

static void take_state_request(struct metrics_endpoint *endpoint, struct evhttp_request *request,
			       struct connection *connection)
{
	if (answer_state(endpoint, request))
		return;
	if (connection != NULL)
		connection->waiting = request;
	else
		evhttp_send_error(request, HTTP_SERVUNAVAIL, NULL);
}

static void pass_to_owner(struct evhttp_request *request, struct connection *connection, const char *path)
{
	if (connection == NULL) {
		evhttp_send_error(request, HTTP_SERVUNAVAIL, NULL);
		return;
	}
	const struct metrics_endpoint_options *options = &connection->endpoint->options;
	connection->waiting = request;
	connection->call.path = path;
	connection->call.host = evhttp_find_header(evhttp_request_get_input_headers(request), "Host");
	options->serve(options->arg, &connection->call);
}

void metrics_call_reply(struct metrics_call *call, int code, const char *type, const char *body, size_t len)
{
	struct connection *connection = (struct connection *)call;
	struct evhttp_request *request = connection->waiting;

	connection->waiting = NULL;
	send_answer(request, code, NULL, type, body, len);
}

/* Monitoring systems often reach a host by its name, so these paths are served for any Host header, in whatever folder. */
static bool is_for_monitoring(const char *path)
{
	const char *name = strrchr(path, '/');
	return name != NULL && (strcmp(name, "/metrics") == 0 || strcmp(name, "/healthz") == 0 ||
				strcmp(name, "/readyz") == 0 || strcmp(name, "/targets") == 0);
}

/* Another site can let its own name lead to this address, and a browser then shows it the answers. It cannot do that with an address or
 * with "localhost". A browser never reaches a Unix socket by itself, and always names a host. */
static bool is_own_host(const struct metrics_endpoint *endpoint, struct evhttp_request *request)
{
	const char *header = evhttp_find_header(evhttp_request_get_input_headers(request), "Host");
	struct in6_addr address;
	char host[INET6_ADDRSTRLEN];

	if (header == NULL || endpoint->path[0] != '\0')
		return true;
	bool is_ipv6 = header[0] == '[';
	size_t len = strcspn(header + is_ipv6, is_ipv6 ? "]" : ":");
	if (len >= sizeof host)
		return false;
	memcpy(host, header + is_ipv6, len);
	host[len] = '\0';
	return strcasecmp(host, "localhost") == 0 || inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host, &address) == 1;
}

static void on_request(struct evhttp_request *request, void *arg)
{
	struct metrics_endpoint *endpoint = arg;
	const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(request);
	const char *path = uri == NULL ? NULL : evhttp_uri_get_path(uri);

	struct connection *connection = note_connection(endpoint, request);
	endpoint->stats.requests++;
	if (path == NULL)
		send_text(request, HTTP_BADREQUEST, "Bad Request", "the request has no path\n");
	else if (strcmp(path, "/metrics") == 0)
		answer_metrics(endpoint, request);
	else if (endpoint->options.serve != NULL && (is_for_monitoring(path) || is_own_host(endpoint, request)))
		pass_to_owner(request, connection, path);
	else if (strcmp(path, "/healthz") == 0 && endpoint->options.check != NULL)
		answer_check(endpoint, request, false);
	else if (strcmp(path, "/readyz") == 0 && endpoint->options.check != NULL)
		answer_check(endpoint, request, true);
	else if (!is_own_host(endpoint, request))
		send_text(request, 421, "Misdirected Request",
			  "open the page as localhost or by its address; a proxy must send 'Host: localhost'\n");
	else if (strcmp(path, "/state.json") == 0 && endpoint->options.state != NULL)
		take_state_request(endpoint, request, connection);
	else if (!answer_file(endpoint, request, path))
		send_text(request, HTTP_NOTFOUND, "Not Found", "try /, /metrics, /healthz or /readyz\n");
}

/* Life ------------------------------------------------------------------------------------------------ */

static int bind_path(int fd, struct metrics_endpoint *endpoint)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	if (strlen(endpoint->options.path) >= sizeof address.sun_path)
		return -ENAMETOOLONG;
	memcpy(address.sun_path, endpoint->options.path, strlen(endpoint->options.path) + 1);
	int r = unix_socket_bind(fd, &address, endpoint->options.mode);
	if (r == 0)
		memcpy(endpoint->path, address.sun_path, sizeof endpoint->path);
	return r;
}

static int bind_address(int fd, const struct metrics_endpoint_options *options)
{
	struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(options->port)};
	struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(options->port)};
	const int on = 1;
	int r;

	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) < 0)
		return -errno;
	if (inet_pton(AF_INET, options->host, &v4.sin_addr) == 1)
		r = bind(fd, (const struct sockaddr *)&v4, sizeof v4);
	else if (inet_pton(AF_INET6, options->host, &v6.sin6_addr) == 1)
		r = bind(fd, (const struct sockaddr *)&v6, sizeof v6);
	else
		return -EINVAL;
	return r < 0 ? -errno : 0;
}

static int open_socket(struct metrics_endpoint *endpoint)
{
	const struct metrics_endpoint_options *options = &endpoint->options;
	bool local = options->path[0] != '\0';
	int family = local ? AF_UNIX : strchr(options->host, ':') != NULL ? AF_INET6 : AF_INET;
	int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return -errno;
	int r = local ? bind_path(fd, endpoint) : bind_address(fd, options);
	if (r == 0 && listen(fd, BACKLOG) < 0)
		r = -errno;
	if (r == 0)
		return fd;
	(void)close(fd); /* nobody has connected */
	return r;
}

static int set_up(struct metrics_endpoint *endpoint)
{
	struct event_base *base = endpoint->options.base;

	endpoint->forget = event_new(base, -1, 0, on_forget, endpoint);
	endpoint->again = event_new(base, -1, 0, on_again, endpoint);
	endpoint->http = evhttp_new(base);
	if (endpoint->forget == NULL || endpoint->again == NULL || endpoint->http == NULL)
		return -ENOMEM;
	for (unsigned k = 0; k < endpoint->options.connections_max; k++) {
		struct connection *connection = &endpoint->connections[k];
		connection->endpoint = endpoint;
		connection->tick = event_new(base, -1, EV_PERSIST, on_tick, connection);
		if (connection->tick == NULL)
			return -ENOMEM;
	}
	evhttp_set_allowed_methods(endpoint->http, EVHTTP_REQ_GET | EVHTTP_REQ_HEAD);
	evhttp_set_max_headers_size(endpoint->http, METRICS_HEADERS_MAX);
	evhttp_set_max_body_size(endpoint->http, 0);
	evhttp_set_timeout(endpoint->http, (int)endpoint->options.connection_seconds + 1); /* the limit here comes first */
	evhttp_set_bevcb(endpoint->http, on_accept, endpoint);
	evhttp_set_gencb(endpoint->http, on_request, endpoint);
	return 0;
}

static int start_listening(struct metrics_endpoint *endpoint)
{
	int fd = endpoint->options.passed_fd != 0 ? endpoint->options.passed_fd : open_socket(endpoint);

	if (fd < 0)
		return fd;
	endpoint->listener = evconnlistener_new(endpoint->options.base, NULL, NULL,
						LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, 0, fd);
	if (endpoint->listener == NULL) {
		(void)close(fd); /* as above */
		return -ENOMEM;
	}
	if (evhttp_bind_listener(endpoint->http, endpoint->listener) == NULL) {
		evconnlistener_free(endpoint->listener);
		endpoint->listener = NULL;
		return -ENOMEM;
	}
	endpoint->next = endpoints;
	endpoints = endpoint;
	evconnlistener_set_error_cb(endpoint->listener, on_accept_error);
	return 0;
}

int metrics_endpoint_open(const struct metrics_endpoint_options *options, struct metrics_endpoint **ret, char *message)
{
	const unsigned connections_max = options->connections_max != 0 ? options->connections_max : METRICS_CONNECTIONS_MAX;
	struct metrics_endpoint *endpoint = calloc(1, sizeof *endpoint + connections_max * sizeof *endpoint->connections);
	int r = -ENOMEM;

	raft_assert(options->path[0] != '\0' || options->host[0] != '\0' || options->passed_fd != 0);
	if (endpoint != NULL) {
		endpoint->options = *options;
		endpoint->options.connections_max = connections_max;
		if (options->connection_seconds == 0)
			endpoint->options.connection_seconds = METRICS_CONNECTION_SECONDS;
		r = set_up(endpoint);
	}
	if (r == 0)
		r = start_listening(endpoint);
	if (r == 0) {
		*ret = endpoint;
		return 0;
	}
	if (options->path[0] != '\0')
		(void)snprintf(message, METRICS_MESSAGE_MAX, "cannot serve metrics at %s: %s", options->path,
			       strerror(-r));
	else
		(void)snprintf(message, METRICS_MESSAGE_MAX, "cannot serve metrics at %s, port %u: %s", options->host,
			       options->port, strerror(-r));
	metrics_endpoint_free(endpoint);
	return r;
}

struct metrics_endpoint *metrics_endpoint_free(struct metrics_endpoint *endpoint)
{
	if (endpoint == NULL)
		return NULL;
	for (struct metrics_endpoint **at = &endpoints; *at != NULL; at = &(*at)->next) {
		if (*at == endpoint) {
			*at = endpoint->next;
			break;
		}
	}
	endpoint->listener = NULL; /* goes with the server, and so do its connections */
	if (endpoint->http != NULL)
		evhttp_free(endpoint->http);
	for (unsigned k = 0; k < endpoint->options.connections_max; k++) {
		struct connection *connection = &endpoint->connections[k];
		if (connection->stream != NULL)
			release(connection);
		if (connection->tick != NULL)
			event_free(connection->tick);
	}
	if (endpoint->forget != NULL)
		event_free(endpoint->forget);
	if (endpoint->again != NULL)
		event_free(endpoint->again);
	if (endpoint->path[0] != '\0')
		(void)unlink(endpoint->path); /* gone already: fine */
	free(endpoint->metrics.text);
	free(endpoint->state.text);
	free(endpoint);
	return NULL;
}

void metrics_endpoint_get_stats(const struct metrics_endpoint *endpoint, struct metrics_endpoint_stats *ret_stats)
{
	*ret_stats = endpoint->stats;
}
