#include "bridge/http/ui/api.h"

#include "bridge/http/store/routes.h"
#include "bridge/http/ui/ui.h"

#define UI_API "/ui/api/"

static struct bytes option_or_empty(const struct http_target *target, const char *name)
{
	return target_has(target, name) ? target_option(target, name) : bytes_of("");
}

static struct http_problem prepare(struct store_call *call)
{
	const struct http_target *target = &call->http->target;
	struct ui_request *request = call->state = arena_get(&call->http->arena, sizeof *request);
	call->key = option_or_empty(target, "key");
	request->from = option_or_empty(target, "from");
	request->text = option_or_empty(target, "text");
	if (request->from.size > KV_KEY_SIZE_MAX || request->text.size > KV_KEY_SIZE_MAX)
		return bad_request("a key has at most 1024 bytes");
	if (!target_number(target, "cas", &request->cas))
		return bad_request("cas must be a revision, or 0 for a key that must not exist");
	return NO_PROBLEM;
}

static enum http_audience audience(struct bytes path)
{
	if (ui_is_file(path))
		return AUDIENCE_PUBLIC;
	return bytes_begin_with(path, bytes_of("/ui/")) ? AUDIENCE_BROWSERS : AUDIENCE_CLIENTS;
}

static const struct store_route routes[] = {
	{UI_API "access", .put = ui_probe_access},
	{UI_API "key", .get = ui_get_key, .put = ui_save_key, .delete = ui_delete_key},
	{UI_API "folder", .get = ui_list_folder},
	{UI_API "search", .get = ui_search},
	{UI_API "identity", .get = ui_get_identity},
	{UI_API "count", .get = ui_count_folder},
	{UI_API "delete-batch", .put = ui_delete_batch},
	{UI_API "sessions", .get = ui_list_sessions},
	{0},
};

static bool serve(struct http_call *http)
{
	if (ui_is_file(http->target.path)) {
		ui_serve_file(http);
		return true;
	}
	return store_routes_serve(http, routes, prepare);
}

const struct http_api ui_api = {.serve = serve, .audience = audience};
