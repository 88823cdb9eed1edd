/* Serves GET /v1/kv/PREFIX with ?keys or ?recurse. */
#include "bridge/http/call.h"

#include "bridge/http/encode.h"
#include "bridge/http/key_set.h"

static struct evbuffer *begin_element(struct http_call *call)
{
	struct evbuffer *out = call_output(call);
	append_text(out, evbuffer_get_length(out) == 0 ? "[" : ",");
	return out;
}

static void add_to_query(void *query, const struct listed_key *key)
{
	blocking_query_add(query, key->name, key->revision);
}

static void add_to_reply(void *call, const struct listed_key *key)
{
	encode_string(begin_element(call), key->name);
}

static void reply_list(struct http_call *call)
{
	struct blocking_query query = {.key = call->key, .is_prefix = true};
	if (call_rejected(call, call->problem))
		return;
	if (call->target.keys)
		key_set_visit(call->names, add_to_query, &query);
	if (blocking_defers(call, query, 0))
		return;
	if (call->target.keys)
		key_set_visit(call->names, add_to_reply, call);
	for (unsigned k = 0; k < call->plan.n_entries; k++)
		if (call->plan.entries[k].exists)
			encode_entry(begin_element(call), &call->plan.entries[k]);
	if (evbuffer_get_length(call_output(call)) > 0)
		call_reply_json(call, "]");
	else if (call->target.keys && call->key.size == 0)
		call_reply_json(call, "[]");
	else
		call_reply(call, 404, "text/plain");
}

void key_list_serve(struct http_call *call)
{
	listing_run(call, call->key, call->target.keys ? LISTING_NAMES : LISTING_ENTRIES, reply_list);
}
