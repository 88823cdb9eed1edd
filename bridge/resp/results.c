/* Writes the parts of replies that several commands share, from the results of transaction steps. */
#include "bridge/resp/internal.h"

/* The error stands for all results. It is not put inside an array, because client libraries would then return it as if it were a value. */
bool resp_write_left_out(struct resp_writer *writer, struct kv_results results, bool only_gets)
{
	static const char text[] = "a request changes at most 64 MiB of values, old and new, and returns at most 1 "
				   "MiB; use several requests";
	struct kv_result result;
	uint32_t n = 0, n_left_out = 0;
	for (; kv_results_next(&results, &result); n++)
		n_left_out += result.status == KV_STEP_LIMIT;
	if (n_left_out == 0)
		return false;
	if (only_gets)
		resp_put_error(writer, "LIMIT the values have more than 1 MiB together; ask for fewer keys in one request");
	else if (n == 1)
		resp_put_error(writer, "LIMIT not done: %s", text);
	else
		resp_put_error(writer, "LIMIT not done for %u of %u keys, but for all others: %s", n_left_out, n, text);
	return true;
}

/* KV_STEP_LIMIT is missing here, because resp_write_left_out has already reported it. */
bool resp_write_failure(struct resp_writer *writer, uint8_t form, const struct kv_result *result)
{
	if (result->status == KV_STEP_NO_NUMBER)
		resp_put_error(writer, form == FORM_DECIMAL ? "ERR value is not a valid float" : RESP_NO_INTEGER);
	else if (result->status == KV_STEP_OVERFLOW)
		resp_put_error(writer, form == FORM_DECIMAL ? "ERR increment would produce NaN or Infinity"
							    : "ERR increment or decrement would overflow");
	else if (result->status == KV_STEP_VALUE_SIZE)
		resp_put_error(writer, RESP_VALUE_TOO_LONG);
	else
		return false;
	return true;
}

void resp_write_value(struct resp_writer *writer, const struct kv_result *result)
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
