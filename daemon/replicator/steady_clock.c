#include "daemon/replicator/steady_clock.h"

#include "daemon/replicator/state.h"

/* This covers NTP's correction of an ordinary oscillator. The leader's gradual correction of the cluster time can add 0.1 %. */
#define TOLERANCE_PER_MILLE 3u
/* The kernel slews by at most 10 %, so the steady clock gains at most a millisecond before a comparison takes it back. */
#define COMPARE_EVERY_US 10000u

/* The raw clock is read before and after the other, so that a delay between the readings never looks like a slew. */
struct clock_comparison {
	uint64_t raw_before_us, monotonic_us, raw_after_us;
};

/* CLOCK_MONOTONIC stops while the host is suspended, as the raw clock does. So the suspended time in CLOCK_BOOTTIME is never discarded. */
static struct clock_comparison compare_clocks(const struct replicator *replica)
{
	struct clock_comparison comparison;
	comparison.raw_before_us = replica_read_clock_us(replica, CLOCK_MONOTONIC_RAW);
	comparison.monotonic_us = replica_read_clock_us(replica, CLOCK_MONOTONIC);
	comparison.raw_after_us = replica_read_clock_us(replica, CLOCK_MONOTONIC_RAW);
	return comparison;
}

static void discard_excess(struct steady_clock *steady, struct clock_comparison comparison)
{
	uint64_t raw_us = span_us(steady->raw_us, comparison.raw_after_us);
	uint64_t allowed_us = raw_us + (raw_us * TOLERANCE_PER_MILLE / 1000U);

	if (steady->raw_us != 0)
		steady->discarded_us += span_us(steady->monotonic_us + allowed_us, comparison.monotonic_us);
	steady->raw_us = comparison.raw_before_us;
	steady->monotonic_us = comparison.monotonic_us;
}

void replica_read_now(struct replicator *replica)
{
	struct steady_clock *steady = &replica->steady;
	uint64_t now_us = replica_read_clock_us(replica, CLOCK_BOOTTIME);

	/* A comparison is repeated if the process was paused in it, because the pause could hide a slew. */
	while (now_us >= steady->due_us) {
		steady->due_us = now_us + COMPARE_EVERY_US;
		steady->floor_us = steady_clock_us(steady, replica->now_us);
		struct clock_comparison comparison = compare_clocks(replica);
		now_us = replica_read_clock_us(replica, CLOCK_BOOTTIME);
		if (now_us < steady->due_us)
			discard_excess(steady, comparison);
	}
	replica->now_us = now_us;
}
