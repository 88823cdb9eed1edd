/* Counts the keys that the deletion of a folder would delete, and the locked keys that it would leave.
 *
 * The store counts a prefix without reading it. That number includes locks and the reserved keys of gateways on other sockets. Both have a
 * lease, so only the leased keys are read and subtracted. */
#include "bridge/http/ui/ui.h"

#include "common/base/minmax.h"
#include "common/json/json.h"

#define PAGE_KEYS 10000U

struct folder_count {
	uint64_t revision, n_keys, n_leased, n_locked;
};

static void reply_count(struct store_call *call, const struct folder_count *count)
{
	struct json json = http_json(call->http);
	json_begin_object(&json, NULL);
	json_u64(&json, "count", count->n_keys - min_u64(count->n_leased, count->n_keys));
	json_u64(&json, "locked", count->n_locked);
	json_u64_string(&json, "revision", count->revision);
	json_end_object(&json);
	http_reply_json(call->http);
}

static void on_line(struct store_call *call, void *context, const struct reply_line *line);

static void request_leased(struct store_call *call, struct folder_count *count, struct bytes last)
{
	struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_line, count);
	append_text(out, " -k -l -a");
	write_word(out, last);
	ui_write_range(out, call->key, call->key, PAGE_KEYS);
}

static void on_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct folder_count *count = context;
	if (line->kind == REPLY_KEY) {
		count->n_leased += line->revision <= count->revision;
		count->n_locked += !key_is_reserved(line->key);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else if (line->kind == REPLY_COUNT) {
		*count = (struct folder_count){.revision = line->revision, .n_keys = line->number};
		request_leased(call, count, bytes_of(""));
	} else if (line->kind == REPLY_MORE) {
		request_leased(call, count, line->key);
	} else {
		reply_count(call, count);
	}
}

void ui_count_folder(struct store_call *call)
{
	if (ui_rejects_folder(call))
		return;
	struct evbuffer *out = call_read(call, LANE_LISTS, "count", on_line, arena_get(&call->scratch, sizeof(struct folder_count)));
	append_text(out, " --");
	write_word(out, call->key);
	append_text(out, "\n");
}
