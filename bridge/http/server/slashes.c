#include "bridge/http/server/slashes.h"

#include "common/base/assert.h"

#include <ctype.h>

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
	append_text(location, "/");
	for (const uint8_t *c = path.data; c < path.data + path.size; c++)
		evbuffer_add_printf(location, isalnum(*c) || (*c != 0 && strchr("/-._~", *c) != NULL) ? "%c" : "%%%02X", *c);
	evbuffer_add(location, query, strlen(query) + 1);
	http_add_header(call, "Location", (const char *)evbuffer_pullup(location, -1));
	evbuffer_free(location);
	append_text(http_output(call), "the path has a doubled slash; remove it, or follow this redirect (curl -L)\n");
	http_reply(call, 301, "text/plain");
}
