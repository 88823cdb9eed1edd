/*
 * Rejects the tokens of an application that was removed and added again.
 *
 * `raftctl app remove` stores a new random generation for the application. A host records the generation with its token, and the gateway
 * compares the two before it serves a request. The check does not rely on having seen the removal, because the host may have been down.
 */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_GENERATION_H
#define RAFT_KV_BRIDGE_HTTP_STORE_GENERATION_H

#include "bridge/http/server/router.h"
#include "bridge/http/store/call.h"

/* `generation` is that of the gateway's tokens, and must stay valid. If it is NULL, nothing is checked. */
void generation_init(const char *generation);

/* Runs the step if the tokens are current, and otherwise rejects the call. Without a quorum, the call fails as its own read would. */
void generation_check(struct store_call *call, store_step step);

/* This API has no paths. It guards the APIs that follow it in the router's list, which must also work without a quorum. If the cluster
 * does not reply, the last result therefore applies. Any other failure of the check fails the call. */
extern const struct http_api generation_api;

#endif
