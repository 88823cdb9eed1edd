/*
 * Timers and clocks. Only main.c and the callbacks of the event loop read a clock. They pass the time on as an argument, so that a test
 * can call the other functions with any time, and need not sleep.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_BASE_LOOP_H
#define RAFT_KV_BRIDGE_AGENT_BASE_LOOP_H

#include "bridge/agent/copy/instance.h"
#include "common/base/clock.h"

#include <event2/event.h>

/* These are the parameters of a callback of libevent. Most callbacks use only `arg`. */
#define EVENT_ARGUMENTS evutil_socket_t fd __attribute__((unused)), short what __attribute__((unused)), void *arg

/* A part that needs only the monotonic clock takes a plain `now_ms` instead of this structure. */
struct agent_time {
	uint64_t monotonic_ms; /* Checks use this clock, so that the time in which the host was suspended does not expire a TTL. */
	uint64_t boottime_ms;  /* The age of the copy uses this clock, because the catalog changes while the host is suspended. */
	uint64_t real_us;      /* The indexes of results use this clock, so that they keep growing across a reboot. */
};

static inline struct agent_time agent_time_now(void)
{
	return (struct agent_time){clock_ms(CLOCK_MONOTONIC), clock_ms(CLOCK_BOOTTIME), clock_us(CLOCK_REALTIME)};
}

static inline struct event *timer_new(struct event_base *base, event_callback_fn callback, void *arg)
{
	return must_have(evtimer_new(base, callback, arg));
}

static inline void timer_set(struct event *timer, uint64_t delay_ms)
{
	event_add(timer, &(struct timeval){.tv_sec = (time_t)(delay_ms / 1000), .tv_usec = (suseconds_t)(delay_ms % 1000 * 1000)});
}

#endif
