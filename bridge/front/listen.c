/* Opens the listening sockets, and accepts the clients' connections. */
#include "bridge/front/internal.h"

#include "bridge/front/app_socket.h"
#include "common/base/assert.h"
#include "common/base/unix_socket.h"
#include "common/keys/keys.h"
#include "common/service/service.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#define PASSWORD_FILE "redis.password"
#define NO_PASSWORD "#no-file" /* the credential that raft-bridge.service passes when there is no password file */
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define MAIN_UNIT "raft-bridge.socket"
#define APP_SOCKET_NAME "@applications" /* FileDescriptorName= of raft-app.socket */
#define ACCEPTS_PER_ITERATION 64u
#define OPEN_PAUSE_S 1 /* the interval between attempts to open the address redis_listen */
/* Accepting pauses this long when descriptors or memory are short. The listening socket stays readable, so the loop would otherwise
 * spin. */
#define ACCEPT_PAUSE_US 100000

/* The password of redis_listen ------------------------------------------------------------------------ */

/* Finds the password file: systemd's credential, or else the file in private/ beside raft.conf. Returns false if the path is too long. */
static bool find_file(const char *config_path, char path[KEY_PATH_SIZE], bool *ret_guarded)
{
	const char *credentials = getenv("CREDENTIALS_DIRECTORY");
	*ret_guarded = false;
	if (credentials != NULL) {
		int size = snprintf(path, KEY_PATH_SIZE, "%s/" PASSWORD_FILE, credentials);
		*ret_guarded = size > 0 && (size_t)size < KEY_PATH_SIZE && access(path, F_OK) == 0;
	}
	return *ret_guarded || key_path(config_path, "private/" PASSWORD_FILE, path) != NULL;
}

/* Reads the password from the first line of its file. An empty line is an error, because an operator who created the file does not
 * expect the port to be open without a password. */
static int read_password(const char *config_path, char password[REDIS_PASSWORD_MAX + 1])
{
	char path[KEY_PATH_SIZE], text[REDIS_PASSWORD_MAX + 2];
	struct stat st;
	bool guarded;
	password[0] = '\0';
	if (!find_file(config_path, path, &guarded))
		return -ENAMETOOLONG;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	if (fd < 0 && errno == ENOENT)
		return 0;
	/* Error messages should name the password file in private/, and not systemd's copy of that file (the credential). */
	if (guarded && key_path(config_path, "private/" PASSWORD_FILE, path) == NULL)
		path[0] = '\0';
	ssize_t size = fd < 0 || fstat(fd, &st) < 0 ? -1 : read(fd, text, sizeof text - 1);
	int error = errno;
	if (fd >= 0)
		(void)close(fd); /* the file was only read, so an error does not matter */
	if (size < 0) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "cannot read %s: %s", path, strerror(error));
		return -error;
	}
	if (!guarded && (st.st_mode & 077) != 0) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "other users can read the password in %s; run chmod 600 %s", path,
				    path);
		return -EPERM;
	}
	text[size] = '\0';
	const char *line = text + (strncmp(text, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0);
	size_t length = strcspn(line, "\r\n");
	if (length > REDIS_PASSWORD_MAX) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "the password in %s is longer than %u bytes", path,
				    REDIS_PASSWORD_MAX);
		return -EINVAL;
	}
	if (length == 0) {
		service_log_lasting(LOG_ERR, "redis-password", NULL,
				    "the first line of %s is empty; write a password there, and restart the bridge", path);
		return -EINVAL;
	}
	if (line[0] == '#' && (line[1] == ' ' || line[1] == '\t')) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "the first line of %s looks like a comment; it must be the password",
				    path);
		return -EINVAL;
	}
	if (guarded && strcmp(text, NO_PASSWORD) == 0)
		return 0;
	memcpy(password, line, length);
	password[length] = '\0';
	return 0;
}

/* The address of redis_listen ------------------------------------------------------------------------- */

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

/* Returns the size of the address, or 0 if the host is not a numeric address. */
static socklen_t make_address(const struct config_listen *listen, union address *address)
{
	memset(address, 0, sizeof *address);
	if (inet_pton(AF_INET, listen->host, &address->v4.sin_addr) == 1) {
		address->v4.sin_family = AF_INET;
		address->v4.sin_port = htons(listen->port);
		return sizeof address->v4;
	}
	if (inet_pton(AF_INET6, listen->host, &address->v6.sin6_addr) == 1) {
		address->v6.sin6_family = AF_INET6;
		address->v6.sin6_port = htons(listen->port);
		return sizeof address->v6;
	}
	return 0;
}

static bool is_loopback(const union address *address)
{
	if (address->any.sa_family == AF_INET)
		return ntohl(address->v4.sin_addr.s_addr) >> 24 == 127;
	return IN6_IS_ADDR_LOOPBACK(&address->v6.sin6_addr);
}

/* Returns the listening descriptor, or logs and returns a negative errno. Without a password, only a loopback address is allowed. */
static int redis_listen_open(struct sockets *sockets)
{
	const struct config_listen *listen_at = &sockets->config->redis_listen;
	union address address;
	socklen_t size = make_address(listen_at, &address);
	int on = 1;
	int r = read_password(sockets->config_path, sockets->redis_password);
	if (r < 0)
		return r;
	if (size > 0 && sockets->redis_password[0] == '\0' && !is_loopback(&address)) {
		service_log_lasting(LOG_ERR, "redis-password", NULL,
				    "redis_listen = %s would let other hosts connect without a password; write one to private/%s next to "
				    "%s, and restart the bridge",
				    listen_at->host, PASSWORD_FILE, sockets->config_path);
		return -EPERM;
	}
	int fd = size == 0 ? -1 : socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 && bind(fd, &address.any, size) == 0 &&
	    listen(fd, SOMAXCONN) == 0)
		return fd;
	r = size == 0 ? -EINVAL : -errno;
	service_log_lasting(LOG_ERR, "redis-listen", NULL, "cannot listen for Redis clients at %s, port %u: %s%s", listen_at->host,
			    listen_at->port, strerror(-r),
			    r == -EADDRINUSE ? "; redis-server may be using the port. 'ss -ltnp' shows which program does" : "");
	if (fd >= 0)
		close(fd);
	return r;
}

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
	socket_file_record(&listener->file, fd);
	return listener;
}

static void restrict_listener(struct socket_listener *listener, const struct config_socket *socket)
{
	key_space_init(&listener->space, socket->name, (const uint8_t *)socket->prefix, strlen(socket->prefix),
		       socket->access == CONFIG_ACCESS_WRITE);
	listener->connections_max = socket->connections_max;
	if (socket->redis_flush != CONFIG_AS_IN_BRIDGE)
		listener->may_flush = socket->redis_flush != 0;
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

int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *app_path, const char *config_path)
{
	struct service_socket passed[SOCKETS_MAX];
	_Static_assert(CONFIG_SOCKETS_MAX < SOCKETS_MAX, "the array also holds the main socket");
	sockets->n = 0;
	sockets->config = config;
	sockets->config_path = config_path;
	int n = service_listen_sockets(passed, SOCKETS_MAX - 1);
	if (n < 0)
		return n;
	if (n > 0)
		adopt_passed(sockets, config, passed, (unsigned)n);
	int r = n == 0 ? open_own(sockets, config, path, app_path) : 0;
	if (r == 0 && config->redis_listen.port != 0) /* if this socket cannot be opened, the others are still served */
		add_listener(sockets, config, redis_listen_open(sockets), NULL)->redis = true;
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
	app_socket_free(sockets->apps);
	sockets->apps = NULL;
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
	struct socket_listener *listener = clients->options.sockets->listeners;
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
			app_socket_accept(clients->options.sockets->apps, fd);
		else
			client_admit(clients, listener, fd);
	}
}

/* Begins to accept connections at the socket. If the socket is not open, starts the timer that tries to open it. */
static bool serve(struct bridge_clients *clients, struct socket_listener *listener)
{
	const struct timeval pause = {.tv_sec = OPEN_PAUSE_S};
	if (listener->fd < 0)
		return event_add(&clients->options.sockets->open_retry, &pause) == 0;
	return event_assign(&listener->event, clients->options.base, listener->fd, EV_READ | EV_PERSIST, on_listener, clients) == 0 &&
	       event_add(&listener->event, NULL) == 0;
}

/* Tries again to listen at redis_listen, because another program may have freed the port. That socket is the last of sockets->listeners. */
static void on_open_retry(evutil_socket_t fd, short what, void *arg)
{
	struct bridge_clients *clients = arg;
	struct sockets *sockets = clients->options.sockets;
	struct socket_listener *listener = &sockets->listeners[sockets->n - 1];
	(void)fd;
	(void)what;
	listener->fd = redis_listen_open(sockets);
	if (!serve(clients, listener))
		service_log(LOG_ERR, "redis-listen", "cannot listen for Redis clients: out of memory");
	else if (listener->fd >= 0)
		service_log(LOG_NOTICE, "redis-listen", "listening for Redis clients at %s, port %u", sockets->config->redis_listen.host,
			    sockets->config->redis_listen.port);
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

bool sockets_serve(struct bridge_clients *clients)
{
	clients->on_socket_event = client_on_socket_event;
	struct sockets *sockets = clients->options.sockets;
	sockets->apps = app_socket_new(clients);
	bool serves = sockets->apps != NULL &&
		      event_assign(&sockets->accept_retry, clients->options.base, -1, 0, on_accept_retry, clients) == 0 &&
		      event_assign(&sockets->open_retry, clients->options.base, -1, 0, on_open_retry, clients) == 0 &&
		      event_assign(&sockets->check_timer, clients->options.base, -1, EV_PERSIST, on_check_timer, clients) == 0 &&
		      event_add(&sockets->check_timer, &(struct timeval){.tv_sec = CHECK_INTERVAL_S}) == 0;
	for (unsigned k = 0; serves && k < sockets->n; k++)
		serves = serve(clients, &sockets->listeners[k]);
	return serves;
}

static void add_usage(struct socket_listener *listener, bool for_report, struct kv_applications *applications,
		      uint64_t requests[KV_APPLICATIONS_MAX])
{
	const struct key_space *space = &listener->space;
	const char *prefix = space->prefix_size > 0 ? (const char *)space->prefix : "";
	struct kv_application *row = space->name[0] != '\0' ? kv_applications_add(applications, space->name, prefix) : NULL;
	if (row == NULL)
		return;
	row->connections += listener->n_connections;
	requests[row - applications->rows] += listener->requests - (for_report ? listener->reported : 0);
	if (for_report)
		listener->reported = listener->requests;
}

/* Sockets with the same name are added up, because a socket unit with several ListenStream= lines gives one tenant several sockets. */
void clients_list_applications(const struct bridge_clients *clients, bool for_report, struct kv_applications *ret_applications,
			       uint64_t ret_requests[KV_APPLICATIONS_MAX])
{
	struct sockets *sockets = clients->options.sockets;
	ret_applications->n = 0;
	memset(ret_requests, 0, KV_APPLICATIONS_MAX * sizeof *ret_requests);
	for (unsigned k = 0; k < sockets->n; k++)
		add_usage(&sockets->listeners[k], for_report, ret_applications, ret_requests);
	for (struct local_app *app = app_socket_first(sockets->apps); app != NULL; app = app->next)
		if (app->is_defined)
			add_usage(&app->listener, for_report, ret_applications, ret_requests);
}

void sockets_stop(struct sockets *sockets)
{
	set_listening(sockets, false);
	event_del(&sockets->accept_retry);
	event_del(&sockets->open_retry);
	event_del(&sockets->check_timer);
}
