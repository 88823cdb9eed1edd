#include "kv/client/line/replies.h"

#include "kv/client/base/key_space.h"
#include "kv/client/base/line_details.h"
#include "kv/client/base/lock_text.h"
#include "kv/client/line/line_protocol.h"
#include "kv/format/app_table.h"
#include "common/base/bytes.h"
#include "common/base/assert.h"
#include "kv/format/operation_numbers.h"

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

/* Up to this size, reserving space for the longest quoting is cheaper than measuring a word. It still fits into the smallest buffer. */
#define UNMEASURED_SIZE_MAX 400U

/* Writes a word, quoted if necessary, and then the character `after`. */
static void put_word(struct output *output, const uint8_t *data, size_t size, char after)
{
	bool plain = line_is_plain(data, size);
	size_t written = size;
	if (!plain)
		written = size <= UNMEASURED_SIZE_MAX ? LINE_QUOTED_SIZE_MAX(size) : line_written_size(data, size);
	uint8_t *buf = output_reserve(output, written + 1);
	if (buf == NULL)
		return;
	if (plain)
		put_bytes(buf, data, size);
	else
		written = line_write_word(buf, data, size);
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

/* Writes "KEY 17 name value flags 3", which has the value even if that is empty. */
static void put_detailed_item(const struct codec_state *codec_state, struct output *output, const char *text, struct kv_item item,
			      const struct kv_details *details)
{
	uint8_t pairs[LINE_DETAILS_SIZE_MAX + 1];
	size_t key_size = item.key_size, size = line_write_details(pairs, details);
	pairs[size] = '\n';
	key_space_strip(codec_state->space, &item.key, &key_size);
	put_number(output, text, item.revision, ' ');
	put_word(output, item.key, key_size, ' ');
	put_word(output, item.value, item.value_size, (char)pairs[0]);
	output_add(output, pairs + 1, size);
}

static void put_problem(struct output *output, const struct line_problem *problem)
{
	put_text(output, "ERR ");
	put_text(output, line_error_name(problem->error));
	if (problem->step > 0)
		put_number(output, " step ", problem->step, ':');
	put_text(output, " ");
	put_text(output, problem->text);
	put_text(output, "\n");
}

static void put_error(struct output *output, enum line_error error, const char *text)
{
	put_problem(output, &(struct line_problem){.error = error, .text = text});
}

/* Writes the last number of a reply, and then how many locks and anchors its deletions have spared, if any. */
static void put_end(struct output *output, const char *text, uint64_t number, uint64_t n_spared)
{
	put_number(output, text, number, n_spared > 0 ? ' ' : '\n');
	if (n_spared > 0)
		put_number(output, "spared ", n_spared, '\n');
}

static void put_count(struct output *output, uint64_t revision, uint64_t count, uint64_t n_spared)
{
	put_number(output, "COUNT ", revision, ' ');
	put_end(output, "", count, n_spared);
}

/* A member of 1.1 may end a page of leased keys with an unleased key, which only says where the next page begins. */
static bool is_listed(uint8_t form, const struct kv_item *item)
{
	if ((form & FORM_ONLY_ANCHORS) != 0)
		return item->attributes.attachment == KV_ATTACH_ANCHOR && item->lease_left_ms > 0;
	return (form & KV_RANGE_LEASED) == 0 || item->lease != 0;
}

#define ITEM_TEXT_EXTRA 8U /* by which "KEY", a usual revision and the separators may exceed the header of an item */

static void put_page(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_range_page page;
	struct kv_item item = {0};
	bool valid = kv_range_page_decode(answer->data, answer->size, &page), more = page.more;
	raft_assert(valid); /* the engine has already validated this page */
	if ((answer->form & KV_RANGE_COUNT) != 0) {
		put_count(output, answer->number, page.count, 0);
		return;
	}
	/* The lines take about as many bytes as the items. Reserving them at once saves copying the buffer each time it doubles. */
	(void)output_reserve(output, page.items_size + (page.count * ITEM_TEXT_EXTRA));
	while (kv_range_item_decode(&page, &item)) {
		if ((answer->form & KV_RANGE_DETAILS) == 0)
			put_item(codec_state, output, "KEY ", item, (answer->form & KV_RANGE_KEYS) == 0);
		else if (is_listed(answer->form, &item))
			put_detailed_item(codec_state, output, "KEY ", item,
					  &(struct kv_details){item.attributes, item.lease, item.lease_left_ms, item.deadline});
	}
	item.revision = answer->number;
	if (more)
		put_item(codec_state, output, "MORE ", item, false);
	else
		put_number(output, "OK ", answer->number, '\n');
}

static struct line_guards guards_of(const struct answer *answer)
{
	struct line_guards guards = {0};
	if (answer->context_size == sizeof guards)
		memcpy(&guards, answer->context, sizeof guards);
	return guards;
}

/* Writes "ERR partial step 65, 66: …", which lists the reads that the store skipped while it executed the others. A transaction
 * that writes is atomic, so it gets no such reply. */
static void put_skipped(struct output *output, const struct answer *answer, struct kv_results results, unsigned n_skipped)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	const char *text = "ERR partial step ";
	struct kv_step step;
	struct kv_result result;
	for (unsigned number = 1; kv_steps_next(&steps, &step); number++) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) || !kv_result_is_incomplete(&step, &result))
			continue;
		put_number(output, text, number - guards_of(answer).n, --n_skipped > 0 ? ',' : ':');
		if (n_skipped == 0)
			put_text(output, " not executed; all other operations were. A transaction returns at most 1 MiB; use several "
					 "transactions\n");
		text = " ";
	}
}

/* Writes the line for a `get`, an `inspect` or a `stat`. */
static void put_read(const struct codec_state *codec_state, struct output *output, struct kv_step step, const struct kv_result *result)
{
	const struct kv_item item = {.key = step.key,
				     .key_size = step.key_size,
				     .value = result->value,
				     .value_size = result->value_size,
				     .revision = result->revision};
	if (result->has_details)
		put_detailed_item(codec_state, output, "KEY ", item, &result->details);
	else
		put_item(codec_state, output, "KEY ", item, result->has_value);
}

/* Writes the reply to a `txn`: one line for each operation that reads, and then a final line with the outcome. */
static void put_steps(const struct codec_state *codec_state, struct output *output, const struct answer *answer,
		      const struct kv_results all_results)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_results results = all_results;
	struct kv_step step;
	struct kv_result result;
	unsigned n_skipped = 0;
	uint64_t n_spared = 0;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result))
			continue;
		if (kv_result_is_incomplete(&step, &result))
			n_skipped++;
		else if (step.operation == KV_STEP_GET || step.operation == KV_STEP_INSPECT)
			put_read(codec_state, output, step, &result);
		else if (step.operation == KV_STEP_CLEAR)
			n_spared += result.revision;
	}
	if (n_skipped > 0)
		put_skipped(output, answer, all_results, n_skipped);
	else
		put_end(output, "OK ", answer->number, n_spared);
}

static void put_no_lease(struct output *output)
{
	put_error(output, LINE_E_NO_LEASE, "the lease has expired, was revoked, or never existed; nothing was written. Grant a new lease");
}

static const char *lease_limit_text(uint64_t limit)
{
	switch (limit) {
	case KV_LIMIT_DELAYS:
		return "the cluster has 65536 lock-delays of leases and sessions, which is the limit; nothing was written. Try again in a "
		       "minute, or use no delay";
	case KV_LIMIT_APP_LEASES:
		return "the application has 8192 leases and sessions, which is the limit; nothing was written. End those that are no "
		       "longer needed";
	case KV_LIMIT_APP_ENDING:
		return "the application has 8192 ended leases and sessions that await their lock-delay or removal, which is the limit; "
		       "nothing was written. Try again in a minute";
	default:
		return "the cluster has 32768 client leases and sessions, which is the limit; nothing was written. End those that are no "
		       "longer needed";
	}
}

/* Writes the error for an atomic transaction that has written nothing, because this operation would have been skipped or cut short. */
static void put_aborted(struct output *output, const struct answer *answer, const struct kv_step *step, const struct kv_result *result)
{
	struct line_problem problem = {.error = LINE_E_TOO_BIG, .step = (uint16_t)(result->number + 1 - guards_of(answer).n)};
	if (result->status != KV_STEP_LIMIT) { /* The guards exclude all other reasons. */
		problem.error = LINE_E_BAD_REQUEST;
		problem.text = KV_KEY_IS_LEASED_TEXT "; " LINE_ABORTED_TEXT;
	} else if (step->operation == KV_STEP_CLEAR) {
		problem.text = "a transaction removes at most 1000 keys and 16 MiB by prefix or by lease; " LINE_ABORTED_TEXT
			       ". 'delete -p PREFIX' deletes more, but not atomically";
	} else {
		problem.text = "a transaction changes at most 64 MiB of values, old and new, and returns at most 1 MiB; " LINE_ABORTED_TEXT
			       ". Use several transactions";
	}
	put_problem(output, &problem);
}

static void put_failed_check(const struct codec_state *codec_state, struct output *output, const struct answer *answer,
			     const struct kv_result *result)
{
	const struct kv_step check = answer_step(answer, result->number);
	const struct line_guards guards = guards_of(answer);
	if (result->status == KV_STEP_TOO_MANY_LEASES)
		put_error(output, LINE_E_STORE_FULL, lease_limit_text(result->revision));
	else if (check.operation != KV_STEP_CHECK)
		put_aborted(output, answer, &check, result);
	else if (answer->form == FORM_LOCK)
		put_no_lease(output);
	else if (check.condition == KV_IF_AT_MOST && guards.n > 0 && result->number >= guards.first)
		put_error(output, LINE_E_TOO_BIG,
			  "clear deletes at most 1000 keys and 16 MiB; nothing was written. 'delete -p PREFIX' deletes more, but not "
			  "atomically");
	else
		put_item(codec_state, output, "MISMATCH ",
			 (struct kv_item){.key = check.key, .key_size = check.key_size, .revision = result->revision}, false);
}

/* Writes the reply to a request whose only operation has failed. */
static void put_failed_operation(struct output *output, enum form form, const struct kv_result *result)
{
	if (kv_result_is_leased(result)) {
		put_error(output, LINE_E_BAD_REQUEST, KV_KEY_IS_LEASED_TEXT "; nothing was written");
	} else if (form == FORM_LOCK) {
		put_number(output, "HELD ", result->revision, ' ');
		put_word(output, result->value, result->value_size, '\n');
	} else if (form == FORM_WRITE && result->status == KV_STEP_NO_LEASE) {
		put_no_lease(output);
	} else if (form == FORM_WRITE && result->status == KV_STEP_MISMATCH) {
		put_number(output, "MISMATCH ", result->revision, '\n');
	} else {
		put_text(output, "NOT_FOUND\n");
	}
}

static void put_ttl(struct output *output, uint64_t revision, bool expires, uint64_t left_ms)
{
	put_number(output, "TTL ", revision, ' ');
	if (expires)
		put_number(output, "", left_ms, '\n');
	else
		put_text(output, "never\n");
}

static void put_lease_keys(const struct codec_state *codec_state, struct output *output, uint64_t revision, const struct kv_result *result)
{
	const uint8_t *key = NULL;
	size_t size = 0;
	for (size_t at = 0; at + 2 <= result->value_size && at + 2 + get_le16(result->value + at) <= result->value_size;) {
		size = get_le16(result->value + at);
		key = result->value + at + 2;
		at += 2 + size;
		key_space_strip(codec_state->space, &key, &size);
		put_text(output, "LEASED ");
		put_word(output, key, size, '\n');
	}
	put_number(output, result->more ? "MORE " : "OK ", revision, result->more ? ' ' : '\n');
	if (result->more)
		put_word(output, key, size, '\n');
}

static void put_results(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_results all_results;
	bool valid = kv_results_decode(answer->data, answer->size, &all_results);
	raft_assert(valid); /* the engine has already validated these results */
	struct kv_results results = all_results;
	struct kv_result result = {0};
	(void)kv_results_next(&results, &result);
	uint64_t number = (uint64_t)result.number;
	if (answer->kind == ANSWER_CHECK_FAILED) {
		put_failed_check(codec_state, output, answer, &result);
		return;
	}
	if (answer->form != FORM_STEPS && result.status != KV_STEP_OK) {
		put_failed_operation(output, (enum form)answer->form, &result);
		return;
	}
	switch ((enum form)answer->form) { /* no default, so that the compiler warns of a forgotten form */
	case FORM_STEPS:
		put_steps(codec_state, output, answer, all_results);
		break;
	case FORM_DELETED:
		put_count(output, answer->number, answer->total, result.revision);
		break;
	case FORM_WRITE:
	case FORM_LOCK:
		if (result.revision == 0) /* The expiry time was in the past. */
			put_text(output, "NOT_FOUND\n");
		else
			put_number(output, "OK ", result.revision, '\n');
		break;
	case FORM_TTL:
		put_ttl(output, result.revision, number != 0, number > results.time_ms ? number - results.time_ms : 0);
		break;
	case FORM_INSPECT:
		put_read(codec_state, output, answer_step(answer, 0), &result);
		break;
	case FORM_RENEWED:
		put_ttl(output, result.revision, number != 0, number);
		break;
	case FORM_REVOKED:
		put_number(output, "OK ", answer->number, '\n');
		break;
	case FORM_LEASE_TTL:
		put_ttl(output, result.revision, result.details.lease_left_ms != KV_LEASE_ENDLESS, result.details.lease_left_ms);
		break;
	case FORM_LEASE_KEYS:
		put_lease_keys(codec_state, output, answer->number, &result);
		break;
	}
}

static void put_apps(struct output *output, const struct answer *answer)
{
	const bool has_details = answer->form == FORM_INSPECT;
	struct kv_app_table table;
	bool valid = kv_app_table_decode(answer->data, answer->size, &table);
	raft_assert(valid);
	for (unsigned k = 0; k < table.n; k++) {
		const struct kv_app *app = &table.rows[k];
		put_text(output, "APP ");
		put_word(output, (const uint8_t *)app->name, strlen(app->name), has_details ? ' ' : '\n');
		if (has_details) {
			put_text(output, app->read_only ? "read " : "write ");
			put_word(output, (const uint8_t *)app->prefix, strlen(app->prefix), '\n');
		}
	}
	put_text(output, "OK\n");
}

/* This function is not inlined, so that its texts do not enlarge the stack frame of every reply. */
static __attribute__((noinline)) void put_locked(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	const struct fixed_string text = lock_text(answer, codec_state->space, LOCK_TEXT_LINE);
	put_error(output, LINE_E_LOCKED, text.text);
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
		/* With the option -d, reply_type is the key space in which the reply names its keys, instead of the connection's. */
		put_page(answer->reply_type != NULL ? &(struct codec_state){.space = answer->reply_type} : codec_state, output, answer);
		break;
	case ANSWER_PROBLEM:
		if (answer->problem->error == LINE_E_LOCKED)
			put_locked(codec_state, output, answer);
		else
			put_problem(output, answer->problem);
		break;
	case ANSWER_TEXT:
		output_add(output, answer->data, answer->size);
		break;
	case ANSWER_APPS:
		put_apps(output, answer);
		break;
	case ANSWER_NONE:
		raft_assert(answer->kind != ANSWER_NONE);
	}
}

/* Formats a change for a watch. TTL changes and published messages are omitted. */
void line_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output)
{
	static const char *const kinds[] = {[KV_EVENT_PUT] = "PUT ", [KV_EVENT_DELETE] = "DELETE ", [KV_EVENT_EXPIRE] = "EXPIRE "};
	if (event == NULL) {
		put_number(output, "AT ", at, '\n');
		return;
	}
	const struct kv_item item = {.key = event->key,
				     .key_size = event->key_size,
				     .value = event->value,
				     .value_size = event->value_size,
				     .revision = event->index};
	if (event->kind == KV_EVENT_PUT && form == WATCH_CALL_DETAILS)
		put_detailed_item(codec_state, output, kinds[event->kind], item, &event->details);
	else if (event->kind <= KV_EVENT_EXPIRE)
		put_item(codec_state, output, kinds[event->kind], item, event->kind == KV_EVENT_PUT);
}
