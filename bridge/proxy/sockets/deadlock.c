/*
 * Closes the connections of clients that are blocked in sending, while the bridge waits for them to read.
 *
 * Full buffers do not prove such a deadlock. The client may be stopped, or may have finished a pipeline whose end is still in the kernel's
 * buffers. So the bridge first probes a stalled client by accepting more input than those buffers hold. Only a client that is still sending
 * can use up that allowance.
 *
 * Time is counted in checks, so a pause of the bridge or of its host does not count against a client.
 */
#include "bridge/proxy/sockets/internal.h"

#include "common/base/minmax.h"
#include "common/service/service.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <syslog.h>

#define PROBE_AFTER_S 30u
#define CLOSE_AFTER_S 60u
/* The bridge cannot see a TCP client's send buffer. This allowance is twice the size to which Linux grows that buffer by default. */
#define PROBE_BYTES (8u * 1024u * 1024u)
#define RECEIVE_BUFFER_MAX (32u * 1024u * 1024u) /* the size to which Linux can grow a TCP receive buffer by default */
#define SLOW_READ_BYTES_PER_S (64u * 1024u)

/* Returns true if no request can be served until the client reads, whatever the state of the cluster is. */
static bool has_full_output(const struct bridge_client *client)
{
	return client->state == CLIENT_SERVING && client_output_capacity(client) == 0;
}

/* Returns the number of bytes that wait in the socket because the bridge has stopped reading it. */
static uint32_t blocked_input(const struct bridge_client *client)
{
	int size = 0;
	return (client->watched & EV_READ) == 0 && ioctl(client->fd, FIONREAD, &size) == 0 ? (uint32_t)size : 0;
}

/* Counts the time of a stall, and begins the probe when it is due. Returns true if the client has input that the bridge is not reading. */
static bool track_stall(struct bridge_client *client)
{
	if (!has_full_output(client)) {
		client->stall = (struct client_stall){0};
		return false;
	}
	uint32_t waiting = blocked_input(client);
	if (waiting == 0)
		return false;
	client->stall.seconds += CHECK_INTERVAL_S;
	/* The base of the allowance is capped, so that repeated stalls cannot grow the buffer without limit. */
	if (client->stall.seconds > PROBE_AFTER_S && client->stall.input_max == 0)
		client->stall.input_max = (uint32_t)min_u64(client->in.len, CLIENT_AHEAD_MAX) + waiting + PROBE_BYTES;
	/* A socket is reported as writable only when much of its buffer is free, but a send succeeds earlier. So an attempt to send
	 * detects a slow reader, and ends its stall. The attempt also resumes reading for the probe. */
	client_mark_dirty(client);
	return true;
}

/* Returns true if the client has used up its allowance. No probe can proceed while the memory for input is exhausted, so the allowance is
 * then an equal share of that memory. */
static bool has_sent_too_much(const struct bridge_client *client, uint32_t n_stalled)
{
	bool lacks_memory = client->clients->input_bytes >= INPUT_BYTES_AHEAD;
	bool has_full_share = (uint64_t)client->in.capacity * n_stalled >= INPUT_BYTES_AHEAD;
	return client->in.len >= client->stall.input_max || (lacks_memory && has_full_share);
}

/* A TCP client may have to read megabytes from a large receive buffer before its kernel opens the window again. So it gets extra time to
 * read all that this buffer can contain, which is at most what the connection has ever delivered. */
static bool has_timed_out(const struct bridge_client *client)
{
	struct tcp_info info = {0};
	socklen_t size = sizeof info;
	if (client->stall.seconds <= CLOSE_AFTER_S)
		return false;
	if (!client->is_tcp || getsockopt(client->fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0)
		return true;
	return client->stall.seconds > CLOSE_AFTER_S + min_u64(info.tcpi_bytes_acked, RECEIVE_BUFFER_MAX) / SLOW_READ_BYTES_PER_S;
}

static void log_deadlock(const struct bridge_client *client)
{
	const char *application = client->listener->space.name;
	char who[RESP_ADDRESS_SIZE] = "an unknown client";
	struct ucred peer;
	socklen_t size = sizeof peer;
	if (client->is_tcp)
		client_socket_address(client->fd, true, who);
	else if (getsockopt(client->fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0)
		(void)snprintf(who, sizeof who, "user %u, process %d", peer.uid, (int)peer.pid);
	service_log(LOG_WARNING, "client-deadlock",
		    "closed the deadlocked connection of %s%s%s: its pipeline filled the buffers, and it read no replies for %u seconds; "
		    "send shorter pipelines, or read the replies while sending",
		    who, application[0] != '\0' ? ", application " : "", application, client->stall.seconds - CHECK_INTERVAL_S);
}

void clients_end_deadlocks(struct bridge_clients *clients)
{
	struct bridge_client *client;
	uint32_t n_stalled = 0;
	if (clients->output_bytes == 0)
		return;
	TAILQ_FOREACH (client, &clients->all, all)
		n_stalled += track_stall(client);
	if (n_stalled == 0)
		return;
	TAILQ_FOREACH (client, &clients->all, all) {
		if (has_timed_out(client) && has_sent_too_much(client, n_stalled) && blocked_input(client) > 0) {
			log_deadlock(client);
			client_kill(client);
		}
	}
}
