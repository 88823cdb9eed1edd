/* Reads the clocks, and makes the system calls on connections. */
#include "bridge/proxy/sockets/internal.h"

#include "common/base/clock.h"
#include "common/service/service.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

/* Before closing a connection, the bridge discards the client's input with at most this many reads. That is far more data than a Unix
 * socket buffers. */
#define DROPPED_CHUNKS_MAX 64u
#define PROBE_AFTER_S 15 /* TCP keepalive: the idle time before the first probe */
#define PROBE_INTERVAL_S 5
#define PROBES 3

uint64_t clock_now_ms(void)
{
	return clock_ms(CLOCK_BOOTTIME);
}

uint64_t clock_wall_us(void)
{
	return clock_us(CLOCK_REALTIME);
}

/* Sets a socket option. Errors are ignored, because the connection also works without the option. */
static void set_option(int fd, int level, int option, int value)
{
	(void)setsockopt(fd, level, option, &value, sizeof value);
}

/* Disables Nagle's algorithm, so that short replies are sent at once. Enables keepalive probes, which detect a dead client host after
 * half a minute. */
void client_set_tcp_options(int fd)
{
	set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, PROBE_AFTER_S);
	set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, PROBE_INTERVAL_S);
	set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, PROBES);
	set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

/* Sets TCP_USER_TIMEOUT while the client holds a lock, and clears it otherwise. Keepalive alone can miss a dead client host, because the
 * kernel sends no probes while sent data is unacknowledged. The option is not always set, because it also disconnects live clients that do
 * not read. */
void client_limit_silence(const struct bridge_client *client)
{
	int limit_ms = stream_holds(client->stream) ? (PROBE_AFTER_S + PROBE_INTERVAL_S * PROBES) * 1000 : 0;
	if (client->is_tcp)
		set_option(client->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, limit_ms);
}

bool client_socket_watch(struct bridge_client *client, short what)
{
	const struct bridge_clients *clients = client->clients;
	/* WATCH_GONE is edge-triggered, so that unread input causes no further events. */
	short events = (short)((what == WATCH_GONE ? EV_READ | EV_ET : what) | EV_PERSIST);
	if (client->watched != 0)
		event_del(&client->event);
	return what == 0 ||
	       (event_assign(&client->event, clients->options.base, client->fd, events, clients->on_socket_event, client) == 0 &&
		event_add(&client->event, NULL) == 0);
}

ssize_t client_socket_receive(struct bridge_client *client, uint8_t *bytes, size_t size)
{
	return recv(client->fd, bytes, size, 0); /* cheaper than read() */
}

ssize_t client_socket_send(struct bridge_client *client, const uint8_t *bytes, size_t size)
{
	return send(client->fd, bytes, size, MSG_NOSIGNAL | MSG_DONTWAIT);
}

bool client_socket_has_left(const struct bridge_client *client)
{
	/* A client that has closed only its sending side can still read, so its connection normally stays open. */
	struct pollfd closed = {.fd = client->fd, .events = client_leaves_at_end(client) ? POLLRDHUP : 0};
	return poll(&closed, 1, 0) > 0;
}

void client_drop_input(struct bridge_clients *clients, int fd)
{
	if (shutdown(fd, SHUT_RD) < 0) /* After this call the client cannot send more, unless the socket is TCP. */
		return;
	for (unsigned k = 0; k < DROPPED_CHUNKS_MAX && recv(fd, clients->shared, SHARED_SIZE, MSG_DONTWAIT) > 0; k++)
		;
}

void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE])
{
	struct sockaddr_storage storage = {0};
	struct sockaddr *address = (struct sockaddr *)&storage;
	socklen_t size = sizeof storage;
	char host[INET6_ADDRSTRLEN], port[sizeof "65535"];
	if ((is_peer ? getpeername(fd, address, &size) : getsockname(fd, address, &size)) == 0 &&
	    getnameinfo(address, size, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0)
		(void)snprintf(text, RESP_ADDRESS_SIZE, storage.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

void client_socket_close(struct bridge_client *client)
{
	if (client->state == CLIENT_CLOSED)
		client_drop_input(client->clients, client->fd);
	close(client->fd);
}

void client_log_rejection(int fd, const char *name, const char *why)
{
	struct ucred from;
	socklen_t size = sizeof from;
	char subject[80], socket[80] = "";

	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &from, &size) < 0)
		return; /* not a Unix socket */
	(void)snprintf(subject, sizeof subject, "%u %s", from.uid, name);
	if (name[0] != '\0')
		(void)snprintf(socket, sizeof socket, " at [socket %s]", name);
	service_log_about(LOG_NOTICE, "refused-user", subject, "rejected a request from user %u, process %d%s: %s", from.uid, (int)from.pid,
			  socket, why);
}
