/* Consul's API for sessions: /v1/session. */
#ifndef RAFT_KV_BRIDGE_HTTP_SESSION_API_H
#define RAFT_KV_BRIDGE_HTTP_SESSION_API_H

#include "bridge/http/server/router.h"

extern const struct http_api session_api;

#endif
