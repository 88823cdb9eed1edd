#include "bridge/agent/api/server.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/api/queries.h"
#include "bridge/agent/api/routes.h"

#define HEAD_SIZE_MAX 20000
#define BODY_SIZE_MAX (4 * DEFINITION_SIZE_MAX)
#define IDLE_MAX_S 30

static void on_request(struct evhttp_request *request, void *arg)
{
	struct api_call *call = api_call_new(request);
	(void)arg;
	if (call->caller == NULL)
		api_reject(call, 403,
			   "Permission denied: only root, the group raft-client, or the group of one application may use raft-agent");
	else
		api_route(call);
}

/* Every user can connect, so each caller has its own quota. Otherwise one caller could take the descriptors that the checks need. */
static struct connection_quota *find_quota(void *arg, int fd)
{
	static struct connection_quota strangers = {.connections_max = 16};
	struct api_caller *caller = caller_identify(fd);
	(void)arg;
	return caller != NULL ? &caller->quota : &strangers;
}

int api_start(int listening_fd)
{
	static const struct http_listener_hooks hooks = {.find_quota = find_quota, .accept_failed = listener_pause};
	static struct http_listener listener;
	int r = http_listener_open(&listener, agent.base, listening_fd, &hooks, NULL);
	if (r < 0)
		return r;
	struct evhttp *http = listener.http;
	evhttp_set_allowed_methods(http, EVHTTP_REQ_GET | EVHTTP_REQ_PUT);
	evhttp_set_max_headers_size(http, HEAD_SIZE_MAX);
	evhttp_set_max_body_size(http, BODY_SIZE_MAX);
	evhttp_set_timeout(http, IDLE_MAX_S);
	evhttp_set_gencb(http, on_request, NULL);
	callers_init();
	copy_set_observer(agent.copy, queries_observe, NULL);
	return 0;
}
