/*
 * Reads the system's clocks.
 *
 * CLOCK_MONOTONIC is for durations. CLOCK_BOOTTIME also advances while the machine is suspended. The members' timeouts, leases and locks
 * use CLOCK_BOOTTIME, so that a lease has expired when its holder resumes. Neither clock notices when a hypervisor pauses the whole
 * machine. CLOCK_REALTIME is the date, and can jump.
 */
#ifndef RAFT_KV_COMMON_BASE_CLOCK_H
#define RAFT_KV_COMMON_BASE_CLOCK_H

#include "common/base/assert.h"

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_us(clockid_t clock)
{
	struct timespec now;
	int r = clock_gettime(clock, &now);
	raft_assert(r == 0);
	return (uint64_t)now.tv_sec * 1000000u + (uint64_t)now.tv_nsec / 1000u;
}

static inline uint64_t clock_ms(clockid_t clock)
{
	return clock_us(clock) / 1000u;
}

#endif
