/* The route table of an API that uses the store. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_ROUTES_H
#define RAFT_KV_BRIDGE_HTTP_STORE_ROUTES_H

#include "bridge/http/server/router.h"
#include "bridge/http/store/call.h"

struct store_route {
	const char *path; /* If it ends with a slash, the rest of the request's path becomes call->key. */
	store_step get, put, delete;
	bool may_only_read; /* The PUT can be a read, so its handler calls either call_start_read or generation_check. */
};

/* Reads the options of an API into call->state. */
typedef struct http_problem (*store_prepare)(struct store_call *call);

/* Implements http_api.serve. The table ends with an empty row, and `prepare` may be NULL. */
bool store_routes_serve(struct http_call *http, const struct store_route *routes, store_prepare prepare);

#endif
