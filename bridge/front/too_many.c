/*
 * Sends a client beyond the connection limit an error in its own protocol, and disconnects it. A Unix socket serves both protocols, so the
 * bridge waits briefly for the client's first bytes.
 */
#include "bridge/front/internal.h"

#include <sys/socket.h>
#include <unistd.h>

/* Waiting clients use the descriptors that the bridge reserves for itself, so further ones are answered at once. */
#define WAITING_MAX 16u
#define WAIT_US 200000

static bool speaks_redis(int fd)
{
	uint8_t bytes[32];
	ssize_t len = recv(fd, bytes, sizeof bytes, MSG_PEEK | MSG_DONTWAIT);
	size_t size = 0;
	while ((ssize_t)size < len && bytes[size] > ' ')
		size++;
	return size > 0 && (bytes[0] == '*' || resp_is_command(bytes, size, false));
}

static void reject(struct bridge_clients *clients, int fd, bool is_redis, bool lacks_descriptors)
{
	/* Libraries compare Redis's error as a whole, so only the log can name the cause for their users. */
	const char *text = is_redis || speaks_redis(fd) ? "-ERR max number of clients reached\r\n"
			   : lacks_descriptors ? "ERR busy too many connections; close some, or raise the bridge's limit of open files "
						 "(LimitNOFILE=, ulimit -n)\n"
					       : "ERR busy too many connections; close some, or raise connections_max\n";
	(void)send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT); /* Errors do not matter, as the connection is closed anyway. */
	client_drop_input(clients, fd);
	(void)close(fd);
}

static void on_beyond_setting(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	(void)what;
	clients->n_rejecting--;
	reject(clients, fd, false, false);
}

static void on_beyond_descriptors(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	(void)what;
	clients->n_rejecting--;
	reject(clients, fd, false, true);
}

void client_reject_too_many(struct bridge_clients *clients, const struct socket_listener *listener, int fd, bool lacks_descriptors)
{
	const struct timeval wait = {.tv_usec = WAIT_US};
	if (!listener->redis && clients->n_rejecting < WAITING_MAX &&
	    event_base_once(event_get_base(&listener->event), fd, EV_READ, lacks_descriptors ? on_beyond_descriptors : on_beyond_setting,
			    clients, &wait) == 0)
		clients->n_rejecting++;
	else
		reject(clients, fd, listener->redis, lacks_descriptors);
}
