/* What the gateway says about itself: /v1/agent/self, /v1/status/leader and /metrics. */
#ifndef RAFT_KV_BRIDGE_HTTP_STATUS_API_H
#define RAFT_KV_BRIDGE_HTTP_STATUS_API_H

#include "bridge/http/server/router.h"

extern const struct http_api status_api;

#endif
