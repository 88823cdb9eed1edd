/* Runs a check with `ttl`, which becomes critical when the service has sent no heartbeat for that time. */
#include "bridge/agent/base/loop.h"
#include "bridge/agent/checks/runners.h"
#include "common/base/minmax.h"

static void on_expiry(EVENT_ARGUMENTS)
{
	check_expire(arg, clock_ms(CLOCK_MONOTONIC));
}

static void schedule_expiry(void *timer, uint64_t now_ms)
{
	const struct local_check *check = event_get_callback_arg(timer);
	timer_set(timer, max_u64(check->expires_ms, now_ms) - now_ms);
}

static void *start(const struct check_environment *environment, struct local_check *check, const char *address, uint64_t now_ms)
{
	struct event *timer = timer_new(environment->base, on_expiry, check);
	(void)address;
	schedule_expiry(timer, now_ms);
	return timer;
}

static void stop(void *timer)
{
	event_free(timer);
}

const struct check_runner ttl_runner = {.start = start, .stop = stop, .heartbeat = schedule_expiry};
