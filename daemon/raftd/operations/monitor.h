/*
 * The member's HTTP endpoint serves metrics for Prometheus, health checks, and the dashboard. All of them are rendered only on request.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_MONITOR_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_MONITOR_H

#include "daemon/raftd/operations/health.h"
#include "common/metrics/endpoint.h"

struct member_monitor {
	struct health *health;
	struct metrics_endpoint *endpoint; /* the metrics endpoint; NULL while it is not open */
	struct metrics_endpoint *local;	   /* the socket for `raftctl monitor`; NULL outside systemd */
	struct event *retry;		   /* timer for the next attempt to open the endpoint */
};

/* Opens the local socket, and the endpoint if metrics_listen is set. If that address cannot be bound, retries every second. Returns 0 or
 * -ENOMEM. */
int monitor_open(struct member_monitor *monitor, struct health *health, struct event_base *base);
void monitor_close(struct member_monitor *monitor);

#endif
