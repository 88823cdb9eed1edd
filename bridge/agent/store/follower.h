/* Feeds the copy from a watch on the catalog's keys. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_FOLLOWER_H
#define RAFT_KV_BRIDGE_AGENT_STORE_FOLLOWER_H

#include <stdint.h>

void follower_start(void);
/* Returns the time since the copy was last known to be current, or since the start. Up to five seconds are normal. */
uint64_t follower_age_ms(void);
/* Returns why the copy is old, or NULL. */
const char *follower_problem(void);

#endif
