/* Gives the results of catalog reads their index, and lets a call wait until its result changes. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_QUERIES_H
#define RAFT_KV_BRIDGE_AGENT_API_QUERIES_H

#include "bridge/agent/api/call.h"
#include "bridge/agent/copy/instance.h"

#define QUERY_ALL_SERVICES ""

/* Writes a result, which may depend only on the copy, the path, and the options `tag` and `passing`. */
typedef void (*api_view)(struct json *json, const struct api_call *call);

void query_serve(struct api_call *call, api_view view, const char *service);
void queries_observe(void *arg, const struct instance *before, const struct instance *after); /* This is a copy_observer. */

#endif
