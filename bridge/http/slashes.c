/*
 * Redirects paths with doubled slashes, which clients produce when they join a prefix and a name. Consul redirects all of them. Here other
 * protocols can store such keys, so a read is redirected only if it finds nothing under its literal name and something under the clean one.
 */
#include "bridge/http/call.h"

#include "common/base/assert.h"

#include <ctype.h>

struct name_probe {
	struct line_word name;
	bool found;
};

/* The name follows a slash, so a slash at its beginning is dropped too. */
static struct line_word clean_name(struct arena *arena, struct line_word name)
{
	uint8_t *bytes = arena_get(arena, name.size);
	size_t size = 0;
	for (size_t at = 0; at < name.size; at++)
		if (name.data[at] != '/' || (at > 0 && name.data[at - 1] != '/'))
			bytes[size++] = name.data[at];
	return (struct line_word){bytes, size};
}

bool slashes_are_doubled(const struct http_call *call)
{
	return memmem(call->target.path.data, call->target.path.size, "//", 2) != NULL;
}

void slashes_redirect(struct http_call *call)
{
	struct line_word path = clean_name(&call->arena, call->target.path);
	const char *query = strchrnul(evhttp_request_get_uri(call->request), '?');
	struct evbuffer *location = evbuffer_new();
	raft_assert(location != NULL);
	append_text(location, "/");
	for (const uint8_t *c = path.data; c < path.data + path.size; c++)
		evbuffer_add_printf(location, isalnum(*c) || (*c != 0 && strchr("/-._~", *c) != NULL) ? "%c" : "%%%02X", *c);
	evbuffer_add(location, query, strlen(query) + 1);
	evhttp_add_header(evhttp_request_get_output_headers(call->request), "Location", (const char *)evbuffer_pullup(location, -1));
	evbuffer_free(location);
	append_text(call_output(call), "the path has a doubled slash; remove it, or follow this redirect (curl -L)\n");
	call_reply(call, 301, "text/plain");
}

/* `context` is the pair of probes for the literal and the clean name, whose replies arrive in this order. */
static void on_probe_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct name_probe *literal = context, *clean = literal + 1, *probe = call->n_pending == 2 ? literal : clean;
	if (line->kind == LINK_KEY) {
		probe->found = call->target.keys || call->target.recurse || word_equals(line->key, probe->name);
		return;
	}
	(void)call_record_error(call, line, false);
	if (--call->n_pending > 0 || call_rejected(call, call->problem))
		return;
	if (clean->found && !literal->found)
		slashes_redirect(call);
	else
		call->done(call);
}

void slashes_resolve(struct http_call *call, call_step read)
{
	struct name_probe *probes = arena_get(&call->arena, 2 * sizeof *probes);
	probes[0].name = call->key;
	probes[1].name = clean_name(&call->arena, call->key);
	if (key_is_reserved(probes[1].name)) {
		read(call);
		return;
	}
	call->done = read;
	for (call->n_pending = 0; call->n_pending < 2; call->n_pending++) {
		struct evbuffer *out = call_read(call, LANE_READS, "scan", on_probe_line, probes);
		append_text(out, " -k --");
		write_word(out, probes[call->n_pending].name);
		append_text(out, " 1\n");
	}
}
