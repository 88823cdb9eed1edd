/* Finds the keys below a folder whose names contain a text, in any case. One request examines one page of the store. */
#include "bridge/http/ui/ui.h"

#include "bridge/http/model/validation.h"
#include "common/base/assert.h"
#include "common/base/utf8.h"

#include <locale.h>
#include <wchar.h>
#include <wctype.h>

#define EXAMINED_KEYS_MAX 10000u
#define RAW_BYTE 0xdc00u /* A NUL, or a byte that is not UTF-8, is added to this surrogate, so that it equals no character. */

struct name_search {
	wchar_t text[KV_KEY_SIZE_MAX + 1];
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

static void fold(struct line_word text, wchar_t folded[KV_KEY_SIZE_MAX + 1])
{
	raft_assert(text.size <= KV_KEY_SIZE_MAX);
	while (text.size > 0) {
		size_t length = utf8_length(text.data, text.size);
		bool is_raw = length == 0 || text.data[0] == '\0';
		*folded++ = (wchar_t)(is_raw ? RAW_BYTE + text.data[0] : fold_character(utf8_code_point(text.data, length)));
		text = word_after(text, is_raw ? 1 : length);
	}
	*folded = L'\0';
}

static void examine(struct store_call *call, struct name_search *search, struct line_word key)
{
	wchar_t name[KV_KEY_SIZE_MAX + 1];
	if (search->page.n_names > UI_PAGE_NAMES || key_is_reserved(key))
		return;
	fold(word_after(key, call->key.size), name);
	if (wcsstr(name, search->text) != NULL)
		search->page.names[search->page.n_names++] = arena_copy(&call->scratch, key);
}

/* The next request begins at the last examined key, so that key is not part of this reply. */
static void continue_at(struct ui_names *page, struct line_word last)
{
	if (page->n_names > 0 && word_equals(page->names[page->n_names - 1], last))
		page->n_names--;
	page->names[UI_PAGE_NAMES] = last;
}

static void on_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct name_search *search = context;
	if (line->kind == REPLY_KEY) {
		examine(call, search, line->key);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else {
		if (line->kind == REPLY_MORE && search->page.n_names <= UI_PAGE_NAMES)
			continue_at(&search->page, key_skip_databases(line->key));
		ui_reply_names(call, &search->page);
	}
}

void ui_search(struct store_call *call)
{
	const struct ui_request *request = ui_request_of(call);
	if (call_rejected(call, check_key(call->key, true)))
		return;
	if (request->text.size > KV_KEY_SIZE_MAX || request->from.size > KV_KEY_SIZE_MAX) {
		call_reject(call, bad_request("a key has at most 1024 bytes"));
		return;
	}
	struct name_search *search = arena_get(&call->scratch, sizeof *search);
	fold(request->text, search->text);
	struct evbuffer *out = call_read(call, LANE_LISTS, "range", on_line, search);
	append_text(out, " -k");
	ui_write_range(out, call->key, request->from, EXAMINED_KEYS_MAX);
}
