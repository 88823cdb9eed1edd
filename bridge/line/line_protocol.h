/*
 * The line protocol on a connection (codec.h): where lines end, the short answers, and mistakes. line_codec.h has the requests and the
 * answers with data.
 */
#ifndef RAFT_KV_BRIDGE_LINE_PROTOCOL_H
#define RAFT_KV_BRIDGE_LINE_PROTOCOL_H

#include "bridge/base/codec.h"
#include "bridge/line/line_codec.h"

/* For all connections that speak it. */
struct line_protocol {
	struct codec codec;
	struct line_codec line;
	bool (*is_redis_name)(const uint8_t *word, size_t size, bool is_partial); /* for a hint; may be NULL */
};
void line_protocol_init(struct line_protocol *protocol);
void line_protocol_fini(struct line_protocol *protocol);

#endif
