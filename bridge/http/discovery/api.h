/* Passes the routes of service discovery on to raft-agent. */
#ifndef RAFT_KV_BRIDGE_HTTP_DISCOVERY_API_H
#define RAFT_KV_BRIDGE_HTTP_DISCOVERY_API_H

#include "bridge/http/server/router.h"

extern const struct http_api discovery_api;

/* `agent_path` must stay valid. It is NULL if this gateway has no agent. */
void discovery_init(struct event_base *base, const char *agent_path, unsigned waits_max);
void discovery_stop(void); /* Ends all waits, and lets no new one begin. */

#endif
