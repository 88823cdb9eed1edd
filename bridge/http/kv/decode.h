/* Decodes the options of /v1/kv and the body of /v1/txn. It does no I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_KV_DECODE_H
#define RAFT_KV_BRIDGE_HTTP_KV_DECODE_H

#include "bridge/shared/target.h"
#include "bridge/http/model/plan.h"

struct key_options {
	struct bytes separator, acquire, release; /* Their data are NULL if the option is missing. */
	bool recurse, keys, raw, has_cas;
	uint64_t cas, flags;
};

struct http_problem decode_key_options(const struct http_target *target, struct key_options *ret);
/* Fills in the operations of the plan, and its session if they lock keys. */
struct http_problem decode_transaction(struct arena *arena, struct bytes body, struct http_plan *plan);

#endif
