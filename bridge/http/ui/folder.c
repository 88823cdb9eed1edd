/* Lists one page of a folder. The work depends on the names of that page, and not on the size of the folder or its subfolders. */
#include "bridge/http/ui/ui.h"

#include "bridge/http/encode.h"
#include "bridge/http/key_set.h"

#include <inttypes.h>

#define PAGE_NAMES 100u

struct folder_page {
	struct line_word names[PAGE_NAMES + 1]; /* The extra name begins the next page. */
	unsigned n_names;
};

void ui_write_range(struct evbuffer *out, struct line_word prefix, struct line_word from, unsigned limit)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	append_text(out, " --");
	write_word(out, word_begins(from, prefix) ? from : prefix);
	write_word(out, (struct line_word){end, prefix_end(prefix, end)});
	write_number(out, limit);
	append_text(out, "\n");
}

void ui_reply_page(struct http_call *call, struct line_word next)
{
	append_text(call_output(call), ",\"next\":");
	encode_base64(call_output(call), next);
	call_add_consistency_headers(call);
	call_reply_json(call, "}");
}

/* Returns the size of the key up to the end of its subfolder, or 0 if it is in none. */
static size_t subfolder_size(struct line_word prefix, struct line_word key)
{
	const uint8_t *slash = key.size > prefix.size ? memchr(key.data + prefix.size, '/', key.size - prefix.size) : NULL;
	return slash != NULL ? (size_t)(slash - key.data) + 1 : 0;
}

static void add_name(struct http_call *call, struct folder_page *page, struct line_word key)
{
	size_t size = subfolder_size(call->target.key, key);
	struct line_word name = {key.data, size > 0 ? size : key.size};
	bool is_known = page->n_names > 0 && word_equals(page->names[page->n_names - 1], name);
	if (page->n_names <= PAGE_NAMES && !is_known && !key_is_reserved(key))
		page->names[page->n_names++] = arena_copy(&call->scratch, name);
}

static void on_name_line(struct http_call *call, void *context, const struct link_line *line);

static void request_names(struct http_call *call, struct folder_page *page, struct line_word from)
{
	struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_name_line, page);
	append_text(out, " -k");
	ui_write_range(out, call->target.key, from, PAGE_NAMES + 1);
}

/* Continues at the key `last`, or after the subfolder that it is in. Returns false if no key can follow. */
static bool request_more(struct http_call *call, struct folder_page *page, struct line_word last)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	size_t skipped_size = key_is_reserved(last) ? reserved_folder_size(last) : subfolder_size(call->target.key, last);
	if (skipped_size > 0)
		last = (struct line_word){end, prefix_end((struct line_word){last.data, skipped_size}, end)};
	if (!word_begins(last, call->target.key))
		return false;
	request_names(call, page, last);
	return true;
}

static void on_name_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct folder_page *page = context;
	if (line->kind == LINK_KEY) {
		add_name(call, page, line->key);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else if (line->kind != LINK_MORE || page->n_names > PAGE_NAMES || !request_more(call, page, line->key)) {
		append_text(call_output(call), "{\"names\":[");
		for (unsigned k = 0; k < page->n_names && k < PAGE_NAMES; k++) {
			append_text(call_output(call), k > 0 ? "," : "");
			encode_base64(call_output(call), page->names[k]);
		}
		append_text(call_output(call), "]");
		ui_reply_page(call, page->names[PAGE_NAMES]);
	}
}

void ui_list_folder(struct http_call *call)
{
	if (!call_rejected(call, check_key(call->target.key, true)) && !call_rejected(call, check_key(call->target.from, true)))
		request_names(call, arena_get(&call->scratch, sizeof(struct folder_page)), call->target.from);
}

static void reply_count(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	evbuffer_add_printf(call_output(call), "{\"count\":%zu,\"revision\":\"%" PRIu64 "\"", (size_t)call->names->n_keys, call->revision);
	call_reply_json(call, "}");
}

/* The bridge's `count` would include the reserved keys of gateways on other sockets. */
void ui_count_folder(struct http_call *call)
{
	if (!call_rejected(call, check_key(call->target.key, true)))
		listing_run(call, call->target.key, LISTING_NAMES, reply_count);
}
