#include "bridge/http/session/codec.h"

#include "bridge/http/base/body.h"
#include "common/base/duration.h"
#include "common/base/minmax.h"

#define TTL_MIN_MS 10000u
#define TTL_MAX_MS (24u * 3600000u)
#define DELAY_DEFAULT_MS 15000u
#define DELAY_MAX_MS 60000u
#define NAME_SIZE_MAX 1024u

/* A number is in seconds if it is below 1000, and otherwise in nanoseconds. */
static bool read_delay(const json_t *value, uint64_t *ret_ms)
{
	uint64_t number = 0;
	if (value == NULL || json_is_string(value))
		return value == NULL || duration_parse(json_string_value(value), json_string_length(value), ret_ms);
	if (!body_read_unsigned(value, &number))
		return false;
	*ret_ms = number < 1000 ? number * 1000 : (number + 999999) / 1000000;
	return true;
}

/* Clients name serfHealth, the liveness of their node, because it is the default. It has no effect. */
static bool has_checks(json_t *object, const char *name)
{
	const json_t *checks = body_field(object, name);
	for (size_t k = 0; k < json_array_size(checks); k++)
		if (!bytes_equal(body_string(json_array_get(checks, k)), bytes_of("serfHealth")))
			return true;
	return checks != NULL && !json_is_array(checks);
}

static struct http_problem read_session(struct arena *arena, json_t *object, struct http_session *session)
{
	static const char *const names[] = {"Name",	   "Node",	 "TTL",		  "Behavior",  "LockDelay",
					    "Checks",	   "NodeChecks", "ServiceChecks", "ID",	       "CreateIndex",
					    "ModifyIndex", "Datacenter", "Namespace",	  "Partition", NULL};
	struct bytes behavior = {0};
	uint64_t ttl_ms = 0;
	session->delay_ms = DELAY_DEFAULT_MS;
	if (!body_read_string(arena, body_field(object, "Name"), &session->name) ||
	    !body_read_string(arena, body_field(object, "Node"), &session->node) ||
	    !body_read_string(arena, body_field(object, "TTL"), &session->ttl) ||
	    !body_read_string(arena, body_field(object, "Behavior"), &behavior))
		return bad_request("Name, Node, TTL and Behavior must be strings");
	if (session->name.size > NAME_SIZE_MAX || session->node.size > NAME_SIZE_MAX)
		return bad_request("Name and Node have at most 1024 bytes");
	if (has_checks(object, "Checks") || has_checks(object, "NodeChecks") || has_checks(object, "ServiceChecks"))
		return bad_request(
			"health checks are not supported; omit Checks, NodeChecks and ServiceChecks, and give the session a TTL instead");
	if (session->ttl.size > 0 &&
	    (!duration_parse(session->ttl.data, session->ttl.size, &ttl_ms) || (ttl_ms > 0 && ttl_ms < TTL_MIN_MS) || ttl_ms > TTL_MAX_MS))
		return (struct http_problem){500, "Invalid Session TTL: it must be a duration from 10s to 24h"};
	if (!read_delay(body_field(object, "LockDelay"), &session->delay_ms))
		return bad_request("LockDelay must be a duration, such as 15s");
	session->deletes = line_word_is(&behavior, "delete");
	if (behavior.size > 0 && !session->deletes && !line_word_is(&behavior, "release"))
		return (struct http_problem){500, "Invalid Behavior: it must be release or delete"};
	session->delay_ms = min_u64(session->delay_ms, DELAY_MAX_MS);
	session->life_ms = 2 * ttl_ms; /* Clients rely on the doubling: Patroni halves its TTL to allow for it. */
	/* A misspelt TTL would make a session that never ends. */
	return ttl_ms > 0 ? NO_PROBLEM : body_check_fields(arena, object, names, "a session has Name, Node, TTL, Behavior and LockDelay");
}

struct http_problem decode_session(struct arena *arena, struct bytes body, struct http_session *session)
{
	json_t *object = NULL;
	struct http_problem problem = body_load(arena, body.size > 0 ? body : bytes_of("{}"), &object);
	if (problem.status == 0)
		problem = json_is_object(object) ? read_session(arena, object, session) : bad_request("a session must be a JSON object");
	json_decref(object);
	return problem;
}
