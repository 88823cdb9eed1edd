/* Passes each request to the API that has its path. The server knows the APIs only through this interface. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_ROUTER_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_ROUTER_H

#include "bridge/http/server/call.h"

/* The audience of a path decides the access checks. */
enum http_audience {
	AUDIENCE_CLIENTS,    /* The request needs the token. */
	AUDIENCE_ANONYMOUS,  /* A plain GET without any token is admitted, and its reply must reveal nothing. */
	AUDIENCE_MONITORING, /* Only a browser needs the token. */
	AUDIENCE_BROWSERS,   /* The rules for browsers apply to every request. */
	AUDIENCE_PUBLIC,     /* This is a static file, which a browser loads before it has the token. */
};

struct http_api {
	/* Takes the call, or returns false if the API does not have its path. */
	bool (*serve)(struct http_call *call);
	/* This function is optional. It returns AUDIENCE_CLIENTS for the paths of other APIs. */
	enum http_audience (*audience)(struct bytes path);
};

void router_init(const struct http_api *const *list); /* The list ends with NULL, and must stay valid. */
enum http_audience router_audience(struct bytes path);
void router_serve(struct http_call *call); /* The call has passed the access checks. */

/* A route that ends with a slash matches all paths that begin with it. */
bool route_matches(const char *route, struct bytes path);

#endif
