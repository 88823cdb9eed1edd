/*
 * The RAFT.* commands offer features that Redis lacks. A key's revision is the index of the log entry that wrote it (see
 * raft-kv-line-protocol(7)). A conditional command replies with an array that begins with 1 on success, or 0 if nothing was done.
 */
#include "bridge/proxy/resp/internal.h"

/* Revisions ----------------------------------------------------------------------------------------------- */

static void write_key(const struct key_space *space, struct resp_writer *writer, const uint8_t *key, size_t size)
{
	key_space_strip(space, &key, &size);
	resp_put_string(writer, key, size);
}

/* Writes an array of `n` elements as far as its first two, which are 1 or 0, and the revision. */
static void write_verdict(struct resp_writer *writer, size_t n, bool done, uint64_t revision)
{
	resp_put_array(writer, n);
	resp_put_integer(writer, done);
	resp_put_integer(writer, (int64_t)revision);
}

static uint64_t read_revision(struct resp_call *call, const struct bytes *word)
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

static void write_revision_and_value(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_array(response->writer, 2);
	resp_put_integer(response->writer, (int64_t)result->revision);
	resp_write_value(response, result);
}

static const struct resp_reply_type get_reply = {
	.write_result = write_revision_and_value, .if_missing = RESP_NULL, .plain_operation = KV_STEP_GET};

void resp_raft_get(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, KV_STEP_VALUE);
	call->reply_type = &get_reply;
}

static void write_cas(const struct resp_response *response, const struct kv_result *result)
{
	write_verdict(response->writer, 2, result->status == KV_STEP_OK, result->revision);
}

static const struct resp_reply_type cas_reply = {.write_result = write_cas};

/* RAFT.CAS key revision value [expiry] */
void resp_raft_cas(struct resp_call *call)
{
	uint64_t revision = read_revision(call, &call->words[2]);
	if (read_value(call, if_revision(resp_step(call, KV_STEP_PUT, &call->words[1]), revision), 3) != call->n)
		resp_syntax_error(call);
	call->reply_type = &cas_reply;
}

/* Transactions -------------------------------------------------------------------------------------------- */

/* Parses the RAFT.TXN operation at word `k`. Returns the position of the next word. */
static uint32_t read_step(struct resp_call *call, uint32_t k)
{
	enum { NONE, IF, EQUAL, PUT, DELETE, GET };
	static const uint8_t operations[] = {0, KV_STEP_CHECK, KV_STEP_CHECK, KV_STEP_PUT, KV_STEP_DELETE, KV_STEP_GET};
	const struct bytes *words = call->words + k;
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

/* Writes [0, revision, key] for the first check that failed. If an operation has failed instead, it has exceeded a size limit. */
static void write_txn_mismatch(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result)
{
	if (result->status == KV_STEP_LIMIT) {
		resp_put_error(response->writer, "LIMIT nothing was written: " RESP_SIZE_LIMITS);
		return;
	}
	write_verdict(response->writer, 3, false, result->revision);
	write_key(response->space, response->writer, check->key, check->key_size);
}

/* Writes [1, revision, [[key, revision, value], …]], with an inner element for each GET. */
static void write_txn(const struct resp_response *response)
{
	struct resp_writer *writer = response->writer;
	struct kv_steps steps = {.cursor = response->answer->body, .size = response->answer->body_size}, rest = steps;
	struct kv_results results = response->results;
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
	write_verdict(writer, 3, true, response->answer->number);
	resp_put_array(writer, n);
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) || step.operation != KV_STEP_GET)
			continue;
		resp_put_array(writer, 3);
		write_key(response->space, writer, step.key, step.key_size);
		resp_put_integer(writer, (int64_t)result.revision);
		resp_write_value(response, &result);
	}
}

static const struct resp_reply_type txn_reply = {
	.write_reply = write_txn, .write_failed_check = write_txn_mismatch, .reports_limits = true};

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
	call->reply_type = &txn_reply;
}

/* Ranges and watches -------------------------------------------------------------------------------------- */

/* Writes [revision, [[key, revision, value], …], the key after which the next page begins or null]. */
static void write_page(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct resp_writer *writer = response->writer;
	struct kv_item item = {0};
	struct kv_range range;
	struct kv_range_page page;
	bool valid = kv_range_page_decode(answer->data, answer->size, &page);
	raft_assert(valid); /* Decoding cannot fail, because the engine has already validated the reply. */
	bool values = kv_range_decode(answer->body, answer->body_size, &range) && (range.flags & KV_RANGE_KEYS) == 0;
	resp_put_array(writer, 3);
	resp_put_integer(writer, (int64_t)answer->number);
	resp_put_array(writer, page.count);
	while (kv_range_item_decode(&page, &item)) {
		resp_put_array(writer, values ? 3 : 2);
		write_key(response->space, writer, item.key, item.key_size);
		resp_put_integer(writer, (int64_t)item.revision);
		if (values)
			resp_put_string(writer, item.value, item.value_size);
	}
	if (page.more)
		write_key(response->space, writer, item.key, item.key_size);
	else
		resp_put_null(writer);
}

static const struct resp_reply_type scan_reply = {.write_reply = write_page};

/* RAFT.SCAN prefix [AFTER key] [COUNT n] [KEYS] */
void resp_raft_scan(struct resp_call *call)
{
	const struct bytes *prefix = &call->words[1], *after = NULL;
	struct kv_range *range = resp_range(call, prefix->data, prefix->size);
	int64_t count = 0;
	for (uint32_t k = 2; k < call->n; k++) {
		const struct bytes *word = &call->words[k];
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
	call->reply_type = &scan_reply;
}

/* Writes a RAFT.WATCH push message: "put" with revision, key and value, or "delete" or "expire" with revision and key. Without an event,
 * writes "at" and a revision. */
void resp_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output)
{
	struct resp_writer writer = {.output = output, .version = resp_version_of(form)};
	if (event != NULL && event->kind > KV_EVENT_EXPIRE)
		return; /* RAFT.WATCH does not report an event that changes only the key's TTL */
	bool is_put = event != NULL && event->kind == KV_EVENT_PUT;
	resp_put_push(&writer, event == NULL ? 3 : is_put ? 5 : 4);
	resp_put_text(&writer, "raft.watch");
	resp_put_text(&writer, event == NULL ? "at" : is_put ? "put" : event->kind == KV_EVENT_DELETE ? "delete" : "expire");
	resp_put_integer(&writer, (int64_t)(event == NULL ? at : event->index));
	if (event != NULL)
		write_key(codec_state->space, &writer, event->key, event->key_size);
	if (is_put)
		resp_put_string(&writer, event->value, event->value_size);
}

/* The end of a watch gets no OK, because a client would mistake it for the reply to its next command. */
static void write_nothing(const struct resp_response *response)
{
	(void)response;
}

static const struct resp_reply_type watch_reply = {.write_reply = write_nothing};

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
	call->reply_type = &watch_reply;
}

/* Locks --------------------------------------------------------------------------------------------------- */

/* Writes [1, revision], or [0, revision, value] if another client has the key, or null if there is no lock to release. */
static void write_hold(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	if (answer->kind == ANSWER_NOT_FOUND) {
		resp_put_null(response->writer);
	} else if (answer->kind == ANSWER_OK) {
		write_verdict(response->writer, 2, true, answer->number);
	} else {
		write_verdict(response->writer, 3, false, answer->number);
		resp_put_string(response->writer, answer->data, answer->size);
	}
}

static const struct resp_reply_type hold_reply = {.write_reply = write_hold};

/* RAFT.HOLD key value [WAIT milliseconds] [EX seconds | PX milliseconds] */
void resp_raft_hold(struct resp_call *call)
{
	const struct bytes *words = call->words;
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
	call->reply_type = &hold_reply;
}

void resp_raft_release(struct resp_call *call)
{
	resp_check_key(call, &call->words[1]);
	call->request = (struct request_call){.kind = REQUEST_HOLD, .operation = KV_DELETE, .key = call->words[1]};
	call->reply_type = &hold_reply;
}

void resp_write_lost_lock(struct resp_writer *writer)
{
	resp_put_error(writer, "LOST the lock no longer has this fencing token; nothing was written. Acquire the lock again");
}

void resp_add_held_check(struct resp_call *call, const struct bytes *words)
{
	int64_t token = 0;
	if (!kv_integer_parse(words[2].data, words[2].size, &token) || token <= 0)
		call->problem = "ERR the token must be the number that RAFT.HOLD returned; nothing was written";
	(void)if_revision(resp_step(call, KV_STEP_CHECK, &words[1]), (uint64_t)token);
	call->request.kind = REQUEST_READ; /* This read must not be stale, even after READONLY. */
}

static void write_held(const struct resp_response *response)
{
	resp_put_simple(response->writer, "OK");
}

static void write_not_held(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result)
{
	(void)check;
	(void)result;
	resp_write_lost_lock(response->writer);
}

static const struct resp_reply_type held_reply = {.write_reply = write_held, .write_failed_check = write_not_held};

/* RAFT.HELD key token. Inside MULTI the command only replies OK, because EXEC has already added the token check as a guard for the whole
 * transaction. */
void resp_raft_held(struct resp_call *call)
{
	if (!call->in_exec)
		resp_add_held_check(call, call->words);
	call->reply_type = &held_reply;
}
