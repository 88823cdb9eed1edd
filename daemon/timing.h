/*
 * How long requests take, from samples: one request at a time is measured, and the next one after it is answered. That costs two looks at
 * the clock for each sample and a comparison for each answer, however many requests there are.
 */
#ifndef RAFT_KV_TIMING_H
#define RAFT_KV_TIMING_H

#include "daemon/base/clock.h"
#include "daemon/metrics/process.h"

struct timing {
	uint64_t ticket; /* of the request that is measured; 0: none is */
	uint64_t began_us;
	uint64_t count;
	struct metrics_histogram durations;
};

static inline void timing_begin(struct timing *timing, uint64_t ticket)
{
	if (timing->ticket != 0)
		return;
	timing->ticket = ticket;
	timing->began_us = clock_us(CLOCK_MONOTONIC);
}

/* The request was answered. Without success only its place is free again. */
static inline void timing_end(struct timing *timing, uint64_t ticket, bool success)
{
	if (timing->ticket != ticket || ticket == 0)
		return;
	timing->ticket = 0;
	if (!success)
		return;
	timing->count++;
	metrics_count(&timing->durations, clock_us(CLOCK_MONOTONIC) - timing->began_us);
}

#endif
