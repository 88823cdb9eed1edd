/*
 * Commands that iterate over keys: SCAN, KEYS, DBSIZE, RANDOMKEY. A SCAN cursor is a number that maps to the last returned key. All
 * connections of an application share its cursors, because a client with a connection pool may continue on any connection.
 */
#include "bridge/proxy/resp/internal.h"

#define SCAN_COUNT 10u /* default for SCAN's COUNT */
#define PATTERN_SIZE_MAX 16384u
#define SCAN_COUNT_MAX 100000u
#define CURSORS_MAX 1024u
#define RANDOM_KEYS 1000u /* RANDOMKEY picks among the first 1000 keys */

/* Cursors -------------------------------------------------------------------------------------------------- */

struct scan_cursor {
	TAILQ_ENTRY(scan_cursor) entry;
	uint64_t number;
	const struct key_space *space;
	uint16_t key_size;
	uint8_t key[]; /* the last key that SCAN returned */
};

static struct scan_cursor *dequeue(struct resp_cursor_queue *queue, struct scan_cursor *cursor)
{
	TAILQ_REMOVE(&queue->list, cursor, entry);
	queue->n--;
	return cursor;
}

static void keep_newest(struct resp_cursor_queue *queue, uint32_t n)
{
	while (queue->n > n)
		memory_free(dequeue(queue, TAILQ_LAST(&queue->list, resp_cursor_list)));
}

static void enqueue(struct resp_cursor_queue *queue, struct scan_cursor *cursor)
{
	keep_newest(queue, CURSORS_MAX - 1);
	TAILQ_INSERT_HEAD(&queue->list, cursor, entry);
	queue->n++;
}

/* Saves the key and returns a new cursor for it, or 0 if out of memory. */
static uint64_t add_cursor(const struct resp_response *response, const uint8_t *key, size_t key_size)
{
	struct scan_cursor *cursor = memory_get(sizeof *cursor + key_size);
	if (cursor == NULL)
		return 0;
	*cursor = (struct scan_cursor){.number = ++response->resp->last_cursor, .space = response->space, .key_size = (uint16_t)key_size};
	memcpy(cursor->key, key, key_size);
	enqueue(&response->client->application->open_cursors, cursor);
	return cursor->number;
}

/* Removes the cursor with this number from the queue, and returns it. Returns NULL if the connection's database has no such cursor. */
static struct scan_cursor *remove_cursor(struct resp_call *call, struct resp_cursor_queue *queue, uint64_t number)
{
	struct scan_cursor *cursor = TAILQ_FIRST(&queue->list);
	uint64_t n_skipped = 0;
	for (; cursor != NULL && cursor->number != number; n_skipped++)
		cursor = TAILQ_NEXT(cursor, entry);
	resp_add_cost(call, 5 * n_skipped);
	return cursor != NULL && key_space_is_same(cursor->space, call->client->codec_state->space) ? dequeue(queue, cursor) : NULL;
}

/* Returns NULL if the cursor is unknown. The result may be freed by the next call. */
static const struct scan_cursor *continue_cursor(struct resp_call *call, uint64_t number)
{
	struct resp_application *application = call->client->application;
	struct scan_cursor *cursor = remove_cursor(call, &application->open_cursors, number);
	if (cursor == NULL)
		cursor = remove_cursor(call, &application->continued_cursors, number);
	if (cursor != NULL)
		enqueue(&application->continued_cursors, cursor);
	return cursor;
}

void resp_free_cursors(struct resp_application *application)
{
	keep_newest(&application->open_cursors, 0);
	keep_newest(&application->continued_cursors, 0);
}

/* Patterns and listings ----------------------------------------------------------------------------------- */

bool resp_check_pattern(struct resp_call *call, const struct bytes *pattern, bool any_case)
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

bool resp_check_short_pattern(struct resp_call *call, const struct bytes *pattern, bool any_case)
{
	if (pattern->size > KV_KEY_SIZE_MAX)
		resp_fail(call, "LIMIT the pattern is longer than 1024 bytes");
	return resp_check_pattern(call, pattern, any_case);
}

/* Asks for the keys that begin with the pattern's literal prefix, and saves the pattern for filtering the reply. `mode` is KV_RANGE_KEYS or
 * KV_RANGE_COUNT. A `limit` of 0 means all keys. `after` may be NULL. Inside MULTI, an operation lists the keys. */
static void list_keys(struct resp_call *call, uint8_t mode, const struct bytes *pattern, uint32_t limit, const struct bytes *after)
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
	range->flags = mode;
	range->limit = limit;
	if (after != NULL)
		resp_range_after(range, after);
	if (!call->in_exec)
		return;
	struct kv_step *step = resp_prefix_step(call, KV_STEP_KEYS, &(struct bytes){prefix, size});
	if (mode == KV_RANGE_COUNT)
		return;
	step->flags = KV_STEP_VALUE;
	step->first = limit > 0 ? limit : KV_LIST_ALL;
	/* The operation needs a copy of the cursor's key, because the later commands of the transaction may displace the cursor. */
	uint8_t *copy = after != NULL && (range->flags & KV_RANGE_AFTER) != 0 ? resp_scratch(call, after->size) : NULL;
	if (copy != NULL)
		resp_set_value(call, step, &(struct bytes){memcpy(copy, after->data, after->size), after->size});
}

/* An iterator over the keys of a range page or of a KV_STEP_KEYS result. */
struct keys {
	const struct key_space *space;
	struct kv_range_page page;
	bool is_result; /* the keys come from the result of a KV_STEP_KEYS operation, whose format differs from a range page */
};

static struct keys keys_of(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct keys keys = {.space = response->space, .is_result = answer->kind != ANSWER_PAGE};
	if (keys.is_result) {
		const struct kv_result result = resp_last_result(response);
		keys.page = (struct kv_range_page){
			.count = (uint64_t)result.number, .more = result.more, .items = result.value, .items_size = result.value_size};
		return keys;
	}
	bool valid = kv_range_page_decode(answer->data, answer->size, &keys.page);
	raft_assert(valid); /* Decoding cannot fail, because the engine has already validated the reply. */
	return keys;
}

/* Gets the next key, without the socket's key prefix. Returns false after the last key. */
static bool next_key(struct keys *keys, struct bytes *ret_key)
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
	*ret_key = (struct bytes){item.key, item.key_size};
	key_space_strip(keys->space, &ret_key->data, &ret_key->size);
	return true;
}

/* Writes an array of the keys that match the request's pattern. */
static void write_matching(const struct resp_response *response, struct keys keys)
{
	struct resp *resp = response->resp;
	uint32_t mark = resp_mark(response->writer);
	struct bytes key;
	size_t n = 0;
	(void)resp_glob_compile(&resp->glob, &(struct bytes){response->answer->context, response->answer->context_size}, false);
	while (next_key(&keys, &key)) {
		if (!resp_glob_matches(&resp->glob, key.data, key.size))
			continue;
		resp_put_string(response->writer, key.data, key.size);
		n++;
	}
	resp->cost_ns += resp->glob.cost_ns;
	resp_put_before(response->writer, mark, resp_put_array, n);
}

/* The commands -------------------------------------------------------------------------------------------- */

static const struct bytes all_keys = {(const uint8_t *)"*", 1};

static void write_scan(const struct resp_response *response)
{
	const struct keys keys = keys_of(response);
	struct keys rest = keys;
	struct bytes last = {0};
	uint8_t text[KV_INTEGER_TEXT_MAX];
	uint64_t cursor = 0;
	while (keys.page.more && next_key(&rest, &last))
		;
	if (last.data != NULL) {
		cursor = add_cursor(response, last.data, last.size);
		response->writer->output->failed |= cursor == 0;
	}
	resp_put_array(response->writer, 2);
	resp_put_string(response->writer, text, kv_integer_write((int64_t)cursor, text));
	write_matching(response, keys);
}

static const struct resp_reply_type scan_reply = {.write_reply = write_scan};

/* SCAN cursor [COUNT n] [MATCH pattern] [TYPE type] */
void resp_scan(struct resp_call *call)
{
	const struct bytes *pattern = &all_keys;
	int64_t number = 0, count = SCAN_COUNT;
	bool other_type = false; /* TYPE names a type other than "string", so no key matches */
	if (!kv_integer_parse(call->words[1].data, call->words[1].size, &number) || number < 0)
		resp_fail(call, "ERR invalid cursor");
	for (uint32_t k = 2; k < call->n; k += 2) {
		const struct bytes *name = &call->words[k], *value = name + 1;
		if (k + 1 == call->n || !resp_is(name, "count match type"))
			resp_syntax_error(call);
		else if (resp_is(name, "match"))
			pattern = value;
		else if (resp_is(name, "type"))
			other_type = !resp_is(value, "string");
		else if ((count = resp_integer(call, value)) < 1)
			resp_syntax_error(call);
	}
	const struct scan_cursor *cursor = number != 0 ? continue_cursor(call, (uint64_t)number) : NULL;
	if (number != 0 && cursor == NULL)
		resp_fail(call, RESP_UNKNOWN_CURSOR);
	if (other_type) {
		resp_put_array(&call->reply, 2);
		resp_put_text(&call->reply, "0");
		resp_put_array(&call->reply, 0);
		return;
	}
	list_keys(call, KV_RANGE_KEYS, pattern, count < SCAN_COUNT_MAX ? (uint32_t)count : SCAN_COUNT_MAX,
		  cursor != NULL ? &(struct bytes){cursor->key, cursor->key_size} : NULL);
	call->reply_type = &scan_reply;
}

static void write_all_keys(const struct resp_response *response)
{
	const struct keys keys = keys_of(response);
	if (!keys.page.more)
		write_matching(response, keys);
	else if (keys.is_result)
		resp_put_error(response->writer, "LIMIT there are too many keys for KEYS inside MULTI; send it alone, or use SCAN");
	else
		resp_listing_begin(response);
}

static const struct resp_reply_type keys_reply = {.write_reply = write_all_keys};

void resp_keys(struct resp_call *call)
{
	list_keys(call, KV_RANGE_KEYS, &call->words[1], 0, NULL);
	call->reply_type = &keys_reply;
}

static void write_random_key(const struct resp_response *response)
{
	struct keys keys = keys_of(response);
	struct bytes key = {0};
	uint64_t k = keys.page.count > 0 ? response->resp->options.time_us() % keys.page.count : 0;
	while (next_key(&keys, &key) && k-- > 0)
		;
	if (key.data != NULL)
		resp_put_string(response->writer, key.data, key.size);
	else
		resp_put_null(response->writer);
}

static const struct resp_reply_type randomkey_reply = {.write_reply = write_random_key};

void resp_randomkey(struct resp_call *call)
{
	list_keys(call, KV_RANGE_KEYS, &all_keys, RANDOM_KEYS, NULL);
	call->reply_type = &randomkey_reply;
}

static void write_key_count(const struct resp_response *response)
{
	resp_put_integer(response->writer, (int64_t)keys_of(response).page.count);
}

static const struct resp_reply_type dbsize_reply = {.write_reply = write_key_count};

void resp_dbsize(struct resp_call *call)
{
	list_keys(call, KV_RANGE_COUNT, &all_keys, 0, NULL);
	call->reply_type = &dbsize_reply;
}
