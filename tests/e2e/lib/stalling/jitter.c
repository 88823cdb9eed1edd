/*
 * A library that stall.py preloads into the product. A thread now and then rests for up to 40 ms after a write or a sync, as if it had
 * lost its core. That widens the gap between two effects, such as a reply and its log line.
 */
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000
#define REST_MAX_NS 40000000
#define CALLS_PER_REST 4
#define TIME_PER_REST 5 /* A thread rests for at most a fifth of its time, so that heavy loads still finish. */

static void rest(void)
{
	static __thread int64_t next_ns;
	static __thread unsigned seed;
	const int saved_errno = errno;
	struct timespec now = {0};

	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	const int64_t now_ns = (now.tv_sec * SECOND_NS) + now.tv_nsec;
	if (seed == 0)
		seed = (unsigned)now.tv_nsec;
	if (now_ns >= next_ns && rand_r(&seed) % CALLS_PER_REST == 0) {
		const struct timespec pause = {.tv_nsec = rand_r(&seed) % REST_MAX_NS};
		(void)nanosleep(&pause, NULL);
		next_ns = now_ns + (TIME_PER_REST * pause.tv_nsec);
	}
	errno = saved_errno;
}

#define CALL_AND_REST(function, ...)                                                                                                       \
	static __typeof__(&function) real;                                                                                                 \
	if (real == NULL)                                                                                                                  \
		real = (__typeof__(&function))dlsym(RTLD_NEXT, #function);                                                                 \
	const __auto_type result = real(__VA_ARGS__);                                                                                      \
	rest();                                                                                                                            \
	return result

ssize_t write(int fd, const void *buf, size_t n)
{
	CALL_AND_REST(write, fd, buf, n);
}

ssize_t writev(int fd, const struct iovec *iovec, int count)
{
	CALL_AND_REST(writev, fd, iovec, count);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	CALL_AND_REST(pwrite, fd, buf, n, offset);
}

ssize_t send(int fd, const void *buf, size_t n, int flags)
{
	CALL_AND_REST(send, fd, buf, n, flags);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
	CALL_AND_REST(sendmsg, fd, message, flags);
}

int fsync(int fd)
{
	CALL_AND_REST(fsync, fd);
}

int fdatasync(int fildes)
{
	CALL_AND_REST(fdatasync, fildes);
}
