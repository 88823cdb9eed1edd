/* See clock.h. */
#include "bridge/clock.h"

#include "daemon/base/clock.h"

uint64_t clock_now_ms(void)
{
	return clock_ms(CLOCK_BOOTTIME);
}

uint64_t clock_wall_us(void)
{
	return clock_us(CLOCK_REALTIME);
}
