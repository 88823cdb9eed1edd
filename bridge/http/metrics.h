/* The gateway's metrics for Prometheus. They show no keys, values or sessions. */
#ifndef RAFT_KV_BRIDGE_HTTP_METRICS_H
#define RAFT_KV_BRIDGE_HTTP_METRICS_H

#include "bridge/http/call.h"

void http_metrics_init(void);
void http_metrics_count_reply(int status);
void http_metrics_count_call(const struct http_call *call, int status); /* This includes its reply. */
void http_metrics_serve(struct http_call *call);

#endif
