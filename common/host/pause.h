/* Paces the loops that poll for a condition. */
#ifndef RAFT_KV_COMMON_HOST_PAUSE_H
#define RAFT_KV_COMMON_HOST_PAUSE_H

#include <stdint.h>

/* Sleeps briefly before a condition is checked again. Returns false at once if the deadline has passed. */
bool ctl_pause(uint64_t deadline_us);

#endif
