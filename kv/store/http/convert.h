/* Executes KV_CONVERT_HTTP, which turns the side keys of HTTP gateways into leases and attributes. kv/README.md has the rules. */
#ifndef RAFT_KV_KV_STORE_HTTP_CONVERT_H
#define RAFT_KV_KV_STORE_HTTP_CONVERT_H

#include "kv/store/store.h"

struct kv_reply kv_http_convert(struct kv_store *store, uint64_t time_ms);

#endif
