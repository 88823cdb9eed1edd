/* Serves GET /v1/kv/PREFIX with ?keys or ?recurse. */
#include "bridge/http/call.h"

#include "bridge/http/encode.h"

/* Returns the key up to the end of the first separator after the prefix. */
static struct line_word cut_at_separator(const struct http_call *call, struct line_word key)
{
	struct line_word separator = call->target.separator, rest = word_after(key, call->key.size);
	const uint8_t *found = separator.size > 0 ? memmem(rest.data, rest.size, separator.data, separator.size) : NULL;
	return found != NULL ? (struct line_word){key.data, (size_t)(found - key.data) + separator.size} : key;
}

static void reply_list(struct http_call *call)
{
	if (call_rejected(call, call->problem) || blocking_defers(call, (struct blocking_query){.key = call->key, .is_prefix = true}, 0))
		return;
	struct evbuffer *out = call_output(call);
	struct line_word previous = {0};
	for (unsigned k = 0; k < call->plan.n_entries; k++) {
		const struct http_entry *entry = &call->plan.entries[k];
		struct line_word name = call->target.keys ? cut_at_separator(call, entry->key) : entry->key;
		if (!entry->exists || word_equals(name, previous))
			continue;
		append_text(out, previous.size == 0 ? "[" : ",");
		if (call->target.keys)
			encode_string(out, name);
		else
			encode_entry(out, entry);
		previous = name;
	}
	if (previous.size > 0)
		call_reply_json(call, "]");
	else if (call->target.keys && call->key.size == 0)
		call_reply_json(call, "[]");
	else
		call_reply(call, 404, "text/plain");
}

void key_list_serve(struct http_call *call)
{
	listing_run(call, call->key, call->target.keys ? LISTING_KEYS : LISTING_ENTRIES, reply_list);
}
