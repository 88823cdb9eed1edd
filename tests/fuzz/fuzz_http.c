/*
 * Feeds arbitrary bytes to the decoders of raft-http: as a request target, a transaction, a session, and the records of the store. They
 * must not crash. Whatever they accept must give valid JSON, and exactly one well-formed request to the bridge.
 */
#include "bridge/http/kv/decode.h"
#include "bridge/http/kv/encode.h"
#include "bridge/http/model/leases.h"
#include "bridge/http/model/read_options.h"
#include "bridge/http/model/validation.h"
#include "bridge/http/server/preview.h"
#include "bridge/http/session/codec.h"
#include "common/base/assert.h"
#include "common/base/duration.h"
#include "common/json/buffer.h"

#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_json(struct evbuffer *out)
{
	size_t size = evbuffer_get_length(out);
	json_t *json =
		json_loadb((const char *)evbuffer_pullup(out, -1), size, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
	raft_assert(json != NULL);
	json_decref(json);
	evbuffer_drain(out, size);
}

static void check_request(struct evbuffer *out)
{
	size_t size = evbuffer_get_length(out), at = 0;
	uint8_t *line = evbuffer_pullup(out, -1);
	raft_assert(memchr(line, '\n', size) == line + size - 1);
	for (struct bytes word = {line, 0}; word.data != NULL;)
		raft_assert(line_next_word(line, size - 1, &at, &word) == LINE_OK);
	evbuffer_drain(out, size);
}

/* Every key of the plan exists, and is locked unless `holder` is empty. */
static void run_plan(struct arena *arena, struct evbuffer *out, struct http_plan *plan, struct bytes holder)
{
	plan_begin_entries(arena, plan);
	plan_list_entries(plan);
	for (struct http_entry *entry = plan->entries; entry < plan->entries + plan->n_entries; entry++) {
		leases_add_line(arena, entry, &(struct reply_line){.kind = REPLY_KEY, .revision = 1, .value = bytes_of("")});
		entry->holder = holder;
		entry->leased = entry->was_leased = entry->is_lock = holder.size > 0;
	}
	leases_write_commit(out, plan, plan_evaluate(arena, plan));
	check_request(out);
	struct json json = json_to_buffer(out);
	encode_transaction(&json, plan, 2);
	check_json(out);
}

/* The preview must treat a request alike, however it is divided into reads. */
static void run_preview(struct arena *arena, struct bytes input)
{
	struct request_preview whole = {0}, divided = {0};
	struct bytes a = arena_copy(arena, input), b = arena_copy(arena, input);
	preview_feed(&whole, (uint8_t *)a.data, a.size);
	for (size_t at = 0; at < b.size; at++)
		preview_feed(&divided, (uint8_t *)b.data + at, 1);
	raft_assert(bytes_equal(a, b) && whole.state == divided.state);
	raft_assert(whole.state == PREVIEW_HEAD || bytes_equal(preview_target(&whole), preview_target(&divided)));
	preview_reset(&whole);
	preview_reset(&divided);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct bytes id = bytes_of("01234567-89ab-cdef-0123-456789abcdef");
	struct arena arena = {0};
	struct evbuffer *out = evbuffer_new();
	struct bytes input = {data, size};
	struct http_target target;
	uint64_t ms;

	run_preview(&arena, input);
	(void)duration_parse(data, size, &ms);
	if (target_decode(&arena, (const char *)arena_copy(&arena, input).data, &target).status == 0) {
		struct key_options options;
		(void)decode_key_options(&target, &options);
		(void)read_options_decode(&target, &(struct read_options){0});
		struct http_operation put = {.verb = VERB_SET, .key = target.path, .value = input, .flags = options.flags};
		struct http_plan plan = {.operations = &put, .n_operations = 1};
		if (check_operation(&plan, &put).status == 0)
			run_plan(&arena, out, &plan, target_option(&target, "token"));
	}

	struct http_plan plan = {0};
	if (decode_transaction(&arena, input, &plan).status == 0) {
		raft_assert(session_parse(&arena, plan.session.id, bytes_of("20000 1 delete 0 10s node name key"), 1, &plan.session));
		run_plan(&arena, out, &plan, id);
	}

	plan = (struct http_plan){.action = PLAN_SESSION_CREATE, .session.id = id};
	if (decode_session(&arena, input, &plan.session).status == 0 || session_parse(&arena, id, input, 1, &plan.session)) {
		struct json json = json_to_buffer(out);
		encode_session(&json, NULL, &plan.session);
		check_json(out);
		run_plan(&arena, out, &plan, input);
	}
	evbuffer_free(out);
	arena_release(&arena);
	return 0;
}
