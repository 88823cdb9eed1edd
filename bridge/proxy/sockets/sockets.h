/* The listening sockets, which systemd passes or raft.conf describes. They are served from sockets_serve until clients_stop. */
#ifndef RAFT_KV_BRIDGE_PROXY_SOCKETS_SOCKETS_H
#define RAFT_KV_BRIDGE_PROXY_SOCKETS_SOCKETS_H

#include "bridge/proxy/connections/client.h"

#define REDIS_PASSWORD_MAX 512u
#define SOCKETS_MAX 130u /* the limit for listening sockets; one socket unit may pass several */

struct app_socket;
/* Takes over a new connection at the applications' socket. */
typedef void app_accept_fn(struct app_socket *apps, int fd);

/* The error for a rejected connection, in both protocols. */
struct client_rejection {
	const char *line, *redis;
};

/* A rejected connection whose protocol is not known yet. It uses one of the descriptors that the bridge reserves for itself, so connections
 * beyond REJECTED_MAX are answered at once. */
struct rejected_client {
	struct bridge_clients *clients;
	const struct client_rejection *rejection; /* NULL: the slot is free */
};
#define REJECTED_MAX 16u

struct sockets {
	unsigned n;
	char redis_password[REDIS_PASSWORD_MAX + 1]; /* This is never "" while the port of redis_listen is open. */
	const struct config *config;
	const char *config_path;
	struct app_socket *apps; /* The owner sets this before sockets_serve, and frees it. */
	app_accept_fn *accept_app;
	/* The TCP ports are elements of `listeners`. The applications' port exists even while app_listen is off, because a reload can open
	 * it, and because its connections outlive its descriptor. */
	struct socket_listener *redis_port; /* NULL if redis_listen is off */
	struct socket_listener *app_port;
	bool has_reservations;	      /* The bridge runs under systemd, so the TCP ports may be reserved; see tcp_listen_reserve. */
	const char *redis_port_error; /* why the last attempt to open redis_listen has failed, or "" */
	int app_port_error;	      /* the errno of the last attempt to open app_listen, or 0 */
	struct event accept_retry;
	struct event open_retry;  /* a timer that retries opening the TCP ports */
	struct event check_timer; /* a timer that checks for deleted socket files and for deadlocked clients */
	struct event drain_timer; /* While the bridge stops, this timer checks whether the clients have read their last replies. */
	struct rejected_client rejected[REJECTED_MAX];
	struct socket_listener listeners[SOCKETS_MAX];
};

/* Without systemd, `path` names the main socket, and `app_path` the applications' socket or NULL. The password file is found relative to
 * `config_path`. The paths and the configuration must outlive the sockets. Returns 0, or logs and returns a negative errno; sockets_close
 * must be called in both cases. */
int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *app_path, const char *config_path)
	__attribute__((warn_unused_result));
/* Begins to accept connections. Returns false if out of memory. */
bool sockets_serve(struct bridge_clients *clients, app_accept_fn *accept_app);
/* Opens, moves or closes the applications' port after app_listen has changed. Established connections stay open. */
void sockets_reload(struct bridge_clients *clients);
/* Returns true if redis_listen is set, but its port could not be opened. */
bool sockets_redis_port_is_closed(const struct sockets *sockets);
void sockets_close(struct sockets *sockets); /* Closes the listening sockets. Call this after event_base_free. */

/* clients_stop stops accepting connections and input. Requests that were already sent are served, and each connection is closed after its
 * replies.
 *
 * If a connection's codec has `ends_quietly`, new requests are still served until the connection is idle or clients_stop_reading is called.
 * The connection is then closed once its client has read the replies. */
void clients_stop(struct bridge_clients *clients);
void clients_stop_reading(struct bridge_clients *clients);

#endif
