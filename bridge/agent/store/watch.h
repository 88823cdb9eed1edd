/* Feeds the copy from a watch on the catalog's keys, and shows the publisher what the store has of this host's records. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_WATCH_H
#define RAFT_KV_BRIDGE_AGENT_STORE_WATCH_H

#include "bridge/agent/base/host.h"
#include "bridge/agent/base/loop.h"
#include "bridge/agent/copy/copy.h"
#include "bridge/agent/store/publisher.h"

struct catalog_watch *catalog_watch_new(const struct bridge_address *bridge, const struct agent_host *host, struct catalog_copy *copy,
					struct publisher *publisher, struct agent_time now);
/* Returns the time since the copy was last known to be current, or since the start. Up to five seconds are normal. */
uint64_t catalog_watch_age_ms(const struct catalog_watch *watch, struct agent_time now);
/* Returns true if the copy is current, or at most `age_max_ms` old. A saved copy is neither, because its age is unknown. */
bool catalog_watch_is_within(const struct catalog_watch *watch, uint64_t age_max_ms, struct agent_time now);
/* Returns how much longer an election or the agent's own start can explain that the watch is silent. The result is 0 during an outage. */
uint64_t catalog_watch_ms_until_outage(const struct catalog_watch *watch, struct agent_time now);
const char *catalog_watch_cause(const struct catalog_watch *watch); /* Returns why the watch is silent. */
/* Returns why the copy is old, or an empty message. */
struct error_message catalog_watch_problem(const struct catalog_watch *watch, struct agent_time now);

#endif
