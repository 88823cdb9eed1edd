/* The clocks of raft-bridge. The simulator has its own clock.c. */
#ifndef RAFT_KV_BRIDGE_CLOCK_H
#define RAFT_KV_BRIDGE_CLOCK_H

#include <stdint.h>

uint64_t clock_now_ms(void);  /* never jumps, and goes on while the machine sleeps, as the engine needs it */
uint64_t clock_wall_us(void); /* since 1970, for what clients are shown */

#endif
