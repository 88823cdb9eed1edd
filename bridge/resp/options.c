/* Parses integer and expiry arguments. The error texts match Redis 7.0. */
#include "bridge/resp/options.h"

#include "kv/store/number.h"

bool resp_integer(struct resp_call *call, const struct line_word *word, int64_t *ret_number)
{
	if (kv_integer_parse(word->data, word->size, ret_number))
		return true;
	resp_put_error(&call->reply, "ERR value is not an integer or out of range");
	return false;
}

enum resp_time resp_time_option(const struct line_word *word)
{
	if (resp_is(word, "ex"))
		return RESP_EX;
	if (resp_is(word, "px"))
		return RESP_PX;
	if (resp_is(word, "exat"))
		return RESP_EXAT;
	return resp_is(word, "pxat") ? RESP_PXAT : RESP_TIME_NONE;
}

/* Converts the time to milliseconds. Returns 0 if the time is not positive or the deadline would overflow. */
static int64_t valid_ms(const struct resp_call *call, enum resp_time unit, int64_t time)
{
	int64_t now_ms = unit == RESP_EX || unit == RESP_PX ? (int64_t)(call->resp->options.time_us() / 1000) : 0;
	if (time <= 0 || ((unit == RESP_EX || unit == RESP_EXAT) && __builtin_mul_overflow(time, 1000, &time)))
		return 0;
	return time <= INT64_MAX - now_ms ? time : 0;
}

bool resp_time_is_valid(const struct resp_call *call, enum resp_time unit, int64_t time)
{
	return valid_ms(call, unit, time) > 0;
}

bool resp_set_time(struct resp_call *call, struct kv_step *step, enum resp_time unit, const struct line_word *word)
{
	int64_t time;
	if (!resp_integer(call, word, &time))
		return false;
	time = valid_ms(call, unit, time);
	if (time == 0) {
		resp_put_error(&call->reply, "ERR invalid expire time in '%s' command", call->command->name);
		return false;
	}
	step->deadline = unit == RESP_EX || unit == RESP_PX ? KV_DEADLINE_AFTER : KV_DEADLINE_AT;
	step->time = (uint64_t)time;
	return true;
}
