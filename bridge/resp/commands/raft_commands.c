/*
 * The RAFT.* commands offer features that Redis lacks. A key's revision is the index of the log entry that wrote it (see
 * raft-kv-line-protocol(7)). A conditional command replies with an array that begins with 1 on success, or 0 if nothing was done.
 */
#include "bridge/resp/internal.h"

/* Requests ------------------------------------------------------------------------------------------------- */

static uint64_t read_revision(struct resp_call *call, const struct line_word *word)
{
	int64_t number = resp_integer(call, word);
	if (number < 0)
		resp_fail(call, "ERR a revision must not be negative");
	return (uint64_t)number;
}

static struct kv_step *if_revision(struct kv_step *step, uint64_t revision)
{
	step->condition = KV_IF_REVISION;
	step->revision = revision;
	return step;
}

/* Parses the value at word `k`, and an optional EX, PX, EXAT, PXAT or KEEPTTL after it. Returns the position of the next word. */
static uint32_t read_value(struct resp_call *call, struct kv_step *step, uint32_t k)
{
	resp_set_value(call, step, &call->words[k++]);
	enum resp_time unit = k + 1 < call->n ? resp_choice(&call->words[k], RESP_TIME_OPTIONS) : RESP_TIME_NONE;
	if (unit != RESP_TIME_NONE) {
		resp_set_time(call, step, unit, &call->words[k + 1]);
		return k + 2;
	}
	if (k == call->n || !resp_is(&call->words[k], "keepttl"))
		return k;
	step->deadline = KV_DEADLINE_KEEP;
	return k + 1;
}

/* RAFT.CAS key revision value [expiry] */
void resp_raft_cas(struct resp_call *call)
{
	uint64_t revision = read_revision(call, &call->words[2]);
	if (read_value(call, if_revision(resp_step(call, KV_STEP_PUT, &call->words[1]), revision), 3) != call->n)
		resp_syntax_error(call);
}

/* Parses the RAFT.TXN operation at word `k`. Returns the position of the next word. */
static uint32_t read_step(struct resp_call *call, uint32_t k)
{
	enum { NONE, IF, EQUAL, PUT, DELETE, GET };
	static const uint8_t operations[] = {0, KV_STEP_CHECK, KV_STEP_CHECK, KV_STEP_PUT, KV_STEP_DELETE, KV_STEP_GET};
	const struct line_word *words = call->words + k;
	unsigned kind = resp_choice(words, "if equal put delete get");
	uint32_t next = k + (kind < DELETE ? 3 : 2);
	if (kind == NONE || next > call->n) {
		resp_fail(call, "ERR the operations are IF key revision, EQUAL key value, PUT key value [EX seconds], DELETE key, GET key");
		return next;
	}
	struct kv_step *step = resp_step(call, operations[kind], &words[1]);
	step->flags = kind == GET ? KV_STEP_VALUE : 0;
	if (kind == IF)
		(void)if_revision(step, read_revision(call, &words[2]));
	if (kind == EQUAL)
		resp_set_wanted(step, KV_IF_EQUAL, &words[2]);
	return kind == PUT ? read_value(call, step, k + 2) : next;
}

/* Inside MULTI the operations become part of EXEC, which executes whatever it can. */
static void make_atomic(struct resp_call *call)
{
	struct resp *resp = call->resp;
	bool writes = false;
	if (call->in_exec || resp_has_failed(call))
		return;
	for (size_t k = 0; k < resp->n_steps; k++)
		writes |= kv_step_type(resp->steps[k].operation)->writes;
	if (writes)
		resp->steps[0].flags |= KV_STEP_ATOMIC;
}

/* RAFT.TXN operation … */
void resp_raft_txn(struct resp_call *call)
{
	bool operates = false;
	for (uint32_t k = 1; k < call->n && !resp_has_failed(call);) {
		bool checks = resp_is(&call->words[k], "if equal");
		k = read_step(call, k);
		if (checks && operates)
			call->problem = "ERR IF and EQUAL must come before all other operations; nothing was written";
		operates |= !checks;
	}
	make_atomic(call);
}

/* RAFT.SCAN prefix [AFTER key] [COUNT n] [KEYS] */
void resp_raft_scan(struct resp_call *call)
{
	const struct line_word *prefix = &call->words[1], *after = NULL;
	struct kv_range *range = resp_range(call, prefix->data, prefix->size);
	int64_t count = 0;
	for (uint32_t k = 2; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		if (resp_is(word, "keys"))
			range->flags |= KV_RANGE_KEYS;
		else if (resp_is(word, "after") && k + 1 < call->n)
			after = &call->words[++k];
		else if (resp_is(word, "count") && k + 1 < call->n)
			count = resp_integer(call, &call->words[++k]);
		else
			resp_syntax_error(call);
	}
	if (count < 0 || count > UINT32_MAX || prefix->size > KV_KEY_SIZE_MAX || (after != NULL && after->size > KV_KEY_SIZE_MAX))
		resp_syntax_error(call);
	range->limit = (uint32_t)count;
	if (after != NULL)
		resp_range_after(range, after);
}

/* RAFT.WATCH prefix [LIST] [AFTER revision] */
void resp_raft_watch(struct resp_call *call)
{
	struct request_call *request = &call->request;
	*request = (struct request_call){.kind = REQUEST_WATCH, .range = resp_range(call, call->words[1].data, call->words[1].size)};
	for (uint32_t k = 2; k < call->n; k++) {
		if (resp_is(&call->words[k], "list")) {
			request->type |= WATCH_CALL_LIST;
		} else if (resp_is(&call->words[k], "after") && k + 1 < call->n) {
			request->type |= WATCH_CALL_AFTER;
			request->expected = read_revision(call, &call->words[++k]);
		} else {
			resp_syntax_error(call);
		}
	}
	if (call->words[1].size > KV_KEY_SIZE_MAX)
		resp_syntax_error(call);
}

/* RAFT.HOLD key value [WAIT milliseconds] [EX seconds | PX milliseconds] */
void resp_raft_hold(struct resp_call *call)
{
	const struct line_word *words = call->words;
	uint32_t wait_at = 0; /* the position of the value of WAIT */
	struct kv_step ttl = {.time = 0};
	resp_check_key(call, &words[1]);
	for (uint32_t k = 3; k < call->n && !resp_has_failed(call); k += 2) {
		enum resp_time unit = resp_choice(&words[k], "ex px");
		if (k + 1 < call->n && wait_at == 0 && resp_is(&words[k], "wait"))
			wait_at = k + 1;
		else if (k + 1 < call->n && ttl.time == 0 && unit != RESP_TIME_NONE)
			resp_set_time(call, &ttl, unit, &words[k + 1]);
		else
			resp_syntax_error(call);
	}
	int64_t wait_ms = wait_at != 0 ? resp_integer(call, &words[wait_at]) : 0;
	if (wait_ms < 0)
		resp_fail(call, "ERR timeout is negative");
	if (words[2].size > KV_VALUE_SIZE_MAX)
		call->problem = RESP_VALUE_TOO_LONG;
	call->request = (struct request_call){.kind = REQUEST_HOLD,
					      .operation = KV_PUT,
					      .key = words[1],
					      .value = words[2],
					      .expected = (uint64_t)wait_ms,
					      .ttl_ms = ttl.time};
}

void resp_add_held_check(struct resp_call *call, const struct line_word *words)
{
	int64_t token = 0;
	if (!kv_integer_parse(words[2].data, words[2].size, &token) || token <= 0)
		call->problem = "ERR the token must be the number that RAFT.HOLD returned; nothing was written";
	(void)if_revision(resp_step(call, KV_STEP_CHECK, &words[1]), (uint64_t)token);
	call->request.kind = REQUEST_READ; /* This read must not be stale, even after READONLY. */
}

/* RAFT.HELD key token. Inside MULTI the command only replies OK, because EXEC has already added the token check as a guard for the whole
 * transaction. */
void resp_raft_held(struct resp_call *call)
{
	if (!call->in_exec)
		resp_add_held_check(call, call->words);
}

void resp_raft_release(struct resp_call *call)
{
	resp_check_key(call, &call->words[1]);
	call->request = (struct request_call){.kind = REQUEST_HOLD, .operation = KV_DELETE, .key = call->words[1]};
}

/* Replies -------------------------------------------------------------------------------------------------- */

static void write_key(const struct codec_state *codec_state, struct resp_writer *writer, const uint8_t *key, size_t size)
{
	key_space_strip(codec_state->space, &key, &size);
	resp_put_string(writer, key, size);
}

void resp_write_raft_page(const struct codec_state *codec_state, const struct answer *answer, struct kv_range_page page,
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
		write_key(codec_state, writer, item.key, item.key_size);
		resp_put_integer(writer, (int64_t)item.revision);
		if (values)
			resp_put_string(writer, item.value, item.value_size);
	}
	if (more)
		write_key(codec_state, writer, item.key, item.key_size);
	else
		resp_put_null(writer);
}

/* Writes [0, revision, key] for the first check that failed. If an operation has failed instead, it has exceeded a size limit. */
void resp_write_raft_mismatch(const struct codec_state *codec_state, const struct kv_step *check, const struct kv_result *result,
			      struct resp_writer *writer)
{
	if (result->status == KV_STEP_LIMIT) {
		resp_put_error(writer, "LIMIT nothing was written: " RESP_SIZE_LIMITS);
		return;
	}
	resp_put_array(writer, 3);
	resp_put_integer(writer, 0);
	resp_put_integer(writer, (int64_t)result->revision);
	write_key(codec_state, writer, check->key, check->key_size);
}

/* Writes [1, revision, [[key, revision, value], …]], with an inner element for each GET. */
void resp_write_raft_txn(const struct codec_state *codec_state, const struct answer *answer, struct kv_results results,
			 struct resp_writer *writer)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size}, rest = steps;
	struct kv_step step;
	struct kv_result result;
	uint32_t n = 0;
	bool only_gets = true;
	while (kv_steps_next(&rest, &step)) {
		n += step.operation == KV_STEP_GET;
		only_gets &= step.operation == KV_STEP_GET || step.operation == KV_STEP_CHECK;
	}
	if (resp_write_skipped(writer, results, only_gets))
		return;
	resp_put_array(writer, 3);
	resp_put_integer(writer, 1);
	resp_put_integer(writer, (int64_t)answer->number);
	resp_put_array(writer, n);
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) || step.operation != KV_STEP_GET)
			continue;
		resp_put_array(writer, 3);
		write_key(codec_state, writer, step.key, step.key_size);
		resp_put_integer(writer, (int64_t)result.revision);
		resp_write_value(writer, &result);
	}
}

/* Writes a RAFT.WATCH push message: "put" with revision, key and value, or "delete" or "expire" with revision and key. Without an event,
 * writes "at" and a revision. */
void resp_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output)
{
	struct resp_writer writer = {.output = output, .version = (form & RESP_FORM_3) != 0 ? 3 : 2};
	if (event != NULL && event->kind > KV_EVENT_EXPIRE)
		return; /* RAFT.WATCH does not report an event that changes only the key's TTL */
	bool is_put = event != NULL && event->kind == KV_EVENT_PUT;
	resp_put_push(&writer, event == NULL ? 3 : is_put ? 5 : 4);
	resp_put_text(&writer, "raft.watch");
	resp_put_text(&writer, event == NULL ? "at" : is_put ? "put" : event->kind == KV_EVENT_DELETE ? "delete" : "expire");
	resp_put_integer(&writer, (int64_t)(event == NULL ? at : event->index));
	if (event != NULL)
		write_key(codec_state, &writer, event->key, event->key_size);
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
