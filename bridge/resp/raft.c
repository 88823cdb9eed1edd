/*
 * The RAFT.* commands offer features that Redis lacks. A key's revision is the index of the log entry that wrote it (see raft-kv(7)). A
 * conditional command replies with an array that begins with 1 on success, or 0 if nothing was done.
 */
#include "bridge/resp/options.h"

#include "bridge/base/key_space.h"
#include "kv/store/changes.h"
#include "kv/store/number.h"

/* Requests ------------------------------------------------------------------------------------------------- */

static bool read_revision(struct resp_call *call, const struct line_word *word, uint64_t *ret_revision)
{
	int64_t number;
	if (!resp_integer(call, word, &number))
		return false;
	if (number < 0)
		resp_put_error(&call->reply, "ERR a revision is not negative");
	*ret_revision = (uint64_t)number;
	return number >= 0;
}

void resp_raft_get(struct resp_call *call)
{
	resp_step(call, KV_STEP_GET, &call->words[1])->flags = KV_STEP_VALUE;
	call->form = FORM_RAFT_GET;
}

/* Parses an optional EX, PX, EXAT, PXAT or KEEPTTL at word `k`. Returns the number of words consumed, or -1 after writing an error
 * reply. */
static int read_deadline(struct resp_call *call, struct kv_step *step, uint32_t k)
{
	enum resp_time unit = k + 1 < call->n ? resp_time_option(&call->words[k]) : RESP_TIME_NONE;
	if (unit != RESP_TIME_NONE)
		return resp_set_time(call, step, unit, &call->words[k + 1]) ? 2 : -1;
	if (k == call->n || !resp_is(&call->words[k], "keepttl"))
		return 0;
	step->deadline = KV_DEADLINE_KEEP;
	return 1;
}

/* RAFT.CAS key revision value [deadline] */
void resp_raft_cas(struct resp_call *call)
{
	uint64_t revision;
	if (!read_revision(call, &call->words[2], &revision))
		return;
	struct kv_step *step = resp_step(call, KV_STEP_PUT, &call->words[1]);
	step->condition = KV_IF_REVISION;
	step->revision = revision;
	resp_set_value(call, step, &call->words[3]);
	int n = read_deadline(call, step, 4);
	if (n >= 0 && call->n != 4 + (uint32_t)n)
		resp_syntax_error(call);
	call->form = FORM_RAFT_CAS;
}

/* Parses the RAFT.TXN step at word `k`. Returns the number of words consumed, or 0 after writing an error reply. */
static uint32_t read_step(struct resp_call *call, uint32_t k)
{
	const struct line_word *words = call->words + k;
	uint32_t left = call->n - k;
	if (resp_is(words, "if") && left >= 3) {
		struct kv_step *step = resp_step(call, KV_STEP_CHECK, &words[1]);
		step->condition = KV_IF_REVISION;
		return read_revision(call, &words[2], &step->revision) ? 3 : 0;
	}
	if (resp_is(words, "equal") && left >= 3) {
		struct kv_step *step = resp_step(call, KV_STEP_CHECK, &words[1]);
		step->condition = KV_IF_EQUAL;
		step->wanted = words[2].data;
		step->wanted_size = (uint32_t)words[2].size;
		return 3;
	}
	if (resp_is(words, "put") && left >= 3) {
		struct kv_step *step = resp_step(call, KV_STEP_PUT, &words[1]);
		resp_set_value(call, step, &words[2]);
		int n = read_deadline(call, step, k + 3);
		return n >= 0 ? 3 + (uint32_t)n : 0;
	}
	if (resp_is(words, "delete") && left >= 2) {
		(void)resp_step(call, KV_STEP_DELETE, &words[1]);
		return 2;
	}
	if (resp_is(words, "get") && left >= 2) {
		resp_step(call, KV_STEP_GET, &words[1])->flags = KV_STEP_VALUE;
		return 2;
	}
	resp_put_error(
		&call->reply,
		"ERR the steps are IF key revision, EQUAL key value, PUT key value [EX seconds], DELETE key, GET key");
	return 0;
}

/* RAFT.TXN step … */
void resp_raft_txn(struct resp_call *call)
{
	bool operates = false;
	for (uint32_t k = 1; k < call->n && call->problem == NULL;) {
		uint32_t n = read_step(call, k);
		if (n == 0)
			return;
		k += n;
		bool checks = call->resp->n_steps > 0 &&
			      call->resp->steps[call->resp->n_steps - 1].operation == KV_STEP_CHECK;
		if (checks && operates)
			call->problem = "ERR IF and EQUAL must stand before the other steps; nothing was written";
		operates |= !checks;
	}
	call->form = FORM_RAFT_TXN;
}

/* RAFT.SCAN prefix [AFTER key] [COUNT n] [KEYS] */
void resp_raft_scan(struct resp_call *call)
{
	const struct line_word *prefix = &call->words[1], *after = NULL;
	int64_t count = 0;
	uint8_t flags = 0;
	for (uint32_t k = 2; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		bool more = k + 1 < call->n;
		if (resp_is(word, "keys")) {
			flags |= KV_RANGE_KEYS;
		} else if (resp_is(word, "after") && more) {
			after = &call->words[++k];
		} else if (resp_is(word, "count") && more) {
			if (!resp_integer(call, &call->words[++k], &count))
				return;
		} else {
			resp_syntax_error(call);
			return;
		}
	}
	if (count < 0 || count > UINT32_MAX || prefix->size > KV_KEY_SIZE_MAX ||
	    (after != NULL && after->size > KV_KEY_SIZE_MAX)) {
		resp_syntax_error(call);
		return;
	}
	struct kv_range *range = resp_range(call, prefix->data, prefix->size);
	range->flags = flags;
	range->limit = (uint32_t)count;
	if (after != NULL && line_compare(after, prefix) >= 0) {
		range->from = after->data;
		range->from_size = after->size;
		range->flags |= KV_RANGE_AFTER;
	}
	call->form = FORM_RAFT_SCAN;
}

/* RAFT.WATCH prefix [LIST] [AFTER revision] */
void resp_raft_watch(struct resp_call *call)
{
	for (uint32_t k = 2; k < call->n; k++) {
		if (resp_is(&call->words[k], "list")) {
			call->lists = true;
		} else if (resp_is(&call->words[k], "after") && k + 1 < call->n) {
			call->has_after = true;
			if (!read_revision(call, &call->words[++k], &call->after))
				return;
		} else {
			resp_syntax_error(call);
			return;
		}
	}
	if (call->words[1].size > KV_KEY_SIZE_MAX) {
		resp_syntax_error(call);
		return;
	}
	(void)resp_range(call, call->words[1].data, call->words[1].size);
	call->watches = true;
	call->form = FORM_RAFT_WATCH;
}

/* RAFT.HOLD key value [WAIT milliseconds] */
void resp_raft_hold(struct resp_call *call)
{
	int64_t wait_ms = 0;
	resp_check_key(call, &call->words[1]);
	if (call->n != 3 && (call->n != 5 || !resp_is(&call->words[3], "wait"))) {
		resp_syntax_error(call);
		return;
	}
	if (call->n == 5 && (!resp_integer(call, &call->words[4], &wait_ms) || wait_ms < 0)) {
		if (wait_ms < 0)
			resp_put_error(&call->reply, "ERR timeout is negative");
		return;
	}
	if (call->words[2].size > KV_VALUE_SIZE_MAX)
		call->problem = "LIMIT string exceeds maximum allowed size (proto-max-bulk-len)";
	call->holds = KV_PUT;
	call->wait_ms = (uint64_t)wait_ms;
	call->form = FORM_HOLD;
}

void resp_add_held_check(struct resp_call *call, const struct line_word *words)
{
	int64_t token = 0;
	if (!kv_integer_parse(words[2].data, words[2].size, &token) || token <= 0)
		call->problem = "ERR the token is the number that RAFT.HOLD has replied; nothing was written";
	struct kv_step *step = resp_step(call, KV_STEP_CHECK, &words[1]);
	step->condition = KV_IF_REVISION;
	step->revision = (uint64_t)token;
	call->fresh = true;
}

/* RAFT.HELD key token. Inside MULTI the command only replies OK, because EXEC has already added the token check as a guard for the whole
 * transaction. */
void resp_raft_held(struct resp_call *call)
{
	if (call->in_exec)
		resp_put_simple(&call->reply, "OK");
	else
		resp_add_held_check(call, call->words);
	call->form = FORM_HELD;
}

void resp_raft_release(struct resp_call *call)
{
	resp_check_key(call, &call->words[1]);
	call->holds = KV_DELETE;
	call->form = FORM_HOLD;
}

/* Answers -------------------------------------------------------------------------------------------------- */

static void write_key(const struct speaker *speaker, struct resp_writer *writer, const uint8_t *key, size_t size)
{
	key_space_strip(speaker->space, &key, &size);
	resp_put_string(writer, key, size);
}

void resp_write_raft_page(const struct speaker *speaker, const struct answer *answer, struct kv_range_page page,
			  struct resp_writer *writer)
{
	struct kv_item item = {0};
	struct kv_range range;
	bool more = page.more;
	bool values = kv_range_decode(answer->body, answer->body_size, &range) && (range.flags & KV_RANGE_KEYS) == 0;
	resp_put_array(writer, 3);
	resp_put_integer(writer, (int64_t)answer->number);
	resp_put_array(writer, page.count);
	while (kv_range_item_decode(&page, &item)) {
		resp_put_array(writer, values ? 3 : 2);
		write_key(speaker, writer, item.key, item.key_size);
		resp_put_integer(writer, (int64_t)item.revision);
		if (values)
			resp_put_string(writer, item.value, item.value_size);
	}
	if (more)
		write_key(speaker, writer, item.key, item.key_size);
	else
		resp_put_null(writer);
}

/* Writes [0, revision, key] for the first check that failed. */
void resp_write_raft_mismatch(const struct speaker *speaker, const struct kv_step *check,
			      const struct kv_result *result, struct resp_writer *writer)
{
	resp_put_array(writer, 3);
	resp_put_integer(writer, 0);
	resp_put_integer(writer, (int64_t)result->revision);
	write_key(speaker, writer, check->key, check->key_size);
}

/* Writes [1, revision, [[key, revision, value], …]], with an inner element for each GET. */
void resp_write_raft_txn(const struct speaker *speaker, const struct answer *answer, struct kv_results results,
			 struct resp_writer *writer)
{
	const struct kv_steps all = {.cursor = answer->body, .size = answer->body_size};
	struct kv_steps steps = all;
	struct kv_step step;
	struct kv_results rest = results;
	struct kv_result result;
	uint32_t n = 0, n_results = 0, n_left_out = 0;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&rest, &result))
			continue;
		n_results++;
		n += step.operation == KV_STEP_GET;
		n_left_out += result.status == KV_STEP_LIMIT;
	}
	if (n_left_out > 0) {
		if (n == n_results)
			resp_put_too_many_values(writer);
		else
			resp_put_left_out(writer, n_left_out, n_results);
		return;
	}
	steps = all;
	resp_put_array(writer, 3);
	resp_put_integer(writer, 1);
	resp_put_integer(writer, (int64_t)answer->number);
	resp_put_array(writer, n);
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) ||
		    step.operation != KV_STEP_GET)
			continue;
		resp_put_array(writer, 3);
		write_key(speaker, writer, step.key, step.key_size);
		resp_put_integer(writer, (int64_t)result.revision);
		if (result.has_value)
			resp_put_string(writer, result.value, result.value_size);
		else
			resp_put_null(writer);
	}
}

/* Writes a RAFT.WATCH push message: "put" with revision, key and value, or "delete" or "expire" with revision and key. Without an event,
 * writes "at" and a revision. */
void resp_write_change(struct speaker *speaker, uint8_t form, const struct kv_event *event, uint64_t at,
		       struct output *output)
{
	struct resp_writer writer = {.output = output, .version = (form & RESP_FORM_3) != 0 ? 3 : 2};
	if (event != NULL && event->kind > KV_EVENT_EXPIRE)
		return; /* RAFT.WATCH does not report an event that changes only the key's deadline */
	bool is_put = event != NULL && event->kind == KV_EVENT_PUT;
	resp_put_push(&writer, event == NULL ? 3 : is_put ? 5 : 4);
	resp_put_text(&writer, "raft.watch");
	resp_put_text(&writer, event == NULL			? "at"
			       : is_put				? "put"
			       : event->kind == KV_EVENT_DELETE ? "delete"
								: "expire");
	resp_put_integer(&writer, (int64_t)(event == NULL ? at : event->index));
	if (event != NULL)
		write_key(speaker, &writer, event->key, event->key_size);
	if (is_put)
		resp_put_string(&writer, event->value, event->value_size);
}

/* Writes [done, revision], or [done, revision, value] if `value` is not NULL. */
void resp_write_raft_pair(struct resp_writer *writer, bool done, uint64_t revision, const uint8_t *value, uint32_t size)
{
	resp_put_array(writer, value != NULL ? 3 : 2);
	resp_put_integer(writer, done);
	resp_put_integer(writer, (int64_t)revision);
	if (value != NULL)
		resp_put_string(writer, value, size);
}
