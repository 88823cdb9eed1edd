/* Decides who may use the gateway. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_ADMISSION_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_ADMISSION_H

#include "bridge/http/server/call.h"
#include "bridge/http/server/preview.h"

extern const struct http_problem admission_no_token;

/* Fills in call->target, and checks the request's origin, host and token. */
struct http_problem admission_check(struct http_call *call, bool is_tcp);
/* Checks only the token, before the body has arrived. */
struct http_problem admission_check_early(const struct request_preview *preview);

#endif
