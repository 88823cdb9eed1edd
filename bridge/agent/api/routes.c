#include "bridge/agent/api/routes.h"

#include "bridge/agent/api/host.h"
#include "bridge/agent/api/views.h"
#include "common/base/duration.h"
#include "common/base/minmax.h"

#define WAIT_DEFAULT_MS (5u * 60000u)
#define WAIT_MAX_MS (10u * 60000u)

/* A path that ends with a slash is followed by a subject. A route has either a view of the catalog, which can block, or handlers. */
static const struct route {
	const char *path;
	const struct api_view *view;
	void (*get)(struct api_call *call), (*put)(struct api_call *call);
	const char *options;
} routes[] = {
	{"/v1/catalog/datacenters", .view = &view_datacenters},
	{"/v1/catalog/nodes", .view = &view_nodes},
	{"/v1/catalog/node/", .view = &view_node},
	{"/v1/catalog/services", .view = &view_services},
	{"/v1/catalog/service/", .view = &view_service, .options = "tag"},
	{"/v1/health/service/", .view = &view_service_health, .options = "tag passing"},
	{"/v1/health/checks/", .view = &view_service_checks},
	{"/v1/health/node/", .view = &view_node_checks},
	{"/v1/health/state/", .view = &view_checks_in_state},
	{"/v1/raft/services", .view = &view_summary},
	{"/v1/raft/services/", .view = &view_summary},
	{"/v1/raft/agent", .get = host_get_status},
	{"/v1/agent/reload", .put = host_reload},
	{"/v1/agent/services", .get = host_list_services},
	{"/v1/agent/checks", .get = host_list_checks},
	{"/v1/agent/maintenance", .put = host_set_maintenance, .options = "enable reason"},
	{"/v1/agent/service/maintenance/", .put = host_set_maintenance, .options = "enable reason"},
	{"/v1/agent/service/register", .put = host_register_service, .options = "replace-existing-checks"},
	{"/v1/agent/check/register", .put = host_register_check},
	{"/v1/agent/check/update/", .put = host_update_check},
	/* Debian's python3-consul, which Patroni uses, sends the next five requests with GET. */
	{"/v1/agent/service/deregister/", .get = host_deregister_service, .put = host_deregister_service},
	{"/v1/agent/check/deregister/", .get = host_deregister_check, .put = host_deregister_check},
	{"/v1/agent/check/pass/", .get = host_pass_check, .put = host_pass_check, .options = "note"},
	{"/v1/agent/check/warn/", .get = host_warn_check, .put = host_warn_check, .options = "note"},
	{"/v1/agent/check/fail/", .get = host_fail_check, .put = host_fail_check, .options = "note"},
	{"/v1/agent/service/", .view = &view_local_service, .options = "hash"},
};

static bool has_subject(const struct route *route)
{
	return route->path[strlen(route->path) - 1] == '/';
}

static const struct route *find_route(struct bytes path)
{
	for (const struct route *route = routes; route < routes + sizeof routes / sizeof *routes; route++)
		if (has_subject(route) ? bytes_begin_with(path, bytes_of(route->path)) : line_word_is(&path, route->path))
			return route;
	return NULL;
}

/* The list has words that are separated by spaces, or is NULL. */
static bool is_listed(struct bytes word, const char *list)
{
	for (size_t size; list != NULL && *list != '\0'; list += size + (list[size] == ' ')) {
		size = strcspn(list, " ");
		if (bytes_equal(word, (struct bytes){(const uint8_t *)list, size}))
			return true;
	}
	return false;
}

/* Returns what is wrong with the option, or NULL. Ignoring an unknown one could select instances that the client wanted to exclude. */
static const char *read_option(struct api_call *call, const struct route *route, struct bytes name, struct bytes value)
{
	bool flag;
	if (is_listed(name, "passing enable replace-existing-checks consistent") && !api_parse_flag(value, &flag))
		return "must be true or false";
	/* The gateway has checked `token`, and the other options are read later. */
	if (is_listed(name, route->options) || is_listed(name, "token dc consistent stale cached"))
		return NULL;
	/* These options are accepted and ignored, because they cannot change which instances the reply contains. */
	if (is_listed(name, "leader near pretty merge-central-config"))
		return NULL;
	if (is_listed(name, "index wait max_stale ns partition peer sameness-group filter node-meta hash tag") && value.size == 0)
		return NULL;
	if (is_listed(name, "ns partition") && line_word_is(&value, "default"))
		return NULL;
	if (line_word_is(&name, "index"))
		return line_read_u64(&value, &call->index) ? NULL : "must be a number; use the X-Consul-Index of the previous reply";
	if (is_listed(name, "wait max_stale")) {
		uint64_t *duration_ms = line_word_is(&name, "wait") ? &call->wait_ms : &call->max_stale_ms;
		return duration_parse(value.data, value.size, duration_ms) ? NULL : "must be a duration with a unit, such as 30s or 5m";
	}
	return "is not supported for this request";
}

static void serve(struct catalog_queries *queries, struct api_call *call, const struct route *route)
{
	for (const struct http_option *option = call->target.options; option < call->target.options + call->target.n_options; option++) {
		const char *problem = read_option(call, route, option->name, option->value);
		if (problem != NULL) {
			api_reject(call, 400, "the option %.*s %s", (int)min_u64(option->name.size, 64), option->name.data, problem);
			return;
		}
	}
	call->wait_ms = call->wait_ms == 0 ? WAIT_DEFAULT_MS : min_u64(call->wait_ms, WAIT_MAX_MS);
	call->subject = (const char *)call->target.path.data + strlen(route->path);
	const char *datacenter = api_option(call, "dc");
	bool is_put = evhttp_request_get_command(call->request) == EVHTTP_REQ_PUT;
	if (is_put ? route->put == NULL : route->get == NULL && route->view == NULL) {
		api_add_header(call, "Allow", is_put ? "GET" : "PUT");
		api_reject(call, 405, "this endpoint needs the method %s", is_put ? "GET" : "PUT");
	} else if (datacenter[0] != '\0' && strcasecmp(datacenter, call->agent->host->datacenter) != 0) {
		api_reject(call, 500, "No path to datacenter: raft-agent serves only dc=%s; see its option --datacenter",
			   call->agent->host->datacenter);
	} else if (has_subject(route) && call->subject[0] == '\0') {
		api_reject(call, 400, "a name or an ID must follow %s", route->path);
	} else if (route->view != NULL) {
		queries_serve(queries, call, route->view, call->arrival);
	} else {
		(is_put ? route->put : route->get)(call);
	}
}

void api_route(struct catalog_queries *queries, struct api_call *call)
{
	const char *uri = evhttp_request_get_uri(call->request);
	struct http_problem problem = target_decode(&call->arena, uri, &call->target);
	if (strstr(uri, "%00") != NULL)
		problem = bad_request("the URL must not contain a zero byte");
	if (problem.status != 0) {
		api_reject(call, problem.status, "%s", problem.text);
		return;
	}
	const struct route *route = find_route(call->target.path);
	if (route != NULL)
		serve(queries, call, route);
	else /* The status is not 404, which clients would take for an empty result. */
		api_reject(call, 501, "'%.*s' is not supported; see \"Services\" in raft-http(8)", (int)min_u64(strcspn(uri, "?"), 64),
			   uri);
}
