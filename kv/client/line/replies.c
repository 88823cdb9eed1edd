#include "kv/client/line/replies.h"

#include "kv/client/base/key_space.h"
#include "common/base/bytes.h"
#include "common/base/assert.h"

#include <string.h>

static inline void put_text(struct output *output, const char *text)
{
	output_add(output, text, strlen(text));
}

/* Writes `text`, `number` and the character `after`, for example "OK 17\n". */
static inline void put_number(struct output *output, const char *text, uint64_t number, char after)
{
	size_t size = strlen(text);
	uint8_t *buf = output_reserve(output, size + LINE_U64_SIZE_MAX + 1);
	if (buf == NULL)
		return;
	memcpy(buf, text, size); /* NOLINT(bugprone-not-null-terminated-result): the number follows */
	size += line_write_u64(buf + size, number);
	buf[size++] = (uint8_t)after;
	output_use(output, size);
}

/* Writes a word, quoted if necessary, and then the character `after`. */
static void put_word(struct output *output, const uint8_t *data, size_t size, char after)
{
	bool plain = line_is_plain(data, size);
	size_t written = plain ? size : line_written_size(data, size);
	uint8_t *buf = output_reserve(output, written + 1);
	if (buf == NULL)
		return;
	if (plain)
		put_bytes(buf, data, size);
	else
		(void)line_write_word(buf, data, size);
	buf[written] = (uint8_t)after;
	output_use(output, written + 1);
}

/* Writes "KEY 17 name value", with the key as the client knows it. */
static void put_item(const struct codec_state *codec_state, struct output *output, const char *text, struct kv_item item, bool has_value)
{
	size_t key_size = item.key_size;
	key_space_strip(codec_state->space, &item.key, &key_size);
	put_number(output, text, item.revision, ' ');
	put_word(output, item.key, key_size, has_value ? ' ' : '\n');
	if (has_value)
		put_word(output, item.value, item.value_size, '\n');
}

static void put_count(struct output *output, uint64_t revision, uint64_t count)
{
	put_number(output, "COUNT ", revision, ' ');
	put_number(output, "", count, '\n');
}

#define ITEM_TEXT_EXTRA 8U /* by which "KEY", a usual revision and the separators may exceed the header of an item */

static void put_page(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_range_page page;
	struct kv_item item = {0};
	bool valid = kv_range_page_decode(answer->data, answer->size, &page), more = page.more;
	raft_assert(valid); /* the engine has already validated this page */
	if ((answer->form & KV_RANGE_COUNT) != 0) {
		put_count(output, answer->number, page.count);
		return;
	}
	/* The lines take about as many bytes as the items. Reserving them at once saves copying the buffer each time it doubles. */
	(void)output_reserve(output, page.items_size + (page.count * ITEM_TEXT_EXTRA));
	while (kv_range_item_decode(&page, &item))
		put_item(codec_state, output, "KEY ", item, (answer->form & KV_RANGE_KEYS) == 0);
	item.revision = answer->number;
	if (more)
		put_item(codec_state, output, "MORE ", item, false);
	else
		put_number(output, "OK ", answer->number, '\n');
}

/* Writes "ERR partial step 65, 66: …", which lists the operations of a transaction that the store skipped while it executed the others. */
static void put_skipped(struct output *output, struct kv_steps steps, struct kv_results results, unsigned n_skipped)
{
	const char *text = "ERR partial step ";
	struct kv_step step;
	struct kv_result result;
	for (unsigned number = 1; kv_steps_next(&steps, &step); number++) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) || result.status != KV_STEP_LIMIT)
			continue;
		put_number(output, text, number, --n_skipped > 0 ? ',' : ':');
		text = " ";
	}
	put_text(output, " not executed; all other operations were. A transaction changes at most 64 MiB of values, old and new, and "
			 "returns at most 1 MiB; use several transactions\n");
}

/* Writes the reply to a `txn`: one line for each `get` operation, and then a final line with the outcome. */
static void put_steps(const struct codec_state *codec_state, struct output *output, const struct answer *answer,
		      const struct kv_results all_results)
{
	const struct kv_steps all_steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_steps steps = all_steps;
	struct kv_results results = all_results;
	struct kv_step step;
	struct kv_result result;
	unsigned n_skipped = 0;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result))
			continue;
		const struct kv_item item = {.key = step.key,
					     .key_size = step.key_size,
					     .value = result.value,
					     .value_size = result.value_size,
					     .revision = result.revision};
		if (result.status == KV_STEP_LIMIT)
			n_skipped++;
		else if (step.operation == KV_STEP_GET)
			put_item(codec_state, output, "KEY ", item, result.has_value);
	}
	if (n_skipped > 0)
		put_skipped(output, all_steps, all_results, n_skipped);
	else
		put_number(output, "OK ", answer->number, '\n');
}

static void put_ttl(struct output *output, const struct kv_result *result, uint64_t now_ms)
{
	uint64_t deadline = (uint64_t)result->number;
	put_number(output, "TTL ", result->revision, ' ');
	if (deadline == 0)
		put_text(output, "never\n");
	else
		put_number(output, "", deadline > now_ms ? deadline - now_ms : 0, '\n');
}

static void put_results(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_results all_results;
	bool valid = kv_results_decode(answer->data, answer->size, &all_results);
	raft_assert(valid); /* the engine has already validated these results */
	struct kv_results results = all_results;
	struct kv_result result = {0};
	(void)kv_results_next(&results, &result);
	if (answer->kind == ANSWER_CHECK_FAILED) {
		const struct kv_step check = answer_step(answer, result.number);
		put_item(codec_state, output, "MISMATCH ",
			 (struct kv_item){.key = check.key, .key_size = check.key_size, .revision = result.revision}, false);
		return;
	}
	switch ((enum form)answer->form) { /* no default, so that the compiler warns of a forgotten form */
	case FORM_STEPS:
		put_steps(codec_state, output, answer, all_results);
		break;
	case FORM_DELETED:
		put_count(output, answer->number, answer->total);
		break;
	case FORM_WRITE:
	case FORM_TTL:
		if (result.revision == 0)
			put_text(output, "NOT_FOUND\n");
		else if (answer->form == FORM_WRITE)
			put_number(output, "OK ", result.revision, '\n');
		else
			put_ttl(output, &result, results.time_ms);
		break;
	}
}

static void put_problem(struct output *output, const struct line_problem *problem)
{
	put_text(output, "ERR ");
	put_text(output, line_error_name(problem->error));
	if (problem->step > 0)
		put_number(output, " step ", problem->step, ':');
	put_text(output, " ");
	put_text(output, problem->text);
	if (problem->typographic)
		put_text(output, ". The line contains curly quotes or non-breaking spaces, as pasted from a word processor or a web page; "
				 "replace them with plain ones");
	put_text(output, "\n");
}

void line_write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output)
{
	switch (answer->kind) {
	case ANSWER_OK:
		put_number(output, "OK ", answer->number, '\n');
		break;
	case ANSWER_MISMATCH:
		put_number(output, "MISMATCH ", answer->number, '\n');
		break;
	case ANSWER_NOT_FOUND:
		put_text(output, "NOT_FOUND\n");
		break;
	case ANSWER_VALUE:
		if (answer->request_kind == REQUEST_HOLD)
			put_number(output, "HELD ", answer->number, ' ');
		else
			put_number(output, "VALUE ", answer->number, ' ');
		put_word(output, answer->data, answer->size, '\n');
		break;
	case ANSWER_RESULTS:
	case ANSWER_CHECK_FAILED:
		put_results(codec_state, output, answer);
		break;
	case ANSWER_PAGE:
		put_page(codec_state, output, answer);
		break;
	case ANSWER_PROBLEM:
		put_problem(output, answer->problem);
		break;
	case ANSWER_TEXT:
		output_add(output, answer->data, answer->size);
		break;
	case ANSWER_NONE:
		raft_assert(answer->kind != ANSWER_NONE);
	}
}

/* Formats a change for a watch. TTL changes and published messages are omitted. */
void line_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output)
{
	static const char *const kinds[] = {[KV_EVENT_PUT] = "PUT ", [KV_EVENT_DELETE] = "DELETE ", [KV_EVENT_EXPIRE] = "EXPIRE "};
	(void)form;
	if (event == NULL)
		put_number(output, "AT ", at, '\n');
	else if (event->kind <= KV_EVENT_EXPIRE)
		put_item(codec_state, output, kinds[event->kind],
			 (struct kv_item){.key = event->key,
					  .key_size = event->key_size,
					  .value = event->value,
					  .value_size = event->value_size,
					  .revision = event->index},
			 event->kind == KV_EVENT_PUT);
}
