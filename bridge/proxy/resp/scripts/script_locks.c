/* Emulates the Lua scripts of lock and cache libraries. Most of them compare a key's value with a lock token. */
#include "bridge/proxy/resp/scripts/scripts.h"

#include <stdckdint.h>

#define BAD_ARGUMENT "-ERR invalid expire time or number in script"
#define AIO_ERROR "-ERR ERROR" /* aioredlock's scripts fail with this error if another client holds the lock. */

/* Replies ------------------------------------------------------------------------------------------------- */

static const struct resp_reply_type lua_boolean_reply = {.if_done = ":1", .if_missing = RESP_NULL, .if_mismatch = RESP_NULL};
static const struct resp_reply_type ok_or_zero_reply = {.if_done = "+OK", .if_missing = ":0", .if_mismatch = ":0"};
static const struct resp_reply_type sign_reply = {.if_done = ":1", .if_missing = ":-1", .if_mismatch = ":-1"};
static const struct resp_reply_type aio_acquire_reply = {.if_done = "+OK", .if_missing = "+OK", .if_mismatch = AIO_ERROR};
static const struct resp_reply_type aio_release_reply = {.if_done = ":1", .if_missing = "+OK", .if_mismatch = AIO_ERROR};

/* These three are the replies of reject_argument, which fail only if the script's condition holds. */
static const struct resp_reply_type invalid_argument_reply = {
	.if_done = BAD_ARGUMENT, .if_missing = BAD_ARGUMENT, .if_mismatch = RESP_NULL};
static const struct resp_reply_type extend_no_integer_reply = {.if_done = "-" RESP_NO_INTEGER, .if_missing = ":0", .if_mismatch = ":0"};
static const struct resp_reply_type extend_invalid_time_reply = {
	.if_done = "-ERR invalid expire time in 'pexpire' command", .if_missing = ":0", .if_mismatch = ":0"};

/* Writes 0 if another client holds the lock, or -1 if the key is missing. */
static void write_not_released(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, result->revision == 0 ? -1 : 0);
}

static const struct resp_reply_type release_or_missing_reply = {.if_done = ":1", .write_result = write_not_released};

static const struct resp_reply_type aio_ttl_reply = {.write_result = resp_write_ttl, .if_missing = "+OK", .if_mismatch = AIO_ERROR};
static const struct resp_reply_type holder_pttl_reply = {.write_result = resp_write_pttl, .if_missing = ":-3", .if_mismatch = ":-3"};

static void write_value_and_pttl(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_array(response->writer, 2);
	resp_write_value(response, result);
	resp_write_pttl(response, result);
}

static const struct resp_reply_type value_and_pttl_reply = {.write_result = write_value_and_pttl};

/* Writes the lowest PTTL of the script's keys, or 0 if no key expires. Writes null if any key does not contain the client's lock token. */
static void write_shortest_ttl(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result result;
	int64_t shortest = 0;
	bool all = true;
	while (kv_results_next(&results, &result)) {
		int64_t ttl = resp_remaining_ms(response, &result);
		all &= result.status == KV_STEP_OK;
		if (ttl > 0 && (shortest == 0 || ttl < shortest))
			shortest = ttl;
	}
	if (all)
		resp_put_integer(response->writer, shortest);
	else
		resp_put_null(response->writer);
}

static const struct resp_reply_type shortest_ttl_reply = {.write_reply = write_shortest_ttl,
							  .write_failed_check = resp_null_for_failed_check};

/* After any other code than LOADING, django-redis would fall back to GET and SET, which loses concurrent increments. */
static void write_problem_as_loading(const struct resp_response *response)
{
	resp_write_problem_as("LOADING", response->answer, response->writer);
}

static const struct resp_reply_type django_incr_reply = {
	.write_result = resp_write_number, .if_missing = RESP_NULL, .if_mismatch = RESP_NULL, .write_problem = write_problem_as_loading};

/* Symfony turns the exceptions of Predis off, and then takes the object for an error reply as true, which means that it holds the lock.
 * A closed connection raises an exception in Predis and in phpredis, and neither sends the script again. */
static void close_connection(const struct resp_response *response)
{
	response->writer->output->failed = true;
}

static const struct resp_reply_type symfony_reply = {
	.if_done = ":1", .if_missing = RESP_NULL, .if_mismatch = RESP_NULL, .write_problem = close_connection};

/* Steps --------------------------------------------------------------------------------------------------- */

/* Describes how each script translates into transaction steps. */
static const struct plan {
	const struct resp_reply_type *reply_type;
	uint8_t operation, condition;
	uint8_t n_arguments; /* the number of arguments that the script requires; the lock's token is the first, and a TTL is the last */
	bool several;	     /* the script acts on all of KEYS, not only on KEYS[1] */
	bool all;	     /* the script changes or reads its keys only if its condition holds for every key */
	uint8_t n_skipped;   /* the number of ignored script arguments before the lock's token */
} plans[SCRIPT_FIRST_COUNTER] = {
	[SCRIPT_ACQUIRE] = {&resp_ok_or_null_reply, KV_STEP_PUT, KV_IF_ABSENT, 2, false, false, 0},
	[SCRIPT_ACQUIRE_ALL] = {&resp_count_reply, KV_STEP_PUT, KV_IF_ABSENT, 2, true, true, 0},
	[SCRIPT_REACQUIRE] = {&resp_ok_or_null_reply, KV_STEP_PUT, KV_IF_BEGINS | KV_OR_ABSENT, 3, true, true, 0},
	[SCRIPT_EXTEND] = {&resp_flag_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_EXTEND_SECONDS] = {&resp_flag_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_EXTEND_BY] = {&resp_flag_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_EXTEND_OR_ACQUIRE] = {&resp_flag_reply, KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, 2, false, false, 0},
	[SCRIPT_EXTEND_EACH] = {&resp_count_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, true, false, 0},
	[SCRIPT_RENEW_ALL] = {&resp_count_reply, KV_STEP_PUT, KV_IF_EQUAL, 2, true, true, 0},
	[SCRIPT_RELEASE] = {&resp_flag_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, false, false, 0},
	[SCRIPT_RELEASE_OR_MISSING] = {&release_or_missing_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, false, false, 0},
	[SCRIPT_RELEASE_EACH] = {&resp_count_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, true, false, 0},
	[SCRIPT_RELEASE_ALL] = {&resp_ok_or_null_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, true, true, 0},
	[SCRIPT_SHORTEST_TTL] = {&shortest_ttl_reply, KV_STEP_GET, KV_IF_EQUAL, 1, true, true, 0},
	[SCRIPT_ACQUIRE_SECONDS] = {&resp_ok_or_null_reply, KV_STEP_PUT, KV_IF_ABSENT, 2, false, false, 0},
	[SCRIPT_ACQUIRE_OR_EXTEND] = {&resp_ok_or_null_reply, KV_STEP_PUT, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_SHOW] = {&value_and_pttl_reply, KV_STEP_GET, KV_IF_ANY, 0, false, false, 0},
	[SCRIPT_COUNT] = {&django_incr_reply, KV_STEP_ADD, KV_IF_ANY, 1, false, false, 0},
	[SCRIPT_COUNT_PRESENT] = {&django_incr_reply, KV_STEP_ADD, KV_IF_PRESENT, 1, false, false, 0},
	[SCRIPT_SELECT_ACQUIRE_ALL] = {&resp_count_reply, KV_STEP_PUT, KV_IF_ABSENT, 2, true, true, 1},
	[SCRIPT_SELECT_RENEW_ALL] = {&resp_count_reply, KV_STEP_PUT, KV_IF_EQUAL, 2, true, true, 1},
	[SCRIPT_SELECT_RELEASE_EACH] = {&resp_count_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, true, false, 1},
	[SCRIPT_SYMFONY_ACQUIRE] = {&symfony_reply, KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, 2, false, false, 1},
	[SCRIPT_SYMFONY_EXTEND] = {&symfony_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 1},
	[SCRIPT_SYMFONY_TEST] = {&symfony_reply, KV_STEP_GET, KV_IF_EQUAL, 1, false, false, 1},
	[SCRIPT_ACQUIRE_TRUE] = {&lua_boolean_reply, KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, 2, false, false, 0},
	[SCRIPT_EXTEND_TRUE] = {&lua_boolean_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_RELEASE_TRUE] = {&lua_boolean_reply, KV_STEP_DELETE, KV_IF_EQUAL, 1, false, false, 0},
	[SCRIPT_RELEASE_AND_PUBLISH] = {&resp_publish_reply, KV_STEP_DELETE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_WARLOCK_TOUCH] = {&ok_or_zero_reply, KV_STEP_PUT, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_REDLOCK_NET_EXTEND] = {&sign_reply, KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, 2, false, false, 0},
	[SCRIPT_AIO_ACQUIRE] = {&aio_acquire_reply, KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, 2, false, false, 0},
	[SCRIPT_AIO_RELEASE] = {&aio_release_reply, KV_STEP_DELETE, KV_IF_EQUAL | KV_OR_ABSENT, 1, false, false, 0},
	[SCRIPT_AIO_TTL] = {&aio_ttl_reply, KV_STEP_GET, KV_IF_EQUAL, 1, false, false, 0},
	[SCRIPT_EXTEND_ALL] = {&resp_ok_or_null_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, true, true, 0},
	[SCRIPT_HOLDER_PTTL] = {&holder_pttl_reply, KV_STEP_GET, KV_IF_EQUAL, 1, false, false, 0},
	[SCRIPT_EXTEND_OR_PERSIST] = {&resp_flag_reply, KV_STEP_EXPIRE, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_SWAP] = {&resp_flag_reply, KV_STEP_PUT, KV_IF_EQUAL, 2, false, false, 0},
	[SCRIPT_DELETE_OTHER] = {&resp_flag_reply, KV_STEP_DELETE, KV_IF_DIFFERENT, 1, false, false, 0},
};

static void set_condition(struct kv_step *step, uint8_t condition, const struct bytes *arguments)
{
	uint8_t kind = condition & (uint8_t)~KV_OR_ABSENT;
	int64_t size;
	step->condition = condition;
	if (kind != KV_IF_EQUAL && kind != KV_IF_DIFFERENT && kind != KV_IF_BEGINS)
		return;
	resp_set_wanted(step, condition, &arguments[0]);
	/* With KV_IF_BEGINS, the lock's token is a prefix of the script's first argument. The second argument gives the token's length. */
	if (kind == KV_IF_BEGINS && kv_integer_parse(arguments[1].data, arguments[1].size, &size) && size >= 0 &&
	    (uint64_t)size < arguments[0].size)
		step->wanted_size = (uint32_t)size;
}

static void set_time(struct kv_step *step, enum script script, int64_t time)
{
	step->deadline = script == SCRIPT_EXTEND_BY ? KV_DEADLINE_LATER : KV_DEADLINE_AFTER;
	step->time = (uint64_t)time;
	if (time <= 0) { /* a TTL that is not positive deletes the key at once, except in Laravel's refresh() */
		step->deadline = script == SCRIPT_EXTEND_OR_PERSIST ? KV_DEADLINE_NONE : KV_DEADLINE_AT;
		step->time = 0;
	}
	if (script == SCRIPT_EXTEND_BY)
		step->flags = KV_STEP_IF_DEADLINE;
}

/* Handles an invalid TTL or number. The real Lua script would reach that argument, and fail, only if its condition is true. So a GET
 * operation tests the condition, and its result decides whether the reply is an error. */
static void reject_argument(struct resp_call *call, const struct bytes *key, uint8_t condition, const struct bytes *token,
			    const struct resp_reply_type *reply_type)
{
	set_condition(resp_step(call, KV_STEP_GET, key), condition, token);
	call->reply_type = reply_type;
}

static void run_count(struct resp_call *call, const struct plan *plan, const struct bytes *key, const struct bytes *argument)
{
	int64_t number;
	if (!kv_integer_parse(argument->data, argument->size, &number)) {
		reject_argument(call, key, plan->condition, argument, &invalid_argument_reply);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_ADD, key);
	step->first = number;
	step->condition = plan->condition;
}

/* Emulates scripts that test a condition and then call SET or SETEX. */
static void run_acquire(struct resp_call *call, enum script script, const struct bytes *key, const struct bytes *arguments,
			uint32_t n_arguments)
{
	const struct plan *plan = &plans[script];
	enum resp_time unit = script == SCRIPT_ACQUIRE_SECONDS ? RESP_EX : RESP_PX;
	uint8_t condition = plan->condition;
	int64_t time;
	if (script == SCRIPT_ACQUIRE_OR_EXTEND && n_arguments > 2 && line_word_is(&arguments[2], "yes"))
		condition |= KV_OR_ABSENT;
	if (!kv_integer_parse(arguments[1].data, arguments[1].size, &time) || resp_valid_ms(call, unit, time) == 0) {
		reject_argument(call, key, condition, arguments, &invalid_argument_reply);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_PUT, key);
	set_condition(step, condition, arguments);
	resp_set_value(call, step, &arguments[0]);
	set_time(step, script, unit == RESP_EX ? 1000 * time : time);
}

static void run_swap(struct resp_call *call, const struct bytes *key, const struct bytes *arguments)
{
	struct kv_step *step = resp_step(call, KV_STEP_PUT, key);
	set_condition(step, KV_IF_EQUAL, arguments);
	resp_set_value(call, step, &arguments[1]);
}

static void run_release_and_publish(struct resp_call *call, const struct bytes *key, const struct bytes *arguments)
{
	const int64_t reply = 1;
	set_condition(resp_step(call, KV_STEP_CHECK, key), KV_IF_EQUAL, arguments);
	(void)resp_step(call, KV_STEP_DELETE, key);
	resp_add_message(call, &arguments[1], key);
	resp_add_context(call, &reply, sizeof reply);
}

static void run_plan(struct resp_call *call, enum script script, const struct bytes *keys, uint32_t n_keys, const struct bytes *arguments,
		     uint32_t n_arguments)
{
	const struct plan *plan = &plans[script];
	bool timed = plan->operation == KV_STEP_PUT || plan->operation == KV_STEP_EXPIRE;
	int64_t time = 0;
	if (plan->operation == KV_STEP_ADD) {
		run_count(call, plan, &keys[0], &arguments[0]);
		return;
	}
	if (script == SCRIPT_ACQUIRE_SECONDS || script == SCRIPT_ACQUIRE_OR_EXTEND) {
		run_acquire(call, script, &keys[0], arguments, n_arguments);
		return;
	}
	const struct bytes *time_word = &arguments[plan->n_arguments - 1];
	bool extends = plan->operation == KV_STEP_EXPIRE && plan->reply_type == &resp_flag_reply;
	if (extends && !kv_integer_parse(time_word->data, time_word->size, &time)) {
		reject_argument(call, &keys[0], KV_IF_EQUAL, &arguments[0], &extend_no_integer_reply);
		return;
	}
	if (timed)
		time = resp_integer(call, time_word);
	if ((script == SCRIPT_EXTEND_SECONDS || (script == SCRIPT_EXTEND_OR_PERSIST && time > 0)) && ckd_mul(&time, time, 1000))
		time = INT64_MAX;
	if (extends && time > 0 && resp_valid_ms(call, RESP_PX, time) == 0) {
		reject_argument(call, &keys[0], KV_IF_EQUAL, &arguments[0], &extend_invalid_time_reply);
		return;
	}
	if (timed && (time > 0 || plan->operation == KV_STEP_PUT) && resp_valid_ms(call, RESP_PX, time) == 0)
		resp_fail(call, "ERR invalid expire time in script");
	uint32_t n = plan->several ? n_keys : 1;
	bool checks = plan->all && n > 1;
	for (uint32_t k = 0; checks && k < n; k++)
		set_condition(resp_step(call, KV_STEP_CHECK, &keys[k]), plan->condition, arguments);
	for (uint32_t k = 0; k < n; k++) {
		struct kv_step *step = resp_step(call, plan->operation, &keys[k]);
		if (!checks)
			set_condition(step, plan->condition, arguments);
		if (plan->operation == KV_STEP_PUT)
			resp_set_value(call, step, &arguments[0]);
		if (timed)
			set_time(step, script, time);
		if (script == SCRIPT_SHOW)
			step->flags = KV_STEP_VALUE;
		/* In redis-py's script, a nonzero third argument replaces the TTL instead of adding to it. */
		if (script == SCRIPT_EXTEND_BY && n_arguments > 2 && !resp_is(&arguments[2], "0"))
			step->deadline = KV_DEADLINE_AFTER;
	}
}

void resp_run_lock_script(struct resp_call *call, enum script script, const struct script_words *words)
{
	const struct plan *plan = &plans[script];
	const struct bytes *keys = words->keys;
	call->reply_type = plan->reply_type;
	call->closes_on_error = plan->reply_type == &symfony_reply;
	if (script == SCRIPT_SYMFONY_TIME)
		resp_put_integer(&call->reply, 1);
	else if (script == SCRIPT_WARLOCK_TOUCH && words->n_keys >= 3)
		run_plan(call, script, keys, 1, (const struct bytes[]){keys[2], keys[1]}, 2);
	else if (words->n_keys == 0 || words->n_arguments < (uint32_t)plan->n_skipped + plan->n_arguments)
		resp_fail(call, SCRIPT_TOO_FEW_WORDS);
	else if (script == SCRIPT_SWAP)
		run_swap(call, keys, words->arguments);
	else if (script == SCRIPT_RELEASE_AND_PUBLISH)
		run_release_and_publish(call, keys, words->arguments);
	else
		run_plan(call, script, keys, words->n_keys, words->arguments + plan->n_skipped, words->n_arguments - plan->n_skipped);
}
