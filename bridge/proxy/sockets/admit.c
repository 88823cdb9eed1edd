/*
 * Admits a new connection, or sends it an error in its own protocol and closes it. A Unix socket serves both protocols, so the bridge waits
 * briefly for a rejected client's first bytes.
 */
#include "bridge/proxy/sockets/admit.h"

#include "bridge/proxy/sockets/internal.h"
#include "common/service/service.h"

#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

#define WAIT_US 200000

/* Libraries compare Redis's error as a whole, so only the log can name the cause for their users. */
#define TOO_MANY(limit)                                                                                                                    \
	{                                                                                                                                  \
		"ERR busy too many connections; close some, or raise " limit "\n", "-ERR max number of clients reached\r\n"                \
	}
const struct client_rejection client_too_many = TOO_MANY("connections_max");
static const struct client_rejection too_many_files = TOO_MANY("the bridge's limit of open files (LimitNOFILE=, ulimit -n)");
static const struct client_rejection too_many_of_application = TOO_MANY("the limit with 'raftctl app set NAME --connections N'");

static bool speaks_redis(int fd)
{
	uint8_t bytes[32];
	ssize_t len = recv(fd, bytes, sizeof bytes, MSG_PEEK | MSG_DONTWAIT);
	size_t size = 0;
	while ((ssize_t)size < len && bytes[size] > ' ')
		size++;
	return size > 0 && (bytes[0] == '*' || resp_is_command(bytes, size, false));
}

static void send_and_close(struct bridge_clients *clients, int fd, const char *text)
{
	(void)send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT); /* Errors do not matter, as the connection is closed anyway. */
	client_drop_input(clients, fd);
	(void)close(fd);
}

static void reject_now(struct bridge_clients *clients, int fd, const struct client_rejection *rejection)
{
	send_and_close(clients, fd, speaks_redis(fd) ? rejection->redis : rejection->line);
}

static void on_first_bytes(evutil_socket_t fd, short what, void *arg)
{
	struct rejected_client *slot = arg;
	(void)what;
	reject_now(slot->clients, fd, slot->rejection);
	slot->rejection = NULL;
}

void client_turn_away(struct bridge_clients *clients, int fd, const struct client_rejection *rejection)
{
	const struct timeval wait = {.tv_usec = WAIT_US};
	struct rejected_client *slots = clients->options.sockets->rejected;
	for (struct rejected_client *slot = slots; slot < slots + REJECTED_MAX; slot++) {
		if (slot->rejection == NULL && event_base_once(clients->options.base, fd, EV_READ, on_first_bytes, slot, &wait) == 0) {
			*slot = (struct rejected_client){.clients = clients, .rejection = rejection};
			return;
		}
	}
	reject_now(clients, fd, rejection);
}

_Static_assert(CONFIG_NAME_MAX <= KV_APPLICATION_SIZE_MAX, "an author has space for the name of any socket");

/* The kernel knows the uid of a client on a Unix socket, but not on TCP. */
static struct kv_user identify_user(const struct socket_listener *listener, int fd)
{
	struct ucred peer = {0};
	socklen_t size = sizeof peer;
	const char *name = listener->space.name;
	bool has_uid = !listener->redis && getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0;
	return (struct kv_user){.application = name, .application_size = (uint8_t)strlen(name), .uid = peer.uid, .has_uid = has_uid};
}

const struct client_rejection *client_check_listener_limit(const struct socket_listener *listener)
{
	if (listener->n_connections < listener->connections_max)
		return NULL;
	service_log_lasting(LOG_WARNING, "too-many-connections", NULL,
			    listener->by_group ? "rejected a connection: %u are open, which is the limit of the application %s"
					       : "rejected a connection: %u are open, which is connections_max of [socket %s]",
			    listener->connections_max, listener->space.name);
	return listener->by_group ? &too_many_of_application : &client_too_many;
}

/* The oldest unauthenticated client makes way, so that idle connections cannot keep out the clients that have a password. That happens only
 * at the limit, because all clients of a burst are unauthenticated until the bridge has read their AUTH and fetched the passwords. */
bool clients_make_space(struct bridge_clients *clients)
{
	if (clients->n + clients->n_undecided < clients->options.connections_max)
		return true;
	if (clients->login_waits.n == 0)
		return false;
	struct bridge_client *oldest = TAILQ_FIRST(&clients->login_waits.queue)->client;
	(void)client_socket_send(oldest, (const uint8_t *)client_too_many.redis, strlen(client_too_many.redis));
	client_quit(oldest); /* This lets the client read the error, even if some of its input is unread. */
	client_free(oldest);
	return true;
}

/* Returns NULL if the connection is within the limits, and otherwise logs its rejection. */
static const struct client_rejection *check_limits(struct bridge_clients *clients, const struct socket_listener *listener)
{
	if (!clients_make_space(clients)) {
		bool lacks_descriptors = clients->options.connections_max < clients->options.config->connections_max;
		service_log_lasting(LOG_WARNING, "too-many-connections", NULL, "rejected a connection: %u are open, which is %s",
				    clients->options.connections_max,
				    lacks_descriptors ? "all that the limit of open files allows; raise LimitNOFILE= or ulimit -n"
						      : "connections_max");
		return lacks_descriptors ? &too_many_files : &client_too_many;
	}
	return client_check_listener_limit(listener);
}

void client_admit(struct bridge_clients *clients, struct socket_listener *listener, int fd)
{
	if (listener->rejection[0] != '\0') {
		client_log_rejection(fd, "", "raft.conf has no section for its socket");
		send_and_close(clients, fd, listener->rejection);
		return;
	}
	const struct client_rejection *rejection = check_limits(clients, listener);
	if (rejection != NULL && listener->redis) {
		send_and_close(clients, fd, rejection->redis);
	} else if (rejection != NULL) {
		client_turn_away(clients, fd, rejection);
	} else {
		if (listener->redis)
			client_set_tcp_options(fd);
		if (!client_new(clients, listener, fd, identify_user(listener, fd)))
			(void)close(fd);
	}
}
