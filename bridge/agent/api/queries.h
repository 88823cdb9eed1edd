/* Gives the results of catalog reads their index, and lets a call wait until its result changes. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_QUERIES_H
#define RAFT_KV_BRIDGE_AGENT_API_QUERIES_H

#include "bridge/agent/api/call.h"
#include "bridge/agent/api/render.h"

struct catalog_queries *queries_new(struct catalog_copy *copy); /* The result becomes the observer of the copy. */
/* Replies to the call, now or when its wait ends. */
void queries_serve(struct catalog_queries *queries, struct api_call *call, const struct api_view *view, struct agent_time now);

#endif
