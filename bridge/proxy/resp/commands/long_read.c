/*
 * Executes a batch of plain reads (batch.h) that does not fit into one transaction: MGET, EXISTS, or an EXEC of these and GET.
 *
 * Only the first answer shows whether the values fit, so the batch begins as an ordinary, pipelined read. The other chunks are follow-up
 * reads (codec_state.follow_up), which take its place in the connection's order. The result is atomic in one of two ways. If the first
 * answer has the revisions of all keys, and the later chunks find the same revisions, the result is the state at the first answer.
 * Otherwise the changes that were made meanwhile are applied to the keys (catch_up.h).
 *
 * If the first read went through the log, the connection's later writes may have been executed already, and the result must not show them.
 * It is then always the state at the first answer, and a value that has been replaced since is taken from the history.
 */
#include "bridge/proxy/resp/internal.h"

#include "bridge/proxy/resp/catch_up.h"
#include "common/base/minmax.h"

#define SHORT_KEYS_MAX 1000u /* This many keys of the largest size fit into one transaction. */
#define KEY_COST_NS 100u     /* estimated nanoseconds to ask for a key, or to record its result */
#define VALUES_TOO_LARGE "the values have more than 16 MiB together; read fewer keys in one request"

/* Only the first operation on a key has this state. */
struct read_key {
	uint8_t *value; /* The value is owned. It is NULL if it is empty or not wanted. */
	uint64_t revision;
	uint32_t value_size;
	uint32_t n_uses; /* This many operations return the value. */
	bool is_seen, is_read, exists;
};

struct resp_long_read {
	struct resp_batch *batch;
	struct request_call request;
	const char *error;
	bool is_logged;	       /* The first read went through the log. */
	bool needs_changes;    /* The chunks alone are not atomic. */
	bool has_first;	       /* The first answer has arrived. */
	uint32_t first_unread; /* The keys of all operations before this one have been read. */
	size_t prefix_size;    /* All keys share this many bytes at their start. */
	uint64_t reply_size;
	size_t memory_bytes, accounted_bytes;
	struct resp_catch_up catch_up;
	struct read_key keys[];
};

void resp_long_read_free(struct resp *resp, struct resp_client *client)
{
	struct resp_long_read *read = client->long_read;
	if (read == NULL)
		return;
	for (uint32_t k = 0; k < read->batch->n_steps; k++)
		memory_free(read->keys[k].value);
	resp_track_memory(resp, client, -(int64_t)read->accounted_bytes);
	memory_free(read->batch);
	memory_free(read);
	client->long_read = NULL;
}

/* Answers from the cluster --------------------------------------------------------------------------------- */

static void set_value(struct resp_long_read *read, struct read_key *key, bool exists, const uint8_t *value, uint32_t size)
{
	size = exists && key->n_uses > 0 && read->error == NULL ? size : 0;
	read->reply_size += ((uint64_t)size - key->value_size) * key->n_uses;
	read->memory_bytes += (size_t)size - key->value_size;
	memory_free(key->value);
	key->exists = exists;
	key->value_size = size;
	key->value = size > 0 ? memory_get(size) : NULL;
	if (key->value != NULL)
		memcpy(key->value, value, size);
	else if (size > 0)
		read->error = RESP_NO_MEMORY;
}

/* A result that the store has skipped still has the key's revision. If a logged read has lost that value, the changes must begin with it.
 */
static void handle_result(struct resp_long_read *read, const struct kv_step *step, const struct kv_result *result)
{
	struct read_key *key = &read->keys[resp_batch_find(read->batch, (struct bytes){step->key, step->key_size})];
	const bool may_differ = read->has_first && (!key->is_seen || key->revision != result->revision);
	read->needs_changes |= may_differ;
	if (may_differ && read->is_logged && key->revision > 0)
		resp_catch_up_add_part(&read->catch_up, min_u64(key->revision - 1, read->catch_up.newest));
	key->is_seen = true;
	key->revision = result->revision;
	const bool is_complete = result->has_value || result->status == KV_STEP_NOT_FOUND || key->n_uses == 0;
	if (is_complete && !key->is_read)
		set_value(read, key, result->status == KV_STEP_OK, result->value, result->value_size);
	key->is_read |= is_complete;
}

static void handle_chunk(struct resp_long_read *read, const struct resp_response *response)
{
	struct kv_steps steps = {.cursor = response->answer->body, .size = response->answer->body_size};
	struct kv_results results = response->results;
	struct kv_step step;
	struct kv_result result;
	if (!read->is_logged || !read->has_first)
		resp_catch_up_add_part(&read->catch_up, response->answer->number);
	while (kv_steps_next(&steps, &step) && kv_results_next(&results, &result)) {
		step.key += response->space->prefix_size;
		step.key_size = (uint16_t)(step.key_size - response->space->prefix_size);
		handle_result(read, &step, &result);
		response->resp->cost_ns += KEY_COST_NS;
	}
	read->has_first = true;
}

static void handle_changes(struct resp_long_read *read, const struct resp_response *response)
{
	struct kv_watch_page page;
	struct kv_event event;
	if (!resp_catch_up_open_page(&read->catch_up, response->answer, &page)) {
		read->error = RESP_CHANGES_LOST;
		return;
	}
	while (resp_catch_up_next(&read->catch_up, response->space, &page, &event)) {
		const uint32_t number = resp_batch_find(read->batch, (struct bytes){event.key, event.key_size});
		if (number != RESP_BATCH_END)
			set_value(read, &read->keys[number], event.kind == KV_EVENT_PUT, event.value, event.value_size);
	}
}

/* The next request, or the reply --------------------------------------------------------------------------- */

static bool is_unread(const struct resp_long_read *read, uint32_t number)
{
	return read->batch->steps[number].first == number && !read->keys[number].is_read;
}

/* Adds the next chunk to the call's operations. Returns false if all keys have been read. */
static bool add_chunk(struct resp_call *call, struct resp_long_read *read)
{
	const struct resp_batch *batch = read->batch;
	const size_t prefix_size = call->client->codec_state->space->prefix_size;
	size_t size = 0;
	while (read->first_unread < batch->n_steps && !is_unread(read, read->first_unread))
		read->first_unread++;
	for (uint32_t k = read->first_unread; k < batch->n_steps && call->resp->n_steps < KV_STEPS_MAX; k++) {
		const struct bytes key = {batch->steps[k].key, batch->steps[k].key_size};
		if (!is_unread(read, k))
			continue;
		size += KV_STEP_HEADER_SIZE + prefix_size + key.size;
		if (size > KV_STEPS_SIZE_MAX)
			break;
		resp_step(call, KV_STEP_GET, &key)->flags = read->keys[k].n_uses > 0 ? KV_STEP_VALUE : 0;
	}
	resp_add_cost(call, call->resp->n_steps * KEY_COST_NS);
	return read->first_unread < batch->n_steps;
}

/* Prepares read->request. Returns false if the read is complete. */
static bool prepare_request(struct resp_call *call, struct resp_long_read *read)
{
	struct request_call *request = &read->request;
	const bool has_chunk = add_chunk(call, read);
	request->type = KV_REQUEST_READ;
	request->steps = call->resp->steps;
	request->n_steps = call->resp->n_steps;
	if (has_chunk || !read->needs_changes || resp_catch_up_is_complete(&read->catch_up))
		return has_chunk;
	const struct kv_watch_prefix prefix = {.bytes = read->batch->steps[0].key, .size = (uint16_t)read->prefix_size};
	resp_catch_up_ask(&read->catch_up, call->client->codec_state->space, prefix, request);
	return true;
}

static void write_reply(struct resp_call *call, const struct resp_long_read *read)
{
	const struct resp_batch *batch = read->batch;
	const size_t size = (size_t)batch->n_steps * KV_RESULT_HEADER_SIZE + read->reply_size;
	uint8_t *results = memory_get(size), *to = results;
	if (results == NULL) {
		resp_put_error(&call->reply, RESP_NO_MEMORY);
		return;
	}
	for (uint32_t k = 0; k < batch->n_steps; k++) {
		const struct read_key *key = &read->keys[batch->steps[k].first];
		struct kv_result result = {.status = key->exists ? KV_STEP_OK : KV_STEP_NOT_FOUND};
		result.has_value = key->exists && (resp_batch_decode(batch, k).flags & KV_STEP_VALUE) != 0;
		result.value_size = result.has_value ? key->value_size : 0;
		kv_result_encode(&result, to);
		put_bytes(to + KV_RESULT_HEADER_SIZE, key->value, result.value_size);
		to += KV_RESULT_HEADER_SIZE + result.value_size;
	}
	(void)output_reserve(call->reply.output, size);
	resp_batch_write_reply(batch, call, (struct bytes){results, size});
	memory_free(results);
}

/* The parser may have gone on to later commands, but none of them is using resp->steps while an answer is written. */
static struct resp_call call_for(const struct resp_response *response)
{
	response->resp->n_steps = 0;
	return (struct resp_call){.resp = response->resp, .client = response->client, .reply = *response->writer};
}

static void account_memory(struct resp_call *call, struct resp_long_read *read)
{
	resp_track_memory(call->resp, call->client, (int64_t)read->memory_bytes - (int64_t)read->accounted_bytes);
	read->accounted_bytes = read->memory_bytes;
}

static void handle_answer(const struct resp_response *response)
{
	struct resp_long_read *read = response->client->long_read;
	struct resp_call call = call_for(response);
	if (response->answer->kind == ANSWER_RESULTS)
		handle_chunk(read, response);
	else
		handle_changes(read, response);
	account_memory(&call, read);
	const bool is_too_large = read->reply_size > RESP_BATCH_SIZE_MAX;
	const bool continues = read->error == NULL && !is_too_large && prepare_request(&call, read);
	if (is_too_large) {
		resp_put_error(response->writer, "LIMIT " VALUES_TOO_LARGE);
		resp_record_rejection(response->resp, response->client, "mget", VALUES_TOO_LARGE);
	} else if (read->error != NULL || call.problem != NULL) {
		resp_put_error(response->writer, "%s", read->error != NULL ? read->error : call.problem);
	} else if (continues) {
		read->request.form = response->answer->form; /* A later HELLO may have changed the connection's version already. */
		response->client->codec_state->follow_up = &read->request;
		return;
	} else {
		write_reply(&call, read);
	}
	resp_long_read_free(response->resp, response->client);
}

static void handle_problem(const struct resp_response *response)
{
	resp_write_problem(response->answer, response->writer);
	resp_long_read_free(response->resp, response->client);
}

static const struct resp_reply_type part_reply = {.write_reply = handle_answer, .write_problem = handle_problem, .reports_limits = true};

/* Beginning ------------------------------------------------------------------------------------------------ */

/* Takes over the call's operations. Returns NULL if the call has failed. */
static struct resp_long_read *begin(struct resp_call *call, struct bytes context)
{
	const struct kv_step *steps = call->resp->steps;
	const size_t size = sizeof(struct resp_long_read) + call->resp->n_steps * sizeof(struct read_key);
	struct resp_long_read *read = resp_has_failed(call) ? NULL : memory_zero(1, size);
	raft_assert(call->client->long_read == NULL);
	if (read == NULL || (read->batch = resp_batch_new(call, context)) == NULL) {
		memory_free(read);
		call->problem = RESP_NO_MEMORY;
		return NULL;
	}
	call->client->long_read = read;
	read->request =
		(struct request_call){.kind = call->request.kind, .reply_type = &part_reply, .timeout_ms = resp_timeout_ms(call->resp)};
	read->memory_bytes = size + read->batch->memory_bytes;
	read->prefix_size = KV_KEY_SIZE_MAX;
	for (uint32_t k = 0; k < read->batch->n_steps; k++) {
		read->keys[read->batch->steps[k].first].n_uses += (steps[k].flags & KV_STEP_VALUE) != 0;
		read->prefix_size = min_u64(read->prefix_size, steps[k].key_size);
		while (memcmp(steps[0].key, steps[k].key, read->prefix_size) != 0)
			read->prefix_size--;
	}
	resp_catch_up_init(&read->catch_up);
	account_memory(call, read);
	return read;
}

/* An earlier read of the connection could otherwise become a long read too, and a connection has the state of only one. */
bool resp_long_read_waits(const struct resp_call *call)
{
	const struct resp_client *client = call->client;
	const uint32_t n_keys = !client->in_multi ? call->n - 1 : call->command->run == resp_exec ? client->n_queued_arguments : 0;
	return n_keys > SHORT_KEYS_MAX && client->codec_state->busy && resp_batch_kind(call) == RESP_BATCH_READS;
}

void resp_long_read_begin(struct resp_call *call)
{
	struct resp_long_read *read = begin(call, (struct bytes){call->resp->context.bytes, call->resp->context.len});
	if (read == NULL)
		return;
	(void)add_chunk(call, read);
	call->reply_type = &part_reply;
	if (resp_has_failed(call))
		resp_long_read_free(call->resp, call->client);
}

void resp_long_read_resume(const struct resp_reply_type *type, const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct resp_call call = call_for(response);
	struct kv_step step;
	call.reply_type = type;
	call.request.kind = answer->request_kind;
	while (kv_steps_next(&steps, &step)) {
		struct bytes key = {step.key, step.key_size};
		key_space_strip(response->space, &key.data, &key.size);
		resp_step(&call, KV_STEP_GET, &key)->flags = step.flags;
	}
	struct resp_long_read *read = begin(&call, (struct bytes){answer->context, answer->context_size});
	if (read == NULL) {
		resp_put_error(response->writer, "%s", call.problem);
		return;
	}
	read->is_logged = answer->is_logged_read;
	handle_answer(response);
}
