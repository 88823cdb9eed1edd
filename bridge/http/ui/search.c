/* Finds the keys below a folder whose names contain a text, in any case. One request examines one page of the store. A search from the top
 * continues in the Redis databases after all other keys. */
#include "bridge/http/ui/ui.h"

#include "common/base/assert.h"
#include "common/base/utf8.h"

#include <locale.h>
#include <wchar.h>
#include <wctype.h>

#define EXAMINED_KEYS_MAX 10000u
#define RAW_BYTE 0xdc00u /* A NUL, or a byte that is not UTF-8, is added to this surrogate, so that it equals no character. */

struct name_search {
	wchar_t text[KV_KEY_SIZE_MAX + 1];
	struct bytes prefix;
	size_t skipped; /* The search skips this many characters of each name, so that the folder's own name does not match. */
	struct ui_names page;
};

/* On a host without the locale C.UTF-8, only ASCII letters have a case. */
static wint_t fold_character(wint_t character)
{
	static locale_t locale;
	if (locale == NULL)
		locale = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
	if (locale == NULL)
		locale = newlocale(LC_CTYPE_MASK, "C", NULL);
	return towlower_l(towupper_l(character, locale), locale);
}

/* Returns the number of characters. */
static size_t fold(struct bytes text, wchar_t folded[KV_KEY_SIZE_MAX + 1])
{
	raft_assert(text.size <= KV_KEY_SIZE_MAX);
	size_t n = 0;
	while (text.size > 0) {
		size_t length = utf8_length(text.data, text.size);
		bool is_raw = length == 0 || text.data[0] == '\0';
		folded[n++] = (wchar_t)(is_raw ? RAW_BYTE + text.data[0] : fold_character(utf8_code_point(text.data, length)));
		text = bytes_after(text, is_raw ? 1 : length);
	}
	folded[n] = L'\0';
	return n;
}

static void examine(struct store_call *call, struct name_search *search, const struct reply_line *line)
{
	wchar_t name[KV_KEY_SIZE_MAX + 1];
	if (search->page.n_names > UI_PAGE_NAMES || ui_is_hidden(search->prefix, line->key))
		return;
	if (fold(line->key, name) >= search->skipped && wcsstr(name + search->skipped, search->text) != NULL)
		ui_add_key(call, &search->page, line);
}

/* The next request begins at the last examined key, so that key is not part of this reply. */
static void continue_at(struct ui_names *page, struct bytes last)
{
	if (page->n_names > 0 && bytes_equal(page->names[page->n_names - 1], last))
		page->n_names--;
	page->names[UI_PAGE_NAMES] = last;
}

static void request_names(struct store_call *call, struct name_search *search, struct bytes prefix, struct bytes from);

static void on_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct name_search *search = context;
	const bool has_space = search->page.n_names <= UI_PAGE_NAMES;
	if (line->kind == REPLY_KEY) {
		examine(call, search, line);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else if (has_space && line->kind != REPLY_MORE && search->prefix.size == 0) {
		request_names(call, search, bytes_of(KV_DATABASES_FOLDER), bytes_of(""));
	} else {
		if (has_space && line->kind == REPLY_MORE)
			continue_at(&search->page, ui_is_in_databases(search->prefix) ? line->key : key_skip_databases(line->key));
		ui_reply_names(call, &search->page);
	}
}

static void request_names(struct store_call *call, struct name_search *search, struct bytes prefix, struct bytes from)
{
	wchar_t folded_prefix[KV_KEY_SIZE_MAX + 1];
	const size_t prefix_length = fold(prefix, folded_prefix), text_length = fold(ui_request_of(call)->text, search->text);
	search->prefix = prefix;
	search->skipped = text_length > 0 && prefix_length >= text_length ? prefix_length - text_length + 1 : 0;
	struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_line, search);
	append_text(out, " -k -x");
	ui_write_range(out, prefix, from, EXAMINED_KEYS_MAX);
}

void ui_search(struct store_call *call)
{
	const struct bytes from = ui_request_of(call)->from;
	const struct bytes prefix = call->key.size == 0 && ui_is_in_databases(from) ? bytes_of(KV_DATABASES_FOLDER) : call->key;
	if (!call_rejected(call, ui_check_readable(prefix, true)))
		request_names(call, arena_get(&call->scratch, sizeof(struct name_search)), prefix, from);
}
