/*
 * KEYS outside MULTI, if its range has more keys than one page can hold.
 *
 * KEYS is sent as a single range read, so that it can be pipelined. Only the first page shows whether there are more. The listing then
 * continues in follow-up reads (codec_state.follow_up), which take the place of the first read in the connection's order. It counts the
 * keys of the range, reads the other pages, and applies the changes that were made meanwhile (catch_up.h).
 */
#include "bridge/proxy/resp/internal.h"

#include "bridge/proxy/resp/catch_up.h"
#include "bridge/proxy/resp/name_set.h"

#define EXAMINED_KEYS_MAX 5000000u /* the most keys that may begin like the pattern; reading them takes seconds */
/* Until all changes are applied, the set can have names that never existed together, and several changes to one name. */
#define PAGED_KEYS_MAX (RESP_LONG_KEYS_MAX + RESP_LONG_KEYS_MAX / 4)
#define PAGED_SIZE_MAX (RESP_LONG_NAMES_SIZE_MAX + RESP_LONG_NAMES_SIZE_MAX / 4)
#define ENTRIES_MAX (2 * RESP_LONG_KEYS_MAX)
#define ENTRIES_SIZE_MAX (2 * RESP_LONG_NAMES_SIZE_MAX)

/* These are the estimated nanoseconds to store or write a name, and to search or sort a change. */
#define NAME_COST_NS 40u
#define CHANGE_COST_NS 400u

#define LIMIT_CODE "LIMIT "
#define TOO_MANY_NAMES LIMIT_CODE "KEYS returns at most 100000 names of 8 MiB together; use SCAN"
#define TOO_MANY_EXAMINED LIMIT_CODE "KEYS examines at most 5000000 keys; begin the pattern with a longer prefix, or use SCAN"

enum phase { PHASE_COUNT, PHASE_PAGES, PHASE_CHANGES };

struct resp_listing {
	enum phase phase;
	bool matches_all; /* The pattern matches every key that begins with the prefix. */
	const char *error;
	size_t accounted_bytes;
	struct name_set names;
	struct resp_catch_up catch_up;
	struct request_call request;
	struct kv_range range;
	struct bytes pattern, prefix, last_key; /* These point to the arrays below. */
	uint8_t pattern_bytes[KV_KEY_SIZE_MAX], prefix_bytes[KV_KEY_SIZE_MAX], last_key_bytes[KV_KEY_SIZE_MAX], end[KV_KEY_SIZE_MAX];
};

void resp_listing_free(struct resp *resp, struct resp_client *client)
{
	struct resp_listing *listing = client->listing;
	if (listing == NULL)
		return;
	resp_track_memory(resp, client, -(int64_t)listing->accounted_bytes);
	name_set_fini(&listing->names);
	memory_free(listing);
	client->listing = NULL;
}

/* Answers from the cluster --------------------------------------------------------------------------------- */

static struct kv_range_page page_of(const struct answer *answer)
{
	struct kv_range_page page;
	bool valid = kv_range_page_decode(answer->data, answer->size, &page);
	raft_assert(valid); /* The engine has validated the reply. */
	return page;
}

static void handle_count(struct resp_listing *listing, const struct resp_response *response)
{
	uint64_t count = page_of(response->answer).count;
	if (listing->matches_all && count > RESP_LONG_KEYS_MAX)
		listing->error = TOO_MANY_NAMES;
	else if (count > EXAMINED_KEYS_MAX)
		listing->error = TOO_MANY_EXAMINED;
	listing->phase = PHASE_PAGES;
}

static void handle_page(struct resp_listing *listing, const struct resp_response *response)
{
	struct resp *resp = response->resp;
	struct kv_range_page page = page_of(response->answer);
	struct bytes key = {.size = 0};
	struct kv_item item;
	resp_catch_up_add_part(&listing->catch_up, response->answer->number);
	(void)resp_glob_compile(&resp->glob, &listing->pattern, false);
	while (kv_range_item_decode(&page, &item)) {
		key = (struct bytes){item.key, item.key_size};
		key_space_strip(response->space, &key.data, &key.size);
		if (resp_glob_matches(&resp->glob, key.data, key.size))
			name_set_append(&listing->names, key);
		resp->cost_ns += NAME_COST_NS;
	}
	resp->cost_ns += resp->glob.cost_ns;
	put_bytes(listing->last_key_bytes, key.data, key.size);
	listing->last_key.size = key.size;
	if (name_set_entries(&listing->names) > PAGED_KEYS_MAX || listing->names.bytes.len > PAGED_SIZE_MAX)
		listing->error = TOO_MANY_NAMES;
	if (!page.more)
		listing->phase = PHASE_CHANGES;
}

static void handle_changes(struct resp_listing *listing, const struct resp_response *response)
{
	struct resp *resp = response->resp;
	struct kv_watch_page page;
	struct kv_event event;
	if (!resp_catch_up_open_page(&listing->catch_up, response->answer, &page)) {
		listing->error = RESP_CHANGES_LOST;
		return;
	}
	(void)resp_glob_compile(&resp->glob, &listing->pattern, false);
	while (resp_catch_up_next(&listing->catch_up, response->space, &page, &event)) {
		if (resp_glob_matches(&resp->glob, event.key, event.key_size))
			name_set_change(&listing->names, (struct bytes){event.key, event.key_size}, event.kind == KV_EVENT_PUT);
		resp->cost_ns += CHANGE_COST_NS;
	}
	resp->cost_ns += resp->glob.cost_ns;
	if (name_set_entries(&listing->names) > ENTRIES_MAX || listing->names.bytes.len > ENTRIES_SIZE_MAX)
		listing->error = RESP_CHANGES_LOST;
}

/* The next request, or the reply --------------------------------------------------------------------------- */

static void ask(struct resp_listing *listing, const struct resp_response *response)
{
	struct request_call *request = &listing->request;
	struct kv_range *range = &listing->range;
	response->client->codec_state->follow_up = request;
	if (listing->phase == PHASE_CHANGES) {
		const struct kv_watch_prefix prefix = {listing->prefix.data, (uint16_t)listing->prefix.size, KV_PREFIX_NAMES};
		request->range = NULL;
		resp_catch_up_ask(&listing->catch_up, response->space, prefix, request);
		return;
	}
	*range = (struct kv_range){.flags = listing->phase == PHASE_COUNT ? KV_RANGE_COUNT : KV_RANGE_KEYS,
				   .from = listing->prefix.data,
				   .from_size = listing->prefix.size,
				   .end = listing->end,
				   .end_size = kv_prefix_end(listing->prefix.data, listing->prefix.size, listing->end)};
	if (listing->phase == PHASE_PAGES)
		resp_range_after(range, &listing->last_key);
	request->type = KV_REQUEST_RANGE;
	request->range = range;
}

/* Writes the reply, unless it would exceed the limits. */
static void write_names(struct resp_listing *listing, const struct resp_response *response)
{
	uint32_t n_entries = name_set_entries(&listing->names), n_changes = n_entries - listing->names.n_appended;
	struct name_cursor cursor = name_set_sort(&listing->names), counter = cursor;
	struct bytes name;
	size_t n = 0, size = 0;
	response->resp->cost_ns += (uint64_t)n_entries * NAME_COST_NS + (uint64_t)n_changes * CHANGE_COST_NS;
	for (; name_cursor_next(&counter, &name); n++)
		size += name.size;
	if (n > RESP_LONG_KEYS_MAX || size > RESP_LONG_NAMES_SIZE_MAX) {
		listing->error = TOO_MANY_NAMES;
		return;
	}
	resp_put_array(response->writer, n);
	(void)output_reserve(response->writer->output, size + n * RESP_NAME_FRAMING_MAX);
	while (name_cursor_next(&cursor, &name))
		resp_put_string(response->writer, name.data, name.size);
}

static void write_error(const struct resp_response *response, const char *error)
{
	resp_put_error(response->writer, "%s", error);
	if (strncmp(error, LIMIT_CODE, strlen(LIMIT_CODE)) == 0)
		resp_record_rejection(response->resp, response->client, "keys", error + strlen(LIMIT_CODE));
}

static void advance(struct resp_listing *listing, const struct resp_response *response)
{
	size_t memory_bytes = sizeof *listing + name_set_memory(&listing->names);
	resp_track_memory(response->resp, response->client, (int64_t)memory_bytes - (int64_t)listing->accounted_bytes);
	listing->accounted_bytes = memory_bytes;
	if (listing->names.has_failed)
		listing->error = RESP_NO_MEMORY;
	bool is_complete = listing->phase == PHASE_CHANGES && resp_catch_up_is_complete(&listing->catch_up);
	if (listing->error == NULL && !is_complete) {
		ask(listing, response);
		return;
	}
	if (listing->error == NULL)
		write_names(listing, response);
	if (listing->error != NULL)
		write_error(response, listing->error);
	resp_listing_free(response->resp, response->client);
}

static void handle_answer(const struct resp_response *response)
{
	struct resp_listing *listing = response->client->listing;
	if (listing->phase == PHASE_CHANGES)
		handle_changes(listing, response);
	else if (response->answer->kind != ANSWER_PAGE)
		listing->error = RESP_CHANGES_LOST;
	else if (listing->phase == PHASE_COUNT)
		handle_count(listing, response);
	else
		handle_page(listing, response);
	advance(listing, response);
}

static void handle_problem(const struct resp_response *response)
{
	resp_write_problem(response->answer, response->writer);
	resp_listing_free(response->resp, response->client);
}

static const struct resp_reply_type part_reply = {.write_reply = handle_answer, .write_problem = handle_problem};

/* Beginning ------------------------------------------------------------------------------------------------ */

static void set_pattern(struct resp_listing *listing, const uint8_t *pattern, size_t size)
{
	uint8_t literal[KV_KEY_SIZE_MAX];
	size_t literal_size;
	raft_assert(size <= sizeof listing->pattern_bytes);
	put_bytes(listing->pattern_bytes, pattern, size);
	listing->pattern = (struct bytes){listing->pattern_bytes, size};
	listing->prefix = (struct bytes){listing->prefix_bytes, resp_glob_prefix(pattern, size, listing->prefix_bytes, size)};
	listing->matches_all = resp_glob_is_prefix(&listing->pattern, literal, &literal_size) && literal_size == listing->prefix.size;
}

/* The follow-up reads take their consistency and their version of RESP from the first read, because the codec may already have executed a
 * later READONLY or HELLO. */
void resp_listing_begin(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct resp_listing *listing = memory_zero(1, sizeof *listing);
	raft_assert(response->client->listing == NULL);
	if (listing == NULL) {
		resp_put_error(response->writer, RESP_NO_MEMORY);
		return;
	}
	response->client->listing = listing;
	listing->names.pool = response->resp->options.pool;
	listing->last_key.data = listing->last_key_bytes;
	listing->request = (struct request_call){.kind = answer->request_kind,
						 .form = answer->form,
						 .reply_type = &part_reply,
						 .timeout_ms = resp_timeout_ms(response->resp)};
	set_pattern(listing, answer->context, answer->context_size);
	resp_catch_up_init(&listing->catch_up);
	handle_page(listing, response);
	advance(listing, response);
}
