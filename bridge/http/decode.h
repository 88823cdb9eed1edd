/* Decodes what HTTP clients send: the request target, durations, and the JSON of transactions and sessions. It does no I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_DECODE_H
#define RAFT_KV_BRIDGE_HTTP_DECODE_H

#include "bridge/http/plan.h"

#define HTTP_VALUE_SIZE_MAX (512u * 1024u)
#define JSON_SIZE_MAX (1024u * 1024u)
#define JSON_DEPTH_MAX 16u
#define JSON_ITEMS_MAX 4096u

/* An error reply. A status of 0 means that there is no problem. */
struct http_problem {
	int status;
	const char *text;
};

/* The path and the options of a request, percent-decoded. The data of a word are NULL if the option is missing. */
struct http_target {
	struct line_word path, token, separator, acquire, release, datacenter;
	struct line_word key, from; /* Only the key browser uses these options. They are empty if they are missing. */
	bool recurse, keys, raw, consistent, stale, has_cas;
	uint64_t cas, flags, index, wait_ms;
};

struct http_problem decode_target(struct arena *arena, const char *uri, struct http_target *ret);
/* Reads a duration such as 15s, 1m30s or 8.5ms, and rounds it up to milliseconds. */
bool decode_duration(struct line_word text, uint64_t *ret_ms);
/* Fills in the operations of the plan, and its session if they lock keys. */
struct http_problem decode_transaction(struct arena *arena, struct line_word body, struct http_plan *plan);
/* Fills in the session except for its ID. The node stays as it is unless the body names one. */
struct http_problem decode_session(struct arena *arena, struct line_word body, struct http_session *session);

struct http_problem check_key(struct line_word key, bool is_prefix);
/* Checks the operation, and makes the plan renew the session that it locks with. */
struct http_problem check_operation(struct http_plan *plan, const struct http_operation *operation);
/* As in Consul, an ID with its dashes in other places is well-formed, and merely names no session. */
bool is_session_id(struct line_word id);

#endif
