/* The defaults of heartbeat_ms and the election timeouts, which depend on each other. */
#ifndef RAFT_KV_COMMON_CONFIG_TIMING_H
#define RAFT_KV_COMMON_CONFIG_TIMING_H

#include "common/config/config.h"

/* Fills in those of the three settings that are 0 because the file lacks them, and the values that are derived from them. */
void config_complete_timing(struct config *config);

#endif
