/* The clocks, the system calls on connections, and closing the connections when the bridge stops. The simulator replaces this file. */
#include "bridge/front/internal.h"

#include "common/base/clock.h"
#include "common/service/service.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

/* Before closing a connection, the bridge discards the client's input with at most this many reads. That is far more data than a Unix
 * socket buffers. */
#define DROPPED_CHUNKS_MAX 64u
#define DRAIN_CHECK_US 10000   /* the interval between checks whether closing clients have read their replies */
#define REMOTE_READING_MS 500u /* the time that a TCP client gets to read a reply when the bridge stops */

uint64_t clock_now_ms(void)
{
	return clock_ms(CLOCK_BOOTTIME);
}

uint64_t clock_wall_us(void)
{
	return clock_us(CLOCK_REALTIME);
}

/* Discards input of a closing client, and notices when the client has closed the connection. */
static void drop_chunk(struct bridge_client *client)
{
	ssize_t n = recv(client->fd, client->clients->shared, SHARED_SIZE, MSG_DONTWAIT);
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR))
		client_kill(client);
}

static void on_client(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_client *client = arg;
	raft_assert(client->fd == fd);
	if (client->state == CLIENT_CLOSING) {
		drop_chunk(client);
		return;
	}
	if (client->watched == WATCH_GONE) {
		/* A client that has closed only its sending side can still read, so its connection normally stays open. */
		struct pollfd closed = {.fd = fd, .events = client_leaves_at_end(client) ? POLLRDHUP : 0};
		if (poll(&closed, 1, 0) > 0)
			client_disconnected(client);
		return;
	}
	if ((what & EV_READ) != 0)
		client_readable(client);
	if ((what & EV_WRITE) != 0)
		client_mark_dirty(client);
}

bool client_socket_watch(struct bridge_client *client, short what)
{
	/* WATCH_GONE is edge-triggered, so that unread input causes no further events. */
	short events = (short)((what == WATCH_GONE ? EV_READ | EV_ET : what) | EV_PERSIST);
	if (client->watched != 0)
		event_del(&client->event);
	return what == 0 || (event_assign(&client->event, client->clients->options.base, client->fd, events, on_client, client) == 0 &&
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

/* Shutdown ---------------------------------------------------------------------------------------------- */

/* Shuts down the reading side of a client's connection. The bridge still reads the requests that the client has already sent. The
 * client's later sends fail with EPIPE, so the client knows that those requests are not executed. */
static void end_input(struct bridge_client *client)
{
	client->input = client->input == INPUT_ENDED ? INPUT_STOPPED : INPUT_STOPPING;
	if (shutdown(client->fd, SHUT_RD) < 0)
		client_kill(client); /* the client has already left */
}

static bool has_read_all(const struct bridge_client *client)
{
	struct tcp_info info;
	socklen_t size = sizeof info;
	int unread = 0;
	if (!client->listener->redis)
		return ioctl(client->fd, TIOCOUTQ, &unread) < 0 || unread == 0;
	/* TCP does not show whether the client has read its replies, so they count as read a fixed time after the last send. */
	return getsockopt(client->fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0 || info.tcpi_last_data_sent >= REMOTE_READING_MS;
}

/* Shuts down only the output, so that the client's writes still succeed until it has read all replies. That matters because some libraries
 * react to a failed write by dropping unread replies and sending those requests again. */
static void begin_close(struct bridge_client *client)
{
	client->state = CLIENT_CLOSING;
	if (shutdown(client->fd, SHUT_WR) < 0 || has_read_all(client))
		client_kill(client);
	else
		client_watch(client, EV_READ);
}

static void on_drain_timer(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	struct bridge_client *client;
	(void)fd;
	(void)what;
	TAILQ_FOREACH (client, &clients->all, all) {
		if (client->state == CLIENT_CLOSING && has_read_all(client))
			client_kill(client);
	}
}

/* Begins to end a client's connection. If the client's codec sets `ends_quietly`, the connection is closed only while it is idle,
 * because clients of that protocol resend their whole pipeline if it is cut off. */
void client_socket_leave(struct bridge_client *client)
{
	int unread = 0;
	if (client->state >= CLIENT_CLOSING)
		return;
	if (!client->codec_state.codec->ends_quietly) {
		if (client->input < INPUT_STOPPING)
			end_input(client);
	} else if (client->input >= INPUT_STOPPING) {
		if (client->state == CLIENT_SERVING && client_is_finished(client))
			begin_close(client); /* the bridge has stopped reading from this client, and has answered all its requests */
	} else if (!client_is_finished(client) && stream_is_idle(client->stream) && client->in.len == 0 && client->out.len == 0 &&
		   ioctl(client->fd, FIONREAD, &unread) == 0 && unread == 0) {
		begin_close(client);
	}
}

/* Stops reading from a client that is never idle. The requests that were already read are answered. */
static void stop_reading(struct bridge_client *client)
{
	client->input = INPUT_STOPPED;
	client_watch(client, client->watched & EV_WRITE);
	client_mark_ready(client);
}

void clients_stop(struct bridge_clients *clients)
{
	const struct timeval interval = {.tv_usec = DRAIN_CHECK_US};
	struct event *timer = &clients->options.sockets->drain_timer;
	struct bridge_client *client;
	raft_assert(!clients->stopping);
	sockets_stop(clients->options.sockets);
	clients->stopping = true;
	/* If the timer for closing finished connections cannot be started, clients_stop_reading closes them later. */
	if (event_assign(timer, clients->options.base, -1, EV_PERSIST, on_drain_timer, clients) == 0)
		(void)event_add(timer, &interval);
	engine_stop(clients->options.engine, clock_now_ms());
	TAILQ_FOREACH (client, &clients->all, all) {
		if (stream_watches(client->stream))
			stream_end_watch(client->stream);
		client_socket_leave(client);
	}
}

void clients_stop_reading(struct bridge_clients *clients)
{
	struct bridge_client *client;
	raft_assert(clients->stopping);
	TAILQ_FOREACH (client, &clients->all, all) {
		if (client->state == CLIENT_CLOSING)
			client_kill(client); /* the client has not read its last replies in time */
		else if (client->input < INPUT_STOPPING && !client_is_dead(client))
			stop_reading(client);
	}
}
