/* Reports the agent's state to raftctl, Prometheus and systemd. */
#ifndef RAFT_KV_BRIDGE_AGENT_MONITOR_MONITOR_H
#define RAFT_KV_BRIDGE_AGENT_MONITOR_MONITOR_H

#include "bridge/agent/checks/units.h"
#include "bridge/agent/dns/server.h"
#include "bridge/agent/local/files.h"
#include "bridge/agent/store/publisher_link.h"
#include "bridge/agent/store/watch.h"
#include "common/config/config.h"

/* The owner sets the parts that the monitor reports on, and zeroes the fields after them. */
struct agent_monitor {
	struct event_base *base;
	const struct config_listen *listen;
	const struct agent_host *host;
	const struct catalog_copy *copy;
	const struct catalog_watch *watch;
	const struct publisher_link *publisher;
	const struct unit_watcher *units;
	const struct service_files *files;
	struct drains *drains;
	const struct dns_server *dns;

	struct metrics_endpoint *endpoint, *local;
	uint64_t started_us;
};

/*
 * Returns a new object. Each problem is a sentence, or null if all is well.
 *
 *   {"version", "node", "address", "datacenter", "local_instances", "instances", "unconfirmed", "copy_age_ms",
 *    "copy_problem", "publish_problem", "publishing", "units_problem", "rejected_files": {FILE: REASON},
 *    "drains_problem", "drains": {ID: {"reason", "application", "raftctl", "registered"}}}
 */
json_t *agent_status(const struct agent_monitor *monitor, struct agent_time now);

/* Serves the metrics, unless they are turned off. If their address is unavailable, each tick tries again. */
void agent_monitor_start(struct agent_monitor *monitor, struct agent_time now);
/* Reports lasting problems to the journal and to systemd. */
void agent_monitor_tick(struct agent_monitor *monitor, struct agent_time now);
void agent_monitor_stop(struct agent_monitor *monitor);

#endif
