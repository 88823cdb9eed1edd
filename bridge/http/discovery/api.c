#include "bridge/http/discovery/api.h"

#include "bridge/http/server/admission.h"
#include "common/base/duration.h"
#include "common/base/minmax.h"
#include "common/http/unix_client.h"
#include "common/service/service.h"
#include "kv/client/base/line.h"

#include <errno.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <syslog.h>

#define BODY_SIZE_MAX 65536u
#define WAIT_MAX_MS (10u * 60000u)
#define REPLY_TIMEOUT_S 10
#define ATTEMPTS_MAX 2u

/* A relay is one call with its own connection to the agent. It lives in the call's arena. */
struct relay {
	LIST_ENTRY(relay) in_waiting;
	struct http_call *call;
	struct bufferevent *stream;
	unsigned n_attempts;
	bool must_not_wait;
};

static struct {
	struct event_base *base;
	const char *agent_path; /* This is NULL if the gateway has no agent. */
	LIST_HEAD(, relay) waiting;
	unsigned n_waiting, waits_max;
	bool stopping;
} relays;

static const struct http_problem no_agent = {501, "services need raft-agent on this host; install the package raft-kv-agent, or see "
						  "'systemctl status raft-agent'. A gateway with --socket also needs --agent"};
static const struct http_problem no_reply = {503, "raft-agent does not reply; see 'systemctl status raft-agent'"};

static void send_request(struct relay *relay);

/* Returns false if the reply is incomplete. Otherwise the call has ended. */
static bool pass_reply(struct http_call *call, struct evbuffer *input)
{
	struct http_client_reply reply;
	char *rest;
	if (!http_client_parse_reply(input, &reply))
		return false;
	for (char *line = strtok_r(reply.head, "\r\n", &rest); line != NULL; line = strtok_r(NULL, "\r\n", &rest)) {
		const char *name = strsep(&line, ":");
		if (line != NULL && (bytes_begin_with(bytes_of(name), bytes_of("X-Consul-")) || strcmp(name, "Allow") == 0))
			http_add_header(call, name, line + strspn(line, " "));
		call->in_doubt |= strcmp(name, "X-Raft-Outcome") == 0; /* The agent sends this header only if the outcome is unknown. */
	}
	evbuffer_drain(input, reply.head_size);
	if (reply.status == 200) {
		evbuffer_add_buffer(http_output(call), input);
		http_reply(call, 200, reply.body_size > 0 ? JSON_TYPE : "text/plain"); /* Some clients would parse an empty body as JSON. */
	} else {
		char *text = arena_get(&call->arena, reply.body_size + 1);
		evbuffer_remove(input, text, reply.body_size);
		text[strcspn(text, "\n")] = '\0';
		http_reject(call, (struct http_problem){reply.status, text});
	}
	return true;
}

static void on_input(struct bufferevent *stream, void *arg)
{
	struct relay *relay = arg;
	size_t size = evbuffer_get_length(bufferevent_get_input(stream));
	if (size > SMALL_SIZE_MAX && budget_is_short(size))
		http_reject(relay->call, budget_memory_problem);
}

/* The agent answers a blocking query at once when its input ends. */
static void on_sent(struct bufferevent *stream, void *arg)
{
	const struct relay *relay = arg;
	if (relay->must_not_wait && evbuffer_get_length(bufferevent_get_output(stream)) == 0)
		(void)shutdown(bufferevent_getfd(stream), SHUT_WR);
}

static void end_wait(void *arg)
{
	struct relay *relay = arg;
	relay->must_not_wait = true;
	on_sent(relay->stream, relay);
}

/* Under /v1/agent/service/ and /v1/agent/check/, old clients also write with GET. */
static bool may_write(const struct http_call *call)
{
	return call->method == EVHTTP_REQ_PUT || route_matches("/v1/agent/service/deregister/", call->target.path) ||
	       route_matches("/v1/agent/check/", call->target.path);
}

static void on_closed(struct bufferevent *stream, short what, void *arg)
{
	struct relay *relay = arg;
	if (pass_reply(relay->call, bufferevent_get_input(stream)))
		return;
	relay->call->in_doubt = may_write(relay->call);
	/* All requests are idempotent, and systemd keeps the agent's socket open, so a second attempt hides a restart. */
	if ((what & BEV_EVENT_TIMEOUT) != 0 || relay->n_attempts == ATTEMPTS_MAX) {
		http_reject(relay->call, no_reply);
		return;
	}
	bufferevent_free(stream);
	relay->stream = NULL;
	send_request(relay);
}

static time_t reply_timeout_s(const struct http_call *call)
{
	struct bytes wait = target_option(&call->target, "wait");
	uint64_t wait_ms = 0;
	if (wait.size == 0 || !duration_parse(wait.data, wait.size, &wait_ms) || wait_ms == 0)
		wait_ms = WAIT_MAX_MS;
	return REPLY_TIMEOUT_S + (call->waited ? (time_t)(min_u64(wait_ms, WAIT_MAX_MS) / 1000) : 0);
}

static void send_request(struct relay *relay)
{
	struct http_call *call = relay->call;
	int r = relays.agent_path != NULL ? http_client_connect(relays.base, relays.agent_path, reply_timeout_s(call), &relay->stream)
					  : -ENOENT;
	if (r < 0) {
		http_reject(call, r == -ENOENT && relay->n_attempts == 0 ? no_agent : no_reply);
		return;
	}
	relay->n_attempts++;
	const char *uri = evhttp_request_get_uri(call->request);
	if (strncasecmp(uri, "http://", strlen("http://")) == 0)
		uri = strchrnul(uri + strlen("http://"), '/');
	struct bytes body = call->method == EVHTTP_REQ_PUT ? http_body(call) : bytes_of("");
	evbuffer_add_printf(bufferevent_get_output(relay->stream), "%s %s HTTP/1.0\r\nContent-Length: %zu\r\n\r\n",
			    call->method == EVHTTP_REQ_PUT ? "PUT" : "GET", uri, body.size);
	if (body.size > 0)
		bufferevent_write(relay->stream, body.data, body.size);
	bufferevent_setcb(relay->stream, on_input, on_sent, on_closed, relay);
}

static void on_call_end(void *arg)
{
	struct relay *relay = arg;
	if (relay->stream != NULL)
		bufferevent_free(relay->stream);
	if (relay->call->waited) {
		LIST_REMOVE(relay, in_waiting);
		relays.n_waiting--;
	}
}

static void start_relay(struct http_call *call)
{
	struct relay *relay = arena_get(&call->arena, sizeof *relay);
	relay->call = call;
	call->state = relay;
	call->on_end = on_call_end;
	if (call->waited) {
		LIST_INSERT_HEAD(&relays.waiting, relay, in_waiting);
		relays.n_waiting++;
		relay->must_not_wait = relays.stopping || !http_watch_hangup(call, end_wait, relay);
	}
	send_request(relay);
}

static bool is_discovery_path(struct bytes path)
{
	static const char *const prefixes[] = {"/v1/catalog/",		"/v1/health/",	   "/v1/raft/",
					       "/v1/agent/service",	"/v1/agent/check", "/v1/agent/health/",
					       "/v1/agent/maintenance", "/v1/agent/reload"};
	for (size_t k = 0; k < sizeof prefixes / sizeof *prefixes; k++)
		if (bytes_begin_with(path, bytes_of(prefixes[k])))
			return true;
	return false;
}

/* Spring Cloud Consul and python-consul read these lists without their token, and fail unless the status is 200. */
static enum http_audience audience(struct bytes path)
{
	bool is_service_list = line_word_is(&path, "/v1/catalog/services") || line_word_is(&path, "/v1/agent/services");
	return is_service_list ? AUDIENCE_ANONYMOUS : AUDIENCE_CLIENTS;
}

/* An empty list makes consul-template empty its file, and Traefik drop its routes, so only the clients that omit a token which they have
 * may get one. Those send no query. Traefik sends none either, but Go's client never omits its token. */
static bool lacks_token(const struct http_call *call)
{
	const char *program = evhttp_find_header(evhttp_request_get_input_headers(call->request), "User-Agent");
	return call->target.n_options > 0 || (program != NULL && bytes_begin_with(bytes_of(program), bytes_of("Go-http-client")));
}

/* Sends the empty list that Consul sends if its ACLs deny everything. */
static void reply_empty_list(struct http_call *call)
{
	const char *path = (const char *)call->target.path.data;
	service_log_about(LOG_NOTICE, "http-rejected", path,
			  "a client without a token has read %s, and got an empty list. Spring's health check and python-consul do that "
			  "even if they have a token; give any other client the token",
			  path);
	http_add_header(call, "X-Consul-Index", "1");
	http_add_header(call, "X-Consul-LastContact", "0");
	http_add_header(call, "X-Consul-KnownLeader", "true");
	http_add_header(call, "X-Consul-Results-Filtered-By-ACLs", "true");
	evbuffer_add_printf(http_output(call), "{}");
	http_reply_json(call);
}

static bool serve(struct http_call *call)
{
	if (!is_discovery_path(call->target.path))
		return false;
	if (call->is_anonymous) {
		if (lacks_token(call))
			http_reject(call, admission_no_token);
		else
			reply_empty_list(call);
		return true;
	}
	call->waited = target_has(&call->target, "index") || target_option(&call->target, "hash").size > 0;
	if (call->method != EVHTTP_REQ_GET && call->method != EVHTTP_REQ_PUT) {
		http_add_header(call, "Allow", "GET, PUT");
		http_reject(call, (struct http_problem){405, "this endpoint does not have this method; writes use PUT (curl -X PUT)"});
	} else if (http_body(call).size > BODY_SIZE_MAX) {
		http_reject(call, (struct http_problem){413, "the request is too large: the limit for services and checks is 65536 bytes"});
	} else if (call->waited && relays.n_waiting >= relays.waits_max) {
		http_reject(call, (struct http_problem){429, "there are too many blocking queries; try again later"});
	} else {
		start_relay(call);
	}
	return true;
}

const struct http_api discovery_api = {.serve = serve, .audience = audience};

void discovery_init(struct event_base *base, const char *agent_path, unsigned waits_max)
{
	relays.base = base;
	relays.waits_max = waits_max;
	relays.agent_path = agent_path;
}

void discovery_stop(void)
{
	struct relay *relay;
	relays.stopping = true;
	LIST_FOREACH (relay, &relays.waiting, in_waiting)
		end_wait(relay);
}
