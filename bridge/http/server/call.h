/* A call is one HTTP request, from its arrival to its reply. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_CALL_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_CALL_H

#include "bridge/http/base/budget.h"
#include "bridge/shared/target.h"
#include "common/json/buffer.h"

#include <event2/http.h>

#define JSON_TYPE "application/json"

struct http_call {
	struct evhttp_request *request;
	enum evhttp_cmd_type method;
	const char *address; /* This is the address at which the request arrived. */
	struct arena arena;  /* It lasts as long as the call. */
	struct http_target target;
	uint64_t began_us;
	bool waited;	       /* The call has waited for a change, so the metrics ignore its duration. */
	bool in_doubt;	       /* If the call fails, something may have been written nevertheless. */
	bool is_anonymous;     /* The call has no token, and was admitted only because its path has AUDIENCE_ANONYMOUS. */
	bool skips_generation; /* generation_api has seen the call, so the API that serves it does not check the generation again. */

	/* The API that serves the call can set these fields. on_end runs after the reply, before the arena is released. */
	void (*on_end)(void *state);
	void *state;

	/* These fields belong to http_watch_hangup. */
	struct event *hangup;
	void (*on_hangup)(void *arg);
	void *hangup_arg;
};

struct http_call *http_call_new(struct evhttp_request *request, const char *address);
unsigned http_calls_count(void);
struct bytes http_body(struct http_call *call); /* The data are NULL if the size exceeds JSON_SIZE_MAX. */
struct evbuffer *http_output(struct http_call *call);
struct json http_json(struct http_call *call); /* Returns a writer for the output. */
void http_add_header(struct http_call *call, const char *name, const char *value);
void http_add_number_header(struct http_call *call, const char *name, uint64_t value);

/* Calls the handler once if the client stops sending. The call still needs its reply. Returns false if the client has left already. */
bool http_watch_hangup(struct http_call *call, void (*handler)(void *arg), void *arg);
void http_ignore_hangup(struct http_call *call);

/* A call ends with exactly one of these four functions, which frees it. */
void http_reply(struct http_call *call, int status, const char *content_type);
void http_reply_json(struct http_call *call); /* The status is 200. */
void http_reply_bool(struct http_call *call, bool value);
void http_reject(struct http_call *call, struct http_problem problem);

void http_log_rejection(struct http_problem problem);

#endif
