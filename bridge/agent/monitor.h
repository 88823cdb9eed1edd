/* Reports the agent's state to raftctl, Prometheus and systemd. */
#ifndef RAFT_KV_BRIDGE_AGENT_MONITOR_H
#define RAFT_KV_BRIDGE_AGENT_MONITOR_H

#include "common/config/config.h"

#include <jansson.h>

/*
 * Returns a new object. Each problem is a sentence, or null if all is well.
 *
 *   {"version", "node", "address", "datacenter", "local_instances", "instances", "unconfirmed", "copy_age_ms",
 *    "copy_problem", "publish_problem", "units_problem", "rejected_files": {FILE: REASON}}
 */
json_t *agent_status(void);

/* Serves the metrics. Returns 0, or a negative errno after logging it. */
int agent_monitor_start(const struct config_listen *listen);
void agent_monitor_tick(void); /* Reports lasting problems to the journal and to systemd. */
void agent_monitor_stop(void);

#endif
