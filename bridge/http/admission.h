/* Decides who may use the gateway. */
#ifndef RAFT_KV_BRIDGE_HTTP_ADMISSION_H
#define RAFT_KV_BRIDGE_HTTP_ADMISSION_H

#include "bridge/http/call.h"
#include "bridge/http/preview.h"

/* An empty token lets every client in. The caller allows that only on Unix sockets. */
void admission_init(struct line_word token);
/* Fills in call->target, and checks the request's origin, host and token. */
struct http_problem admission_check(struct http_call *call, bool is_tcp);
/* Checks only the token, before the body has arrived. */
struct http_problem admission_check_early(const struct request_preview *preview);

#endif
