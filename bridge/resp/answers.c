/* Translates the engine's results (struct answer) into Redis replies. The request's enum resp_form selects the format. */
#include "bridge/resp/internal.h"

#include "common/base/hash.h"

#define EMBEDDED_SIZE_MAX 44u /* Redis reports values up to this size as "embstr" */
#define RECORD_OVERHEAD 50u   /* approximate bytes per key, besides name and value */

/* Results -------------------------------------------------------------------------------------------------- */

#define NIL "_"
#define NO_INTEGER ("-" RESP_NO_INTEGER)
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
	[FORM_TRUE] = {":1", NIL, NIL},
	[FORM_PRESENT] = {":0", NIL, NIL},
	[FORM_SIGN] = {":1", ":-1", ":-1"},
	[FORM_OK_OR_ZERO] = {"+OK", ":0", ":0"},
	[FORM_GETEX_INVALID] = {"-ERR invalid expire time in 'getex' command", NIL, NIL},
	[FORM_GETEX_NO_TIME] = {NO_INTEGER, NIL, NIL},
	[FORM_EXTEND_INVALID] = {"-ERR invalid expire time in 'pexpire' command", ":0", ":0"},
	[FORM_EXTEND_NO_TIME] = {NO_INTEGER, ":0", ":0"},
	[FORM_ARGUMENT_INVALID] = {BAD_ARGUMENT, BAD_ARGUMENT, NIL},
	[FORM_OWN_ACQUIRED] = {"+OK", "+OK", "-ERR ERROR"},
	[FORM_OWN_RELEASED] = {":1", "+OK", "-ERR ERROR"},
	[FORM_OWN_TTL] = {NULL, "+OK", "-ERR ERROR"},
	[FORM_HOLDER_PTTL] = {NULL, ":-3", ":-3"},
	[FORM_FREQUENCY] = {"-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
			    "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
			    NIL, NIL},
	[FORM_DIGEST] = {NULL, NIL, NIL},
	[FORM_MEMORY] = {NULL, NIL, NIL},
	[FORM_COUNTER] = {NULL, NIL, NIL},
};

/* Writes the reply for a single operation's result. */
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
		resp_write_value(writer, result);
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
	case FORM_HOLDER_PTTL:
		resp_put_integer(writer, resp_time_of(FORM_PTTL, result, time_ms));
		break;
	case FORM_RAFT_GET:
		if (result->has_value) {
			resp_put_array(writer, 2);
			resp_put_integer(writer, (int64_t)result->revision);
		}
		resp_write_value(writer, result);
		break;
	case FORM_RAFT_CAS:
		resp_write_raft_pair(writer, done, result->revision, NULL, 0);
		break;
	case FORM_FLAG_OR_MISSING:
		resp_put_integer(writer, done ? 1 : result->revision == 0 ? -1 : 0);
		break;
	case FORM_DIGEST:
		(void)snprintf(digest, sizeof digest, "%016llx", (unsigned long long)hash_bytes(result->value, result->value_size));
		resp_put_text(writer, digest);
		break;
	case FORM_VALUE_PTTL:
		resp_put_array(writer, 2);
		resp_write_value(writer, result);
		resp_put_integer(writer, resp_time_of(FORM_PTTL, result, time_ms));
		break;
	default:
		raft_assert(false); /* Other functions write the replies of all other forms, so callers must not pass those forms. */
	}
}

static void write_encoding(struct resp_writer *writer, struct kv_results results)
{
	struct kv_result size = {0}, begin = {0};
	int64_t number;
	(void)kv_results_next(&results, &size);
	(void)kv_results_next(&results, &begin);
	if (size.status != KV_STEP_OK)
		resp_put_null(writer);
	else if (kv_integer_parse(begin.value, begin.value_size, &number) && size.number == begin.value_size)
		resp_put_text(writer, "int");
	else
		resp_put_text(writer, size.number <= EMBEDDED_SIZE_MAX ? "embstr" : "raw");
}

/* Writes the reply of a lock script: the lowest PTTL of the script's keys, or 0 if no key expires. Writes null if any key does not
 * contain the client's lock token. */
static void write_shortest_ttl(struct resp_writer *writer, struct kv_results results)
{
	struct kv_result result;
	int64_t shortest = 0;
	bool all = true;
	while (kv_results_next(&results, &result)) {
		int64_t ttl = resp_time_of(FORM_PTTL, &result, results.time_ms);
		all &= result.status == KV_STEP_OK;
		if (ttl > 0 && (shortest == 0 || ttl < shortest))
			shortest = ttl;
	}
	if (all)
		resp_put_integer(writer, shortest);
	else
		resp_put_null(writer);
}

/* Counts keyspace hits and misses for INFO: GET, MGET, and writes that return the old value. */
static void count_value(struct resp *resp, uint8_t form, bool is_hit)
{
	if (form != FORM_VALUE && form != FORM_VALUES)
		return;
	resp->n_hits += is_hit;
	resp->n_misses += !is_hit;
}

/* Writes the reply of a command from all its results, or from the last. */
static void write_results(struct resp *resp, struct resp_writer *writer, uint8_t form, struct kv_results results)
{
	struct kv_result result;
	uint32_t mark = resp_mark(writer), n = 0, n_done = 0;
	for (; kv_results_next(&results, &result); n++) {
		n_done += result.status == KV_STEP_OK;
		bool is_shown = form == FORM_VALUES || (form != FORM_COUNT && results.size == 0);
		if (!is_shown || resp_write_failure(writer, form, &result))
			continue;
		count_value(resp, form, result.has_value);
		write_result(writer, form, &result, results.time_ms);
	}
	if (form == FORM_VALUES)
		resp_put_before(writer, mark, resp_put_array, n);
	if (form == FORM_COUNT)
		resp_put_integer(writer, n_done);
}

static void write_failed_check(const struct codec_state *codec_state, uint8_t form, const struct kv_step *check,
			       const struct kv_result *result, struct resp_writer *writer)
{
	if (form == FORM_RAFT_TXN)
		resp_write_raft_mismatch(codec_state, check, result, writer);
	else if (form == FORM_HELD || (form == FORM_EXEC && check->condition == KV_IF_REVISION))
		resp_put_error(writer, "LOST the lock no longer has this fencing token; nothing was written. Acquire the lock again");
	else if (form == FORM_EXEC)
		resp_put_null_array(writer);
	else if (form == FORM_SET || form == FORM_SHORTEST_TTL || form == FORM_SAVED_INTEGER)
		resp_put_null(writer);
	else
		resp_put_integer(writer, 0);
}

/* Writes the reply to one command whose check operations passed. `answer` must hold only that command's data, not that of a whole EXEC. */
static void write_command(struct codec_state *codec_state, const struct answer *answer, struct kv_results results,
			  struct resp_writer *writer)
{
	uint8_t form = answer->form;
	struct kv_result result = {0};
	int64_t number;
	if (form == FORM_RAFT_TXN) {
		resp_write_raft_txn(codec_state, answer, results, writer);
	} else if (form == FORM_WATCH) {
		resp_record_watched(codec_state->data, answer);
		resp_put_simple(writer, "OK");
	} else if (resp_write_skipped(writer, results, form == FORM_VALUES)) {
		if (form == FORM_VALUES)
			resp_record_rejection(codec_state->codec->arg, codec_state->data, "mget",
					      "the values have more than 1 MiB together");
	} else if (form == FORM_HELD) {
		resp_put_simple(writer, "OK");
	} else if (form == FORM_SAVED_INTEGER) {
		memcpy(&number, answer->context, sizeof number);
		resp_put_integer(writer, number);
	} else if (form == FORM_CLEARED) {
		resp_put_integer(writer, (int64_t)answer->total);
	} else if (form == FORM_LIMITER) {
		resp_write_limiter(answer, results, writer);
	} else if (form == FORM_SCAN || form == FORM_KEYS || form == FORM_RANDOM || form == FORM_DBSIZE) {
		(void)kv_results_next(&results, &result);
		resp_write_listed(codec_state, answer, &result, writer);
	} else if (form == FORM_ENCODING) {
		write_encoding(writer, results);
	} else if (form == FORM_SHORTEST_TTL) {
		write_shortest_ttl(writer, results);
	} else {
		write_results(codec_state->codec->arg, writer, form, results);
	}
}

/* Consumes the operations and results of a command inside EXEC, and writes that command's reply. */
static void write_queued(struct codec_state *codec_state, struct answer *part, const struct resp_exec_record *record,
			 struct kv_steps *steps, struct kv_results *results, struct resp_writer *writer)
{
	struct kv_results own = *results;
	struct kv_step step;
	struct kv_result result;
	bool failed = false;
	part->body = steps->cursor;
	for (unsigned k = 0; k < record->n_steps && kv_steps_next(steps, &step) && kv_results_next(results, &result); k++) {
		if (k >= record->n_checks || failed)
			continue;
		failed = result.status == KV_STEP_MISMATCH;
		if (failed)
			write_failed_check(codec_state, part->form, &step, &result, writer);
		part->body = steps->cursor;
		own = *results;
	}
	part->body_size = (uint32_t)(steps->cursor - part->body);
	own.size -= results->size;
	if (!failed)
		write_command(codec_state, part, own, writer);
}

void resp_write_exec(struct codec_state *codec_state, const struct answer *answer, struct kv_results results, struct resp_writer *writer)
{
	const uint8_t *context = answer->context, *end = context + answer->context_size;
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size}, rest = steps;
	struct answer part = *answer;
	struct kv_step step;
	struct resp_exec_record record;
	uint32_t n;
	while (kv_steps_next(&rest, &step) && step.operation == KV_STEP_CHECK)
		steps = rest; /* Skip the leading check operations, because a check that passes has no result. */
	memcpy(&n, context, sizeof n);
	resp_put_array(writer, n);
	for (context += sizeof n; context < end; context += sizeof record + record.size) {
		memcpy(&record, context, sizeof record);
		part.form = record.form;
		part.context = context + sizeof record;
		part.context_size = record.size;
		if (record.n_steps > 0)
			write_queued(codec_state, &part, &record, &steps, &results, writer);
		else
			resp_put_bytes(writer, part.context, record.size);
	}
}

static void write_transaction(struct codec_state *codec_state, const struct answer *answer, struct resp_writer *writer)
{
	struct kv_results results;
	bool valid = kv_results_decode(answer->data, answer->size, &results);
	raft_assert(valid); /* Decoding cannot fail, because the session has already validated the reply. */
	if (answer->kind == ANSWER_CHECK_FAILED) {
		struct kv_result result = {0};
		(void)kv_results_next(&results, &result);
		const struct kv_step check = answer_step(answer, result.number);
		write_failed_check(codec_state, answer->form, &check, &result, writer);
	} else if (answer->form == FORM_EXEC) {
		resp_write_exec(codec_state, answer, results, writer);
	} else {
		write_command(codec_state, answer, results, writer);
	}
}

/* Returns true if a PUBLISH was rejected by a cluster that does not support transactions (below feature level 3). The message is then
 * delivered on this host, as in other old clusters. */
static bool is_rejected_publish(const struct answer *answer)
{
	return answer->form == FORM_SAVED_INTEGER && answer->kind == ANSWER_PROBLEM && answer->problem->error == LINE_E_UNKNOWN_COMMAND &&
	       answer_step(answer, 0).operation == KV_MUTED_OPERATION;
}

static void write_answer(struct codec_state *codec_state, const struct answer *answer, struct resp_writer *writer)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = codec_state->data;
	uint8_t form = answer->form;
	/* A request that the bridge itself has rejected has no saved context. */
	if ((form == FORM_SUBSCRIBE || form == FORM_PSUBSCRIBE) && answer->context_size > 0) {
		resp_begin_subscriptions(resp, client, answer, writer);
	} else if (form == FORM_LONG_READ) {
		resp_long_read_handle(resp, client, answer);
	} else if (form == FORM_INFO || (form == FORM_CONFIG && answer->context_size > 0)) {
		resp_write_server(resp, answer, writer);
	} else if (is_rejected_publish(answer)) {
		write_command(codec_state, answer, (struct kv_results){0}, writer);
	} else if (answer->kind == ANSWER_PROBLEM) {
		if (form == FORM_WATCH)
			resp_record_watched(client, answer);
		resp_write_problem(answer, writer);
	} else if (answer->kind == ANSWER_RESULTS || answer->kind == ANSWER_CHECK_FAILED) {
		write_transaction(codec_state, answer, writer);
	} else if (answer->kind == ANSWER_PAGE) {
		resp_write_page(codec_state, answer, writer);
	} else if (form == FORM_HOLD && answer->kind != ANSWER_NOT_FOUND) {
		const uint8_t *value = answer->data != NULL ? answer->data : (const uint8_t *)"";
		bool is_done = answer->kind == ANSWER_OK;
		resp_write_raft_pair(writer, is_done, answer->number, is_done ? NULL : value, answer->size);
	} else if (form !=
		   FORM_RAFT_WATCH) { /* RAFT.WATCH gets no OK, because a client would mistake it for the reply to its next command. */
		/* The reply to a plain put, get or delete is written like the result of its step. */
		const struct kv_result result = {.status = answer->kind == ANSWER_NOT_FOUND ? KV_STEP_NOT_FOUND : KV_STEP_OK,
						 .has_value = answer->kind == ANSWER_VALUE,
						 .revision = answer->number,
						 .value = answer->data,
						 .value_size = answer->size};
		count_value(resp, form, result.has_value);
		write_result(writer, form == FORM_COUNT ? FORM_FLAG : form == FORM_HOLD ? FORM_VALUE : form, &result, 0);
	}
}

/* If the request published messages that the cluster is too old to replicate, they go to this bridge's subscribers before the reply. */
void resp_write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = codec_state->data;
	struct resp_writer writer = {.output = output, .version = (answer->form & RESP_FORM_3) != 0 ? 3 : 2};
	struct answer plain = *answer;
	plain.form &= (uint8_t)~RESP_FORM_3;
	resp->cost_ns = 0;
	if (plain.form == FORM_SUBSCRIBE || plain.form == FORM_PSUBSCRIBE)
		client->subscribing = false;
	if (((plain.form == FORM_EXEC || plain.form == FORM_SAVED_INTEGER) && answer->kind == ANSWER_RESULTS) ||
	    is_rejected_publish(&plain))
		resp_send_muted(resp, client, answer, output);
	uint32_t mark = resp_mark(&writer);
	write_answer(codec_state, &plain, &writer);
	output->work += (uint32_t)(resp->cost_ns / RESP_NS_PER_WORK);
	resp->stats.errors += !output->failed && resp_mark(&writer) > mark && output->buffer->bytes[output->buffer->at + mark] == '-';
}
