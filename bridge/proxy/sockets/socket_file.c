/* Checks whether the file of a listening Unix socket still exists. Temporary-file cleaners delete such files, and the next bridge may
 * replace them. */
#include "bridge/proxy/sockets/internal.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/stat.h>

void socket_file_record(struct socket_file *file, int fd)
{
	socklen_t size = sizeof file->address - 1; /* the path stays terminated */
	struct stat st;
	*file = (struct socket_file){.inode = 0};
	if (getsockname(fd, (struct sockaddr *)&file->address, &size) < 0 || file->address.sun_family != AF_UNIX ||
	    lstat(file->address.sun_path, &st) < 0)
		return;
	file->device = st.st_dev;
	file->inode = st.st_ino;
	file->mode = st.st_mode & 0777;
}

/* The inode number identifies the file, because it is not reused while the socket is open. */
enum socket_file_state socket_file_check(const struct socket_file *file)
{
	struct stat st;
	if (file->inode == 0)
		return SOCKET_FILE_UNKNOWN;
	if (lstat(file->address.sun_path, &st) < 0)
		return errno == ENOENT ? SOCKET_FILE_MISSING : SOCKET_FILE_UNKNOWN;
	return st.st_dev == file->device && st.st_ino == file->inode ? SOCKET_FILE_OURS : SOCKET_FILE_REPLACED;
}
