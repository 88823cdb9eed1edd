/* Lists one page of a folder. The work depends on the names of that page, and not on the size of the folder or its subfolders. */
#include "bridge/http/ui/ui.h"

#include "bridge/http/model/validation.h"
#include "common/json/json.h"
#include "kv/format/range.h"

struct http_problem ui_check_readable(struct bytes key, bool is_prefix)
{
	return ui_is_in_databases(key) && key.size <= KV_KEY_SIZE_MAX ? NO_PROBLEM : check_key(key, is_prefix);
}

bool ui_rejects_folder(struct store_call *call)
{
	return call_rejected(call, check_key(call->key, false)) ||
	       (call->key.data[call->key.size - 1] != '/' && call_rejected(call, bad_request("the name of a folder ends with a slash")));
}

void ui_write_range(struct evbuffer *out, struct bytes prefix, struct bytes from, unsigned limit)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	append_text(out, ui_is_in_databases(prefix) ? " -d --" : " --");
	write_word(out, bytes_begin_with(from, prefix) ? from : prefix);
	write_word(out, (struct bytes){end, kv_prefix_end(prefix.data, prefix.size, end)});
	write_number(out, limit);
	append_text(out, "\n");
}

void ui_reply_page(struct store_call *call, struct json *json, struct bytes next)
{
	json_base64(json, "next", next.data, next.size);
	json_end_object(json);
	call_add_consistency_headers(call);
	http_reply_json(call->http);
}

void ui_reply_names(struct store_call *call, const struct ui_names *page)
{
	struct json json = http_json(call->http);
	json_begin_object(&json, NULL);
	json_begin_array(&json, "names");
	for (unsigned k = 0; k < page->n_names && k < UI_PAGE_NAMES; k++)
		json_base64(&json, NULL, page->names[k].data, page->names[k].size);
	json_end_array(&json);
	json_begin_array(&json, "marks");
	for (unsigned k = 0; k < page->n_names && k < UI_PAGE_NAMES; k++)
		json_string(&json, NULL, page->marks[k]);
	json_end_array(&json);
	ui_reply_page(call, &json, page->names[UI_PAGE_NAMES]);
}

void ui_add_key(struct store_call *call, struct ui_names *page, const struct reply_line *line)
{
	const char *mark = line->details.expires_ms != 0 ? "expires" : "";
	page->marks[page->n_names] = line->details.lease != 0 ? "locked" : mark;
	page->names[page->n_names++] = arena_copy(&call->scratch, line->key);
}

/* Returns the size of the key up to the end of its subfolder, or 0 if it is in none. */
static size_t subfolder_size(struct bytes prefix, struct bytes key)
{
	return kv_subfolder_size(prefix.size, (const uint8_t *)"/", 1, key.data, key.size);
}

static void add_name(struct store_call *call, struct ui_names *page, const struct reply_line *line)
{
	const struct reply_line subfolder = {.key = {line->key.data, subfolder_size(call->key, line->key)}};
	const struct reply_line *named = subfolder.key.size > 0 ? &subfolder : line;
	bool is_known = page->n_names > 0 && bytes_equal(page->names[page->n_names - 1], named->key);
	if (page->n_names <= UI_PAGE_NAMES && !is_known && !ui_is_hidden(call->key, line->key))
		ui_add_key(call, page, named);
}

static void on_name_line(struct store_call *call, void *context, const struct reply_line *line);

static void request_names(struct store_call *call, struct ui_names *page, struct bytes from)
{
	struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_name_line, page);
	append_text(out, " -k -x");
	call_skip_subfolders(call, out, call->key, bytes_of("/"));
	ui_write_range(out, call->key, from, UI_PAGE_NAMES + 1);
}

/* Continues at the key `last`, or after the subfolder that it is in. Returns false if no key can follow. */
static bool request_more(struct store_call *call, struct ui_names *page, struct bytes last)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	size_t skipped_size = ui_is_hidden(call->key, last) ? reserved_folder_size(last) : subfolder_size(call->key, last);
	if (skipped_size > 0)
		last = (struct bytes){end, kv_prefix_end(last.data, skipped_size, end)};
	if (!bytes_begin_with(last, call->key))
		return false;
	request_names(call, page, last);
	return true;
}

static void on_name_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct ui_names *page = context;
	if (line->kind == REPLY_KEY) {
		add_name(call, page, line);
	} else if (call_meets_old_bridge(call, line)) {
		ui_list_folder(call);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else if (line->kind != REPLY_MORE || page->n_names > UI_PAGE_NAMES || !request_more(call, page, line->key)) {
		ui_reply_names(call, page);
	}
}

void ui_list_folder(struct store_call *call)
{
	if (!call_rejected(call, ui_check_readable(call->key, true)))
		request_names(call, arena_get(&call->scratch, sizeof(struct ui_names)), ui_request_of(call)->from);
}
