/* Reads keys together with what Consul's API does not show: their TTL, and the locks of other protocols. */
#include "bridge/http/ui/ui.h"

#include "bridge/http/encode.h"

#include <inttypes.h>

static void finish_read(struct http_call *call)
{
	if (!call_rejected(call, call->problem))
		call->after_entries(call);
}

static void on_details_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct http_entry *entry = context;
	if (line->kind == LINK_KEY) {
		if (word_equals(line->key, entry->key) && line->revision == entry->revision && kv_details_exist(&line->details)) {
			struct link_line with_value = *line;
			with_value.value = entry->value;
			leases_read_key(&call->scratch, entry, &with_value);
		}
		return;
	}
	/* Below feature level 7, or through an older bridge, keys have no details. */
	if (line->kind != LINK_ERROR || !(line_word_is(&line->key, "unknown_command") || line_word_is(&line->key, "bad_request")))
		(void)call_record_error(call, line, false);
	if (--call->n_pending == 0)
		finish_read(call);
}

/* The encoding with side keys reads no details, although clients of other protocols can already use leases and flags. */
static void read_details(struct http_call *call)
{
	for (unsigned k = 0; call->problem.status == 0 && call->encoding == &side_key_encoding && k < call->plan.n_entries; k++) {
		struct http_entry *entry = &call->plan.entries[k];
		if (!entry->exists || ui_is_locked(entry))
			continue;
		struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_details_line, entry);
		append_text(out, " -k -x");
		ui_write_range(out, entry->key, entry->key, 1);
		call->n_pending++;
	}
	if (call->n_pending == 0)
		finish_read(call);
}

void ui_read_entries(struct http_call *call, call_step done)
{
	call->after_entries = done;
	transaction_run(call, read_details);
}

void ui_read_entry(struct http_call *call, call_step done)
{
	struct http_operation *operation = arena_get(&call->arena, sizeof *operation);
	*operation = (struct http_operation){.verb = VERB_GET, .key = call->target.key};
	call->plan = (struct http_plan){.operations = operation, .n_operations = 1};
	if (!call_rejected(call, check_key(operation->key, false)))
		ui_read_entries(call, done);
}

/* Numbers are sent as strings, because JavaScript rounds those above 2^53. */
static void reply_key(struct http_call *call, struct line_word ttl)
{
	const struct http_entry *entry = call->plan.entries;
	struct evbuffer *out = call_output(call);
	evbuffer_add_printf(out, "{\"revision\":\"%" PRIu64 "\",\"flags\":\"%" PRIu64 "\",\"locked\":%s,\"holder\":",
			    entry->exists ? entry->revision : 0, entry->flags, ui_is_locked(entry) ? "true" : "false");
	encode_string(out, entry->holder);
	append_text(out, ",\"ttl\":");
	encode_string(out, ttl);
	append_text(out, ",\"value\":");
	encode_base64(out, entry->exists ? entry->value : word_of(""));
	call_add_consistency_headers(call);
	call_reply_json(call, "}");
}

static void on_ttl_line(struct http_call *call, void *context, const struct link_line *line)
{
	(void)context;
	if (call_record_error(call, line, false))
		call_reject(call, call->problem);
	else
		reply_key(call, line->key);
}

static void read_ttl(struct http_call *call)
{
	if (!call->plan.entries->exists || call->is_stale) { /* The request `ttl` needs a quorum. */
		reply_key(call, word_of(""));
		return;
	}
	struct evbuffer *out = call_read(call, LANE_READS, "ttl --", on_ttl_line, NULL);
	write_word(out, call->target.key);
	append_text(out, "\n");
}

void ui_get_key(struct http_call *call)
{
	ui_read_entry(call, read_ttl);
}
