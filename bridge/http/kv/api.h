/* Consul's API for keys and transactions: /v1/kv and /v1/txn. */
#ifndef RAFT_KV_BRIDGE_HTTP_KV_API_H
#define RAFT_KV_BRIDGE_HTTP_KV_API_H

#include "bridge/http/server/router.h"

extern const struct http_api key_value_api;

#endif
