/* Serves GET /v1/kv/PREFIX with ?keys or ?recurse. */
#include "bridge/http/kv/request.h"

#include "bridge/http/kv/encode.h"
#include "bridge/http/store/blocking.h"
#include "bridge/http/store/listing.h"
#include "common/base/assert.h"
#include "common/base/hash.h"
#include "common/json/json.h"

static void add_to_query(void *query, const struct listed_key *key)
{
	blocking_query_add(query, key->name, key->revision);
}

static void add_to_reply(void *json, const struct listed_key *key)
{
	json_text(json, NULL, key->name.data, key->name.size);
}

/* Returns true if an earlier call has encoded the same keys, and then sends that reply without copying it. */
static bool sent_kept_reply(struct store_call *call)
{
	struct evbuffer *kept = listing_kept_reply(call);
	if (kept == NULL || evbuffer_get_length(kept) == 0)
		return false;
	int r = evbuffer_add_buffer_reference(http_output(call->http), kept);
	raft_assert(r == 0);
	http_reply_json(call->http);
	return true;
}

static void keep_and_send_reply(struct store_call *call)
{
	struct evbuffer *kept = listing_kept_reply(call);
	if (kept != NULL)
		evbuffer_add_buffer(kept, http_output(call->http));
	if (!sent_kept_reply(call))
		http_reply_json(call->http);
}

static void reply_names(struct store_call *call)
{
	struct bytes separator = options_of(call)->separator;
	struct blocking_query query = {.key = call->key, .is_prefix = true, .digest = hash_bytes(separator.data, separator.size)};
	if (call_rejected(call, call->problem))
		return;
	const struct key_set *names = listing_names(call);
	key_set_visit(names, add_to_query, &query);
	if (blocking_defers(call, query, 0) || sent_kept_reply(call))
		return;
	if (names->n_keys == 0 && call->key.size > 0) {
		http_reply(call->http, 404, "text/plain");
		return;
	}
	struct json json = http_json(call->http);
	json_begin_array(&json, NULL);
	key_set_visit(names, add_to_reply, &json);
	json_end_array(&json);
	keep_and_send_reply(call);
}

static void add_entry(struct store_call *call, const struct http_entry *entry)
{
	struct key_request *request = request_of(call);
	if (request->n_listed++ == 0) {
		request->list = http_json(call->http);
		json_begin_array(&request->list, NULL);
	}
	encode_entry(&request->list, NULL, entry);
}

/* Begins the reply while the leader and the bridge work on the next page. The draft must not take memory that requests need. */
static void write_draft(struct store_call *call)
{
	struct http_entry entry;
	while (budget_is_ample() && listing_predict(call, request_of(call)->n_listed, &entry))
		add_entry(call, &entry);
}

static void discard_draft(struct store_call *call)
{
	struct key_request *request = request_of(call);
	if (request->n_listed > 0)
		json_end_array(&request->list);
	evbuffer_drain(http_output(call->http), evbuffer_get_length(http_output(call->http)));
	request->n_listed = 0;
}

static void reply_entries(struct store_call *call)
{
	struct key_request *request = request_of(call);
	if (call->problem.status != 0 || listing_is_revised(call))
		discard_draft(call);
	if (call_rejected(call, call->problem))
		return;
	if (blocking_defers(call, (struct blocking_query){.key = call->key, .is_prefix = true}, 0)) {
		discard_draft(call);
		return;
	}
	if (sent_kept_reply(call))
		return;
	raft_assert(request->n_listed <= call->plan.n_entries);
	for (unsigned k = request->n_listed; k < call->plan.n_entries; k++)
		if (call->plan.entries[k].exists)
			add_entry(call, &call->plan.entries[k]);
	if (request->n_listed == 0) {
		http_reply(call->http, 404, "text/plain");
		return;
	}
	json_end_array(&request->list);
	keep_and_send_reply(call);
}

void key_list_serve(struct store_call *call)
{
	bool expects_to_wait = call->options.index != 0 && !call->http->waited;
	if (options_of(call)->keys)
		listing_run_names(call, call->key, options_of(call)->separator, reply_names);
	else
		listing_run_entries(call, call->key, expects_to_wait ? NULL : write_draft, reply_entries);
}
