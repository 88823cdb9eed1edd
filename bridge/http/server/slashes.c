#include "bridge/http/server/slashes.h"

#include "common/base/assert.h"

#include <stdlib.h>

struct bytes slashes_clean(struct arena *arena, struct bytes name)
{
	uint8_t *bytes = arena_get(arena, name.size);
	size_t size = 0;
	for (size_t at = 0; at < name.size; at++)
		if (name.data[at] != '/' || (at > 0 && name.data[at - 1] != '/'))
			bytes[size++] = name.data[at];
	return (struct bytes){bytes, size};
}

bool slashes_are_doubled(const struct http_call *call)
{
	return memmem(call->target.path.data, call->target.path.size, "//", 2) != NULL;
}

void slashes_redirect(struct http_call *call)
{
	struct bytes path = slashes_clean(&call->arena, call->target.path);
	const char *query = strchrnul(evhttp_request_get_uri(call->request), '?');
	struct evbuffer *location = evbuffer_new();
	raft_assert(location != NULL);
	for (size_t at = 0, size; at <= path.size; at += size + 1) {
		const uint8_t *slash = memchr(path.data + at, '/', path.size - at);
		size = slash != NULL ? (size_t)(slash - path.data) - at : path.size - at;
		char *segment = evhttp_uriencode((const char *)path.data + at, (ev_ssize_t)size, false);
		raft_assert(segment != NULL);
		evbuffer_add_printf(location, "/%s", segment);
		free(segment);
	}
	evbuffer_add(location, query, strlen(query) + 1);
	http_add_header(call, "Location", (const char *)evbuffer_pullup(location, -1));
	evbuffer_free(location);
	append_text(http_output(call), "the path has a doubled slash; remove it, or follow this redirect (curl -L)\n");
	http_reply(call, 301, "text/plain");
}
