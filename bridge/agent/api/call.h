/* A call is one request to the agent, from its arrival to its reply. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_CALL_H
#define RAFT_KV_BRIDGE_AGENT_API_CALL_H

#include "bridge/agent/api/callers.h"
#include "bridge/agent/local/app_list.h"
#include "bridge/agent/monitor/monitor.h"
#include "bridge/shared/target.h"
#include "common/json/buffer.h"

#include <event2/http.h>

/* The parts of the agent that the API reads and changes. */
struct api_parts {
	struct event_base *base;
	const struct agent_host *host;
	struct catalog_copy *copy;
	const struct catalog_watch *watch;
	struct registry *registry;
	struct drains *drains;
	struct app_list *app_list;
	struct service_files *files;
	const struct agent_monitor *monitor;
};

struct api_call {
	const struct api_parts *agent;
	struct agent_time arrival;
	struct evhttp_request *request;
	int fd;
	struct api_caller *caller; /* It is NULL if the peer has no access. */
	struct arena arena;
	struct http_target target;
	const char *subject; /* This is the rest of the path after the route: a name, an ID or a state. */
	uint64_t index, wait_ms;
	uint64_t max_stale_ms;	 /* This is the option max_stale, or 0. */
	struct state_file *file; /* The reply to a change waits until `file_version` of this file is saved. */
	uint64_t file_version;
};

struct api_call *api_call_new(const struct api_parts *agent, struct api_callers *callers, struct evhttp_request *request,
			      struct agent_time now);
const char *api_option(const struct api_call *call, const char *name); /* A missing option is empty. */
bool api_parse_flag(struct bytes text, bool *ret);		       /* An option without a value is true. */
bool api_flag(const struct api_call *call, const char *name);	       /* A missing option is false. */
struct evbuffer *api_output(struct api_call *call);
void api_add_header(struct api_call *call, const char *name, const char *value);
void api_add_number_header(struct api_call *call, const char *name, uint64_t value);

/* A call ends with one of these functions, which frees it. */
void api_reply(struct api_call *call);
void api_reject(struct api_call *call, int status, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
