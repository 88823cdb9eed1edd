/*
 * Commands that go through the keys: SCAN, KEYS, DBSIZE, RANDOMKEY. A cursor of SCAN is a number that stands for the last key that was
 * returned. The table of cursors belongs to all connections, since clients with several connections use any of them for the next page.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"
#include "kv/number.h"

#include <string.h>

#define SCAN_COUNT 10u /* keys of a page, unless COUNT says otherwise */
#define SCAN_COUNT_MAX 100000u
#define RANDOM_KEYS 1000u /* RANDOMKEY chooses one of the first of these */

/* Cursors -------------------------------------------------------------------------------------------------- */

/* 0: no memory. */
static uint64_t add_cursor(struct resp *resp, const struct key_space *space, const uint8_t *key, size_t key_size)
{
	uint8_t *copy = memory_get(key_size + 1);
	if (copy == NULL)
		return 0;
	memcpy(copy, key, key_size);
	resp->last_cursor++;
	struct resp_cursor *cursor = &resp->cursors[resp->last_cursor % RESP_CURSORS];
	memory_free(cursor->key);
	*cursor = (struct resp_cursor){
		.number = resp->last_cursor, .space = space, .key = copy, .key_size = (uint16_t)key_size};
	return cursor->number;
}

static const struct resp_cursor *find_cursor(const struct resp_call *call, uint64_t number)
{
	const struct resp_cursor *cursor = &call->resp->cursors[number % RESP_CURSORS];
	bool found = cursor->number == number && key_space_is_same(cursor->space, call->client->speaker->space);
	return found ? cursor : NULL;
}

void resp_free_cursors(struct resp *resp)
{
	for (size_t k = 0; k < RESP_CURSORS; k++)
		memory_free(resp->cursors[k].key);
}

/* Requests ------------------------------------------------------------------------------------------------- */

bool resp_check_pattern(struct resp_call *call, const struct line_word *pattern)
{
	if (!resp_glob_is_too_long(pattern->data, pattern->size))
		return true;
	resp_put_error(&call->reply, "LIMIT the pattern has more than 64 characters between two asterisks");
	return false;
}

/* The keys that can match the pattern, and the pattern in the notes. */
static struct kv_range *set_pattern(struct resp_call *call, const struct line_word *pattern)
{
	struct resp *resp = call->resp;
	if (pattern->size > KV_KEY_SIZE_MAX)
		call->problem = "LIMIT the pattern is longer than 1024 bytes";
	else
		(void)resp_check_pattern(call, pattern);
	size_t size = resp_glob_prefix(pattern->data, pattern->size, resp->range_from, sizeof resp->range_from);
	struct kv_range *range = resp_range(call, resp->range_from, size);
	resp_add_note(call, pattern->data, pattern->size);
	range->flags = KV_RANGE_KEYS;
	return range;
}

struct scan_options {
	struct line_word pattern;
	int64_t count;
	bool other_type; /* TYPE asks for one that no key has */
};

/* False: the reply is written. */
static bool read_scan_options(struct resp_call *call, struct scan_options *options)
{
	for (uint32_t k = 2; k < call->n; k += 2) {
		const struct line_word *name = &call->words[k], *value = &call->words[k + 1];
		if (k + 1 == call->n) {
			resp_syntax_error(call);
			return false;
		}
		if (resp_is(name, "count")) {
			if (!resp_integer(call, value, &options->count))
				return false;
		} else if (resp_is(name, "match")) {
			options->pattern = *value;
		} else if (resp_is(name, "type")) {
			options->other_type = !resp_is(value, "string");
		}
		if (options->count < 1 ||
		    !(resp_is(name, "count") || resp_is(name, "match") || resp_is(name, "type"))) {
			resp_syntax_error(call);
			return false;
		}
	}
	return true;
}

bool resp_is_before(const struct line_word *a, const struct line_word *b)
{
	size_t size = a->size < b->size ? a->size : b->size;
	int order = size == 0 ? 0 : memcmp(a->data, b->data, size);
	return order != 0 ? order < 0 : a->size < b->size;
}

void resp_scan(struct resp_call *call)
{
	struct scan_options options = {.pattern = {(const uint8_t *)"*", 1}, .count = SCAN_COUNT};
	const struct resp_cursor *cursor = NULL;
	int64_t number;
	if (!kv_integer_parse(call->words[1].data, call->words[1].size, &number) || number < 0) {
		resp_put_error(&call->reply, "ERR invalid cursor");
		return;
	}
	if (!read_scan_options(call, &options))
		return;
	if (number != 0 && (cursor = find_cursor(call, (uint64_t)number)) == NULL) {
		resp_put_error(&call->reply, "LIMIT invalid cursor; begin again with 0");
		return;
	}
	if (options.other_type) {
		resp_put_array(&call->reply, 2);
		resp_put_text(&call->reply, "0");
		resp_put_array(&call->reply, 0);
		return;
	}
	struct kv_range *range = set_pattern(call, &options.pattern);
	range->limit = options.count < SCAN_COUNT_MAX ? (uint32_t)options.count : SCAN_COUNT_MAX;
	if (cursor != NULL && !resp_is_before(&(struct line_word){cursor->key, cursor->key_size},
					      &(struct line_word){range->from, range->from_size})) {
		range->from = cursor->key;
		range->from_size = cursor->key_size;
		range->flags |= KV_RANGE_AFTER;
	}
	call->form = FORM_SCAN;
}

void resp_keys(struct resp_call *call)
{
	(void)set_pattern(call, &call->words[1]);
	call->form = FORM_KEYS;
}

void resp_randomkey(struct resp_call *call)
{
	struct kv_range *range = resp_range(call, NULL, 0);
	range->flags = KV_RANGE_KEYS;
	range->limit = RANDOM_KEYS;
	call->form = FORM_RANDOM;
}

void resp_dbsize(struct resp_call *call)
{
	resp_range(call, NULL, 0)->flags = KV_RANGE_COUNT;
	call->form = FORM_DBSIZE;
}

/* Answers -------------------------------------------------------------------------------------------------- */

/* The keys of the page that match the pattern, as an array. */
static void write_keys(const struct speaker *speaker, const struct answer *answer, struct kv_range_page page,
		       struct resp_writer *writer)
{
	struct buffer list = {0};
	struct output output = {.pool = writer->output->pool, .buffer = &list};
	struct resp_writer keys = {.output = &output, .version = writer->version};
	struct kv_item item;
	size_t n = 0;
	while (kv_range_item_decode(&page, &item)) {
		const uint8_t *key = item.key;
		size_t size = item.key_size;
		key_space_strip(speaker->space, &key, &size);
		if (!resp_glob(answer->notes, answer->notes_size, key, size, false))
			continue;
		resp_put_string(&keys, key, size);
		n++;
	}
	writer->output->failed |= output.failed;
	resp_put_array(writer, n);
	if (list.len > 0)
		resp_put_bytes(writer, list.bytes + list.at, list.len);
	buffer_release(output.pool, &list);
}

static void write_scan(struct resp *resp, const struct speaker *speaker, const struct answer *answer,
		       const struct kv_range_page *page, struct resp_writer *writer)
{
	struct kv_range_page rest = *page;
	struct line_word last = {0};
	struct kv_item item;
	uint8_t text[KV_INTEGER_TEXT_MAX];
	uint64_t cursor = 0;
	while (page->more && kv_range_item_decode(&rest, &item))
		last = (struct line_word){item.key, item.key_size};
	if (last.size > 0) {
		key_space_strip(speaker->space, &last.data, &last.size);
		cursor = add_cursor(resp, speaker->space, last.data, last.size);
		writer->output->failed |= cursor == 0;
	}
	resp_put_array(writer, 2);
	resp_put_string(writer, text, kv_integer_write((int64_t)cursor, text));
	write_keys(speaker, answer, *page, writer);
}

static void write_random(struct resp *resp, const struct speaker *speaker, struct kv_range_page *page,
			 struct resp_writer *writer)
{
	struct kv_item item = {0};
	uint64_t k = page->count > 0 ? resp->options.time_us() % page->count : 0;
	while (kv_range_item_decode(page, &item) && k-- > 0)
		;
	if (item.key == NULL) {
		resp_put_null(writer);
		return;
	}
	const uint8_t *key = item.key;
	size_t size = item.key_size;
	key_space_strip(speaker->space, &key, &size);
	resp_put_string(writer, key, size);
}

void resp_write_page(struct resp *resp, const struct speaker *speaker, const struct answer *answer,
		     struct resp_writer *writer)
{
	struct kv_range_page page;
	bool valid = kv_range_page_decode(answer->data, answer->size, &page);
	raft_assert(valid); /* the session has looked */
	switch (answer->form & (uint8_t)~RESP_FORM_3) {
	case FORM_SCAN:
		write_scan(resp, speaker, answer, &page, writer);
		break;
	case FORM_KEYS:
		if (page.more)
			resp_put_error(writer, "LIMIT there are too many keys for KEYS; use SCAN");
		else
			write_keys(speaker, answer, page, writer);
		break;
	case FORM_RANDOM:
		write_random(resp, speaker, &page, writer);
		break;
	case FORM_RAFT_SCAN:
		resp_write_raft_page(speaker, answer, page, writer);
		break;
	case FORM_INFO:
		resp_write_server(resp, answer, &(struct resp_store){.has_keys = true, .keys = page.count}, writer);
		break;
	default:
		resp_put_integer(writer, (int64_t)page.count);
	}
}
