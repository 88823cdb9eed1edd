/* The gateway's metrics for Prometheus. They show no keys, values or sessions. */
#ifndef RAFT_KV_BRIDGE_HTTP_STATUS_METRICS_H
#define RAFT_KV_BRIDGE_HTTP_STATUS_METRICS_H

#include "bridge/http/store/call.h"

/* These two functions open and close the local socket for `raftctl monitor`. */
void http_metrics_start(struct event_base *base);
void http_metrics_stop(void);
void http_metrics_serve(struct store_call *call);

#endif
