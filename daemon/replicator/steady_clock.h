/*
 * The steady clock measures the elapsed time by which the cluster time advances. It is CLOCK_BOOTTIME, minus whatever NTP adds by running
 * that clock more than 0.3 % faster than CLOCK_MONOTONIC_RAW. README.md, "The time of entries", has the reasons.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_STEADY_CLOCK_H
#define RAFT_KV_DAEMON_REPLICATOR_STEADY_CLOCK_H

#include "common/base/minmax.h"

#include <stdint.h>

struct replicator;

struct steady_clock {
	uint64_t discarded_us;	       /* how far the steady clock is behind CLOCK_BOOTTIME */
	uint64_t floor_us;	       /* what the steady clock showed before the last comparison; it never goes back */
	uint64_t raw_us, monotonic_us; /* the readings of the last comparison; raw_us is 0 before the first */
	uint64_t due_us;	       /* the CLOCK_BOOTTIME of the next comparison */
};

/* Sets replica->now_us to CLOCK_BOOTTIME, and brings replica->steady up to date. */
void replica_read_now(struct replicator *replica);

/* Returns the steady time for `now_us`, which must come from the latest replica_read_now. */
static inline uint64_t steady_clock_us(const struct steady_clock *steady, uint64_t now_us)
{
	return max_u64(steady->floor_us, now_us - steady->discarded_us);
}

#endif
