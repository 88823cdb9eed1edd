/* Handles what libevent reports about a connection's socket. */
#include "bridge/proxy/sockets/internal.h"

#include "common/base/assert.h"

#include <errno.h>
#include <sys/socket.h>

/* Discards input of a closing client, and notices when the client has closed the connection. */
static void drop_chunk(struct bridge_client *client)
{
	ssize_t n = recv(client->fd, client->clients->shared, SHARED_SIZE, MSG_DONTWAIT);
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR))
		client_kill(client);
}

void client_on_socket_event(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_client *client = arg;
	raft_assert(client->fd == fd);
	if (client->state == CLIENT_CLOSING) {
		drop_chunk(client);
		return;
	}
	if (client->watched == WATCH_GONE) {
		if (client_socket_has_left(client))
			client_disconnected(client);
		return;
	}
	if ((what & EV_READ) != 0)
		client_readable(client);
	if ((what & EV_WRITE) != 0)
		client_mark_dirty(client);
}
