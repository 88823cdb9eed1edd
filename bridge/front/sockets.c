/* See sockets.h. */
#include "bridge/front/sockets.h"

#include "daemon/base/assert.h"
#include "daemon/base/unix_socket.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define MAIN_UNIT "raft-bridge.socket"

/* Without systemd --------------------------------------------------------------------------------------- */

static int listen_at(const char *path, mode_t mode)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t len = strlen(path);
	if (len == 0 || len >= sizeof address.sun_path) {
		service_log(3, "socket", "the socket's path '%s' must have 1 to %zu bytes", path,
			    sizeof address.sun_path - 1);
		return -ENAMETOOLONG;
	}
	memcpy(address.sun_path, path, len);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int r = fd < 0 ? -errno : unix_socket_bind(fd, &address, mode);
	if (r == 0 && listen(fd, SOMAXCONN) < 0)
		r = -errno;
	if (r == 0)
		return fd;
	service_log(3, "socket", "cannot listen at %s: %s", path, strerror(-r));
	if (fd >= 0)
		close(fd);
	return r;
}

/* Places ------------------------------------------------------------------------------------------------ */

static struct socket_place *add_place(struct sockets *sockets, const struct config *config, int fd, const char *path)
{
	raft_assert(sockets->n < SOCKETS_MAX);
	struct socket_place *place = &sockets->places[sockets->n++];
	*place = (struct socket_place){.fd = fd,
				       .space = key_space_all,
				       .connections_max = UINT32_MAX,
				       .path = path,
				       .may_flush = config->redis_flush != 0};
	return place;
}

static void restrict_place(struct socket_place *place, const struct config_socket *socket)
{
	key_space_init(&place->space, socket->name, (const uint8_t *)socket->prefix, strlen(socket->prefix),
		       socket->access == CONFIG_ACCESS_WRITE);
	place->connections_max = socket->connections_max;
	if (socket->redis_flush != CONFIG_AS_IN_BRIDGE)
		place->may_flush = socket->redis_flush != 0;
}

/* NULL: there is no such section. */
static const struct config_socket *find_socket(const struct config *config, const char *name)
{
	for (unsigned k = 0; k < config->n_sockets; k++)
		if (strcasecmp(config->sockets[k].name, name) == 0)
			return &config->sockets[k];
	return NULL;
}

/* Only a socket that was surely meant for everything gets all keys: one that lost its section, or the name of it, must not. */
static bool is_main(const struct config *config, const char *name, unsigned n_passed)
{
	size_t size = strlen(name);
	if (strcmp(name, MAIN_UNIT) == 0 || strcmp(name, "unknown") == 0)
		return true;
	return n_passed == 1 && config->n_sockets == 0 && size > 7 && strcmp(name + size - 7, ".socket") == 0;
}

static void take_passed(struct sockets *sockets, const struct config *config, const struct service_socket *passed,
			unsigned n_passed)
{
	for (unsigned k = 0; k < n_passed; k++) {
		const char *name = passed[k].name;
		const struct config_socket *socket = find_socket(config, name);
		struct socket_place *place = add_place(sockets, config, passed[k].fd, NULL);
		if (socket != NULL) {
			restrict_place(place, socket);
		} else if (!is_main(config, name, n_passed)) {
			(void)snprintf(
				place->refusal, sizeof place->refusal,
				"ERR denied raft.conf has no section [socket %s] for this socket; add it and restart "
				"the bridge\n",
				name);
			service_log(
				3, "socket-unknown",
				"systemd passed the socket '%s', and raft.conf has no section [socket %s]; its clients "
				"are refused",
				name, name);
		}
	}
}

static int open_own(struct sockets *sockets, const struct config *config, const char *path)
{
	int fd = listen_at(path, (mode_t)config->bridge_socket_mode);
	if (fd < 0)
		return fd;
	(void)add_place(sockets, config, fd, path);
	for (unsigned k = 0; k < config->n_sockets; k++) {
		const struct config_socket *socket = &config->sockets[k];
		fd = listen_at(socket->path, (mode_t)socket->mode);
		if (fd < 0)
			return fd;
		restrict_place(add_place(sockets, config, fd, socket->path), socket);
	}
	return 0;
}

/* The other sockets are served without it. */
static void open_redis(struct sockets *sockets, const struct config *config, const char *config_path)
{
	if (config->redis_listen.port == 0)
		return;
	sockets->redis_listen = config->redis_listen;
	sockets->config_path = config_path;
	int fd = redis_listen_open(&sockets->redis_listen, config_path, sockets->redis_password);
	add_place(sockets, config, fd, NULL)->redis = true;
}

bool sockets_open_again(struct sockets *sockets)
{
	struct socket_place *place = &sockets->places[sockets->n - 1];
	raft_assert(place->redis && place->fd < 0);
	place->fd = redis_listen_open(&sockets->redis_listen, sockets->config_path, sockets->redis_password);
	if (place->fd >= 0)
		service_log(5, "redis-listen", "listening for Redis clients at %s, port %u", sockets->redis_listen.host,
			    sockets->redis_listen.port);
	return place->fd >= 0;
}

int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *config_path)
{
	struct service_socket passed[SOCKETS_MAX];
	_Static_assert(CONFIG_SOCKETS_MAX < SOCKETS_MAX, "room for the main one");
	sockets->n = 0;
	int n = service_listen_sockets(passed, SOCKETS_MAX - 1);
	if (n < 0)
		return n;
	if (n > 0)
		take_passed(sockets, config, passed, (unsigned)n);
	int r = n == 0 ? open_own(sockets, config, path) : 0;
	if (r == 0)
		open_redis(sockets, config, config_path);
	return r;
}

void sockets_close(struct sockets *sockets)
{
	for (unsigned k = 0; k < sockets->n; k++) {
		/* In this order: a bridge that starts now may take the path of a socket that nobody listens at. */
		if (sockets->places[k].path != NULL)
			unlink(sockets->places[k].path);
		if (sockets->places[k].fd >= 0)
			close(sockets->places[k].fd);
	}
	sockets->n = 0;
}
