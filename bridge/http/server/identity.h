/* The names by which clients know this gateway. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_IDENTITY_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_IDENTITY_H

#include "bridge/http/server/call.h"

/* Names the datacenter, which is otherwise dc1. Requests for any other one are rejected. Returns false if the name is not valid. */
bool identity_set_datacenter(const char *name);
const char *identity_datacenter(void);
struct http_problem identity_check_datacenter(struct http_call *call);
bool identity_set_node(const char *name); /* Returns false if the name is not valid. */
const char *identity_node(void);

#endif
