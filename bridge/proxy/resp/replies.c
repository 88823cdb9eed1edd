/* The types of replies, and the parts of replies, that several commands share. */
#include "bridge/proxy/resp/reply.h"

const struct resp_reply_type resp_ok_reply = {.if_done = "+OK", .if_missing = "+OK", .if_mismatch = "+OK", .plain_operation = KV_STEP_PUT};

void resp_null_for_failed_check(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result)
{
	(void)check;
	(void)result;
	resp_put_null(response->writer);
}

const struct resp_reply_type resp_ok_or_null_reply = {
	.if_done = "+OK",
	.if_missing = RESP_NULL,
	.if_mismatch = RESP_NULL,
	.write_failed_check = resp_null_for_failed_check,
	.plain_operation = KV_STEP_PUT,
};

const struct resp_reply_type resp_flag_reply = {.if_done = ":1", .if_missing = ":0", .if_mismatch = ":0"};

static void write_count(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result result;
	int64_t n_done = 0;
	while (kv_results_next(&results, &result))
		n_done += result.status == KV_STEP_OK;
	resp_put_integer(response->writer, n_done);
}

/* The constants are the replies to a plain delete. */
const struct resp_reply_type resp_count_reply = {
	.write_reply = write_count, .plain_operation = KV_STEP_DELETE, .if_done = ":1", .if_missing = ":0"};

void resp_write_number(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, result->number);
}

const struct resp_reply_type resp_number_reply = {.write_result = resp_write_number};

struct kv_result resp_last_result(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result result = {.status = KV_STEP_OK};
	while (results.size > 0 && kv_results_next(&results, &result))
		;
	return result;
}

void resp_write_value(const struct resp_response *response, const struct kv_result *result)
{
	if (result->has_value)
		resp_put_string(response->writer, result->value, result->value_size);
	else
		resp_put_null(response->writer);
}

int64_t resp_remaining_ms(const struct resp_response *response, const struct kv_result *result)
{
	uint64_t expiry_ms = (uint64_t)result->number, now_ms = response->results.time_ms;
	if (result->status == KV_STEP_NOT_FOUND)
		return -2;
	if (expiry_ms == 0)
		return -1;
	return expiry_ms > now_ms ? (int64_t)(expiry_ms - now_ms) : 0;
}

int64_t resp_seconds(int64_t ms)
{
	return ms < 0 ? ms : (int64_t)(((uint64_t)ms + 500) / 1000);
}

void resp_write_ttl(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, resp_seconds(resp_remaining_ms(response, result)));
}

void resp_write_pttl(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, resp_remaining_ms(response, result));
}
