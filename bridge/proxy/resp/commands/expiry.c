/* The commands that read or change the TTL of a key: TTL, EXPIRE, PERSIST and their relatives. */
#include "bridge/proxy/resp/internal.h"

/* Reading ------------------------------------------------------------------------------------------------- */

static const struct resp_reply_type ttl_reply = {.write_result = resp_write_ttl};

void resp_ttl(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &ttl_reply;
}

static const struct resp_reply_type pttl_reply = {.write_result = resp_write_pttl};

void resp_pttl(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &pttl_reply;
}

/* Returns the expiry time in milliseconds since 1970, or -1 if the key has no TTL. */
static int64_t expiry_ms(const struct kv_result *result)
{
	return result->number != 0 ? result->number : -1;
}

static void write_expiretime(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, resp_seconds(expiry_ms(result)));
}

static const struct resp_reply_type expiretime_reply = {.write_result = write_expiretime, .if_missing = ":-2"};

void resp_expiretime(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &expiretime_reply;
}

static void write_pexpiretime(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, expiry_ms(result));
}

static const struct resp_reply_type pexpiretime_reply = {.write_result = write_pexpiretime, .if_missing = ":-2"};

void resp_pexpiretime(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &pexpiretime_reply;
}

/* Changing ------------------------------------------------------------------------------------------------ */

void resp_persist(struct resp_call *call)
{
	resp_step(call, KV_STEP_EXPIRE, &call->words[1])->flags = KV_STEP_IF_DEADLINE;
	call->reply_type = &resp_flag_reply;
}

/* Converts the options NX, XX, GT and LT to operation flags. */
static uint8_t read_rules(struct resp_call *call)
{
	static const uint8_t rules[] = {0, KV_STEP_IF_NO_DEADLINE, KV_STEP_IF_DEADLINE, KV_STEP_IF_LATER, KV_STEP_IF_EARLIER};
	uint8_t flags = 0;
	for (uint32_t k = 3; k < call->n; k++) {
		uint8_t flag = rules[resp_choice(&call->words[k], "nx xx gt lt")];
		if (flag == 0)
			resp_fail(call, "ERR Unsupported option %.*s", RESP_WORD(&call->words[k]));
		flags |= flag;
	}
	if ((flags & KV_STEP_IF_NO_DEADLINE) != 0 && flags != KV_STEP_IF_NO_DEADLINE)
		resp_fail(call, "ERR NX and XX, GT or LT options at the same time are not compatible");
	if ((flags & KV_STEP_IF_LATER) != 0 && (flags & KV_STEP_IF_EARLIER) != 0)
		resp_fail(call, "ERR GT and LT options at the same time are not compatible");
	return flags;
}

/* The variant is the unit of the time. */
void resp_expire(struct resp_call *call)
{
	enum resp_time unit = (enum resp_time)call->command->variant;
	uint8_t flags = read_rules(call);
	int64_t time = resp_integer(call, &call->words[2]), ms = resp_valid_ms(call, unit, time);
	if (time > 0 ? ms == 0 : (unit == RESP_EX || unit == RESP_EXAT) && time < INT64_MIN / 1000)
		resp_fail(call, "ERR invalid expire time in '%s' command", call->command->name);
	struct kv_step *step = resp_step(call, KV_STEP_EXPIRE, &call->words[1]);
	step->flags = flags;
	step->deadline = (unit == RESP_EX || unit == RESP_PX) && time >= 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_AT;
	step->time = (uint64_t)ms; /* a negative time deletes the key at once */
	call->reply_type = &resp_flag_reply;
}
