#include "bridge/http/model/validation.h"

struct http_problem check_namespace(struct bytes name)
{
	if (name.size > 0 && !line_word_is(&name, "default"))
		return bad_request("namespaces and partitions are not supported; omit ns, Namespace and Partition, and use a key prefix");
	return NO_PROBLEM;
}

bool is_session_id(struct bytes id)
{
	for (size_t k = 0; k < id.size; k++)
		if (id.data[k] != '-' && line_hex_digit(id.data[k]) < 0)
			return false;
	return id.size == SESSION_ID_SIZE;
}

struct http_problem check_key(struct bytes key, bool is_prefix)
{
	if (key.size == 0 && !is_prefix)
		return bad_request("Missing key name");
	if (key.size > KV_KEY_SIZE_MAX)
		return bad_request("the key is longer than 1024 bytes");
	if (key_is_reserved(key))
		return (struct http_problem){403,
					     "keys under " KV_RESERVED_FOLDER " are reserved for raft-kv's own records, such as sessions"};
	return NO_PROBLEM;
}

struct http_problem check_operation(struct http_plan *plan, const struct http_operation *operation)
{
	/* A lock with a malformed session ID fails when the plan is evaluated, like one with an unknown session. */
	bool locks = operation->verb == VERB_LOCK && is_session_id(operation->session);
	/* OpenTofu splits its state into chunks only if the text has the words "too large". */
	if (operation->value.size > HTTP_VALUE_SIZE_MAX)
		return (struct http_problem){413, "the value is too large: the limit is 524288 bytes"};
	if (locks && plan->action == PLAN_SESSION_RENEW && !bytes_equal(plan->session.id, operation->session))
		return bad_request("all lock operations of a transaction must use the same session");
	if (locks) {
		plan->action = PLAN_SESSION_RENEW;
		plan->session.id = operation->session;
	}
	struct http_problem problem = check_key(operation->key, verb_has_prefix(operation->verb));
	if (problem.status == 0 && (operation->verb == VERB_LOCK || operation->flags != 0) && !key_fits_companions(operation->key))
		return bad_request("a key with flags or a lock has at most 1008 bytes");
	return problem;
}
