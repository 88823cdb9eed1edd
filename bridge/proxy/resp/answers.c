/* Turns the engine's answers into Redis replies, by the type that the command's handler has chosen (reply.h). */
#include "bridge/proxy/resp/internal.h"

#include "kv/client/base/lock_text.h"

static void write_constant(struct resp_writer *writer, const char *constant)
{
	if (constant[0] == RESP_NULL[0]) {
		resp_put_null(writer);
		return;
	}
	resp_put_bytes(writer, constant, strlen(constant));
	resp_put_bytes(writer, "\r\n", 2);
}

static const char *constant_for(const struct resp_reply_type *type, uint8_t status)
{
	if (status == KV_STEP_OK)
		return type->if_done;
	return status == KV_STEP_NOT_FOUND ? type->if_missing : type->if_mismatch;
}

static void write_result(const struct resp_reply_type *type, const struct resp_response *response, const struct kv_result *result)
{
	const char *constant = constant_for(type, result->status);
	if (constant != NULL) {
		write_constant(response->writer, constant);
		return;
	}
	raft_assert(type->write_result != NULL);
	type->write_result(response, result);
}

void resp_write_outcome(const struct resp_reply_type *type, const struct resp_response *response)
{
	if (!type->reports_limits && resp_write_skipped(response->writer, response->results, false))
		return;
	if (type->write_reply != NULL) {
		type->write_reply(response);
		return;
	}
	const struct kv_result result = resp_last_result(response);
	if (!resp_write_failure(response->writer, &result))
		write_result(type, response, &result);
}

void resp_write_failed_check(const struct resp_reply_type *type, const struct resp_response *response, const struct kv_step *check,
			     const struct kv_result *result)
{
	if (type->write_failed_check != NULL)
		type->write_failed_check(response, check, result);
	else
		resp_put_integer(response->writer, 0);
}

/* The store skips a value only if it has returned other bytes before, because every value fits by itself. */
static bool lacks_values(struct kv_results results)
{
	struct kv_result result;
	if (results.size <= KV_RETURNED_SIZE_MAX - KV_VALUE_SIZE_MAX)
		return false;
	while (kv_results_next(&results, &result))
		if (result.status == KV_STEP_LIMIT)
			return true;
	return false;
}

static void write_transaction(const struct resp_reply_type *type, struct resp_response *response)
{
	const struct answer *answer = response->answer;
	bool valid = kv_results_decode(answer->data, answer->size, &response->results);
	raft_assert(valid); /* Decoding cannot fail, because the session has already validated the reply. */
	if (answer->kind == ANSWER_CHECK_FAILED) {
		const struct kv_result result = resp_last_result(response);
		const struct kv_step check = answer_step(answer, result.number);
		resp_write_failed_check(type, response, &check, &result);
	} else if (type->is_read_batch && lacks_values(response->results)) {
		resp_long_read_resume(type, response);
	} else {
		resp_write_outcome(type, response);
	}
}

/* The reply to a plain put, get or delete is written like the result of its step. */
static void write_plain(const struct resp_reply_type *type, const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	const struct kv_result result = {.status = answer->kind == ANSWER_NOT_FOUND ? KV_STEP_NOT_FOUND : KV_STEP_OK,
					 .has_value = answer->kind == ANSWER_VALUE,
					 .revision = answer->number,
					 .value = answer->data,
					 .value_size = answer->size};
	write_result(type, response, &result);
}

/* This function is not inlined, so that its texts do not enlarge the stack frame of every reply. */
static __attribute__((noinline)) void write_locked(const struct resp_response *response)
{
	const struct fixed_string text = lock_text(response->answer, response->space, LOCK_TEXT_REDIS);
	resp_put_error(response->writer, "LOCKED %s", text.text);
}

static void write_answer(const struct resp_reply_type *type, struct resp_response *response)
{
	enum answer_kind kind = response->answer->kind;
	if (kind == ANSWER_PROBLEM && response->answer->problem->error == LINE_E_LOCKED && response->client->sequence == NULL)
		write_locked(response);
	else if (kind == ANSWER_PROBLEM && type->write_problem != NULL)
		type->write_problem(response);
	else if (kind == ANSWER_PROBLEM)
		resp_write_problem(response->answer, response->writer);
	else if (kind == ANSWER_RESULTS || kind == ANSWER_CHECK_FAILED)
		write_transaction(type, response);
	else if (type->plain_operation != 0 || type->write_reply == NULL)
		write_plain(type, response);
	else
		type->write_reply(response);
}

/* If the request published messages on a read-only socket, they go to that socket's subscribers before the reply. */
void resp_write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output)
{
	const struct resp_reply_type *type = answer->reply_type != NULL ? answer->reply_type : &resp_ok_reply;
	struct resp *resp = codec_state->codec->arg;
	struct resp_writer writer = {.output = output, .version = resp_version_of(answer->form)};
	struct resp_response response = {
		.resp = resp, .client = codec_state->data, .space = codec_state->space, .answer = answer, .writer = &writer};
	resp->cost_ns = 0;
	if (type->may_publish && answer->kind == ANSWER_RESULTS)
		resp_send_muted(&response);
	uint32_t mark = resp_mark(&writer);
	write_answer(type, &response);
	output->work += (uint32_t)(resp->cost_ns / RESP_NS_PER_WORK);
	resp->stats.errors += !output->failed && resp_mark(&writer) > mark && output->buffer->bytes[output->buffer->at + mark] == '-';
}
