/* Checks the keys, values and names that clients send. */
#ifndef RAFT_KV_BRIDGE_HTTP_MODEL_VALIDATION_H
#define RAFT_KV_BRIDGE_HTTP_MODEL_VALIDATION_H

#include "bridge/shared/problem.h"
#include "bridge/http/model/plan.h"

#define HTTP_VALUE_SIZE_MAX (512u * 1024u)

struct http_problem check_namespace(struct bytes name); /* This is for partitions too. */
struct http_problem check_key(struct bytes key, bool is_prefix);
/* Checks the operation, and makes the plan renew the session that it locks with. */
struct http_problem check_operation(struct http_plan *plan, const struct http_operation *operation);
/* As in Consul, an ID with its dashes in other places is well-formed, and merely names no session. */
bool is_session_id(struct bytes id);

#endif
