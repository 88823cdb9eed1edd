/* The gateway's metrics for Prometheus. They show no keys, values or sessions. */
#ifndef RAFT_KV_BRIDGE_HTTP_STATUS_METRICS_H
#define RAFT_KV_BRIDGE_HTTP_STATUS_METRICS_H

#include "bridge/http/store/call.h"

void http_metrics_init(void);
void http_metrics_serve(struct store_call *call);

#endif
