/* See redis_listen.h. */
#include "bridge/front/redis_listen.h"

#include "daemon/keys/keys.h"
#include "daemon/service/service.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define PASSWORD_FILE "redis.password"
#define NO_PASSWORD "#no-file" /* what raft-bridge.service hands over when there is no file */
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* The password ------------------------------------------------------------------------------------------ */

/* The file that systemd hands over, or the one beside raft.conf. False: the path is too long. */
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

/* The first line of the file. An empty one is an error: an open port would be a surprise. */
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
	if (guarded && key_path(config_path, "private/" PASSWORD_FILE, path) == NULL) /* messages name the original */
		path[0] = '\0';
	ssize_t size = fd < 0 || fstat(fd, &st) < 0 ? -1 : read(fd, text, sizeof text - 1);
	int error = errno;
	if (fd >= 0)
		(void)close(fd); /* nothing was written */
	if (size < 0) {
		service_log_lasting(3, "redis-password", NULL, "cannot read %s: %s", path, strerror(error));
		return -error;
	}
	if (!guarded && (st.st_mode & 077) != 0) {
		service_log_lasting(3, "redis-password", NULL, "others can read the password in %s; chmod 600 %s", path,
				    path);
		return -EPERM;
	}
	text[size] = '\0';
	const char *line = text + (strncmp(text, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0);
	size_t length = strcspn(line, "\r\n");
	if (length > REDIS_PASSWORD_MAX) {
		service_log_lasting(3, "redis-password", NULL, "the password in %s is longer than %u bytes", path,
				    REDIS_PASSWORD_MAX);
		return -EINVAL;
	}
	if (length == 0) {
		service_log_lasting(3, "redis-password", NULL,
				    "the first line of %s is empty; write a password there, or delete the file", path);
		return -EINVAL;
	}
	if (line[0] == '#' && (line[1] == ' ' || line[1] == '\t')) {
		service_log_lasting(3, "redis-password", NULL,
				    "the first line of %s looks like a comment; it must be the password", path);
		return -EINVAL;
	}
	if (guarded && strcmp(text, NO_PASSWORD) == 0)
		return 0;
	memcpy(password, line, length);
	password[length] = '\0';
	return 0;
}

/* The address ------------------------------------------------------------------------------------------- */

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

/* Returns the size of the address; 0: the host is no address. */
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

int redis_listen_open(const struct config_listen *listen_at, const char *config_path,
		      char ret_password[REDIS_PASSWORD_MAX + 1])
{
	union address address;
	socklen_t size = make_address(listen_at, &address);
	int on = 1;
	int r = read_password(config_path, ret_password);
	if (r < 0)
		return r;
	if (size > 0 && ret_password[0] == '\0' && !is_loopback(&address)) {
		service_log_lasting(
			3, "redis-password", NULL,
			"redis_listen = %s would let other hosts in without a password; write one to private/%s "
			"beside %s, or use 127.0.0.1",
			listen_at->host, PASSWORD_FILE, config_path);
		return -EPERM;
	}
	int fd = size == 0 ? -1 : socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
	    bind(fd, &address.any, size) == 0 && listen(fd, SOMAXCONN) == 0)
		return fd;
	r = size == 0 ? -EINVAL : -errno;
	service_log_lasting(3, "redis-listen", NULL, "no Redis clients over TCP: cannot listen at %s, port %u: %s%s",
			    listen_at->host, listen_at->port, strerror(-r),
			    r == -EADDRINUSE ? "; redis-server may have the port, 'ss -ltnp' shows the program" : "");
	if (fd >= 0)
		close(fd);
	return r;
}
