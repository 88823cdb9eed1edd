/* Builds the requests of the line protocol that raftctl and sync send. */
#ifndef RAFT_KV_KV_CLIENT_BLOCKING_LINE_REQUEST_H
#define RAFT_KV_KV_CLIENT_BLOCKING_LINE_REQUEST_H

#include "common/base/byte_slice.h"
#include "common/host/files.h"

struct line_request {
	const char *command;	   /* This text is sent unchanged, so it may have options and other words that need no quotes. */
	const struct bytes *words; /* These words follow, and are quoted where necessary. The last element has NULL as its data. */
};

/* Makes a request from its command and any number of words. The request is valid until the end of the enclosing block. */
#define LINE_REQUEST(text, ...) ((struct line_request){(text), (const struct bytes[]){__VA_ARGS__ __VA_OPT__(, ){0}}})

/* Returns the request's line, which the caller frees. Unless `after` is empty, the line asks for the page that follows this key. */
struct file_text line_request_format(struct line_request request, struct bytes after);

#endif
