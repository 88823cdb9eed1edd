/*
 * A library that a test preloads into raftd to imitate chrony's fastest slew. From the moment $FAST_SINCE_NS of CLOCK_MONOTONIC on, the
 * clocks run faster by a twelfth. As in the kernel, CLOCK_MONOTONIC_RAW is not affected.
 */
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000

static int64_t to_ns(struct timespec time)
{
	return (time.tv_sec * SECOND_NS) + time.tv_nsec;
}

static struct timespec from_ns(int64_t ns)
{
	return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

static int64_t true_ns(clockid_t clock)
{
	struct timespec now = {0};
	(void)syscall(SYS_clock_gettime, clock, &now);
	return to_ns(now);
}

static int64_t fast_ns(clockid_t clock)
{
	const char *since = getenv("FAST_SINCE_NS");
	if (since == NULL)
		abort();
	return true_ns(clock) + ((true_ns(CLOCK_MONOTONIC) - strtoll(since, NULL, 10)) / 12);
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	if (clock_id != CLOCK_REALTIME && clock_id != CLOCK_MONOTONIC && clock_id != CLOCK_BOOTTIME)
		return (int)syscall(SYS_clock_gettime, clock_id, tp);
	*tp = from_ns(fast_ns(clock_id));
	return 0;
}

/* The kernel's timers use the true clocks, so an absolute deadline becomes a relative one. raftd sets those only for CLOCK_BOOTTIME. */
int timerfd_settime(int ufd, int flags, const struct itimerspec *utmr, struct itimerspec *otmr)
{
	struct itimerspec when = *utmr;
	if ((flags & TFD_TIMER_ABSTIME) != 0 && to_ns(when.it_value) != 0) {
		int64_t left_ns = to_ns(when.it_value) - fast_ns(CLOCK_BOOTTIME);
		when.it_value = from_ns(left_ns > 0 ? left_ns - (left_ns / 13) : 1);
	}
	return (int)syscall(SYS_timerfd_settime, ufd, 0, &when, otmr);
}
