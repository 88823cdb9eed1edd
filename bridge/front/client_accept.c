/* See client.h: accepting connections. */
#include "bridge/front/client_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define ACCEPTS_PER_TURN 64u
#define PROBE_AFTER_S 15 /* of silence on TCP, and then two more probes */
#define PROBE_AGAIN_S 5
#define PROBES 3
#define OPEN_PAUSE_S 1	       /* until the next try to listen at redis_listen */
#define ACCEPT_PAUSE_US 100000 /* when descriptors or memory are short: a listening socket stays readable */

static const char too_many_text[] = "ERR busy too many connections; close some, or raise connections_max\n";
static const char too_many_redis_text[] = "-ERR max number of clients reached\r\n";

static void set_listening(struct clients *clients, bool on)
{
	for (unsigned k = 0; k < clients->options.sockets->n; k++) {
		if (clients->options.sockets->places[k].fd < 0)
			continue;
		if (on)
			event_add(&clients->listeners[k].event, NULL);
		else
			event_del(&clients->listeners[k].event);
	}
}

static void on_accept_again(evutil_socket_t fd, short what, void *arg)
{
	struct clients *clients = arg;
	(void)fd;
	(void)what;
	if (!clients->stopping)
		set_listening(clients, true);
}

static void pause_accepting(struct clients *clients, int error)
{
	const struct timeval pause = {.tv_usec = ACCEPT_PAUSE_US};
	service_log_lasting(4, "accept-failed", NULL,
			    "cannot accept a connection: %s; trying again in %d ms (%u are open)", strerror(error),
			    ACCEPT_PAUSE_US / 1000, clients->n);
	set_listening(clients, false);
	event_add(&clients->accept_again, &pause);
}

static void refuse(struct clients *clients, int fd, const char *text)
{
	(void)send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT); /* a courtesy */
	client_drop_input(clients, fd);
	close(fd);
}

/* The connection works without these, too. */
static void set_option(int fd, int level, int option, int value)
{
	(void)setsockopt(fd, level, option, &value, sizeof value);
}

/* Short replies leave at once, and a host that is gone is noticed after half a minute. */
static void set_tcp_options(int fd)
{
	set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, PROBE_AFTER_S);
	set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, PROBE_AGAIN_S);
	set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, PROBES);
	set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

/* The kernel sends no keepalive probes while sent data is unacknowledged, so this sets a limit for that, too. The limit also ends
 * connections whose clients do not read. So it applies only while a connection holds a key. */
void client_limit_silence(const struct client *client)
{
	int limit_ms = stream_holds(client->stream) ? (PROBE_AFTER_S + PROBE_AGAIN_S * PROBES) * 1000 : 0;
	if (client_is_remote(client))
		set_option(client->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, limit_ms);
}

static void accept_client(struct listener *listener, int fd)
{
	struct clients *clients = listener->clients;
	const struct socket_place *place = listener->place;
	if (place->refusal[0] != '\0') {
		client_report_refused(clients, fd, "", "raft.conf has no section for its socket");
		refuse(clients, fd, place->refusal);
	} else if (clients->n >= clients->options.connections_max) {
		service_log_lasting(4, "too-many-connections", NULL,
				    "refused a connection: %u are open, which is connections_max",
				    clients->options.connections_max);
		refuse(clients, fd, place->redis ? too_many_redis_text : too_many_text);
	} else if (listener->n >= place->connections_max) {
		service_log_lasting(4, "too-many-connections", NULL,
				    "refused a connection: %u are open, which is connections_max of [socket %s]",
				    place->connections_max, place->space.name);
		refuse(clients, fd, place->redis ? too_many_redis_text : too_many_text);
	} else {
		if (place->redis)
			set_tcp_options(fd);
		if (!client_new(listener, fd))
			close(fd);
	}
}

static void on_listener(evutil_socket_t listen_fd, short what, void *arg)
{
	struct listener *listener = arg;
	(void)what;
	for (unsigned k = 0; k < ACCEPTS_PER_TURN; k++) {
		int fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (fd < 0 && (errno == EINTR || errno == ECONNABORTED))
			continue;
		if (fd < 0) {
			if (errno != EAGAIN && errno != EWOULDBLOCK)
				pause_accepting(listener->clients, errno);
			return;
		}
		accept_client(listener, fd);
	}
}

static bool start_listener(struct listener *listener)
{
	return event_assign(&listener->event, listener->clients->options.base, listener->place->fd,
			    EV_READ | EV_PERSIST, on_listener, listener) == 0 &&
	       event_add(&listener->event, NULL) == 0;
}

static void open_later(struct clients *clients)
{
	const struct timeval pause = {.tv_sec = OPEN_PAUSE_S};
	event_add(&clients->open_again, &pause);
}

static void on_open_again(evutil_socket_t fd, short what, void *arg)
{
	struct clients *clients = arg;
	struct sockets *sockets = clients->options.sockets;
	(void)fd;
	(void)what;
	if (!sockets_open_again(sockets))
		open_later(clients);
	else if (!start_listener(&clients->listeners[sockets->n - 1]))
		service_log(3, "redis-listen", "no Redis clients over TCP: out of memory");
}

bool listeners_start(struct clients *clients)
{
	const struct sockets *sockets = clients->options.sockets;
	struct event_base *base = clients->options.base;
	clients->listeners = memory_zero(sockets->n, sizeof *clients->listeners);
	if (clients->listeners == NULL)
		return false;
	if (event_assign(&clients->accept_again, base, -1, EV_TIMEOUT, on_accept_again, clients) < 0 ||
	    event_assign(&clients->open_again, base, -1, EV_TIMEOUT, on_open_again, clients) < 0) {
		memory_free(clients->listeners);
		return false;
	}
	for (unsigned k = 0; k < sockets->n; k++) {
		struct listener *listener = &clients->listeners[k];
		listener->clients = clients;
		listener->place = &sockets->places[k];
		if (listener->place->fd < 0) {
			open_later(clients);
			continue;
		}
		if (start_listener(listener))
			continue;
		while (k-- > 0)
			event_del(&clients->listeners[k].event);
		memory_free(clients->listeners);
		return false;
	}
	return true;
}

/* A socket unit with several ListenStream= has several listeners for one section. */
void clients_list_applications(const struct clients *clients, struct kv_applications *ret_applications,
			       uint64_t ret_requests[KV_APPLICATIONS_MAX])
{
	ret_applications->n = 0;
	memset(ret_requests, 0, KV_APPLICATIONS_MAX * sizeof *ret_requests);
	for (unsigned k = 0; k < clients->options.sockets->n; k++) {
		const struct listener *listener = &clients->listeners[k];
		const struct key_space *space = &listener->place->space;
		const char *prefix = space->prefix_size > 0 ? (const char *)space->prefix : "";
		struct kv_application *row =
			space->name[0] != '\0' ? kv_applications_add(ret_applications, space->name, prefix) : NULL;
		if (row == NULL)
			continue;
		row->connections += listener->n;
		ret_requests[row - ret_applications->rows] += listener->requests;
	}
}

void listeners_stop(struct clients *clients)
{
	raft_assert(clients->listeners != NULL);
	set_listening(clients, false);
	event_del(&clients->accept_again);
	event_del(&clients->open_again);
	if (clients->stopping)
		event_del(&clients->look_again);
}
