/* Binds a Unix socket to a path, and replaces stale socket files. */
#ifndef RAFT_KV_COMMON_BASE_UNIX_SOCKET_H
#define RAFT_KV_COMMON_BASE_UNIX_SOCKET_H

#include <errno.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* Returns true if the path is a socket on which no process listens, such as the leftover of a killed process. */
static inline bool unix_socket_is_stale(const struct sockaddr_un *address)
{
	struct stat st;
	if (lstat(address->sun_path, &st) < 0 || !S_ISSOCK(st.st_mode))
		return false;
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return false;
	bool is_stale = connect(fd, (const struct sockaddr *)address, sizeof *address) < 0 && errno == ECONNREFUSED;
	(void)close(fd);
	return is_stale;
}

/* Binds the socket to its path, replacing a stale socket file. The file is created with `mode`, so there is no moment at which other
 * users can connect. Returns 0 or a negative errno. */
static inline int unix_socket_bind(int fd, const struct sockaddr_un *address, mode_t mode)
{
	mode_t before = umask(0777 & ~mode);
	int r = bind(fd, (const struct sockaddr *)address, sizeof *address);
	if (r < 0 && errno == EADDRINUSE && unix_socket_is_stale(address) && unlink(address->sun_path) == 0)
		r = bind(fd, (const struct sockaddr *)address, sizeof *address);
	r = r < 0 ? -errno : 0;
	(void)umask(before);
	return r;
}

#endif
