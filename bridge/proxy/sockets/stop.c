/* Ends the connections when the bridge stops, so that no client loses a reply. */
#include "bridge/proxy/sockets/internal.h"

#include "common/base/assert.h"

#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#define DRAIN_CHECK_US 10000   /* the interval between checks whether closing clients have read their replies */
#define REMOTE_READING_MS 500u /* the time that a TCP client gets to read a reply when the bridge stops */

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
	if (!client->is_tcp)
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
