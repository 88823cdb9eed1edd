/*
 * Emulates the Lua scripts of rate limiters. Each script increments a counter, sets its TTL when a window starts, and reads the
 * remaining TTL. The scripts differ in the order of their arguments, and in how they detect a new window.
 */
#include "bridge/proxy/resp/scripts/scripts.h"

#include <stdckdint.h>

#define LUA_INTEGER_MAX ((INT64_C(1) << 53) - 1)

/* How a script detects that a new rate-limit window starts. */
enum start {
	START_NEVER,
	START_WITHOUT_TTL, /* A new window starts if the counter has no TTL. */
	START_AND_RESET,   /* A new window starts if the counter has no TTL, and the counter is then reset to 0. */
	START_AT_ONE,	   /* A new window starts if the new count is 1. */
	START_AT_AMOUNT,   /* A new window starts if the new count equals the amount just added. */
};

enum reply {
	REPLY_NULL,
	REPLY_COUNT,	 /* the count, or "NEX" if the key is missing */
	REPLY_COUNT_TTL, /* [count, TTL] */
	/* The reply is [count, TTL, banned]. A client is banned if its count exceeds the rate limit by more hits than the script's ban
	 * argument allows. */
	REPLY_BAN,
	REPLY_BLOCK, /* The reply is [count, TTL, whether the blocking key KEYS[2] exists, the blocking key's TTL]. */
};

/* Describes each script. The fields from `window` on are positions in ARGV, starting at 1. 0 means that the script lacks that argument. */
static const struct counter {
	uint8_t start, reply;
	bool in_seconds;
	uint8_t window;
	uint8_t amount;	 /* the ARGV position of the increment; a script without that argument adds 1 */
	uint8_t renews;	 /* the ARGV position of a flag; if the flag is "1", every hit restarts the rate-limit window */
	uint8_t limit;	 /* the ARGV position of the rate limit; `extends`, `doubles`, `ban` and `block` apply only above that limit */
	uint8_t extends; /* the ARGV position of a flag; if the flag is "true", every hit over the rate limit restarts the window */
	uint8_t doubles; /* the ARGV position of a flag; if the flag is "true", every hit over the rate limit doubles the window */
	uint8_t ban;	 /* the ARGV position of the number of excess hits allowed before a ban; the argument -1 means never ban */
	uint8_t block;	 /* the ARGV position of the TTL for the blocking key, KEYS[2] */
} counters[] = {
	[SCRIPT_DECREMENT_PRESENT] = {.start = START_NEVER, .reply = REPLY_COUNT, .amount = 1},
	[SCRIPT_LIMITS_INCREMENT] = {.start = START_AT_AMOUNT, .reply = REPLY_COUNT, .in_seconds = true, .window = 1},
	[SCRIPT_LIMITS_ADD] = {.start = START_AT_AMOUNT, .reply = REPLY_COUNT, .in_seconds = true, .window = 1, .amount = 2},
	[SCRIPT_EXPRESS_3] = {.start = START_WITHOUT_TTL, .reply = REPLY_COUNT_TTL, .renews = 1, .window = 2},
	[SCRIPT_EXPRESS_4] = {.start = START_AND_RESET, .reply = REPLY_COUNT_TTL, .renews = 1, .window = 2},
	[SCRIPT_EXPRESS_6] = {.start = START_AND_RESET, .reply = REPLY_COUNT_TTL, .window = 1},
	[SCRIPT_FLEXIBLE] = {.start = START_WITHOUT_TTL, .reply = REPLY_COUNT_TTL, .in_seconds = true, .amount = 1, .window = 2},
	[SCRIPT_FASTIFY_9] = {.start = START_WITHOUT_TTL, .reply = REPLY_BAN, .window = 1, .limit = 2, .ban = 3, .extends = 4},
	[SCRIPT_FASTIFY_10] = {.start = START_WITHOUT_TTL, .reply = REPLY_COUNT_TTL, .window = 1, .limit = 2, .extends = 3},
	[SCRIPT_FASTIFY_10_2] = {.start = START_WITHOUT_TTL, .reply = REPLY_COUNT_TTL, .window = 1, .limit = 2, .extends = 3, .doubles = 4},
	[SCRIPT_FASTIFY_10_3] = {.start = START_AT_AMOUNT, .reply = REPLY_COUNT_TTL, .window = 1, .limit = 2, .extends = 3, .doubles = 4},
	[SCRIPT_FASTIFY_READ] = {.start = START_NEVER, .reply = REPLY_COUNT_TTL},
	[SCRIPT_FASTIFY_REFUND] = {.start = START_NEVER, .reply = REPLY_COUNT_TTL, .window = 1},
	[SCRIPT_NEST_COUNT] = {.start = START_WITHOUT_TTL, .reply = REPLY_COUNT_TTL, .window = 1},
	[SCRIPT_NEST_BLOCK] = {.start = START_WITHOUT_TTL, .reply = REPLY_BLOCK, .window = 2, .limit = 3, .block = 4},
};

/* Data that is saved with the request for writing its reply. */
struct counter_context {
	int64_t reply;	      /* enum reply */
	int64_t banned_above; /* A client is reported as banned if its count exceeds this number. Only REPLY_BAN uses the field. */
};

/* Arguments ------------------------------------------------------------------------------------------------ */

struct arguments {
	struct bytes amount_text;
	int64_t amount, window_ms, limit, ban, block_ms;
	bool renews, extends, doubles;
};

static bool has_text(const struct script_words *words, uint8_t position, const char *text)
{
	return position > 0 && position <= words->n_arguments && line_word_is(&words->arguments[position - 1], text);
}

/* Reads ARGV[position]. Returns `otherwise` if `position` is 0 or the argument is missing. */
static int64_t read_number(struct resp_call *call, const struct script_words *words, uint8_t position, int64_t otherwise)
{
	if (position > words->n_arguments)
		resp_fail(call, SCRIPT_TOO_FEW_WORDS);
	return position > 0 && position <= words->n_arguments ? resp_integer(call, &words->arguments[position - 1]) : otherwise;
}

static int64_t read_ms(struct resp_call *call, const struct script_words *words, uint8_t position, enum resp_time unit)
{
	int64_t ms = resp_valid_ms(call, unit, read_number(call, words, position, 0));
	if (position > 0 && ms == 0)
		resp_fail(call, "ERR invalid expire time in script");
	return ms;
}

/* JavaScript clients send "Infinity" to mean no limit. */
static int64_t read_limit(struct resp_call *call, const struct script_words *words, uint8_t position)
{
	int64_t limit = read_number(call, words, has_text(words, position, "Infinity") ? 0 : position, LUA_INTEGER_MAX);
	return limit > LUA_INTEGER_MAX ? LUA_INTEGER_MAX : limit < -LUA_INTEGER_MAX ? -LUA_INTEGER_MAX : limit;
}

static struct arguments read_arguments(struct resp_call *call, const struct counter *counter, const struct script_words *words)
{
	struct arguments arguments = {.amount_text = {(const uint8_t *)"1", 1},
				      .renews = has_text(words, counter->renews, "1"),
				      .extends = has_text(words, counter->extends, "true"),
				      .doubles = has_text(words, counter->doubles, "true")};
	arguments.amount = read_number(call, words, counter->amount, 1);
	if (counter->amount > 0 && !resp_has_failed(call))
		arguments.amount_text = words->arguments[counter->amount - 1];
	arguments.window_ms = read_ms(call, words, counter->window, counter->in_seconds ? RESP_EX : RESP_PX);
	if (words->details.window > 0)
		arguments.window_ms = (int64_t)words->details.window * (counter->in_seconds ? 1000 : 1);
	arguments.block_ms = read_ms(call, words, counter->block, RESP_PX);
	arguments.limit = read_limit(call, words, counter->limit);
	arguments.ban = read_limit(call, words, counter->ban);
	return arguments;
}

/* Operations ----------------------------------------------------------------------------------------------- */

static struct kv_step *expire(struct resp_call *call, const struct bytes *key, int64_t ms)
{
	struct kv_step *step = resp_step(call, KV_STEP_EXPIRE, key);
	step->deadline = KV_DEADLINE_AFTER;
	step->time = (uint64_t)ms;
	return step;
}

static void set_above(struct kv_step *step, int64_t limit)
{
	step->condition = KV_IF_ABOVE;
	step->revision = (uint64_t)limit;
}

/* Deletes the counter if it has no TTL, which means that no window is running. The operation adds 0 ms to the TTL, so an existing TTL stays
 * unchanged, and a key without one expires at once. */
static void remove_unless_running(struct resp_call *call, const struct bytes *key)
{
	resp_step(call, KV_STEP_EXPIRE, key)->deadline = KV_DEADLINE_LATER;
}

static void add_count(struct resp_call *call, const struct counter *counter, const struct bytes *key, const struct arguments *arguments)
{
	if (counter->start == START_AND_RESET)
		remove_unless_running(call, key);
	resp_step(call, KV_STEP_ADD, key)->first = arguments->amount;
	struct kv_step *start = expire(call, key, arguments->window_ms);
	if (counter->start == START_AT_ONE)
		resp_set_wanted(start, KV_IF_EQUAL, &(struct bytes){(const uint8_t *)"1", 1});
	else if (counter->start == START_AT_AMOUNT)
		resp_set_wanted(start, KV_IF_EQUAL, &arguments->amount_text);
	else if (!arguments->renews)
		start->flags = KV_STEP_IF_NO_DEADLINE;
}

/* Emulates a window that doubles with each hit over the limit. Adds one EXPIRE operation for each possible length, which runs only if the
 * count is high enough. The last operation that runs decides the length. */
static void add_longer_windows(struct resp_call *call, const struct bytes *key, const struct arguments *arguments)
{
	int64_t limit = arguments->limit, ms = arguments->window_ms;
	set_above(expire(call, key, ms), limit);
	while (!arguments->extends && ms < LUA_INTEGER_MAX) {
		ms = 2 * ms < LUA_INTEGER_MAX ? 2 * ms : LUA_INTEGER_MAX;
		set_above(expire(call, key, ms), ++limit);
	}
}

static void add_block(struct resp_call *call, const struct bytes *keys, const struct arguments *arguments)
{
	remove_unless_running(call, &keys[1]);
	set_above(resp_step(call, KV_STEP_SIZE, &keys[0]), arguments->limit);
	struct kv_step *step = resp_step(call, KV_STEP_PUT, &keys[1]);
	resp_set_value(call, step, &(struct bytes){(const uint8_t *)"1", 1});
	step->flags = KV_STEP_THEN;
	step->condition = KV_IF_ABSENT;
	step->deadline = KV_DEADLINE_AFTER;
	step->time = (uint64_t)arguments->block_ms;
}

/* Decrements the counter if it is above 0. */
static void add_refund(struct resp_call *call, const struct bytes *key, const struct arguments *arguments)
{
	struct kv_step *step = resp_step(call, KV_STEP_ADD, key);
	step->first = -1;
	set_above(step, 0);
	expire(call, key, arguments->window_ms)->flags = KV_STEP_THEN | KV_STEP_IF_NO_DEADLINE;
}

static void add_decrement(struct resp_call *call, const struct bytes *key, int64_t amount)
{
	struct kv_step *step = resp_step(call, KV_STEP_ADD, key);
	step->condition = KV_IF_PRESENT;
	if (ckd_sub(&step->first, 0, amount))
		resp_fail(call, "ERR decrement would overflow");
}

/* The reply ------------------------------------------------------------------------------------------------ */

struct counter_outcome {
	struct kv_result sum; /* the counter's value, from an ADD or a GET */
	int64_t ttls[2];      /* PTTL of each key that was read */
	unsigned n_ttls;
};

static void handle_result(const struct resp_response *response, struct counter_outcome *outcome, const struct kv_step *step,
			  const struct kv_result *result)
{
	if (step->operation == KV_STEP_ADD)
		outcome->sum = *result;
	if (step->operation != KV_STEP_GET || outcome->n_ttls == 2)
		return;
	int64_t *ttl = &outcome->ttls[outcome->n_ttls++];
	*ttl = resp_remaining_ms(response, result);
	if ((step->flags & KV_STEP_VALUE) == 0)
		return;
	/* Scripts that only read or refund report 0 for a missing counter or TTL. */
	*ttl = *ttl > 0 ? *ttl : 0;
	outcome->sum = (struct kv_result){.status = KV_STEP_OK};
	if (result->has_value && !kv_integer_parse(result->value, result->value_size, &outcome->sum.number))
		outcome->sum.status = KV_STEP_NO_NUMBER;
}

static void write_limiter(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	struct resp_writer *writer = response->writer;
	struct kv_results results = response->results;
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct counter_outcome outcome = {.n_ttls = 0};
	struct counter_context record;
	struct kv_step step;
	struct kv_result result;
	memcpy(&record, answer->context, sizeof record);
	while (kv_steps_next(&steps, &step) && kv_results_next(&results, &result))
		handle_result(response, &outcome, &step, &result);
	if (resp_write_failure(writer, &outcome.sum))
		return;
	if (outcome.sum.status == KV_STEP_MISMATCH) {
		resp_put_text(writer, "NEX");
		return;
	}
	if (record.reply == REPLY_NULL) {
		resp_put_null(writer);
		return;
	}
	if (record.reply != REPLY_COUNT)
		resp_put_array(writer, record.reply == REPLY_COUNT_TTL ? 2 : record.reply == REPLY_BAN ? 3 : 4);
	resp_put_integer(writer, outcome.sum.number);
	if (record.reply != REPLY_COUNT)
		resp_put_integer(writer, outcome.ttls[0]);
	if (record.reply == REPLY_BAN && outcome.sum.number > record.banned_above)
		resp_put_integer(writer, 1);
	else if (record.reply == REPLY_BAN)
		resp_put_null(writer);
	if (record.reply == REPLY_BLOCK) {
		resp_put_integer(writer, outcome.ttls[1] >= 0);
		resp_put_integer(writer, outcome.ttls[1] >= 0 ? outcome.ttls[1] : 0);
	}
}

static const struct resp_reply_type limiter_reply = {.write_reply = write_limiter};

/* The scripts --------------------------------------------------------------------------------------------- */

static void write_sum_or_initial(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result sum = {0};
	(void)kv_results_next(&results, &sum);
	if (sum.status == KV_STEP_MISMATCH)
		memcpy(&sum.number, response->answer->context, sizeof sum.number);
	if (!resp_write_failure(response->writer, &sum))
		resp_put_integer(response->writer, sum.number);
}

static const struct resp_reply_type sum_or_initial_reply = {.write_reply = write_sum_or_initial};

/* The arguments are the TTL in seconds, the increment and the initial value. A TTL of 0 means that a new key never expires. */
static void increment_or_initialise(struct resp_call *call, const struct script_words *words)
{
	int64_t ttl_ms = has_text(words, 1, "0") ? 0 : read_ms(call, words, 1, RESP_EX);
	int64_t amount = read_number(call, words, 2, 0), initial = read_number(call, words, 3, 0);
	if (words->n_keys == 0)
		resp_fail(call, SCRIPT_TOO_FEW_WORDS);
	if (resp_has_failed(call))
		return;
	/* The increment comes first, so that it does not apply to a key that this transaction creates. */
	struct kv_step *step = resp_step(call, KV_STEP_ADD, words->keys);
	step->condition = KV_IF_PRESENT;
	step->first = amount;
	step = resp_step(call, KV_STEP_PUT, words->keys);
	step->condition = KV_IF_ABSENT;
	step->deadline = ttl_ms > 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_NONE;
	step->time = (uint64_t)ttl_ms;
	resp_set_value(call, step, &words->arguments[2]);
	resp_add_context(call, &initial, sizeof initial);
	call->reply_type = &sum_or_initial_reply;
}

void resp_run_counter_script(struct resp_call *call, enum script script, const struct script_words *words)
{
	if (script == SCRIPT_INCR_OR_INIT) {
		increment_or_initialise(call, words);
		return;
	}
	const struct counter handwritten = {.start = START_AT_ONE,
					    .reply = words->details.returns_count ? REPLY_COUNT : REPLY_NULL,
					    .in_seconds = words->details.in_seconds,
					    .window = words->details.window_at,
					    .amount = words->details.amount_at};
	const struct counter *counter = script == SCRIPT_INCR_EXPIRE ? &handwritten : &counters[script];
	const struct bytes *keys = words->keys;
	bool only_reports = script == SCRIPT_FASTIFY_READ || script == SCRIPT_FASTIFY_REFUND;
	if (words->n_keys < (counter->block > 0 ? 2 : 1))
		resp_fail(call, SCRIPT_TOO_FEW_WORDS);
	const struct arguments arguments = read_arguments(call, counter, words);
	if (resp_has_failed(call))
		return;
	if (script == SCRIPT_DECREMENT_PRESENT)
		add_decrement(call, keys, arguments.amount);
	else if (script == SCRIPT_FASTIFY_REFUND)
		add_refund(call, keys, &arguments);
	else if (counter->start != START_NEVER)
		add_count(call, counter, keys, &arguments);
	if (arguments.extends || arguments.doubles)
		add_longer_windows(call, keys, &arguments);
	if (counter->reply != REPLY_COUNT && counter->reply != REPLY_NULL)
		resp_step(call, KV_STEP_GET, keys)->flags = only_reports ? KV_STEP_VALUE : 0;
	if (counter->block > 0) {
		add_block(call, keys, &arguments);
		(void)resp_step(call, KV_STEP_GET, &keys[1]);
	}
	const struct counter_context record = {counter->reply, arguments.ban == -1 ? INT64_MAX : arguments.limit + arguments.ban};
	resp_add_context(call, &record, sizeof record);
	call->reply_type = &limiter_reply;
}
