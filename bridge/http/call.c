#include "bridge/http/call.h"

#include "bridge/http/metrics.h"
#include "bridge/http/quorum.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/service/service.h"
#include "kv/client/base/memory.h"

#include <event2/bufferevent.h>
#include <syslog.h>

#define SWITCHES_MAX 2u

static unsigned n_calls;
/* New calls try this encoding first. It begins as the one that bridges and members of every release understand. */
static const struct http_encoding *latest_encoding = &side_key_encoding;

struct http_call *call_new(struct evhttp_request *request, const char *address)
{
	struct http_call *call = memory_zero(1, sizeof *call);
	raft_assert(call != NULL);
	call->request = request;
	call->address = address;
	call->encoding = latest_encoding;
	call->began_us = clock_us(CLOCK_MONOTONIC);
	n_calls++;
	quorum_monitor();
	return call;
}

unsigned calls_count(void)
{
	return n_calls;
}

struct line_word call_body(struct http_call *call)
{
	struct evbuffer *body = evhttp_request_get_input_buffer(call->request);
	size_t size = evbuffer_get_length(body);
	/* A body beyond every limit is rejected for its size alone, so it need not be made contiguous. */
	return (struct line_word){size <= JSON_SIZE_MAX ? evbuffer_pullup(body, -1) : NULL, size};
}

struct evbuffer *call_output(struct http_call *call)
{
	return evhttp_request_get_output_buffer(call->request);
}

void call_start_read(struct http_call *call, call_step read)
{
	call->read = read;
	call->allows_stale = call->target.stale && !call->target.consistent;
	call->is_stale = call->allows_stale && quorum_is_lost();
	read(call);
}

bool call_is_urgent(const struct http_call *call)
{
	return call->read != NULL && (call->target.index != 0 || call->target.consistent);
}

static enum lane_id read_lane(const struct http_call *call, enum lane_id usual)
{
	if (call->allows_stale)
		return call->is_stale ? LANE_STALE : LANE_MAY_BE_STALE;
	if (call_is_urgent(call) && usual != LANE_SESSIONS)
		return usual == LANE_LISTS ? LANE_URGENT_LISTS : LANE_URGENT_READS;
	return usual;
}

struct evbuffer *call_read(struct http_call *call, enum lane_id id, const char *command, lane_handler handler, void *context)
{
	struct evbuffer *out = lane_request(read_lane(call, id), handler, call, context);
	append_text(out, command);
	append_text(out, call->is_stale ? " -s" : "");
	return out;
}

void call_add_consistency_headers(struct http_call *call)
{
	char silence[LINE_U64_SIZE_MAX + 1] = "";
	struct evkeyvalq *headers = evhttp_request_get_output_headers(call->request);
	(void)line_write_u64((uint8_t *)silence, call->is_stale ? quorum_silence_ms() : 0);
	evhttp_add_header(headers, "X-Consul-KnownLeader", call->is_stale ? "false" : "true");
	evhttp_add_header(headers, "X-Consul-LastContact", silence);
	evhttp_add_header(headers, "X-Consul-Effective-Consistency", call->is_stale ? "stale" : "consistent");
}

void call_reply(struct http_call *call, int status, const char *content_type)
{
	struct evkeyvalq *headers = evhttp_request_get_output_headers(call->request);
	if (call->n_switches > 0 && call->problem.status == 0)
		latest_encoding = call->encoding;
	evhttp_add_header(headers, "Content-Type", content_type);
	evhttp_add_header(headers, "X-Content-Type-Options", "nosniff");
	if (evhttp_request_get_command(call->request) == EVHTTP_REQ_HEAD) /* evhttp would send the body. */
		evbuffer_drain(call_output(call), evbuffer_get_length(call_output(call)));
	struct evhttp_connection *connection = evhttp_request_get_connection(call->request);
	evhttp_send_reply(call->request, status, status == 429 ? "Too Many Requests" : NULL, NULL);
	/* evhttp would keep reading while it writes, and drop the rest of the reply if the client has closed its sending side. */
	if (connection != NULL)
		bufferevent_disable(evhttp_connection_get_bufferevent(connection), EV_READ);
	http_metrics_count_call(call, status);
	arena_release(&call->scratch);
	arena_release(&call->arena);
	memory_free(call);
	n_calls--;
}

/* The line has no part of the URL, which can contain the token or a session ID. */
void call_log_rejection(struct http_problem problem)
{
	char cause[32];
	(void)snprintf(cause, sizeof cause, "%d %.24s", problem.status, problem.status == 400 ? "" : problem.text);
	service_log_about(problem.status == 429 || problem.status == 500 ? LOG_WARNING : LOG_NOTICE, "http-rejected", cause,
			  "a request failed with the status %d: %s", problem.status, problem.text);
}

static void switch_encoding(struct http_call *call)
{
	call->encoding = call->encoding == &lease_encoding ? &side_key_encoding : &lease_encoding;
	call->n_switches++;
	call->is_fenced = false;
	call->problem = (struct http_problem){0};
	if (call->read != NULL) {
		call->read(call);
	} else {
		call->plan = (struct http_plan){0};
		endpoints_serve(call);
	}
}

void call_reject(struct http_call *call, struct http_problem problem)
{
	if (call->is_fenced && call->n_switches < SWITCHES_MAX) {
		switch_encoding(call);
		return;
	}
	if (call->lacks_quorum && call->allows_stale && !call->is_stale) {
		call->is_stale = true;
		call->lacks_quorum = false;
		call->problem = (struct http_problem){0};
		call->read(call);
		return;
	}
	call_log_rejection(problem);
	evhttp_add_header(evhttp_request_get_output_headers(call->request), "X-Raft-Outcome", call->in_doubt ? "unknown" : "not-executed");
	evbuffer_add_printf(call_output(call), "%s%s\n", call->in_doubt ? "outcome unknown, the write may have been executed: " : "",
			    problem.text);
	call_reply(call, problem.status, "text/plain; charset=utf-8");
}

void call_reply_json(struct http_call *call, const char *text)
{
	append_text(call_output(call), text);
	call_reply(call, 200, JSON_TYPE);
}

bool call_rejected(struct http_call *call, struct http_problem problem)
{
	if (problem.status != 0)
		call_reject(call, problem);
	return problem.status != 0;
}

/* The bridge's texts for these errors give advice in terms of the line protocol or of raft.conf. */
static struct line_word error_text(const struct http_call *call, const struct link_line *line)
{
	if (line_word_is(&line->key, "no_quorum"))
		return word_of(call->is_stale
				       ? "no member replied in time; try again later, or use another host"
				       : "no leader with a quorum replied in time; try again later. A read with ?stale needs no quorum");
	if (line_word_is(&line->key, "quota"))
		return word_of("the write exceeds the quota of this application; delete keys, or ask the operator to raise it");
	if (line_word_is(&line->key, "store_full"))
		return word_of("the store is full; delete keys, or destroy sessions that are no longer needed");
	if (line_word_is(&line->key, "busy"))
		return word_of("the cluster is overloaded or slow, or too few members run to set a TTL; try again later");
	if (line_word_is(&line->key, "disk_full"))
		return word_of("the leader's disk is full, or its data was deleted; tell the operator, and try again later");
	if (line_word_is(&line->key, "too_big") && word_begins(line->value, word_of("clear ")))
		return word_of("the tree has grown beyond 1000 keys or 16 MiB; use DELETE with ?recurse");
	if (call->is_fenced || (call->n_switches > 0 && line_word_is(&line->key, "bad_request")))
		return word_of("the bridge or a member is too old for this request; use another host, or ask the operator to upgrade it");
	return line->value;
}

bool call_record_error(struct http_call *call, const struct link_line *line, bool is_write)
{
	/* These codes promise that nothing was written. Any other code, also one of a later release, leaves a write in doubt. */
	static const struct {
		const char *code;
		int status;
	} definite[] = {{"denied", 403}, {"too_big", 413},   {"no_quorum", 500},  {"busy", 500},	{"disk_full", 500},
			{"quota", 500},	 {"no_bridge", 500}, {"store_full", 500}, {"bad_request", 500}, {"unknown_command", 500}};
	if (line->kind != LINK_ERROR && line->kind != LINK_CLOSED)
		return false;
	if (call->problem.status != 0)
		return true;
	int status = 0;
	for (size_t k = 0; k < sizeof definite / sizeof *definite; k++)
		if (line_word_is(&line->key, definite[k].code))
			status = definite[k].status;
	call->in_doubt |= is_write && status == 0;
	call->is_fenced = line_word_is(&line->key, "unknown_command");
	call->lacks_quorum = line_word_is(&line->key, "no_quorum");
	struct line_word cause = error_text(call, line);
	char text[512];
	(void)snprintf(text, sizeof text, "%s%.*s (%.*s)", status == 413 ? "the request is too large: " : "", (int)cause.size, cause.data,
		       (int)line->key.size, line->key.data);
	call->problem = (struct http_problem){status != 0 ? status : 500, (const char *)arena_copy(&call->arena, word_of(text)).data};
	return true;
}

struct line_word call_keep(struct http_call *call, struct line_word word)
{
	if (call->problem.status == 0 && call_memory_is_short(word.size))
		call->problem = call_memory_problem;
	return call->problem.status == 0 ? arena_copy(&call->scratch, word) : (struct line_word){0};
}
