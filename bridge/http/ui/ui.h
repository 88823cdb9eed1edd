/* The key browser: its static files, and the private API that they use. README.md in this folder describes that API. */
#ifndef RAFT_KV_BRIDGE_HTTP_UI_UI_H
#define RAFT_KV_BRIDGE_HTTP_UI_UI_H

#include "bridge/http/store/call.h"
#include "kv/format/database.h"

#define UI_PAGE_NAMES 100u

struct ui_names {
	struct bytes names[UI_PAGE_NAMES + 1]; /* The extra name begins the next page. */
	const char *marks[UI_PAGE_NAMES + 1];
	unsigned n_names;
};

/* The option `key` is in call->key. It, `from` and `text` are empty if they are missing. */
struct ui_request {
	struct bytes from, text;
	uint64_t cas;
};

static inline struct ui_request *ui_request_of(const struct store_call *call)
{
	return call->state;
}

/* files.c */
bool ui_is_file(struct bytes path);
void ui_serve_file(struct http_call *call);

/* folder.c */
void ui_list_folder(struct store_call *call);
/* Adds a key to the page, and marks it if the line shows a lease or a TTL. The page must have space for it. */
void ui_add_key(struct store_call *call, struct ui_names *page, const struct reply_line *line);
void ui_reply_names(struct store_call *call, const struct ui_names *page);

/* count.c */
void ui_count_folder(struct store_call *call);

/* search.c */
void ui_search(struct store_call *call);

/* identity.c */
void ui_get_identity(struct store_call *call);

/* key.c */
void ui_get_key(struct store_call *call);

/* writes.c */
void ui_probe_access(struct store_call *call);
void ui_save_key(struct store_call *call);
void ui_delete_key(struct store_call *call);

/* batch.c */
void ui_delete_batch(struct store_call *call);

/* sessions.c */
void ui_list_sessions(struct store_call *call);

/* The page can read the Redis databases 1 to 15 by their full names. The bridge decides which of them this gateway may see. */
static inline bool ui_is_in_databases(struct bytes key)
{
	return bytes_begin_with(key, bytes_of(KV_DATABASES_FOLDER));
}

/* Returns true if a list of the prefix leaves the key out. */
static inline bool ui_is_hidden(struct bytes prefix, struct bytes key)
{
	return !ui_is_in_databases(prefix) && key_is_reserved(key);
}

/* The remaining functions are in folder.c. This one works like check_key, but accepts the keys of Redis databases. */
struct http_problem ui_check_readable(struct bytes key, bool is_prefix);
/* Rejects the call and returns true, unless its key is a folder that the page may delete. */
bool ui_rejects_folder(struct store_call *call);
/* Ends a `range` request for the keys with the prefix, beginning at `from` if that is one of them. */
void ui_write_range(struct evbuffer *out, struct bytes prefix, struct bytes from, unsigned limit);
/* Ends the JSON object of a page with the key at which the next page begins, which is empty after the last, and replies. */
void ui_reply_page(struct store_call *call, struct json *json, struct bytes next);

#endif
