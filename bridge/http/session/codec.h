/* Reads and writes a session as JSON. It does no I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_SESSION_CODEC_H
#define RAFT_KV_BRIDGE_HTTP_SESSION_CODEC_H

#include "bridge/shared/problem.h"
#include "bridge/http/model/records.h"
#include "common/json/writer.h"

/* Fills in the session except for its ID. The node stays as it is unless the body names one. */
struct http_problem decode_session(struct arena *arena, struct bytes body, struct http_session *session);
void encode_session(struct json *json, const char *name, const struct http_session *session);

#endif
