/* Gives the results of catalog reads their index, and lets a call wait until its result changes. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_QUERIES_H
#define RAFT_KV_BRIDGE_AGENT_API_QUERIES_H

#include "bridge/agent/api/call.h"

#define QUERY_ALL_SERVICES ""

/* A view produces the reply to one kind of catalog read. Its functions may depend only on the copy, the path, and the options `tag` and
 * `passing`. */
struct api_view {
	void (*write)(struct json *json, const struct api_call *call);
	/* This function is optional. It hashes details that the result does not show, but whose change must move its index. */
	uint64_t (*hash_details)(const struct api_call *call);
};

struct catalog_queries *queries_new(struct catalog_copy *copy); /* The result becomes the observer of the copy. */
/* Replies to the call, now or when its wait ends. `service` is the only service on which the view depends, or QUERY_ALL_SERVICES. */
void queries_serve(struct catalog_queries *queries, struct api_call *call, struct api_view view, const char *service);

#endif
