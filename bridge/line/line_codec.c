/* See line_codec.h. raft-kv(7) has the lines. */
#include "bridge/line/line_codec.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"
#include "kv/protocol/request.h"

#include <string.h>

enum form {
	FORM_STEPS, /* a line for each get, then OK or MISMATCH */
	FORM_WRITE, /* OK REVISION, or NOT_FOUND */
	FORM_TTL,
	FORM_DELETED, /* COUNT AT N */
	FORM_PAGE,
	FORM_KEYS,
	FORM_COUNT,
};

void line_codec_fini(struct line_codec *codec)
{
	memory_free(codec->steps);
	*codec = (struct line_codec){0};
}

/* Requests ----------------------------------------------------------------------------------------------- */

/* What a function of line_commands.def works on. They return false when they have set `problem`. */
struct making {
	struct line_codec *codec;
	struct line_request *line;
	struct request_call *call;
	struct line_problem *problem;
};

static bool add_step(const struct making *making, const struct kv_step *step)
{
	struct line_codec *codec = making->codec;
	struct request_call *call = making->call;
	if (call->n_steps == codec->capacity) {
		size_t capacity = 2 * codec->capacity + 16;
		struct kv_step *steps = memory_resize(codec->steps, capacity, sizeof *steps);
		if (steps == NULL) {
			*making->problem = (struct line_problem){
				.error = LINE_E_BUSY,
				.text = "the bridge is short of memory; nothing was written, try again"};
			return false;
		}
		codec->steps = steps;
		codec->capacity = capacity;
	}
	codec->steps[call->n_steps++] = *step;
	call->steps = codec->steps;
	call->operation = KV_TRANSACTION;
	call->type = KV_REQUEST_READ;
	if (step->operation != KV_STEP_GET && step->operation != KV_STEP_CHECK)
		call->kind = REQUEST_WRITE;
	return true;
}

/* A transaction of one step, with the key, the value and the deadline of the line. */
static bool make_step(const struct making *making, struct kv_step step, enum form form)
{
	const struct line_request *line = making->line;
	step.key = line->key.data;
	step.key_size = (uint16_t)line->key.size;
	step.argument = line->value.data;
	step.argument_size = (uint32_t)line->value.size;
	step.deadline = line->deadline;
	step.time = line->deadline != KV_DEADLINE_NONE ? line->time : 0;
	making->call->form = (uint8_t)form;
	return add_step(making, &step);
}

/* A request with the key and the value of the line. */
static bool make_plain(const struct making *making, enum request_kind kind, uint8_t operation)
{
	*making->call = (struct request_call){.kind = kind,
					      .operation = operation,
					      .expected = making->line->expected,
					      .key = making->line->key,
					      .value = making->line->value};
	return true;
}

static bool make_text(const struct making *making, const char *text)
{
	*making->call = (struct request_call){.kind = REQUEST_LOCAL, .value = {(const uint8_t *)text, strlen(text)}};
	return true;
}

static bool call_put(const struct making *making)
{
	return making->line->deadline == KV_DEADLINE_NONE
		       ? make_plain(making, REQUEST_WRITE, KV_PUT)
		       : make_step(making, (struct kv_step){.operation = KV_STEP_PUT}, FORM_WRITE);
}

static bool call_get(const struct making *making)
{
	*making->call = (struct request_call){.kind = making->line->stale ? REQUEST_STALE : REQUEST_READ,
					      .type = KV_REQUEST_GET,
					      .key = making->line->key};
	return true;
}

static bool call_delete(const struct making *making)
{
	if (!making->line->prefix)
		return make_plain(making, REQUEST_WRITE, KV_DELETE);
	making->call->repeats = true;
	return make_step(making, (struct kv_step){.operation = KV_STEP_CLEAR, .first = KV_REMOVED_KEYS_MAX},
			 FORM_DELETED);
}

static bool call_cas(const struct making *making)
{
	return make_plain(making, REQUEST_WRITE, KV_CAS);
}

static bool call_expire(const struct making *making)
{
	return make_step(making, (struct kv_step){.operation = KV_STEP_EXPIRE}, FORM_WRITE);
}

static bool call_ttl(const struct making *making)
{
	return make_step(making, (struct kv_step){.operation = KV_STEP_GET}, FORM_TTL);
}

static bool call_txn(const struct making *making)
{
	struct kv_step step;
	int r;
	making->call->form = FORM_STEPS;
	while ((r = line_next_step(making->line, &step, making->problem)) == LINE_REQUEST_OK)
		if (!add_step(making, &step))
			return false;
	return r == LINE_REQUEST_EMPTY;
}

static bool call_hold(const struct making *making)
{
	return make_plain(making, REQUEST_HOLD, making->line->command == LINE_HOLD ? KV_PUT : KV_DELETE);
}

static bool call_watch(const struct making *making)
{
	const struct line_request *line = making->line;
	making->codec->range = (struct kv_range){.from = line->key.data, .from_size = line->key.size};
	*making->call = (struct request_call){.kind = REQUEST_WATCH,
					      .type = (line->list ? WATCH_CALL_LIST : 0) |
						      (line->has_after ? WATCH_CALL_AFTER : 0),
					      .expected = line->after,
					      .range = &making->codec->range};
	return true;
}

static bool call_status(const struct making *making)
{
	return make_plain(making, REQUEST_STATUS, 0);
}

static bool call_help(const struct making *making)
{
	return make_text(making, line_help());
}

static bool call_ping(const struct making *making)
{
	return make_text(making, "PONG\n");
}

static bool call_quit(const struct making *making)
{
	return make_text(making, "BYE\n");
}

static bool is_before(const struct line_word *a, const struct line_word *b)
{
	size_t size = a->size < b->size ? a->size : b->size;
	int order = size == 0 ? 0 : memcmp(a->data, b->data, size);
	return order != 0 ? order < 0 : a->size < b->size;
}

static bool call_range(const struct making *making)
{
	struct line_codec *codec = making->codec;
	const struct line_request *line = making->line;
	struct request_call *call = making->call;
	struct kv_range *range = &codec->range;
	*range = (struct kv_range){
		.limit = line->limit, .from = line->key.data, .from_size = line->key.size, .end = codec->bounds[0]};
	if (line->command == LINE_RANGE) {
		range->end = line->end.data;
		range->end_size = line->end.size;
	} else {
		range->end_size = kv_prefix_end(line->key.data, line->key.size, codec->bounds[0]);
	}
	if (line->has_last && !is_before(&line->last, &line->key)) {
		range->from = line->last.data;
		range->from_size = line->last.size;
		range->flags |= KV_RANGE_AFTER;
	}
	if (line->stale)
		range->flags |= KV_GET_STALE;
	if (line->keys_only)
		range->flags |= KV_RANGE_KEYS;
	if (line->command == LINE_COUNT)
		range->flags |= KV_RANGE_COUNT;
	call->kind = line->stale ? REQUEST_STALE : REQUEST_READ;
	call->type = KV_REQUEST_RANGE;
	call->form = line->command == LINE_COUNT ? FORM_COUNT : line->keys_only ? FORM_KEYS : FORM_PAGE;
	call->range = range;
	return true;
}

bool line_codec_read(struct line_codec *codec, struct line_request *line, struct request_call *ret_call,
		     struct line_problem *ret_problem)
{
	static bool (*const calls[])(const struct making *making) = {
#define COMMAND(id, name, level, parse, call, usage, help) call,
#include "bridge/common/line_commands.def"
#undef COMMAND
	};
	*ret_call = (struct request_call){.kind = REQUEST_READ};
	return calls[line->command](&(struct making){codec, line, ret_call, ret_problem});
}

/* Answers ------------------------------------------------------------------------------------------------ */

/* Writes words, or only counts them while it has no buffer. */
struct writer {
	const struct key_space *space;
	uint8_t *buf;
	size_t size;
};

static void put_text(struct writer *writer, const char *text)
{
	size_t size = strlen(text);
	if (writer->buf != NULL)
		memcpy(writer->buf + writer->size, text, size);
	writer->size += size;
}

static void put_number(struct writer *writer, uint64_t number)
{
	writer->size += writer->buf == NULL ? LINE_U64_SIZE_MAX : line_write_u64(writer->buf + writer->size, number);
}

static void put_word(struct writer *writer, const uint8_t *data, size_t size)
{
	writer->size += writer->buf == NULL ? line_written_size(data, size)
					    : line_write_word(writer->buf + writer->size, data, size);
}

/* A key as the client knows it. */
static void put_name(struct writer *writer, const uint8_t *key, size_t size)
{
	key_space_strip(writer->space, &key, &size);
	put_word(writer, key, size);
}

/* "KEY 17 name value", without the value if there is none to show. */
static void put_key(struct writer *writer, const struct kv_item *item, bool has_value)
{
	put_text(writer, "KEY ");
	put_number(writer, item->revision);
	put_text(writer, " ");
	put_name(writer, item->key, item->key_size);
	if (has_value) {
		put_text(writer, " ");
		put_word(writer, item->value, item->value_size);
	}
	put_text(writer, "\n");
}

static void put_page(struct writer *writer, const struct answer *answer)
{
	struct kv_range_page page;
	struct kv_item item = {0};
	bool valid = kv_range_page_decode(answer->data, answer->size, &page);
	raft_assert(valid); /* the session has looked */
	if (answer->form == FORM_COUNT) {
		put_text(writer, "COUNT ");
		put_number(writer, answer->number);
		put_text(writer, " ");
		put_number(writer, page.count);
		put_text(writer, "\n");
		return;
	}
	bool more = page.more;
	while (kv_range_item_decode(&page, &item))
		put_key(writer, &item, answer->form == FORM_PAGE);
	put_text(writer, more ? "MORE " : "OK ");
	put_number(writer, answer->number);
	if (more) {
		put_text(writer, " ");
		put_name(writer, item.key, item.key_size);
	}
	put_text(writer, "\n");
}

/* A check failed: its number says which. */
static void put_mismatch(struct writer *writer, struct kv_steps steps, struct kv_results results)
{
	struct kv_step step = {0};
	struct kv_result result = {0};
	(void)kv_results_next(&results, &result);
	for (int64_t k = 0; k <= result.number && kv_steps_next(&steps, &step); k++)
		;
	put_text(writer, "MISMATCH ");
	put_number(writer, result.revision);
	put_text(writer, " ");
	put_name(writer, step.key, step.key_size);
	put_text(writer, "\n");
}

static void put_ok(struct writer *writer, const char *word, uint64_t number)
{
	put_text(writer, word);
	put_number(writer, number);
	put_text(writer, "\n");
}

/* ERR partial step 65, 66: text. False: all steps were executed. */
static bool put_left_out(struct writer *writer, struct kv_steps steps, struct kv_results results)
{
	struct line_left_out step = {.steps = steps, .results = results};
	if (!line_next_left_out(&step))
		return false;
	put_text(writer, "ERR ");
	put_text(writer, line_error_name(LINE_E_PARTIAL));
	put_text(writer, " step ");
	put_number(writer, step.number);
	while (line_next_left_out(&step)) {
		put_text(writer, ", ");
		put_number(writer, step.number);
	}
	put_text(writer, ": ");
	put_text(writer, line_left_out_text);
	put_text(writer, "\n");
	return true;
}

/* A line for each get, and the last one. */
static void put_steps(struct writer *writer, const struct answer *answer, struct kv_steps steps,
		      struct kv_results results)
{
	const struct kv_steps all = steps;
	const struct kv_results all_results = results;
	struct kv_step step;
	struct kv_result result;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) ||
		    step.operation != KV_STEP_GET || result.status == KV_STEP_LIMIT)
			continue;
		struct kv_item item = {.key = step.key,
				       .key_size = step.key_size,
				       .value = result.value,
				       .value_size = result.value_size,
				       .revision = result.revision};
		put_key(writer, &item, result.has_value);
	}
	if (!put_left_out(writer, all, all_results))
		put_ok(writer, "OK ", answer->number);
}

static void put_ttl(struct writer *writer, const struct kv_result *result, uint64_t time_ms)
{
	uint64_t deadline = (uint64_t)result->number;
	put_text(writer, "TTL ");
	put_number(writer, result->revision);
	if (deadline == 0)
		put_text(writer, " never\n");
	else
		put_ok(writer, " ", deadline > time_ms ? deadline - time_ms : 0);
}

static void put_results(struct writer *writer, const struct answer *answer)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_results results;
	struct kv_result result = {0};
	bool valid = kv_results_decode(answer->data, answer->size, &results);
	raft_assert(valid); /* the session has looked */
	if (answer->kind == ANSWER_CHECK_FAILED) {
		put_mismatch(writer, steps, results);
		return;
	}
	if (answer->form == FORM_STEPS) {
		put_steps(writer, answer, steps, results);
		return;
	}
	(void)kv_results_next(&results, &result);
	if (answer->form == FORM_DELETED) {
		put_text(writer, "COUNT ");
		put_number(writer, answer->number);
		put_ok(writer, " ", answer->total);
	} else if (result.revision == 0) {
		put_text(writer, "NOT_FOUND\n");
	} else if (answer->form == FORM_TTL) {
		put_ttl(writer, &result, results.time_ms);
	} else {
		put_ok(writer, "OK ", result.revision);
	}
}

static size_t put_answer(struct writer writer, const struct answer *answer)
{
	if (answer->kind == ANSWER_PAGE)
		put_page(&writer, answer);
	else
		put_results(&writer, answer);
	return writer.size;
}

size_t line_codec_size(const struct key_space *space, const struct answer *answer)
{
	return put_answer((struct writer){.space = space}, answer);
}

size_t line_codec_write(const struct key_space *space, const struct answer *answer, uint8_t *buf)
{
	return put_answer((struct writer){.space = space, .buf = buf}, answer);
}

/* Changes ------------------------------------------------------------------------------------------------ */

static size_t put_change(struct writer writer, const struct kv_event *event)
{
	switch ((enum kv_event_kind)event->kind) {
	case KV_EVENT_PUT:
		put_text(&writer, "PUT ");
		break;
	case KV_EVENT_DELETE:
		put_text(&writer, "DELETE ");
		break;
	case KV_EVENT_EXPIRE:
		put_text(&writer, "EXPIRE ");
		break;
	case KV_EVENT_TIME:
	case KV_EVENT_TIMELESS:
	case KV_EVENT_MESSAGE:
		return 0;
	}
	put_number(&writer, event->index);
	put_text(&writer, " ");
	put_name(&writer, event->key, event->key_size);
	if (event->kind == KV_EVENT_PUT) {
		put_text(&writer, " ");
		put_word(&writer, event->value, event->value_size);
	}
	put_text(&writer, "\n");
	return writer.size;
}

size_t line_codec_change_size(const struct key_space *space, const struct kv_event *event)
{
	return put_change((struct writer){.space = space}, event);
}

size_t line_codec_write_change(const struct key_space *space, const struct kv_event *event, uint8_t *buf)
{
	return put_change((struct writer){.space = space, .buf = buf}, event);
}
