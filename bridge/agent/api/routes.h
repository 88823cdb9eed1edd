/* Finds the route of a call, checks its options, and serves it. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_ROUTES_H
#define RAFT_KV_BRIDGE_AGENT_API_ROUTES_H

#include "bridge/agent/api/queries.h"

void api_route(struct catalog_queries *queries, struct api_call *call);

#endif
