#include "bridge/http/server/router.h"

#include "bridge/http/server/identity.h"
#include "bridge/http/server/slashes.h"

static const struct http_api *const *apis;

void router_init(const struct http_api *const *list)
{
	apis = list;
}

bool route_matches(const char *route, struct bytes path)
{
	struct bytes pattern = bytes_of(route);
	return pattern.data[pattern.size - 1] == '/' ? bytes_begin_with(path, pattern) : bytes_equal(path, pattern);
}

enum http_audience router_audience(struct bytes path)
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

/* Ignoring one of these headers would mix the keys and services of several namespaces. */
static struct http_problem check_namespace_headers(const struct http_call *call)
{
	static const char *const names[] = {"X-Consul-Namespace", "X-Consul-Partition"};
	for (size_t k = 0; k < sizeof names / sizeof *names; k++) {
		const char *value = evhttp_find_header(evhttp_request_get_input_headers(call->request), names[k]);
		if (value != NULL && value[0] != '\0' && strcmp(value, "default") != 0)
			return bad_request("namespaces and partitions are not supported; omit X-Consul-Namespace and X-Consul-Partition");
	}
	return NO_PROBLEM;
}

void router_serve(struct http_call *call)
{
	struct http_problem problem = identity_check_datacenter(call);
	if (problem.status == 0)
		problem = check_namespace_headers(call);
	if (problem.status != 0 && router_audience(call->target.path) != AUDIENCE_PUBLIC) {
		http_reject(call, problem);
		return;
	}
	for (size_t k = 0; apis[k] != NULL; k++)
		if (apis[k]->serve(call))
			return;
	serve_unknown_path(call);
}
