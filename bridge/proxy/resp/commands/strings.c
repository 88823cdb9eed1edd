/* String commands: GET, SET, INCR and their relatives. */
#include "bridge/proxy/resp/internal.h"

#include "common/base/hash.h"

#include <stdckdint.h>

#define NO_FLOAT "ERR value is not a valid float"

/* Options -------------------------------------------------------------------------------------------------- */

/* Parses a digest of 16 hexadecimal digits, as DIGEST returns it. */
static bool read_digest(const struct bytes *word, uint64_t *ret_digest)
{
	uint64_t digest = 0;
	for (size_t k = 0; k < word->size; k++) {
		uint8_t c = word->data[k] | 0x20;
		if (word->size != 16 || !((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f')))
			return false;
		digest = digest << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
	}
	*ret_digest = digest;
	return word->size == 16;
}

/* Returns KV_IF_ANY if the word is no condition. */
static uint8_t condition_of(const struct bytes *word)
{
	static const uint8_t conditions[] = {KV_IF_ANY,	      KV_IF_ABSENT, KV_IF_PRESENT,     KV_IF_EQUAL,
					     KV_IF_DIFFERENT, KV_IF_DIGEST, KV_IF_OTHER_DIGEST};
	return conditions[resp_choice(word, "nx xx ifeq ifne ifdeq ifdne")];
}

struct set_options {
	uint8_t condition; /* enum kv_condition */
	enum resp_time unit;
	const struct bytes *time;
	const struct bytes *wanted; /* the value or digest of a condition that compares */
	bool untimed;		    /* KEEPTTL or PERSIST was given */
	bool get;
};

/* Parses the options of SET, starting at word `first`. `untimed` names the option that excludes a time. */
static struct set_options read_options(struct resp_call *call, uint32_t first, const char *untimed)
{
	struct set_options options = {.condition = KV_IF_ANY};
	for (uint32_t k = first; k < call->n; k++) {
		const struct bytes *word = &call->words[k];
		uint8_t condition = condition_of(word);
		enum resp_time unit = resp_choice(word, RESP_TIME_OPTIONS);
		bool has_next = k + 1 < call->n;
		if (condition == KV_IF_ABSENT || condition == KV_IF_PRESENT) {
			if (options.condition != KV_IF_ANY && options.condition != condition)
				resp_syntax_error(call);
			options.condition = condition;
		} else if (condition != KV_IF_ANY && options.condition == KV_IF_ANY && has_next) {
			options.condition = condition;
			options.wanted = &call->words[++k];
		} else if (unit != RESP_TIME_NONE && (options.time == NULL || options.unit == unit) && has_next) {
			options.unit = unit;
			options.time = &call->words[++k];
		} else if (resp_is(word, "get")) {
			options.get = true;
		} else if (resp_is(word, untimed)) {
			options.untimed = true;
		} else {
			resp_syntax_error(call);
		}
	}
	if (options.untimed && options.time != NULL)
		resp_syntax_error(call);
	return options;
}

/* Returns false if the condition has an invalid digest. */
static bool set_condition(struct kv_step *step, const struct set_options *options)
{
	step->condition = options->condition;
	if (options->wanted == NULL)
		return true;
	if (options->condition == KV_IF_DIGEST || options->condition == KV_IF_OTHER_DIGEST)
		return read_digest(options->wanted, &step->revision);
	resp_set_wanted(step, options->condition, options->wanted);
	return true;
}

/* Reading ------------------------------------------------------------------------------------------------- */

/* Also counts the keyspace hits and misses of INFO. */
static void write_counted_value(const struct resp_response *response, const struct kv_result *result)
{
	struct resp_counts *counts = &response->client->application->counts;
	counts->hits += result->has_value;
	counts->misses += !result->has_value;
	resp_write_value(response, result);
}

/* This is also the reply of the writes that return the old value. */
static const struct resp_reply_type value_reply = {.write_result = write_counted_value, .plain_operation = KV_STEP_GET};

void resp_get(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, KV_STEP_VALUE);
	call->reply_type = &value_reply;
}

static void write_values(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result result;
	uint32_t mark = resp_mark(response->writer), n = 0;
	if (resp_write_skipped(response->writer, results, true)) { /* This happens only in an EXEC that is no batch. */
		resp_record_rejection(response->resp, response->client, "mget", "the values have more than 1 MiB together");
		return;
	}
	for (; kv_results_next(&results, &result); n++)
		write_counted_value(response, &result);
	resp_put_before(response->writer, mark, resp_put_array, n);
}

static const struct resp_reply_type values_reply = {.write_reply = write_values, .reports_limits = true, .is_read_batch = true};

void resp_mget(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, KV_STEP_VALUE);
	call->reply_type = &values_reply;
}

static const struct resp_reply_type getex_no_integer_reply = {.if_done = "-" RESP_NO_INTEGER, .if_missing = RESP_NULL};
static const struct resp_reply_type getex_invalid_time_reply = {.if_done = "-ERR invalid expire time in 'getex' command",
								.if_missing = RESP_NULL};

/* As in Redis, GETEX reports an invalid expire time only if the key exists. */
static const struct resp_reply_type *getex_reply(const struct resp_call *call, const struct set_options *options)
{
	int64_t time;
	if (options->time == NULL)
		return &value_reply;
	if (!kv_integer_parse(options->time->data, options->time->size, &time))
		return &getex_no_integer_reply;
	return resp_valid_ms(call, options->unit, time) != 0 ? &value_reply : &getex_invalid_time_reply;
}

void resp_getex(struct resp_call *call)
{
	const struct set_options options = read_options(call, 2, "persist");
	if (options.get || options.condition != KV_IF_ANY)
		resp_syntax_error(call);
	call->reply_type = getex_reply(call, &options);
	bool is_valid = call->reply_type == &value_reply, expires = is_valid && call->n > 2;
	struct kv_step *step = resp_step(call, expires ? KV_STEP_EXPIRE : KV_STEP_GET, &call->words[1]);
	step->flags = is_valid ? KV_STEP_VALUE : 0;
	if (expires && options.time != NULL)
		resp_set_time(call, step, options.unit, options.time);
}

/* A missing key gives an empty string. */
static void write_part(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_string(response->writer, result->value, result->value_size);
}

static const struct resp_reply_type getrange_reply = {.write_result = write_part};

void resp_getrange(struct resp_call *call)
{
	int64_t first = resp_integer(call, &call->words[2]), last = resp_integer(call, &call->words[3]);
	struct kv_step *step = resp_step(call, KV_STEP_PART, &call->words[1]);
	step->first = first;
	step->last = last;
	call->reply_type = &getrange_reply;
}

void resp_strlen(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_SIZE, 0);
	call->reply_type = &resp_number_reply;
}

static void write_digest(const struct resp_response *response, const struct kv_result *result)
{
	char digest[17];
	(void)snprintf(digest, sizeof digest, "%016llx", (unsigned long long)hash_bytes(result->value, result->value_size));
	resp_put_text(response->writer, digest);
}

static const struct resp_reply_type digest_reply = {.write_result = write_digest, .if_missing = RESP_NULL};

void resp_digest(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, KV_STEP_VALUE);
	call->reply_type = &digest_reply;
}

/* SET and its old forms ------------------------------------------------------------------------------------ */

static struct kv_step *put(struct resp_call *call, const struct bytes *key, const struct bytes *value, const struct set_options *options)
{
	struct kv_step *step = resp_step(call, KV_STEP_PUT, key);
	resp_set_value(call, step, value);
	if (options->time != NULL)
		resp_set_time(call, step, options->unit, options->time);
	if (options->untimed)
		step->deadline = KV_DEADLINE_KEEP;
	return step;
}

void resp_set(struct resp_call *call)
{
	const struct set_options options = read_options(call, 3, "keepttl");
	struct kv_step *step = put(call, &call->words[1], &call->words[2], &options);
	if (!set_condition(step, &options))
		resp_fail(call, "ERR digest must be exactly 16 hexadecimal characters");
	step->flags = options.get ? KV_STEP_VALUE : 0;
	call->reply_type = options.get ? &value_reply : &resp_ok_or_null_reply;
}

void resp_setnx(struct resp_call *call)
{
	put(call, &call->words[1], &call->words[2], &(struct set_options){0})->condition = KV_IF_ABSENT;
	call->reply_type = &resp_flag_reply;
}

/* The variant is the unit of the time. */
void resp_setex(struct resp_call *call)
{
	(void)put(call, &call->words[1], &call->words[3],
		  &(struct set_options){.unit = (enum resp_time)call->command->variant, .time = &call->words[2]});
	call->reply_type = &resp_ok_reply;
}

void resp_getset(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_PUT, KV_STEP_VALUE);
	call->reply_type = &value_reply;
}

void resp_mset(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_PUT, 0);
	call->reply_type = &resp_ok_reply;
}

/* Writes the pairs of key and value from word `first` up to `end`. All keys are checked before any key is written. */
static void put_all(struct resp_call *call, uint32_t first, uint32_t end, const struct set_options *options)
{
	for (uint32_t k = first; k < end && options->condition != KV_IF_ANY; k += 2)
		resp_step(call, KV_STEP_CHECK, &call->words[k])->condition = options->condition;
	for (uint32_t k = first; k < end; k += 2)
		(void)put(call, &call->words[k], &call->words[k + 1], options);
}

void resp_msetnx(struct resp_call *call)
{
	if (call->n % 2 == 0)
		resp_fail(call, "ERR wrong number of arguments for 'msetnx' command");
	else
		put_all(call, 1, call->n, &(struct set_options){.condition = KV_IF_ABSENT});
	call->reply_type = &resp_flag_reply;
}

/* MSETEX numkeys key value … [NX | XX] [expiry | KEEPTTL] */
void resp_msetex(struct resp_call *call)
{
	int64_t n = resp_integer(call, &call->words[1]);
	if (n < 1 || n > (int64_t)(call->n - 2) / 2) {
		resp_fail(call, n < 1 ? "ERR invalid numkeys value" : "ERR wrong number of key-value pairs");
		return;
	}
	uint32_t end = 2 + 2 * (uint32_t)n;
	const struct set_options options = read_options(call, end, "keepttl");
	if (options.get || options.wanted != NULL)
		resp_syntax_error(call);
	put_all(call, 2, end, &options);
	call->reply_type = &resp_flag_reply;
}

/* Deleting ------------------------------------------------------------------------------------------------ */

void resp_getdel(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_DELETE, KV_STEP_VALUE);
	call->reply_type = &value_reply;
}

/* DELEX key [IFEQ | IFNE | IFDEQ | IFDNE value] */
void resp_delex(struct resp_call *call)
{
	struct kv_step *step = resp_step(call, KV_STEP_DELETE, &call->words[1]);
	const struct set_options options = read_options(call, 2, "keepttl");
	if (call->n != 2 && (call->n != 4 || options.wanted == NULL || !set_condition(step, &options)))
		resp_syntax_error(call);
	call->reply_type = &resp_flag_reply;
}

void resp_delifeq(struct resp_call *call)
{
	resp_set_wanted(resp_step(call, KV_STEP_DELETE, &call->words[1]), KV_IF_EQUAL, &call->words[2]);
	call->reply_type = &resp_flag_reply;
}

/* Changing a value ----------------------------------------------------------------------------------------- */

/* INCR, DECR, INCRBY and DECRBY. The variant is the sign. */
void resp_add(struct resp_call *call)
{
	int64_t number = call->n == 3 ? resp_integer(call, &call->words[2]) : 1;
	if (ckd_mul(&number, number, call->command->variant))
		resp_fail(call, "ERR decrement would overflow");
	resp_step(call, KV_STEP_ADD, &call->words[1])->first = number;
	call->reply_type = &resp_number_reply;
}

static void write_decimal(const struct resp_response *response)
{
	const struct kv_result result = resp_last_result(response);
	if (result.status == KV_STEP_NO_NUMBER)
		resp_put_error(response->writer, NO_FLOAT);
	else if (result.status == KV_STEP_OVERFLOW)
		resp_put_error(response->writer, "ERR increment would produce NaN or Infinity");
	else
		resp_write_value(response, &result);
}

static const struct resp_reply_type decimal_reply = {.write_reply = write_decimal};

void resp_incrbyfloat(struct resp_call *call)
{
	struct kv_decimal number;
	const struct bytes *word = &call->words[2];
	if (!kv_decimal_parse(word->data, word->size, &number))
		resp_fail(call, NO_FLOAT);
	resp_set_value(call, resp_step(call, KV_STEP_ADD_DECIMAL, &call->words[1]), word);
	call->reply_type = &decimal_reply;
}

void resp_append(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_APPEND, 0);
	call->reply_type = &resp_number_reply;
}

void resp_setrange(struct resp_call *call)
{
	int64_t position = resp_integer(call, &call->words[2]);
	if (position < 0)
		resp_fail(call, "ERR offset is out of range");
	struct kv_step *step = resp_step(call, KV_STEP_OVERWRITE, &call->words[1]);
	step->first = position;
	resp_set_value(call, step, &call->words[3]);
	call->reply_type = &resp_number_reply;
}
