/*
 * Reads a request ahead of evhttp, which in libevent 2.1 reports nothing before it has stored the whole body, and rejects chunk extensions.
 * evhttp alone decides where a request ends and what it means. This module does no I/O.
 */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_PREVIEW_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_PREVIEW_H

#include "bridge/shared/arena.h"

#define HEADERS_SIZE_MAX (16u * 1024u)

enum preview_state { PREVIEW_HEAD, PREVIEW_CHUNK_SIZE, PREVIEW_CHUNK_EXTENSION, PREVIEW_CHUNK_DATA, PREVIEW_DONE };

struct request_preview {
	enum preview_state state;
	char *head; /* This string has the request line and the headers, without carriage returns. */
	size_t head_size;
	size_t body_size; /* The client has announced this much of the body so far. */
	size_t chunk_size;
	bool has_chunk_size;
};

/* Reads the next bytes. It replaces the semicolon before a chunk extension by a space, after which evhttp ignores the rest of the line. */
void preview_feed(struct request_preview *preview, uint8_t *bytes, size_t size);
void preview_reset(struct request_preview *preview);
/* These two need a state after PREVIEW_HEAD. The data of a missing header are NULL. */
struct bytes preview_header(const struct request_preview *preview, const char *name);
struct bytes preview_target(const struct request_preview *preview);

#endif
