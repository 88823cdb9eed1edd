/*
 * The member's HTTP endpoint: metrics for Prometheus, health checks, and the page for browsers. Nothing is rendered before somebody asks.
 */
#ifndef RAFT_KV_DAEMON_MONITOR_H
#define RAFT_KV_DAEMON_MONITOR_H

#include "daemon/health.h"
#include "daemon/metrics/endpoint.h"

struct monitor {
	struct health *health;
	struct metrics_endpoint *endpoint; /* NULL: not served */
	struct event *retry;		   /* the next attempt to open it */
};

/* Serves where the configuration wants it. An address that cannot be used is tried every second. 0 or -ENOMEM. */
int monitor_open(struct monitor *monitor, struct health *health, struct event_base *base);
void monitor_close(struct monitor *monitor);

#endif
