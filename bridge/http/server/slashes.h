/* Paths with doubled slashes, which clients produce when they join a prefix and a name. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_SLASHES_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_SLASHES_H

#include "bridge/http/server/call.h"

/* The name follows a slash, so a slash at its beginning is dropped too. */
struct bytes slashes_clean(struct arena *arena, struct bytes name);
bool slashes_are_doubled(const struct http_call *call);
void slashes_redirect(struct http_call *call);

#endif
