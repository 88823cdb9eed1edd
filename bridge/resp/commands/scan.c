/*
 * Commands that iterate over keys: SCAN, KEYS, DBSIZE, RANDOMKEY. A SCAN cursor is a number that maps to the last returned key. All
 * connections share the cursor table, because a client with a connection pool may continue on any connection.
 */
#include "bridge/resp/internal.h"

#define SCAN_COUNT 10u /* default for SCAN's COUNT */
#define PATTERN_SIZE_MAX 16384u
#define SCAN_COUNT_MAX 100000u
#define RANDOM_KEYS 1000u /* RANDOMKEY picks among the first 1000 keys */

/* Cursors -------------------------------------------------------------------------------------------------- */

/* Saves the key and returns a new cursor for it, or 0 if out of memory. */
static uint64_t add_cursor(struct resp *resp, const struct key_space *space, const uint8_t *key, size_t key_size)
{
	uint8_t *copy = memory_get(key_size + 1);
	if (copy == NULL)
		return 0;
	memcpy(copy, key, key_size);
	resp->last_cursor++;
	struct resp_cursor *cursor = &resp->cursors[resp->last_cursor % RESP_CURSORS];
	memory_free(cursor->key);
	*cursor = (struct resp_cursor){.number = resp->last_cursor, .space = space, .key = copy, .key_size = (uint16_t)key_size};
	return cursor->number;
}

static const struct resp_cursor *find_cursor(const struct resp_call *call, uint64_t number)
{
	const struct resp_cursor *cursor = &call->resp->cursors[number % RESP_CURSORS];
	bool found = cursor->number == number && key_space_is_same(cursor->space, call->client->codec_state->space);
	return found ? cursor : NULL;
}

void resp_free_cursors(struct resp *resp)
{
	for (size_t k = 0; k < RESP_CURSORS; k++)
		memory_free(resp->cursors[k].key);
}

/* Requests ------------------------------------------------------------------------------------------------- */

bool resp_check_pattern(struct resp_call *call, const struct line_word *pattern, bool any_case)
{
	struct resp *resp = call->resp;
	if (pattern->size > PATTERN_SIZE_MAX || resp->cost_ns > RESP_BUDGET_NS)
		resp_fail(call, "LIMIT the patterns are too long; a pattern has at most 16384 bytes, use several requests");
	if (resp_has_failed(call))
		return false;
	if (!resp_glob_compile(&resp->glob, pattern, any_case))
		resp_fail(call, "LIMIT the pattern has more than 64 characters between two asterisks");
	resp_add_cost(call, resp->glob.cost_ns);
	return !resp_has_failed(call);
}

bool resp_check_short_pattern(struct resp_call *call, const struct line_word *pattern, bool any_case)
{
	if (pattern->size > KV_KEY_SIZE_MAX)
		resp_fail(call, "LIMIT the pattern is longer than 1024 bytes");
	return resp_check_pattern(call, pattern, any_case);
}

/* Asks for the keys that begin with the pattern's literal prefix, and saves the pattern for filtering the reply. A `limit` of 0 means all
 * keys. `after` may be NULL. Inside MULTI, an operation lists the keys. */
static void list_keys(struct resp_call *call, const struct line_word *pattern, uint32_t limit, const struct line_word *after)
{
	struct resp *resp = call->resp;
	resp_add_cost(call, 500);
	if (!resp_check_short_pattern(call, pattern, false))
		return;
	/* Inside MULTI the prefix needs memory of its own, because the next command overwrites resp->range_from. */
	uint8_t *prefix = call->in_exec ? resp_scratch(call, pattern->size) : resp->range_from;
	if (prefix == NULL)
		return;
	size_t size = resp_glob_prefix(pattern->data, pattern->size, prefix, pattern->size);
	struct kv_range *range = resp_range(call, prefix, size);
	resp_add_context(call, pattern->data, pattern->size);
	range->flags = call->form == FORM_DBSIZE ? KV_RANGE_COUNT : KV_RANGE_KEYS;
	range->limit = limit;
	if (after != NULL)
		resp_range_after(range, after);
	if (!call->in_exec)
		return;
	struct kv_step *step = resp_prefix_step(call, KV_STEP_KEYS, &(struct line_word){prefix, size});
	if (call->form == FORM_DBSIZE)
		return;
	step->flags = KV_STEP_VALUE;
	step->first = limit > 0 ? limit : INT64_MAX;
	if ((range->flags & KV_RANGE_AFTER) != 0)
		resp_set_value(call, step, after);
}

static const struct line_word all_keys = {(const uint8_t *)"*", 1};

/* SCAN cursor [COUNT n] [MATCH pattern] [TYPE type] */
void resp_scan(struct resp_call *call)
{
	const struct line_word *pattern = &all_keys;
	int64_t number = 0, count = SCAN_COUNT;
	bool other_type = false; /* TYPE names a type other than "string", so no key matches */
	if (!kv_integer_parse(call->words[1].data, call->words[1].size, &number) || number < 0)
		resp_fail(call, "ERR invalid cursor");
	for (uint32_t k = 2; k < call->n; k += 2) {
		const struct line_word *name = &call->words[k], *value = name + 1;
		if (k + 1 == call->n || !resp_is(name, "count match type"))
			resp_syntax_error(call);
		else if (resp_is(name, "match"))
			pattern = value;
		else if (resp_is(name, "type"))
			other_type = !resp_is(value, "string");
		else if ((count = resp_integer(call, value)) < 1)
			resp_syntax_error(call);
	}
	const struct resp_cursor *cursor = number != 0 ? find_cursor(call, (uint64_t)number) : NULL;
	if (number != 0 && cursor == NULL)
		resp_fail(call, "LIMIT invalid cursor; start over with cursor 0");
	if (other_type) {
		resp_put_array(&call->reply, 2);
		resp_put_text(&call->reply, "0");
		resp_put_array(&call->reply, 0);
		return;
	}
	list_keys(call, pattern, count < SCAN_COUNT_MAX ? (uint32_t)count : SCAN_COUNT_MAX,
		  cursor != NULL ? &(struct line_word){cursor->key, cursor->key_size} : NULL);
}

void resp_keys(struct resp_call *call)
{
	list_keys(call, &call->words[1], 0, NULL);
}

void resp_randomkey(struct resp_call *call)
{
	list_keys(call, &all_keys, RANDOM_KEYS, NULL);
}

void resp_dbsize(struct resp_call *call)
{
	list_keys(call, &all_keys, 0, NULL);
}

/* Replies -------------------------------------------------------------------------------------------------- */

/* An iterator over the keys of a range page or of a KV_STEP_KEYS result. */
struct keys {
	const struct key_space *space;
	struct kv_range_page page;
	bool is_result; /* the keys come from the result of a KV_STEP_KEYS operation, whose format differs from a range page */
};

/* Gets the next key, without the socket's key prefix. Returns false after the last key. */
static bool next_key(struct keys *keys, struct line_word *ret_key)
{
	struct kv_range_page *page = &keys->page;
	struct kv_item item;
	if (keys->is_result) {
		size_t size = page->items_size >= sizeof(uint16_t) ? sizeof(uint16_t) + get_le16(page->items) : SIZE_MAX;
		if (size > page->items_size)
			return false;
		item = (struct kv_item){.key = page->items + sizeof(uint16_t), .key_size = get_le16(page->items)};
		page->items += size;
		page->items_size -= size;
	} else if (!kv_range_item_decode(page, &item)) {
		return false;
	}
	*ret_key = (struct line_word){item.key, item.key_size};
	key_space_strip(keys->space, &ret_key->data, &ret_key->size);
	return true;
}

/* Writes an array of the keys that match the request's pattern. */
static void write_matching(struct resp *resp, const struct answer *answer, struct keys keys, struct resp_writer *writer)
{
	uint32_t mark = resp_mark(writer);
	struct line_word key;
	size_t n = 0;
	(void)resp_glob_compile(&resp->glob, &(struct line_word){answer->context, answer->context_size}, false);
	while (next_key(&keys, &key)) {
		if (!resp_glob_matches(&resp->glob, key.data, key.size))
			continue;
		resp_put_string(writer, key.data, key.size);
		n++;
	}
	resp->cost_ns += resp->glob.cost_ns;
	resp_put_before(writer, mark, resp_put_array, n);
}

static void write_scan(struct resp *resp, const struct answer *answer, struct keys keys, struct resp_writer *writer)
{
	struct keys rest = keys;
	struct line_word last = {0};
	uint8_t text[KV_INTEGER_TEXT_MAX];
	uint64_t cursor = 0;
	while (keys.page.more && next_key(&rest, &last))
		;
	if (last.data != NULL) {
		cursor = add_cursor(resp, keys.space, last.data, last.size);
		writer->output->failed |= cursor == 0;
	}
	resp_put_array(writer, 2);
	resp_put_string(writer, text, kv_integer_write((int64_t)cursor, text));
	write_matching(resp, answer, keys, writer);
}

static void write_random(const struct resp *resp, struct keys keys, struct resp_writer *writer)
{
	struct line_word key = {0};
	uint64_t k = keys.page.count > 0 ? resp->options.time_us() % keys.page.count : 0;
	while (next_key(&keys, &key) && k-- > 0)
		;
	if (key.data != NULL)
		resp_put_string(writer, key.data, key.size);
	else
		resp_put_null(writer);
}

static void write_keys(struct resp *resp, const struct answer *answer, struct keys keys, struct resp_writer *writer)
{
	switch (answer->form) {
	case FORM_SCAN:
		write_scan(resp, answer, keys, writer);
		break;
	case FORM_KEYS:
		if (keys.page.more)
			resp_put_error(writer, "LIMIT there are too many keys for KEYS; use SCAN");
		else
			write_matching(resp, answer, keys, writer);
		break;
	case FORM_RANDOM:
		write_random(resp, keys, writer);
		break;
	default:
		resp_put_integer(writer, (int64_t)keys.page.count);
	}
}

void resp_write_listed(const struct codec_state *codec_state, const struct answer *answer, const struct kv_result *result,
		       struct resp_writer *writer)
{
	const struct kv_range_page page = {
		.count = (uint64_t)result->number, .more = result->more, .items = result->value, .items_size = result->value_size};
	write_keys(codec_state->codec->arg, answer, (struct keys){codec_state->space, page, true}, writer);
}

void resp_write_page(const struct codec_state *codec_state, const struct answer *answer, struct resp_writer *writer)
{
	struct kv_range_page page;
	bool valid = kv_range_page_decode(answer->data, answer->size, &page);
	raft_assert(valid); /* decoding cannot fail, because the engine has already validated the reply */
	if (answer->form == FORM_RAFT_SCAN)
		resp_write_raft_page(codec_state, answer, page, writer);
	else
		write_keys(codec_state->codec->arg, answer, (struct keys){codec_state->space, page, false}, writer);
}
