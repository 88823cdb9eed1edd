#include "bridge/http/server/router.h"

#include "bridge/http/server/identity.h"
#include "bridge/http/server/slashes.h"

static const struct http_api *const *apis;

void router_init(const struct http_api *const *list)
{
	apis = list;
}

bool route_matches(const char *route, struct line_word path)
{
	struct line_word pattern = word_of(route);
	return pattern.data[pattern.size - 1] == '/' ? word_begins(path, pattern) : word_equals(path, pattern);
}

enum http_audience router_audience(struct line_word path)
{
	enum http_audience audience = AUDIENCE_CLIENTS;
	for (size_t k = 0; audience == AUDIENCE_CLIENTS && apis[k] != NULL; k++)
		if (apis[k]->audience != NULL)
			audience = apis[k]->audience(path);
	return audience;
}

static void serve_unknown_path(struct http_call *call)
{
	if (slashes_are_doubled(call)) {
		/* Many clients follow a redirect with GET, and would take its success for that of their write. */
		if (call->method == EVHTTP_REQ_GET)
			slashes_redirect(call);
		else
			http_reject(call, (struct http_problem){400, "the path has a doubled slash; remove it"});
		return;
	}
	/* The status is not 404, which clients would take for an empty result. */
	http_reject(call, (struct http_problem){501, "raft-http does not have this endpoint. It serves /v1/kv/, /v1/session/, /v1/txn, "
						     "services and health checks, but no ACLs, events or prepared queries"});
}

void router_serve(struct http_call *call)
{
	struct http_problem problem = identity_check_datacenter(call);
	if (problem.status != 0 && router_audience(call->target.path) != AUDIENCE_PUBLIC) {
		http_reject(call, problem);
		return;
	}
	for (size_t k = 0; apis[k] != NULL; k++)
		if (apis[k]->serve(call))
			return;
	serve_unknown_path(call);
}
