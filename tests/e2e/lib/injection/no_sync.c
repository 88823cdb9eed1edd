/* A library that a test preloads into raftd to leave out its syncs. The test of power cuts must then find lost writes. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <unistd.h>

int fsync(int fd)
{
	(void)fd;
	return 0;
}

int fdatasync(int fildes)
{
	(void)fildes;
	return 0;
}

int openat(int fd, const char *file, int oflag, ...)
{
	va_list arguments;
	va_start(arguments, oflag);
	mode_t mode = (oflag & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
	va_end(arguments);
	return ((__typeof__(&openat))dlsym(RTLD_NEXT, "openat"))(fd, file, oflag & ~O_DSYNC, mode);
}
