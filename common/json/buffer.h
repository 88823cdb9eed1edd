/* Lets the functions of writer.h write into a buffer of libevent. */
#ifndef RAFT_KV_COMMON_JSON_BUFFER_H
#define RAFT_KV_COMMON_JSON_BUFFER_H

#include "common/json/writer.h"

#include <event2/buffer.h>

/* The buffer has the document as soon as its outermost value is complete. Nothing else may use the buffer while a value is open. */
struct json json_to_buffer(struct evbuffer *buffer);

#endif
