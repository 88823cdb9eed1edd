#include "bridge/agent/api/server.h"

#include "bridge/agent/api/queries.h"
#include "bridge/agent/api/routes.h"

#define HEAD_SIZE_MAX 20000
#define BODY_SIZE_MAX (4 * DEFINITION_SIZE_MAX)
#define IDLE_MAX_S 30
#define STRANGER_CONNECTIONS_MAX 16u
#define DECISION_POLL_US 10000

struct api_server {
	struct api_parts parts;
	struct api_callers *callers;
	struct connection_quota strangers; /* Peers without access share this quota, and only get their rejection. */
	struct catalog_queries *queries;
	struct http_listener listener;
};

/* A call of an application that the agent must first look up in the cluster. */
struct undecided_call {
	const struct api_server *server;
	struct api_call *call;
	struct app_list_wait wait;
};

static void serve_application(EVENT_ARGUMENTS)
{
	struct undecided_call *undecided = arg;
	struct api_call *call = undecided->call;
	/* The descriptor of a closed connection may already belong to another client. */
	if (evhttp_request_get_connection(call->request) == NULL) {
		api_reject(call, 400, "the client has closed its connection");
		return;
	}
	call->arrival = agent_time_now();
	switch (app_list_decide(call->agent->app_list, call->caller->name, undecided->wait, call->arrival.monotonic_ms)) {
	case APP_LIST_ACCEPTED:
		api_route(undecided->server->queries, call);
		break;
	case APP_LIST_REJECTED:
		api_reject(call, 403, "Permission denied: the cluster had no application '%s' when it last replied; see 'raftctl app list'",
			   call->caller->name);
		break;
	case APP_LIST_UNDECIDED:
		event_base_once(call->agent->base, -1, EV_TIMEOUT, serve_application, undecided,
				&(struct timeval){.tv_usec = DECISION_POLL_US});
		break;
	}
}

static void begin_application_call(const struct api_server *server, struct api_call *call)
{
	struct undecided_call *undecided = arena_get(&call->arena, sizeof *undecided);
	*undecided = (struct undecided_call){
		.server = server, .call = call, .wait = app_list_begin_wait(call->agent->app_list, call->arrival.monotonic_ms)};
	serve_application(-1, 0, undecided);
}

static void on_request(struct evhttp_request *request, void *arg)
{
	struct api_server *server = arg;
	struct api_call *call = api_call_new(&server->parts, server->callers, request, agent_time_now());
	if (call->caller == NULL)
		api_reject(call, 403,
			   "Permission denied: only root, the group raft-client, or the group of one application may use raft-agent");
	else if (call->caller->name[0] != '\0')
		begin_application_call(server, call);
	else
		api_route(server->queries, call);
}

/* Every user can connect, so each caller has its own quota. With a common one, a single caller could lock the others out. */
static struct connection_quota *find_quota(void *arg, int fd)
{
	struct api_server *server = arg;
	struct api_caller *caller = callers_identify(server->callers, fd);
	return caller != NULL ? &caller->quota : &server->strangers;
}

struct api_server *api_server_new(struct api_parts parts)
{
	struct api_server *server = must_have(malloc(sizeof *server));
	*server = (struct api_server){
		.parts = parts,
		.callers = callers_new(),
		.strangers = {.connections_max = STRANGER_CONNECTIONS_MAX},
		.queries = queries_new(parts.copy),
	};
	return server;
}

int api_server_listen(struct api_server *server, int fd)
{
	static const struct http_listener_hooks hooks = {.find_quota = find_quota, .accept_failed = listener_pause};
	int r = http_listener_open(&server->listener, server->parts.base, fd, &hooks, server);
	if (r < 0)
		return r;
	struct evhttp *http = server->listener.http;
	evhttp_set_allowed_methods(http, EVHTTP_REQ_GET | EVHTTP_REQ_PUT);
	evhttp_set_max_headers_size(http, HEAD_SIZE_MAX);
	evhttp_set_max_body_size(http, BODY_SIZE_MAX);
	evhttp_set_timeout(http, IDLE_MAX_S);
	evhttp_set_gencb(http, on_request, server);
	return 0;
}
