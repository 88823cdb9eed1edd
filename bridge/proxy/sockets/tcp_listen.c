/* Binds and reserves the bridge's TCP ports, and reads the password of redis_listen. */
#include "bridge/proxy/sockets/tcp_listen.h"

#include "common/config/address.h"
#include "common/files/text_file.h"
#include "common/keys/keys.h"
#include "common/service/service.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#define PASSWORD_FILE "redis.password"
#define NO_PASSWORD "#no-file" /* the credential that raft-bridge.service passes when there is no password file */

enum open_flags {
	OPEN_MISSING_ADDRESS = 1, /* The host need not have the address yet. A container network appears late during boot. */
	OPEN_SHARED = 2,	  /* Another socket of this user may have the port. */
	OPEN_RESERVATION = 4,	  /* The socket does not listen, and only keeps the sockets of other users from listening. */
};

static bool set_option(int fd, int level, int name, bool on)
{
	const int value = on;
	return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

static bool bind_reusing(int fd, const struct sockaddr *address, socklen_t size)
{
	return set_option(fd, SOL_SOCKET, SO_REUSEADDR, true) && bind(fd, address, size) == 0;
}

/* SO_REUSEADDR lets every user share the port of a socket that does not listen, and the kernel remembers it from a port's first socket. So
 * the option is set only if the connections of an earlier listener are in the way, and only for the bind. */
static bool bind_exclusively(int fd, const struct sockaddr *address, socklen_t size)
{
	return bind(fd, address, size) == 0 || (bind_reusing(fd, address, size) && set_option(fd, SOL_SOCKET, SO_REUSEADDR, false));
}

/* Returns the descriptor, or a negative errno. */
static int open_port(const struct config_listen *listen_at, unsigned flags)
{
	union config_socket_address address;
	const socklen_t size = config_address_convert(listen_at, &address);
	if (size == 0)
		return -EINVAL;
	const int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	/* Without these two options, the port merely opens later. IP_FREEBIND applies to IPv6 sockets too. */
	if (flags & OPEN_MISSING_ADDRESS)
		(void)set_option(fd, IPPROTO_IP, IP_FREEBIND, true);
	if (flags & OPEN_SHARED)
		(void)set_option(fd, SOL_SOCKET, SO_REUSEPORT, true);
	if (flags & OPEN_RESERVATION ? bind_exclusively(fd, &address.any, size)
				     : bind_reusing(fd, &address.any, size) && listen(fd, SOMAXCONN) == 0)
		return fd;
	const int error = errno;
	(void)close(fd);
	return -error;
}

/* Reservations ---------------------------------------------------------------------------------------- */

static void reserve(const char *setting, const struct config_listen *listen_at)
{
	const int fd = listen_at->port != 0 ? open_port(listen_at, OPEN_MISSING_ADDRESS | OPEN_SHARED | OPEN_RESERVATION) : -1;
	if (listen_at->port != 0 && fd < 0)
		fprintf(stderr, "cannot reserve %s for %s: %s\n", config_address_format(listen_at).text, setting, strerror(-fd));
	service_store_socket(setting, fd, false);
	if (fd >= 0)
		(void)close(fd);
}

void tcp_listen_reserve(const struct config *config)
{
	reserve("redis_listen", &config->redis_listen);
	reserve("app_listen", &config->app_listen);
}

void tcp_listen_share(int fd, bool on)
{
	(void)set_option(fd, SOL_SOCKET, SO_REUSEPORT, on); /* After a failure, the next bind reports the collision. */
}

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

static int report_no_password(const char *path)
{
	service_log_lasting(LOG_ERR, "redis-password", NULL, "redis_listen needs a password; write one to %s, and restart the bridge",
			    path);
	return -ENOENT;
}

/* Reads the password from the first line of its file. Returns 0 only if that password is not empty. */
static int read_password(const char *config_path, char password[REDIS_PASSWORD_MAX + 1])
{
	char path[KEY_PATH_SIZE], text[REDIS_PASSWORD_MAX + 5] = ""; /* A byte order mark and one byte too many also fit. */
	struct stat st = {0};
	bool guarded;
	password[0] = '\0';
	if (!find_file(config_path, path, &guarded))
		return -ENAMETOOLONG;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	if (fd < 0 && errno == ENOENT)
		return report_no_password(path);
	/* Error messages should name the password file in private/, and not systemd's copy of that file (the credential). */
	if (guarded && key_path(config_path, "private/" PASSWORD_FILE, path) == NULL)
		path[0] = '\0';
	const ssize_t size = fd < 0 || fstat(fd, &st) < 0 ? -errno : text_file_read_fd(fd, text, sizeof text);
	if (fd >= 0)
		(void)close(fd); /* the file was only read, so an error does not matter */
	if (size < 0 && size != -EFBIG) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "cannot read %s: %s", path, text_file_explain(size));
		return (int)size;
	}
	if (!guarded && (st.st_mode & 077) != 0) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "other users can read the password in %s; run chmod 600 %s", path,
				    path);
		return -EPERM;
	}
	size_t length = strcspn(text, "\r\n");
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
	if (text[0] == '#' && (text[1] == ' ' || text[1] == '\t')) {
		service_log_lasting(LOG_ERR, "redis-password", NULL, "the first line of %s looks like a comment; it must be the password",
				    path);
		return -EINVAL;
	}
	if (guarded && strcmp(text, NO_PASSWORD) == 0)
		return report_no_password(path);
	memcpy(password, text, length);
	password[length] = '\0';
	return 0;
}

/* The address of redis_listen ------------------------------------------------------------------------- */

int redis_listen_open(struct sockets *sockets)
{
	const struct config_listen *listen_at = &sockets->config->redis_listen;
	sockets->redis_port_error = "it has no usable password in private/" PASSWORD_FILE;
	int r = read_password(sockets->config_path, sockets->redis_password);
	if (r < 0)
		return r;
	r = open_port(listen_at, sockets->has_reservations ? OPEN_SHARED : 0);
	sockets->redis_port_error = r < 0 ? strerror(-r) : "";
	if (r < 0)
		service_log_lasting(LOG_ERR, "redis-listen", NULL, "cannot listen for Redis clients at %s, port %u: %s%s", listen_at->host,
				    listen_at->port, strerror(-r),
				    r == -EADDRINUSE ? "; redis-server may be using the port. 'ss -ltnp' shows which program does" : "");
	return r;
}

/* The applications' port ------------------------------------------------------------------------------ */

bool tcp_listen_get_address(int fd, struct config_listen *ret)
{
	union config_socket_address address = {0};
	socklen_t size = sizeof address;
	*ret = (struct config_listen){.port = 0};
	if (fd < 0 || getsockname(fd, &address.any, &size) < 0)
		return false;
	const bool is_v4 = address.any.sa_family == AF_INET;
	const void *host = is_v4 ? (const void *)&address.v4.sin_addr : &address.v6.sin6_addr;
	if (inet_ntop(address.any.sa_family, host, ret->host, sizeof ret->host) == NULL)
		return false;
	ret->port = ntohs(is_v4 ? address.v4.sin_port : address.v6.sin6_port);
	return true;
}

bool tcp_listen_is_at(int fd, const struct config_listen *listen_at)
{
	struct config_listen bound;
	return tcp_listen_get_address(fd, &bound) && config_address_is_same(&bound, listen_at);
}

int app_listen_open(const struct sockets *sockets)
{
	const struct config_listen *listen_at = &sockets->config->app_listen;
	const int old_fd = sockets->app_port->fd;
	struct config_listen old;
	/* A move such as from 127.0.0.1 to 0.0.0.0 collides with the old socket. Closing that first would free the port for a moment, so
	 * both sockets share it instead, which the kernel allows only to the same user. */
	const bool overlaps = tcp_listen_get_address(old_fd, &old) && config_address_overlaps(&old, listen_at);
	if (overlaps)
		tcp_listen_share(old_fd, true);
	const int fd = open_port(listen_at, OPEN_MISSING_ADDRESS | (overlaps || sockets->has_reservations ? OPEN_SHARED : 0));
	if (overlaps)
		tcp_listen_share(fd >= 0 ? fd : old_fd, sockets->has_reservations);
	if (fd < 0)
		service_log_lasting(LOG_ERR, "app-listen", NULL, "cannot listen for applications at %s: %s%s",
				    config_address_format(listen_at).text, strerror(-fd),
				    fd == -EADDRINUSE ? "; 'ss -ltnp' shows which program uses the port" : "");
	return fd;
}
