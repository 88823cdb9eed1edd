/* Paces the loops that poll for a condition. */
#include "common/host/pause.h"

#include "common/base/clock.h"

#include <unistd.h>

#define PAUSE_US 50000u

bool ctl_pause(uint64_t deadline_us)
{
	if (clock_us(CLOCK_MONOTONIC) >= deadline_us)
		return false;
	(void)usleep(PAUSE_US);
	return true;
}
