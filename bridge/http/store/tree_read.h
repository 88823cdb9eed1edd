/* Adds the keys of a plan's trees to its entries. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_TREE_READ_H
#define RAFT_KV_BRIDGE_HTTP_STORE_TREE_READ_H

#include "bridge/http/store/call.h"

extern const struct http_problem tree_size_problem;

void tree_read_run(struct store_call *call, store_step done);

#endif
