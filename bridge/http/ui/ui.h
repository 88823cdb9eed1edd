/* The key browser: its static files, and the private API that they use. README.md in this folder describes that API. */
#ifndef RAFT_KV_BRIDGE_HTTP_UI_UI_H
#define RAFT_KV_BRIDGE_HTTP_UI_UI_H

#include "bridge/http/store/call.h"

#define UI_PAGE_NAMES 100u

struct ui_names {
	struct line_word names[UI_PAGE_NAMES + 1]; /* The extra name begins the next page. */
	unsigned n_names;
};

/* The option `key` is in call->key. It, `from` and `text` are empty if they are missing. */
struct ui_request {
	struct line_word from, text;
	uint64_t cas;
	struct line_word next;	  /* The next batch of a deletion begins at this key. */
	store_step after_entries; /* ui_read_entries continues here. */
};

static inline struct ui_request *ui_request_of(const struct store_call *call)
{
	return call->state;
}

/* files.c */
bool ui_is_file(struct line_word path);
void ui_serve_file(struct http_call *call);

/* folder.c */
void ui_list_folder(struct store_call *call);
void ui_count_folder(struct store_call *call);
void ui_reply_names(struct store_call *call, const struct ui_names *page);

/* search.c */
void ui_search(struct store_call *call);

/* identity.c */
void ui_get_identity(struct store_call *call);

/* key.c */
void ui_get_key(struct store_call *call);
/* Reads the keys of the plan's operations into its entries. It replies by itself if that fails. */
void ui_read_entries(struct store_call *call, store_step done);
void ui_read_entry(struct store_call *call, store_step done); /* Works alike for the one key of the request. */

/* writes.c */
void ui_probe_access(struct store_call *call);
void ui_save_key(struct store_call *call);
void ui_delete_key(struct store_call *call);
void ui_delete_batch(struct store_call *call);

/* sessions.c */
void ui_list_sessions(struct store_call *call);

static inline bool ui_is_locked(const struct http_entry *entry)
{
	return entry->leased || entry->holder.size > 0;
}

/* Ends a `range` request for the keys with the prefix, beginning at `from` if that is one of them. It is in folder.c. */
void ui_write_range(struct evbuffer *out, struct line_word prefix, struct line_word from, unsigned limit);
/* Ends the JSON object of a page with the key at which the next page begins, which is empty after the last, and replies. */
void ui_reply_page(struct store_call *call, struct json *json, struct line_word next);

#endif
