/*
 * A library that the soak test preloads into raftd to slow its disk down. Every sync takes one millisecond longer for each byte of
 * the file $SLOW_DISK. The delay is the file's size because the test can change a size atomically while the member runs.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define LIBC(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static void delay_sync(void)
{
	const char *path = getenv("SLOW_DISK");
	struct stat file;
	if (path == NULL || stat(path, &file) < 0 || file.st_size == 0)
		return;
	struct timespec left = {.tv_sec = file.st_size / 1000, .tv_nsec = file.st_size % 1000 * 1000000};
	while (nanosleep(&left, &left) < 0 && errno == EINTR)
		continue;
}

/* On ext4 and XFS the log is opened with O_DSYNC, so each write to it is a sync. */
static void delay_write(int fd)
{
	int flags = fcntl(fd, F_GETFL);
	if (flags >= 0 && (flags & O_DSYNC) != 0)
		delay_sync();
}

int fsync(int fd)
{
	delay_sync();
	return LIBC(fsync)(fd);
}

int fdatasync(int fildes)
{
	delay_sync();
	return LIBC(fdatasync)(fildes);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	delay_write(fd);
	return LIBC(pwrite)(fd, buf, n, offset);
}

ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset)
{
	delay_write(fd);
	return LIBC(pwritev)(fd, iovec, count, offset);
}
