/* See atomic_file.h. */
#include "common/files/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static int fill(int fd, const struct atomic_file *file)
{
	if (file->mode != 0 && fchmod(fd, file->mode) < 0)
		return -errno;
	for (size_t done = 0; done < file->size;) {
		ssize_t n = write(fd, (const char *)file->bytes + done, file->size - done);
		if (n < 0 && errno != EINTR)
			return -errno;
		if (n > 0)
			done += (size_t)n;
	}
	if (file->durable && fsync(fd) < 0)
		return -errno;
	return 0;
}

static int write_file(const char *path, int flags, const struct atomic_file *file)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC | flags, file->mode != 0 ? file->mode : 0666);
	if (fd < 0)
		return -errno;
	int r = fill(fd, file);
	if (close(fd) < 0 && r == 0)
		r = -errno;
	if (r < 0)
		(void)unlink(path);
	return r;
}

int atomic_file_prepare(const char *path, const struct atomic_file *file)
{
	return write_file(path, O_EXCL, file);
}

int atomic_file_sync_parent(const char *path)
{
	char copy[PATH_MAX];
	if ((size_t)snprintf(copy, sizeof copy, "%s", path) >= sizeof copy)
		return -ENAMETOOLONG;
	int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	int r = fsync(fd) < 0 ? -errno : 0;
	(void)close(fd);
	return r;
}

int atomic_file_replace(const char *path, const struct atomic_file *file)
{
	char temporary[PATH_MAX];
	if ((size_t)snprintf(temporary, sizeof temporary, "%s.new", path) >= sizeof temporary)
		return -ENAMETOOLONG;
	int r = write_file(temporary, O_TRUNC, file);
	if (r < 0)
		return r;
	if (rename(temporary, path) < 0) {
		r = -errno;
		(void)unlink(temporary);
		return r;
	}
	return file->durable ? atomic_file_sync_parent(path) : 0;
}
