/* Sends the parts of a sequence (sequence.h), and handles their errors and memory. */
#include "bridge/proxy/resp/internal.h"

static void account_memory(struct resp *resp, struct resp_client *client)
{
	struct resp_sequence *sequence = client->sequence;
	resp_track_memory(resp, client, sequence->memory_bytes - sequence->accounted_bytes);
	sequence->accounted_bytes = sequence->memory_bytes;
}

void *resp_sequence_begin(struct resp_call *call, const struct resp_sequence_type *type, size_t size)
{
	raft_assert(!call->in_exec && call->client->sequence == NULL);
	if (resp_has_failed(call))
		return NULL;
	struct resp_sequence *sequence = memory_zero(1, size);
	if (sequence == NULL) {
		call->problem = RESP_NO_MEMORY;
		return NULL;
	}
	sequence->type = type;
	sequence->memory_bytes = (int64_t)size;
	call->client->sequence = sequence;
	account_memory(call->resp, call->client);
	return sequence;
}

void resp_sequence_add_memory(struct resp_call *call, size_t size)
{
	call->client->sequence->memory_bytes += (int64_t)size;
	account_memory(call->resp, call->client);
}

void resp_sequence_free(struct resp *resp, struct resp_client *client)
{
	struct resp_sequence *sequence = client->sequence;
	if (sequence == NULL)
		return;
	if (sequence->type->free != NULL)
		sequence->type->free(sequence);
	resp_track_memory(resp, client, -sequence->accounted_bytes);
	memory_free(sequence);
	client->sequence = NULL;
}

static void handle_answer(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct resp_sequence *sequence = response->client->sequence;
	sequence->awaits_answer = false;
	if (answer->kind == ANSWER_PROBLEM && !sequence->type->handles_problems) {
		sequence->problem = *answer->problem;
		sequence->problem_kind = answer->request_kind;
		return;
	}
	sequence->type->handle_answer(sequence, response);
	account_memory(response->resp, response->client);
}

static void handle_failed_check(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result)
{
	(void)check;
	(void)result;
	handle_answer(response);
}

/* The answer to a part writes nothing, because the client gets one reply at the end. */
static const struct resp_reply_type part_reply = {
	.write_reply = handle_answer, .write_failed_check = handle_failed_check, .write_problem = handle_answer, .reports_limits = true};

/* Replaces whatever the command has written by its error. */
static void write_error(struct resp_call *call, const struct resp_sequence *sequence)
{
	struct output *output = call->reply.output;
	output->buffer->len = sequence->error_after_write != NULL ? 0 : call->error_end;
	output->failed = false;
	if (sequence->error_after_write != NULL && sequence->problem.text != NULL) {
		resp_put_error(&call->reply, "%s. Its next part got the error %s", sequence->error_after_write,
			       resp_problem_code(&sequence->problem));
	} else if (sequence->error_after_write != NULL) {
		resp_put_error(&call->reply, "%s", sequence->error_after_write);
	} else if (sequence->problem.text != NULL) {
		resp_write_problem(&(struct answer){.request_kind = sequence->problem_kind, .problem = &sequence->problem}, &call->reply);
	} else {
		if (call->error_end == 0)
			resp_put_error(&call->reply, "%s", call->problem);
		resp_record_error(call);
	}
}

bool resp_sequence_continue(struct resp_call *call)
{
	struct resp_sequence *sequence = call->client->sequence;
	call->command = call->client->last_command;
	call->reply_type = &part_reply;
	call->request.kind = call->client->stale ? REQUEST_STALE : REQUEST_READ;
	if (sequence->awaits_answer) /* The bridge drops an answer only if it has no memory. */
		sequence->error = RESP_NO_MEMORY;
	bool has_failed = sequence->error != NULL || sequence->problem.text != NULL;
	sequence->awaits_answer = !has_failed && sequence->type->advance(sequence, call);
	account_memory(call->resp, call->client);
	if (call->problem == NULL)
		call->problem = call->reply.output->failed ? RESP_NO_MEMORY : sequence->error;
	if (sequence->awaits_answer && !resp_has_failed(call))
		return true;
	if (has_failed || resp_has_failed(call))
		write_error(call, sequence);
	resp_sequence_free(call->resp, call->client);
	return false;
}
