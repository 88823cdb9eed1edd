/* Asks the bridge which cluster and application the page shows. That needs no quorum. */
#include "bridge/http/ui/ui.h"

#include "common/json/json.h"

/* After an error the names are empty, because the page's other requests report that error. */
static void on_line(struct store_call *call, void *context, const struct reply_line *line)
{
	const struct reply_line unknown = {.key = bytes_of(""), .value = bytes_of(""), .prefix = bytes_of("")};
	const struct reply_line *identity = line->kind == REPLY_IDENTITY ? line : &unknown;
	struct json json = http_json(call->http);
	(void)context;
	json_begin_object(&json, NULL);
	json_text(&json, "cluster", identity->key.data, identity->key.size);
	json_text(&json, "application", identity->value.data, identity->value.size);
	json_base64(&json, "prefix", identity->prefix.data, identity->prefix.size);
	json_end_object(&json);
	http_reply_json(call->http);
}

void ui_get_identity(struct store_call *call)
{
	append_text(lane_request(LANE_STALE, on_line, call, NULL), "whoami\n");
}
