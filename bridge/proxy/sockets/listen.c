/* Opens the listening sockets, and accepts the clients' connections. */
#include "bridge/proxy/sockets/internal.h"

#include "bridge/proxy/sockets/admit.h"
#include "bridge/proxy/sockets/tcp_listen.h"
#include "common/base/assert.h"
#include "common/base/unix_socket.h"
#include "common/config/address.h"
#include "common/service/service.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

#define MAIN_UNIT "raft-bridge.socket"
#define APP_SOCKET_NAME "@applications" /* FileDescriptorName= of raft-app.socket */
/* The name of the applications' port in systemd's descriptor store. No section [socket NAME] can have it. */
#define APP_PORT_NAME "@app_listen"
#define N_TCP_PORTS 2u
#define ACCEPTS_PER_ITERATION 64u
#define OPEN_PAUSE_S 1 /* the interval between attempts to open a TCP port */
/* Accepting pauses this long when descriptors or memory are short. The listening socket stays readable, so the loop would otherwise
 * spin. */
#define ACCEPT_PAUSE_US 100000

/* Without systemd --------------------------------------------------------------------------------------- */

static int listen_at(const char *path, mode_t mode)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t len = strlen(path);
	if (len == 0 || len >= sizeof address.sun_path) {
		service_log(LOG_ERR, "socket", "the socket's path '%s' must have 1 to %zu bytes", path, sizeof address.sun_path - 1);
		return -ENAMETOOLONG;
	}
	memcpy(address.sun_path, path, len);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int r = fd < 0 ? -errno : unix_socket_bind(fd, &address, mode);
	if (r == 0 && listen(fd, SOMAXCONN) < 0)
		r = -errno;
	if (r == 0)
		return fd;
	service_log_lasting(LOG_ERR, "socket", NULL, "cannot listen at %s: %s", path, strerror(-r));
	if (fd >= 0)
		close(fd);
	return r;
}

/* Setting up each listening socket ---------------------------------------------------------------------- */

static struct socket_listener *add_listener(struct sockets *sockets, const struct config *config, int fd, const char *path)
{
	raft_assert(sockets->n < SOCKETS_MAX);
	struct socket_listener *listener = &sockets->listeners[sockets->n++];
	*listener = (struct socket_listener){
		.fd = fd, .space = key_space_all, .connections_max = UINT32_MAX, .path = path, .may_flush = config->redis_flush == 1};
	listener->forbids_flush = config->redis_flush == 0;
	socket_file_record(&listener->file, fd);
	return listener;
}

static void restrict_listener(struct socket_listener *listener, const struct config_socket *socket)
{
	key_space_init(&listener->space, socket->name, (const uint8_t *)socket->prefix, strlen(socket->prefix),
		       socket->access == CONFIG_ACCESS_WRITE);
	listener->connections_max = socket->connections_max;
	if (socket->redis_flush == CONFIG_AS_IN_BRIDGE)
		return;
	listener->may_flush = socket->redis_flush != 0;
	listener->forbids_flush = !listener->may_flush;
}

/* Returns the section [socket NAME], or NULL. */
static const struct config_socket *find_socket(const struct config *config, const char *name)
{
	for (unsigned k = 0; k < config->n_sockets; k++)
		if (strcasecmp(config->sockets[k].name, name) == 0)
			return &config->sockets[k];
	return NULL;
}

/* Returns true only if the socket is certainly the main socket, which reaches all keys. A tenant's socket must not gain that access when
 * its section in raft.conf is removed or renamed. */
static bool is_main(const struct config *config, const char *name, unsigned n_passed)
{
	size_t size = strlen(name);
	if (strcmp(name, MAIN_UNIT) == 0 || strcmp(name, "unknown") == 0)
		return true;
	return n_passed == 1 && config->n_sockets == 0 && size > 7 && strcmp(name + size - 7, ".socket") == 0;
}

static void adopt_passed(struct sockets *sockets, const struct config *config, const struct service_socket *passed, unsigned n_passed)
{
	unsigned n_others = 0;
	for (unsigned k = 0; k < n_passed; k++)
		n_others += strcmp(passed[k].name, APP_SOCKET_NAME) != 0;
	for (unsigned k = 0; k < n_passed; k++) {
		const char *name = passed[k].name;
		const struct config_socket *socket = find_socket(config, name);
		struct socket_listener *listener = add_listener(sockets, config, passed[k].fd, NULL);
		if (socket != NULL) {
			restrict_listener(listener, socket);
		} else if (strcmp(name, APP_SOCKET_NAME) == 0) {
			listener->by_group = true;
		} else if (!is_main(config, name, n_others)) {
			(void)snprintf(listener->rejection, sizeof listener->rejection,
				       "ERR denied raft.conf has no section [socket %s] for this socket; add it and restart "
				       "the bridge\n",
				       name);
			service_log(LOG_ERR, "socket-unknown",
				    "systemd passed the socket '%s', and raft.conf has no section [socket %s]; its clients are rejected",
				    name, name);
		}
	}
}

static int open_own(struct sockets *sockets, const struct config *config, const char *path, const char *app_path)
{
	int fd = listen_at(path, (mode_t)config->bridge_socket_mode);
	if (fd < 0)
		return fd;
	(void)add_listener(sockets, config, fd, path);
	for (unsigned k = 0; k < config->n_sockets; k++) {
		const struct config_socket *socket = &config->sockets[k];
		fd = listen_at(socket->path, (mode_t)socket->mode);
		if (fd < 0)
			return fd;
		restrict_listener(add_listener(sockets, config, fd, socket->path), socket);
	}
	if (app_path == NULL)
		return 0;
	fd = listen_at(app_path, 0666);
	if (fd < 0)
		return fd;
	add_listener(sockets, config, fd, app_path)->by_group = true;
	return 0;
}

/* Removes the applications' port from the passed sockets. Returns its descriptor, or -1 if systemd has not stored it. */
static int extract_stored_port(struct service_socket *passed, int *n_passed)
{
	int fd = -1, n_others = 0;
	for (int k = 0; k < *n_passed; k++) {
		if (strcmp(passed[k].name, APP_PORT_NAME) != 0)
			passed[n_others++] = passed[k];
		else if (fd < 0)
			fd = passed[k].fd;
		else
			(void)close(passed[k].fd);
	}
	*n_passed = n_others;
	return fd;
}

/* A TCP port that cannot be opened is tried again later, and the other sockets are served meanwhile. */
static void add_tcp_ports(struct sockets *sockets, const struct config *config, int stored_fd)
{
	if (config->redis_listen.port != 0) {
		sockets->redis_port = add_listener(sockets, config, redis_listen_open(sockets), NULL);
		sockets->redis_port->redis = true;
	}
	sockets->app_port = add_listener(sockets, config, stored_fd, NULL);
	sockets->app_port->redis = true;
	sockets->app_port->by_password = true;
	sockets->app_port->may_flush = false;
	sockets->app_port->space.may_write = false;
}

int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *app_path, const char *config_path)
{
	struct service_socket passed[SOCKETS_MAX];
	_Static_assert(CONFIG_SOCKETS_MAX + 2 + N_TCP_PORTS <= SOCKETS_MAX,
		       "the array also holds the main socket and the applications' socket");
	sockets->n = 0;
	sockets->config = config;
	sockets->config_path = config_path;
	sockets->redis_port_error = "";
	int n = service_listen_sockets(passed, SOCKETS_MAX - N_TCP_PORTS);
	if (n < 0)
		return n;
	const int stored_fd = extract_stored_port(passed, &n);
	sockets->has_reservations = n > 0;
	if (stored_fd >= 0)
		tcp_listen_share(stored_fd, true); /* The bridge of 1.1 has stored its socket without this option. */
	if (n > 0)
		adopt_passed(sockets, config, passed, (unsigned)n);
	int r = n == 0 ? open_own(sockets, config, path, app_path) : 0;
	if (r == 0)
		add_tcp_ports(sockets, config, stored_fd);
	return r;
}

void sockets_close(struct sockets *sockets)
{
	for (unsigned k = 0; k < sockets->n; k++) {
		/* Unlink before closing, because a new bridge may take over the path as soon as no process listens there. */
		if (sockets->listeners[k].path != NULL && socket_file_check(&sockets->listeners[k].file) == SOCKET_FILE_OURS)
			unlink(sockets->listeners[k].path);
		if (sockets->listeners[k].fd >= 0)
			close(sockets->listeners[k].fd);
	}
	sockets->n = 0;
}

/* Accepting ------------------------------------------------------------------------------------------- */

static void set_listening(struct sockets *sockets, bool on)
{
	for (struct socket_listener *listener = sockets->listeners; listener < sockets->listeners + sockets->n; listener++)
		if (listener->fd >= 0)
			(void)(on ? event_add(&listener->event, NULL) : event_del(&listener->event));
}

static void on_accept_retry(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	(void)fd;
	(void)what;
	set_listening(clients->options.sockets, true);
}

static void pause_accepting(struct bridge_clients *clients, int error)
{
	const struct timeval pause = {.tv_usec = ACCEPT_PAUSE_US};
	service_log_lasting(LOG_WARNING, "accept-failed", NULL, "cannot accept a connection: %s; trying again in %d ms (%u are open)",
			    strerror(error), ACCEPT_PAUSE_US / 1000, clients->n);
	set_listening(clients->options.sockets, false);
	event_add(&clients->options.sockets->accept_retry, &pause);
}

static void on_listener(evutil_socket_t listen_fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	struct sockets *sockets = clients->options.sockets;
	struct socket_listener *listener = sockets->listeners;
	(void)what;
	while (listener->fd != listen_fd)
		listener++;
	for (unsigned k = 0; k < ACCEPTS_PER_ITERATION; k++) {
		int fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (fd < 0 && (errno == EINTR || errno == ECONNABORTED))
			continue;
		if (fd < 0) {
			if (errno != EAGAIN && errno != EWOULDBLOCK)
				pause_accepting(clients, errno);
			return;
		}
		if (listener->by_group)
			sockets->accept_app(sockets->apps, fd);
		else
			client_admit(clients, listener, fd);
	}
}

/* Begins to accept connections at the socket, if it is open. Returns false if out of memory. */
static bool serve(struct bridge_clients *clients, struct socket_listener *listener)
{
	if (listener->fd < 0)
		return true;
	return event_assign(&listener->event, clients->options.base, listener->fd, EV_READ | EV_PERSIST, on_listener, clients) == 0 &&
	       event_add(&listener->event, NULL) == 0;
}

/* Keeping the sockets open ---------------------------------------------------------------------------- */

/* Replaces the descriptor of the applications' port, here and in systemd's store. A negative `fd` closes the port. */
static void replace_app_port(struct bridge_clients *clients, int fd)
{
	struct socket_listener *listener = clients->options.sockets->app_port;
	struct config_listen address;
	if (listener->fd >= 0) {
		if (tcp_listen_get_address(listener->fd, &address))
			service_log(LOG_NOTICE, "app-listen", "no longer listening for applications at %s; open connections stay",
				    config_address_format(&address).text);
		event_del(&listener->event);
		/* systemd closes its copy of the socket a little later, and the shutdown frees the port at once. */
		(void)shutdown(listener->fd, SHUT_RDWR);
		(void)close(listener->fd);
	}
	listener->fd = fd;
	service_store_socket(APP_PORT_NAME, fd, true);
	if (!serve(clients, listener))
		service_log(LOG_ERR, "app-listen", "cannot listen for applications: out of memory");
	else if (tcp_listen_get_address(fd, &address))
		service_log(LOG_NOTICE, "app-listen", "listening for applications at %s", config_address_format(&address).text);
}

/* Makes the applications' port match app_listen. The old address stays open until the new one is, so a failed move refuses no client. */
static void update_app_port(struct bridge_clients *clients)
{
	struct sockets *sockets = clients->options.sockets;
	const struct config_listen *wanted = &sockets->config->app_listen;
	const int old_fd = sockets->app_port->fd;
	const bool is_off = wanted->port == 0;
	sockets->app_port_error = 0;
	if (is_off ? old_fd < 0 : tcp_listen_is_at(old_fd, wanted))
		return;
	const int fd = is_off ? -1 : app_listen_open(sockets);
	if (is_off || fd >= 0)
		replace_app_port(clients, fd);
	else
		sockets->app_port_error = -fd;
}

bool sockets_redis_port_is_closed(const struct sockets *sockets)
{
	return sockets->redis_port != NULL && sockets->redis_port->fd < 0;
}

static void retry_redis_port(struct bridge_clients *clients)
{
	struct sockets *sockets = clients->options.sockets;
	sockets->redis_port->fd = redis_listen_open(sockets);
	if (!serve(clients, sockets->redis_port))
		service_log(LOG_ERR, "redis-listen", "cannot listen for Redis clients: out of memory");
	else if (sockets->redis_port->fd >= 0)
		service_log(LOG_NOTICE, "redis-listen", "listening for Redis clients at %s, port %u", sockets->config->redis_listen.host,
			    sockets->config->redis_listen.port);
}

static void schedule_open_retry(struct sockets *sockets)
{
	if (sockets_redis_port_is_closed(sockets) || sockets->app_port_error != 0)
		(void)event_add(&sockets->open_retry, &(struct timeval){.tv_sec = OPEN_PAUSE_S}); /* This fails only without memory. */
}

/* Tries again to open the TCP ports, because another program may have freed them. */
static void on_open_retry(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	(void)fd;
	(void)what;
	if (sockets_redis_port_is_closed(clients->options.sockets))
		retry_redis_port(clients);
	sockets_reload(clients);
}

void sockets_reload(struct bridge_clients *clients)
{
	if (clients->stopping)
		return;
	update_app_port(clients);
	schedule_open_retry(clients->options.sockets);
}

/* Replaces a listening socket whose file was deleted. After a failure the old socket stays, and the next check tries again. */
static void reopen(struct bridge_clients *clients, struct socket_listener *listener)
{
	int fd = listen_at(listener->path, listener->file.mode);
	if (fd < 0)
		return;
	event_del(&listener->event);
	close(listener->fd);
	listener->fd = fd;
	socket_file_record(&listener->file, fd);
	if (serve(clients, listener))
		service_log(LOG_WARNING, "socket", "the socket file %s was deleted; created it again", listener->path);
	else
		service_log(LOG_ERR, "socket", "cannot listen at %s: out of memory", listener->path);
}

/* A file counts as deleted when two checks have missed it, so that a successor that removes the file has time to create its own. */
static void check_files(struct bridge_clients *clients)
{
	struct sockets *sockets = clients->options.sockets;
	for (struct socket_listener *listener = sockets->listeners; listener < sockets->listeners + sockets->n; listener++) {
		enum socket_file_state before = listener->file.seen;
		const char *path = listener->file.address.sun_path;
		listener->file.seen = socket_file_check(&listener->file);
		bool is_deleted = before == SOCKET_FILE_MISSING && listener->file.seen == SOCKET_FILE_MISSING;
		if (is_deleted && listener->path != NULL)
			reopen(clients, listener);
		else if (is_deleted)
			service_log_lasting(LOG_ERR, "socket", NULL,
					    "the socket file %s was deleted, so no client can connect; stop its socket unit, and restart "
					    "raft-bridge.socket",
					    path);
		else if (listener->file.seen == SOCKET_FILE_REPLACED && before != SOCKET_FILE_REPLACED)
			service_log(LOG_WARNING, "socket", "another program has replaced the socket file %s; new clients go there", path);
	}
}

/* The periodic checks share a timer, so that an idle bridge wakes up only once for them. */
static void on_check_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	check_files(arg);
	clients_end_deadlocks(arg);
}

bool sockets_serve(struct bridge_clients *clients, app_accept_fn *accept_app)
{
	clients->on_socket_event = client_on_socket_event;
	struct sockets *sockets = clients->options.sockets;
	sockets->accept_app = accept_app;
	bool serves = event_assign(&sockets->accept_retry, clients->options.base, -1, 0, on_accept_retry, clients) == 0 &&
		      event_assign(&sockets->open_retry, clients->options.base, -1, 0, on_open_retry, clients) == 0 &&
		      event_assign(&sockets->check_timer, clients->options.base, -1, EV_PERSIST, on_check_timer, clients) == 0 &&
		      event_add(&sockets->check_timer, &(struct timeval){.tv_sec = CHECK_INTERVAL_S}) == 0;
	for (unsigned k = 0; serves && k < sockets->n; k++)
		serves = serve(clients, &sockets->listeners[k]);
	if (!serves)
		return false;
	sockets_reload(clients);
	/* Unlike a reload, a restart never keeps an address that raft.conf no longer has. */
	if (sockets->app_port_error != 0 && sockets->app_port->fd >= 0)
		replace_app_port(clients, -1);
	return true;
}

void sockets_stop(struct sockets *sockets)
{
	set_listening(sockets, false);
	event_del(&sockets->accept_retry);
	event_del(&sockets->open_retry);
	event_del(&sockets->check_timer);
}
