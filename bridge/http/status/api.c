#include "bridge/http/status/api.h"

#include "bridge/http/server/identity.h"
#include "bridge/http/status/metrics.h"
#include "bridge/http/store/routes.h"
#include "common/json/json.h"

/* Nomad places a job with a service only on a host whose Consul has at least this version. */
#define CONSUL_VERSION "1.8.0"

static void get_agent(struct store_call *call)
{
	struct json json = http_json(call->http);
	json_begin_object(&json, NULL);
	json_begin_object(&json, "Config");
	json_string(&json, "Datacenter", identity_datacenter());
	json_string(&json, "NodeName", identity_node());
	json_string(&json, "Version", CONSUL_VERSION);
	json_end_object(&json);
	json_begin_object(&json, "Member");
	json_string(&json, "Name", identity_node());
	json_end_object(&json);
	json_begin_object(&json, "Meta");
	json_string(&json, "raft-kv", RAFT_KV_VERSION);
	json_end_object(&json);
	json_end_object(&json);
	http_reply_json(call->http);
}

/* The members do not speak HTTP, so the address at which a client reaches the leader is that of this gateway. */
static void on_leader_line(struct store_call *call, void *context, const struct reply_line *line)
{
	(void)context;
	if (line->kind == REPLY_KEY)
		return;
	if (!line_word_is(&line->key, "no_quorum") && call_record_error(call, line, false)) {
		call_reject(call, call->problem);
		return;
	}
	struct json json = http_json(call->http);
	json_string(&json, NULL, line->kind == REPLY_OK ? call->http->address : "");
	http_reply_json(call->http);
}

static void get_leader(struct store_call *call)
{
	append_text(lane_request(LANE_READS, on_leader_line, call, NULL), "txn get " KV_RESERVED_FOLDER "\n");
}

/* status/leader is served without a token, because the health check of Spring Cloud Consul requests it and never sends its token there. A
 * reply of 403 would mark every Spring service as unhealthy. */
static enum http_audience audience(struct bytes path)
{
	if (line_word_is(&path, "/v1/status/leader"))
		return AUDIENCE_ANONYMOUS;
	return line_word_is(&path, "/metrics") ? AUDIENCE_MONITORING : AUDIENCE_CLIENTS;
}

/* A scrape counts as a use of the store, so that an otherwise idle gateway detects an outage. */
static const struct store_route routes[] = {
	{"/v1/agent/self", .get = get_agent},
	{"/v1/status/leader", .get = get_leader},
	{"/metrics", .get = http_metrics_serve},
	{0},
};

static bool serve(struct http_call *http)
{
	return store_routes_serve(http, routes, NULL);
}

const struct http_api status_api = {.serve = serve, .audience = audience};
