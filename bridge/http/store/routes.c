#include "bridge/http/store/routes.h"

#include "bridge/http/store/generation.h"

static store_step handler_of(const struct store_route *route, enum evhttp_cmd_type method)
{
	if (method == EVHTTP_REQ_GET)
		return route->get;
	if (method == EVHTTP_REQ_PUT)
		return route->put;
	return method == EVHTTP_REQ_DELETE ? route->delete : NULL;
}

static const char *allowed_methods(const struct store_route *route)
{
	if (route->delete != NULL)
		return "GET, PUT, DELETE";
	return route->put != NULL ? "PUT" : "GET";
}

static void serve_route(struct http_call *http, const struct store_route *route, store_prepare prepare)
{
	struct store_call *call = call_new(http);
	call->key = bytes_after(http->target.path, strlen(route->path));
	call->serve = handler_of(route, http->method);
	if (call_rejected(call, read_options_decode(&http->target, &call->options)))
		return;
	if (prepare != NULL && call_rejected(call, prepare(call)))
		return;
	if (call->serve == NULL) {
		http_add_header(http, "Allow", allowed_methods(route));
		http_reject(http, (struct http_problem){405, "this endpoint does not have this method; writes use PUT (curl -X PUT)"});
	} else if (http->method == EVHTTP_REQ_GET) {
		call_start_read(call, call->serve);
	} else if (route->may_only_read) {
		call->serve(call);
	} else {
		generation_check(call, call->serve);
	}
}

bool store_routes_serve(struct http_call *http, const struct store_route *routes, store_prepare prepare)
{
	for (const struct store_route *route = routes; route->path != NULL; route++) {
		if (route_matches(route->path, http->target.path)) {
			serve_route(http, route, prepare);
			return true;
		}
	}
	return false;
}
