#include "common/json/buffer.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

/* Windows grow with the document. libevent adds a header and rounds up to a power of two, so the largest one takes 64 KiB. */
#define WINDOW_SIZE_MAX (60u * 1024u)

static void flush(struct json *json, size_t size)
{
	struct evbuffer_iovec space = {.iov_base = json->window, .iov_len = json->used};
	if (json->window != NULL) {
		int r = evbuffer_commit_space(json->sink, &space, 1);
		raft_assert(r == 0);
	}
	space = (struct evbuffer_iovec){0};
	if (size > 0) {
		size_t wanted = max_u64(size, min_u64(evbuffer_get_length(json->sink), WINDOW_SIZE_MAX));
		int n = evbuffer_reserve_space(json->sink, (ev_ssize_t)wanted, &space, 1);
		raft_assert(n == 1);
	}
	json->window = space.iov_base;
	json->capacity = space.iov_len;
	json->used = 0;
}

struct json json_to_buffer(struct evbuffer *buffer)
{
	return (struct json){.flush = flush, .sink = buffer};
}
