/* Translates the cluster's answers into Redis replies. The request's enum resp_form selects the format. */
#include "bridge/resp/internal.h"

#include "daemon/base/assert.h"
#include "daemon/base/hash.h"
#include "kv/protocol/facts.h"
#include "kv/store/number.h"

#include <stdio.h>
#include <string.h>

#define EMBEDDED_SIZE_MAX 44u /* Redis reports values up to this size as "embstr" */
#define RECORD_OVERHEAD 50u   /* approximate bytes per key, besides name and value */

/* Errors --------------------------------------------------------------------------------------------------- */

/* Client libraries decide by an error's first word whether to retry or throw. README.md has the rules. */
static void put_problem(const struct answer *answer, struct resp_writer *writer, const char *code, const char *text)
{
	/* Every error for the incr script of django-redis gets the code LOADING. After any other code, django-redis would fall back to
	 * GET and SET, which loses concurrent increments. */
	if ((answer->form & (uint8_t)~RESP_FORM_3) == FORM_COUNTER)
		code = "LOADING";
	resp_put_error(writer, "%s %s", code, text);
}

static void write_problem(const struct answer *answer, struct resp_writer *writer)
{
	bool is_write = answer->asked == REQUEST_WRITE;
	switch (answer->problem->error) {
	case LINE_E_NO_QUORUM:
		put_problem(answer, writer, "NOMAJORITY",
			    is_write ? "no leader with a majority answered in time; nothing was written"
				     : "no leader with a majority answered in time");
		break;
	case LINE_E_UNKNOWN:
		put_problem(answer, writer, "UNKNOWN",
			    "no answer in time; the write may have been applied, or may be later: read the key before "
			    "you write it again");
		break;
	case LINE_E_BUSY:
		put_problem(answer, writer, "OVERLOADED", answer->problem->text);
		break;
	case LINE_E_DISK_FULL:
		put_problem(answer, writer, "DISKFULL", "the leader's disk is full; nothing was written");
		break;
	case LINE_E_STORE_FULL:
		put_problem(answer, writer, "OOM", "the store has reached its memory limit; nothing was written");
		break;
	case LINE_E_QUOTA:
		put_problem(answer, writer, "QUOTA", answer->problem->text);
		break;
	case LINE_E_DENIED:
		put_problem(answer, writer, "NOPERM", answer->problem->text);
		break;
	case LINE_E_COMPACTED:
		put_problem(answer, writer, "COMPACTED", answer->problem->text);
		break;
	case LINE_E_LOST:
		put_problem(answer, writer, "LOST", answer->problem->text);
		break;
	case LINE_E_TOO_BIG:
	case LINE_E_PARTIAL:
		put_problem(answer, writer, "LIMIT", answer->problem->text);
		break;
	case LINE_E_BAD_REQUEST:
	case LINE_E_UNKNOWN_COMMAND:
	case LINE_E_INTERNAL:
		put_problem(answer, writer, "UNSUPPORTED", answer->problem->text);
		break;
	}
}

void resp_put_left_out(struct resp_writer *writer, uint32_t n_left_out, uint32_t n)
{
	static const char text[] = "a request changes at most 64 MiB of values, old and new, and returns at most 1 "
				   "MiB; use several requests";
	if (n == 1)
		resp_put_error(writer, "LIMIT not done: %s", text);
	else
		resp_put_error(writer, "LIMIT not done for %u of %u keys, but for all others: %s", n_left_out, n, text);
}

void resp_put_too_many_values(struct resp_writer *writer)
{
	resp_put_error(writer, "LIMIT the values have more than 1 MiB together; ask for fewer keys in one request");
}

bool resp_write_failure(struct resp_writer *writer, uint8_t form, const struct kv_result *result)
{
	switch ((enum kv_step_status)result->status) {
	case KV_STEP_OK:
	case KV_STEP_NOT_FOUND:
	case KV_STEP_MISMATCH:
	case KV_STEP_LIMIT: /* write_left_out() has already reported steps that were skipped because of a size limit. */
		return false;
	case KV_STEP_NO_NUMBER:
		resp_put_error(writer, form == FORM_DECIMAL ? "ERR value is not a valid float"
							    : "ERR value is not an integer or out of range");
		return true;
	case KV_STEP_OVERFLOW:
		resp_put_error(writer, form == FORM_DECIMAL ? "ERR increment would produce NaN or Infinity"
							    : "ERR increment or decrement would overflow");
		return true;
	case KV_STEP_VALUE_SIZE:
		resp_put_error(writer, "LIMIT string exceeds maximum allowed size (proto-max-bulk-len)");
		return true;
	}
	return false;
}

/* Results -------------------------------------------------------------------------------------------------- */

static void write_value(struct resp_writer *writer, const struct kv_result *result)
{
	if (result->has_value)
		resp_put_string(writer, result->value, result->value_size);
	else
		resp_put_null(writer);
}

int64_t resp_time_of(uint8_t form, const struct kv_result *result, uint64_t time_ms)
{
	bool left = form == FORM_TTL || form == FORM_PTTL;
	if (result->status == KV_STEP_NOT_FOUND)
		return -2;
	if (result->number == 0)
		return -1;
	uint64_t ms = (uint64_t)result->number;
	if (left)
		ms = ms > time_ms ? ms - time_ms : 0;
	return (int64_t)(form == FORM_TTL || form == FORM_TIME ? (ms + 500) / 1000 : ms);
}

static const char *encoding_of(const struct kv_result *size, const struct kv_result *begin)
{
	int64_t number;
	if (kv_integer_parse(begin->value, begin->value_size, &number) && size->number == begin->value_size)
		return "int";
	return size->number <= EMBEDDED_SIZE_MAX ? "embstr" : "raw";
}

#define NIL "_"
#define NO_INTEGER "-ERR value is not an integer or out of range"
#define BAD_ARGUMENT "-ERR invalid expire time or number in script"

/* The replies that depend only on the status of a transaction step. The three columns are: success, key not found, and condition not
 * met. */
static const char *const fixed_replies[RESP_FORM_3][KV_STEP_MISMATCH + 1] = {
	[FORM_OK] = {"+OK", "+OK", "+OK"},
	[FORM_SET] = {"+OK", NIL, NIL},
	[FORM_TYPE] = {"+string", "+none", "+none"},
	[FORM_RENAME] = {"+OK", "-ERR no such key", "+OK"},
	[FORM_FLAG_SOURCE] = {":1", "-ERR no such key", ":0"},
	[FORM_FLAG] = {":1", ":0", ":0"},
	[FORM_ALL] = {":1", ":0", ":0"},
	[FORM_TRUE] = {":1", NIL, NIL},
	[FORM_PRESENT] = {":0", NIL, NIL},
	[FORM_SIGN] = {":1", ":-1", ":-1"},
	[FORM_OK_OR_ZERO] = {"+OK", ":0", ":0"},
	[FORM_GETEX_REFUSED] = {"-ERR invalid expire time in 'getex' command", NIL, NIL},
	[FORM_GETEX_NO_TIME] = {NO_INTEGER, NIL, NIL},
	[FORM_EXTEND_REFUSED] = {"-ERR invalid expire time in 'pexpire' command", ":0", ":0"},
	[FORM_EXTEND_NO_TIME] = {NO_INTEGER, ":0", ":0"},
	[FORM_ARGUMENT_REFUSED] = {BAD_ARGUMENT, BAD_ARGUMENT, NIL},
	[FORM_OWN_TAKEN] = {"+OK", "+OK", "-ERR ERROR"},
	[FORM_OWN_RELEASED] = {":1", "+OK", "-ERR ERROR"},
	[FORM_OWN_TTL] = {NULL, "+OK", "-ERR ERROR"},
	[FORM_FREQUENCY] =
		{"-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
		 "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
		 NIL, NIL},
	[FORM_DIGEST] = {NULL, NIL, NIL},
	[FORM_MEMORY] = {NULL, NIL, NIL},
	[FORM_COUNTER] = {NULL, NIL, NIL},
};

/* Writes the reply for a single step's result. */
static void write_result(struct resp_writer *writer, uint8_t form, const struct kv_result *result, uint64_t time_ms)
{
	const char *fixed = fixed_replies[form][result->status < KV_STEP_MISMATCH ? result->status : KV_STEP_MISMATCH];
	bool done = result->status == KV_STEP_OK;
	char digest[17];
	if (fixed != NULL && fixed[0] == NIL[0]) {
		resp_put_null(writer);
		return;
	}
	if (fixed != NULL) {
		resp_put_bytes(writer, fixed, strlen(fixed));
		resp_put_bytes(writer, "\r\n", 2);
		return;
	}
	switch (form) {
	case FORM_VALUE:
	case FORM_VALUES:
	case FORM_DECIMAL:
		write_value(writer, result);
		break;
	case FORM_PART:
		resp_put_string(writer, result->value, result->value_size);
		break;
	case FORM_NUMBER:
	case FORM_COUNTER:
	case FORM_MEMORY:
		resp_put_integer(writer, result->number + (form == FORM_MEMORY ? RECORD_OVERHEAD : 0));
		break;
	case FORM_TTL:
	case FORM_PTTL:
	case FORM_TIME:
	case FORM_PTIME:
	case FORM_OWN_TTL:
		resp_put_integer(writer, resp_time_of(form == FORM_OWN_TTL ? FORM_TTL : form, result, time_ms));
		break;
	case FORM_RAFT_GET:
		if (result->has_value) {
			resp_put_array(writer, 2);
			resp_put_integer(writer, (int64_t)result->revision);
		}
		write_value(writer, result);
		break;
	case FORM_RAFT_CAS:
		resp_write_raft_pair(writer, done, result->revision, NULL, 0);
		break;
	case FORM_FLAG_OR_MISSING:
		resp_put_integer(writer, done ? 1 : result->revision == 0 ? -1 : 0);
		break;
	case FORM_DIGEST:
		(void)snprintf(digest, sizeof digest, "%016llx",
			       (unsigned long long)hash_bytes(result->value, result->value_size));
		resp_put_text(writer, digest);
		break;
	case FORM_VALUE_PTTL:
		resp_put_array(writer, 2);
		write_value(writer, result);
		resp_put_integer(writer, resp_time_of(FORM_PTTL, result, time_ms));
		break;
	default:
		raft_assert(false); /* Other functions write the replies of all other forms, so callers must not pass those forms. */
	}
}

static void write_encoding(struct resp_writer *writer, struct kv_results *results)
{
	struct kv_result size = {0}, begin = {0};
	(void)kv_results_next(results, &size);
	(void)kv_results_next(results, &begin);
	if (size.status == KV_STEP_OK)
		resp_put_text(writer, encoding_of(&size, &begin));
	else
		resp_put_null(writer);
}

/* Writes the reply of a lock script: the lowest PTTL of the script's `n` keys, or 0 if no key expires. Writes null if any key does not
 * contain the client's lock token. */
static void write_shortest_ttl(struct resp_writer *writer, struct kv_results *results, uint32_t n)
{
	struct kv_result result;
	int64_t shortest = 0;
	bool all = true;
	for (uint32_t k = 0; k < n && kv_results_next(results, &result); k++) {
		int64_t ttl = resp_time_of(FORM_PTTL, &result, results->time_ms);
		all &= result.status == KV_STEP_OK;
		if (ttl > 0 && (shortest == 0 || ttl < shortest))
			shortest = ttl;
	}
	if (all)
		resp_put_integer(writer, shortest);
	else
		resp_put_null(writer);
}

/* If the store skipped any of the next `n` steps, writes a single error instead of their results and returns true. The error is not put
 * inside an array, because client libraries would then return it as if it were a value. */
static bool write_left_out(struct resp_writer *writer, uint8_t form, struct kv_results *results, uint32_t n)
{
	struct kv_results rest = *results;
	struct kv_result result;
	uint32_t n_left_out = 0;
	for (uint32_t k = 0; k < n && kv_results_next(&rest, &result); k++)
		n_left_out += result.status == KV_STEP_LIMIT;
	if (n_left_out == 0)
		return false;
	if (form == FORM_VALUES)
		resp_put_too_many_values(writer);
	else
		resp_put_left_out(writer, n_left_out, n);
	*results = rest;
	return true;
}

/* Counts keyspace hits and misses for INFO: GET, MGET, and writes that return the old value. */
static void count_value(struct resp *resp, uint8_t form, bool is_hit)
{
	if (form != FORM_VALUE && form != FORM_VALUES)
		return;
	resp->n_hits += is_hit;
	resp->n_misses += !is_hit;
}

/* Consumes the `n` results of a command and writes its reply. */
static void write_results(struct resp *resp, struct resp_writer *writer, uint8_t form, struct kv_results *results,
			  uint32_t n)
{
	struct kv_result result;
	int64_t count = 0;
	if (form == FORM_ENCODING) {
		write_encoding(writer, results);
		return;
	}
	if (form == FORM_SHORTEST_TTL) {
		write_shortest_ttl(writer, results, n);
		return;
	}
	if (form == FORM_VALUES)
		resp_put_array(writer, n);
	for (uint32_t k = 0; k < n && kv_results_next(results, &result); k++) {
		count += result.status == KV_STEP_OK;
		bool each = form == FORM_VALUES || k + 1 == n;
		if (form == FORM_COUNT || !each || resp_write_failure(writer, form, &result))
			continue;
		count_value(resp, form, result.has_value);
		write_result(writer, form, &result, results->time_ms);
	}
	if (form == FORM_COUNT)
		resp_put_integer(writer, count);
}

static uint32_t count_results(struct kv_results results)
{
	struct kv_result result;
	uint32_t n = 0;
	while (kv_results_next(&results, &result))
		n++;
	return n;
}

static void write_failed_check(const struct speaker *speaker, uint8_t form, const struct kv_step *check,
			       const struct kv_result *result, struct resp_writer *writer)
{
	if (form == FORM_RAFT_TXN)
		resp_write_raft_mismatch(speaker, check, result, writer);
	else if (form == FORM_HELD || (form == FORM_EXEC && check->condition == KV_IF_REVISION))
		resp_put_error(
			writer,
			"LOST the lock does not have this token any more; nothing was written, take the lock again");
	else if (form == FORM_EXEC)
		resp_put_null_array(writer);
	else if (form == FORM_SET || form == FORM_SHORTEST_TTL || form == FORM_NOTED)
		resp_put_null(writer);
	else
		resp_put_integer(writer, 0);
}

/* Writes the reply to one command whose check steps passed. `answer` must hold only that command's data, not that of a whole EXEC. */
static void write_command(struct speaker *speaker, const struct answer *answer, struct kv_results results,
			  struct resp_writer *writer)
{
	uint8_t form = answer->form & (uint8_t)~RESP_FORM_3;
	uint32_t n = count_results(results);
	struct kv_result result = {0};
	int64_t number;
	if (form == FORM_RAFT_TXN) {
		resp_write_raft_txn(speaker, answer, results, writer);
	} else if (form == FORM_WATCH) {
		resp_take_watched(speaker->state, answer);
		resp_put_simple(writer, "OK");
	} else if (write_left_out(writer, form, &results, n)) {
		return;
	} else if (form == FORM_HELD) {
		resp_put_simple(writer, "OK");
	} else if (form == FORM_NOTED) {
		memcpy(&number, answer->notes, sizeof number);
		resp_put_integer(writer, number);
	} else if (form == FORM_CLEARED) {
		resp_put_integer(writer, (int64_t)answer->total);
	} else if (form == FORM_LIMITER) {
		resp_write_limiter(answer, results, writer);
	} else if (form == FORM_SCAN || form == FORM_KEYS || form == FORM_RANDOM || form == FORM_DBSIZE) {
		(void)kv_results_next(&results, &result);
		resp_write_listed(speaker, answer, &result, writer);
	} else {
		write_results(speaker->codec->arg, writer, form, &results, n);
	}
}

/* Consumes the steps and results of a command inside EXEC, and writes that command's reply. */
static void write_queued(struct speaker *speaker, struct answer *part, const struct resp_note *note,
			 struct kv_steps *steps, struct kv_results *results, struct resp_writer *writer)
{
	struct kv_results own = *results;
	struct kv_step step;
	struct kv_result result;
	bool failed = false;
	part->body = steps->cursor;
	for (unsigned k = 0; k < note->n_steps && kv_steps_next(steps, &step) && kv_results_next(results, &result);
	     k++) {
		if (k >= note->n_checks || failed)
			continue;
		failed = result.status == KV_STEP_MISMATCH;
		if (failed)
			write_failed_check(speaker, part->form, &step, &result, writer);
		part->body = steps->cursor;
		own = *results;
	}
	part->body_size = (uint32_t)(steps->cursor - part->body);
	own.size -= results->size;
	if (!failed)
		write_command(speaker, part, own, writer);
}

static void write_exec(struct speaker *speaker, const struct answer *answer, struct kv_results results,
		       struct resp_writer *writer)
{
	const uint8_t *notes = answer->notes, *end = notes + answer->notes_size;
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size}, rest = steps;
	struct answer part = *answer;
	struct kv_step step;
	struct resp_note note;
	uint32_t n;
	while (kv_steps_next(&rest, &step) && step.operation == KV_STEP_CHECK)
		steps = rest; /* Skip the leading check steps, because a check that passes has no result. */
	memcpy(&n, notes, sizeof n);
	resp_put_array(writer, n);
	for (notes += sizeof n; notes < end; notes += sizeof note + note.size) {
		memcpy(&note, notes, sizeof note);
		part.form = note.form;
		part.notes = notes + sizeof note;
		part.notes_size = note.size;
		if (note.n_steps > 0)
			write_queued(speaker, &part, &note, &steps, &results, writer);
		else
			resp_put_bytes(writer, part.notes, note.size);
	}
}

static void write_transaction(struct speaker *speaker, const struct answer *answer, struct resp_writer *writer)
{
	uint8_t form = answer->form & (uint8_t)~RESP_FORM_3;
	struct kv_results results;
	bool valid = kv_results_decode(answer->data, answer->size, &results);
	raft_assert(valid); /* Decoding cannot fail, because the session has already validated the answer. */
	if (answer->kind == ANSWER_CHECK_FAILED) {
		struct kv_result result = {0};
		(void)kv_results_next(&results, &result);
		const struct kv_step check = answer_step(answer, result.number);
		write_failed_check(speaker, form, &check, &result, writer);
	} else if (form == FORM_EXEC) {
		write_exec(speaker, answer, results, writer);
	} else {
		write_command(speaker, answer, results, writer);
	}
}

static void write_status(struct resp *resp, const struct answer *answer, struct resp_writer *writer)
{
	struct kv_member_status status;
	struct resp_store store = {0};
	if (kv_status_decode(answer->data, answer->size, &status))
		store = (struct resp_store){.has_keys = true,
					    .has_memory = true,
					    .keys = status.keys,
					    .deadline_keys = status.deadline_keys,
					    .bytes = status.store_bytes,
					    .bytes_max = status.store_max_bytes};
	resp_write_server(resp, answer, &store, writer);
}

void resp_write_answer(struct speaker *speaker, const struct answer *answer, struct output *output)
{
	struct resp_writer writer = {.output = output, .version = (answer->form & RESP_FORM_3) != 0 ? 3 : 2};
	uint8_t form = answer->form & (uint8_t)~RESP_FORM_3;
	if (form == FORM_SUBSCRIBE || form == FORM_PSUBSCRIBE) {
		struct resp_client *client = speaker->state;
		client->subscribing = false;
		/* The answer's notes hold the channel names. There are no notes if the bridge itself refused the request. */
		if (answer->notes_size > 0) {
			resp_begin_subscriptions(speaker->codec->arg, client, answer, &writer);
			return;
		}
	}
	if (answer->kind == ANSWER_VALUE || answer->kind == ANSWER_NOT_FOUND)
		count_value(speaker->codec->arg, form, answer->kind == ANSWER_VALUE);
	switch (answer->kind) {
	case ANSWER_VALUE:
		if (form == FORM_HOLD)
			resp_write_raft_pair(&writer, false, answer->number,
					     answer->data != NULL ? answer->data : (const uint8_t *)"", answer->size);
		else if (form == FORM_RAFT_GET)
			write_result(&writer, form,
				     &(struct kv_result){.has_value = true,
							 .revision = answer->number,
							 .value = answer->data,
							 .value_size = answer->size},
				     0);
		else
			resp_put_string(&writer, answer->data, answer->size);
		break;
	case ANSWER_OK:
		if (form == FORM_HOLD)
			resp_write_raft_pair(&writer, true, answer->number, NULL, 0);
		else if (form == FORM_COUNT)
			resp_put_integer(&writer, 1);
		/* RAFT.WATCH gets no OK here, because a client would mistake the OK for the reply to its next command. */
		else if (form != FORM_RAFT_WATCH)
			resp_put_simple(&writer, "OK");
		break;
	case ANSWER_NOT_FOUND:
		if (form == FORM_COUNT)
			resp_put_integer(&writer, 0);
		else
			resp_put_null(&writer);
		break;
	case ANSWER_RESULTS:
	case ANSWER_CHECK_FAILED:
		write_transaction(speaker, answer, &writer);
		break;
	case ANSWER_PAGE:
		resp_write_page(speaker->codec->arg, speaker, answer, &writer);
		break;
	case ANSWER_PROBLEM:
		if (form == FORM_WATCH)
			resp_take_watched(speaker->state, answer);
		if (form == FORM_INFO || (form == FORM_CONFIG && answer->notes_size > 0))
			resp_write_server(speaker->codec->arg, answer, &(struct resp_store){0}, &writer);
		else
			write_problem(answer, &writer);
		break;
	case ANSWER_TEXT:
		if (form == FORM_INFO || form == FORM_CONFIG)
			write_status(speaker->codec->arg, answer, &writer);
		else
			resp_put_verbatim(&writer, answer->data, answer->size);
		break;
	case ANSWER_MISMATCH: /* no Redis command uses KV_CAS */
	case ANSWER_NONE:
		raft_assert(false);
	}
}
