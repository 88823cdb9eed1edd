/* The options that choose the consistency of a read, and make it a blocking query. */
#ifndef RAFT_KV_BRIDGE_HTTP_MODEL_READ_OPTIONS_H
#define RAFT_KV_BRIDGE_HTTP_MODEL_READ_OPTIONS_H

#include "bridge/shared/target.h"

struct read_options {
	bool consistent, stale;
	uint64_t index, wait_ms;
};

/* Decodes the query options of a read, and rejects those that select keys in an unsupported way. */
struct http_problem read_options_decode(const struct http_target *target, struct read_options *ret);

#endif
