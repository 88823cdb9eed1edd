/* See wait.h. */
#include "daemon/wait.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/replicator/replicator.h"
#include "daemon/service/service.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* Between attempts, and this many times as long as the last one took: one that reads a large directory is repeated less often. */
#define PAUSE_US 1000000u
#define PAUSE_PER_ATTEMPT 4u
#define PAUSE_US_MAX 60000000u
/* The service manager gets a sign of life this often, and this much more time. */
#define TICK_US 1000000u
#define EXTEND_US 30000000u
/* `systemctl start`, and at boot whatever comes after this unit, waits no longer. From then on the unit counts as started. */
#define RELEASE_US 10000000u

bool wait_may_help(int result)
{
	return result < 0 || result == REPLICATOR_E_DISK_FULL;
}

void wait_begin_attempt(struct wait *wait)
{
	wait->attempt_us = clock_us(CLOCK_MONOTONIC);
}

void wait_note(struct wait *wait, const char *event, const char *format, ...)
{
	char reason[sizeof wait->reason];
	va_list args;
	va_start(args, format);
	(void)vsnprintf(reason, sizeof reason, format, args); /* cut when too long */
	va_end(args);
	if (strcmp(wait->reason, reason) == 0)
		return;
	memcpy(wait->reason, reason, sizeof reason);
	service_log(4, event, "cannot start yet, trying again: %s", reason);
	service_notify_status("cannot start yet, trying again: %s", reason);
}

static void tell_manager(struct wait *wait, uint64_t now)
{
	if (wait->released) {
		service_watchdog_ping();
		return;
	}
	service_notify_extend_us(EXTEND_US);
	if (now < wait->since_us + RELEASE_US)
		return;
	service_notify_ready();
	wait->released = true;
}

/* True: one of the signals came within that time. Otherwise they end the process by default, which PID 1 of a container ignores. */
static bool sleep_or_signal(const sigset_t *signals, uint64_t us)
{
	struct timespec pause = {.tv_sec = (time_t)(us / 1000000u), .tv_nsec = (long)(us % 1000000u * 1000u)};
	return sigtimedwait(signals, NULL, &pause) > 0;
}

bool wait_for_next_attempt(struct wait *wait)
{
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	uint64_t pause_us = PAUSE_PER_ATTEMPT * (now - wait->attempt_us);
	pause_us = pause_us < PAUSE_US ? PAUSE_US : pause_us > PAUSE_US_MAX ? PAUSE_US_MAX : pause_us;
	uint64_t end = now + pause_us;
	sigset_t signals, before;
	bool stopped = false;

	if (wait->since_us == 0)
		wait->since_us = wait->attempt_us;
	(void)sigemptyset(&signals); /* these cannot fail */
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)sigprocmask(SIG_BLOCK, &signals, &before);
	for (; now < end && !stopped; now = clock_us(CLOCK_MONOTONIC)) {
		tell_manager(wait, now);
		stopped = sleep_or_signal(&signals, end - now < TICK_US ? end - now : TICK_US);
	}
	(void)sigprocmask(SIG_SETMASK, &before, NULL);
	if (!stopped)
		return true;
	service_log(5, "stopping", "stopped before it had started");
	service_notify_stopping();
	return false;
}

void wait_end(struct wait *wait)
{
	if (wait->since_us != 0)
		service_log(5, "start-resumed", "started after %llu s; this was missing: %s",
			    (unsigned long long)((clock_us(CLOCK_MONOTONIC) - wait->since_us) / 1000000u),
			    wait->reason);
	*wait = (struct wait){0};
}
