/* Runs a command's handler, and provides the helpers that handlers share for errors, arguments and operations. The error texts match Redis
 * 7.0. */
#include "bridge/proxy/resp/internal.h"

#include <stdckdint.h>

const struct bytes resp_message_key = {(const uint8_t *)"!", 1};

/* Operations ----------------------------------------------------------------------------------------------- */

static struct kv_step *new_step(struct resp *resp)
{
	if (resp->n_steps == resp->steps_capacity) {
		size_t capacity = resp->steps_capacity == 0 ? 16 : 2 * resp->steps_capacity;
		struct kv_step *steps = memory_resize(resp->steps, capacity, sizeof *steps);
		if (steps == NULL)
			return NULL;
		resp->steps = steps;
		resp->steps_capacity = capacity;
	}
	return &resp->steps[resp->n_steps++];
}

static const struct key_space *space_of(const struct resp_call *call)
{
	return call->request.space != NULL ? call->request.space : call->client->codec_state->space;
}

static size_t key_size_max(const struct resp_call *call)
{
	return KV_KEY_SIZE_MAX - space_of(call)->prefix_size;
}

void resp_check_key(struct resp_call *call, const struct bytes *key)
{
	if (key->size == 0)
		call->problem = RESP_EMPTY_KEY;
	else if (key->size > key_size_max(call) && space_of(call)->prefix_size > 0)
		resp_fail(call, "LIMIT %s", space_of(call)->too_long);
	else if (key->size > KV_KEY_SIZE_MAX)
		call->problem = "LIMIT the key is longer than 1024 bytes";
}

struct bytes resp_stored_key(struct resp_call *call, const struct bytes *key)
{
	if (key->size > key_size_max(call) && resp_uses_cache(call))
		return resp_shorten_key(call, key, key_size_max(call));
	resp_check_key(call, key);
	return *key;
}

static const char *explain_step_limit(const struct resp_call *call)
{
	if (resp_batch_kind(call) != RESP_NO_BATCH)
		return RESP_BATCH_TOO_LARGE;
	if (resp_batch_kind_of_command(call->command) == RESP_BATCH_WRITES && !call->in_exec)
		return "LIMIT only a declared cache changes more than 4096 keys at once; nothing was written. Split the request";
	return "LIMIT the request has more than 4096 keys; nothing was written. Split it into several requests";
}

static struct kv_step *add_step(struct resp_call *call, enum kv_step_operation operation, struct bytes key)
{
	static struct kv_step nowhere; /* If no operation can be added, this dummy is returned, so that callers need no NULL check. */
	struct resp *resp = call->resp;
	const bool is_allowed = resp->n_steps < KV_STEPS_MAX || resp->n_steps < resp_batch_steps_max(call);
	struct kv_step *step = is_allowed ? new_step(resp) : NULL;
	if (step == NULL) {
		call->problem = is_allowed ? RESP_NO_MEMORY : explain_step_limit(call);
		resp->overflow = true;
		step = &nowhere;
	}
	*step = (struct kv_step){.operation = (uint8_t)operation, .key = key.data, .key_size = (uint16_t)key.size};
	return step;
}

struct kv_step *resp_step(struct resp_call *call, enum kv_step_operation operation, const struct bytes *key)
{
	return add_step(call, operation, resp_stored_key(call, key));
}

void resp_step_on_keys(struct resp_call *call, enum kv_step_operation operation, uint8_t flags)
{
	const struct resp_command *command = call->command;
	bool takes_value = kv_step_type((uint8_t)operation)->argument == KV_ARGUMENT_VALUE;
	if (command->key_step == 2 && call->n % 2 == 0) {
		resp_fail(call, "ERR wrong number of arguments for '%s' command", command->name);
		return;
	}
	for (uint32_t k = command->first_key; k <= resp_last_key(command, call->n); k += command->key_step) {
		struct kv_step *step = resp_step(call, operation, &call->words[k]);
		step->flags = flags;
		if (takes_value)
			resp_set_value(call, step, &call->words[k + 1]);
	}
}

struct kv_step *resp_prefix_step(struct resp_call *call, enum kv_step_operation operation, const struct bytes *prefix)
{
	if (prefix->size == 0)
		return add_step(call, operation, (struct bytes){resp_message_key.data, 0});
	resp_check_key(call, prefix);
	return add_step(call, operation, *prefix);
}

void resp_set_value(struct resp_call *call, struct kv_step *step, const struct bytes *value)
{
	if (value->size > KV_VALUE_SIZE_MAX && step->operation == KV_STEP_PUT && resp_uses_cache(call))
		call->has_large_value = true;
	else if (value->size > KV_VALUE_SIZE_MAX)
		call->problem = RESP_VALUE_TOO_LONG;
	step->argument = value->data;
	step->argument_size = (uint32_t)value->size;
}

void resp_set_wanted(struct kv_step *step, uint8_t condition, const struct bytes *wanted)
{
	step->condition = condition;
	step->wanted = wanted->data;
	step->wanted_size = (uint32_t)wanted->size;
}

uint8_t *resp_scratch(struct resp_call *call, size_t size)
{
	struct resp_scratch *scratch = memory_get(sizeof *scratch + size);
	if (scratch == NULL) {
		call->problem = RESP_NO_MEMORY;
		call->resp->overflow = true;
		return NULL;
	}
	scratch->next = call->resp->scratch;
	call->resp->scratch = scratch;
	return (uint8_t *)(scratch + 1);
}

void resp_add_context(struct resp_call *call, const void *bytes, size_t size)
{
	struct output context = {.pool = call->resp->options.pool, .buffer = &call->resp->context};
	output_add(&context, bytes, size);
	call->resp->overflow |= context.failed;
	if (context.failed)
		call->problem = RESP_NO_MEMORY;
}

void resp_add_cost(struct resp_call *call, uint64_t cost_ns)
{
	call->resp->cost_ns += cost_ns;
	call->resp->overflow |= call->in_exec && call->resp->cost_ns > RESP_BUDGET_NS;
}

struct kv_range *resp_range(struct resp_call *call, const uint8_t *prefix, size_t prefix_size)
{
	struct resp *resp = call->resp;
	if (prefix_size > KV_KEY_SIZE_MAX)
		prefix_size = KV_KEY_SIZE_MAX;
	resp->range = (struct kv_range){.from = prefix, .from_size = prefix_size, .end = resp->range_end};
	resp->range.end_size = kv_prefix_end(prefix, prefix_size, resp->range_end);
	call->request.type = KV_REQUEST_RANGE;
	call->request.range = &resp->range;
	return &resp->range;
}

void resp_range_after(struct kv_range *range, const struct bytes *key)
{
	if (line_compare(key, &(struct bytes){range->from, range->from_size}) < 0)
		return;
	range->from = key->data;
	range->from_size = key->size;
	range->flags |= KV_RANGE_AFTER;
}

/* Arguments ------------------------------------------------------------------------------------------------ */

void resp_fail(struct resp_call *call, const char *format, ...)
{
	va_list arguments;
	if (resp_has_failed(call))
		return;
	call->reply.output->buffer->len = call->reply_at;
	va_start(arguments, format);
	resp_put_verror(&call->reply, format, arguments);
	va_end(arguments);
	call->error_end = resp_mark(&call->reply);
	if (call->reply.output->failed)
		call->problem = RESP_NO_MEMORY;
}

void resp_fail_without_leader(struct resp_call *call, const char *text)
{
	const struct resp_options *options = &call->resp->options;
	resp_fail(call, "NOMAJORITY %s", options->applications.explain != NULL ? options->applications.explain(options->arg, text) : text);
}

void resp_syntax_error(struct resp_call *call)
{
	resp_fail(call, "ERR syntax error");
}

unsigned resp_choice(const struct bytes *word, const char *choices)
{
	for (unsigned choice = 1;; choice++) {
		const char *end = strchrnul(choices, ' ');
		if ((size_t)(end - choices) == word->size && strncasecmp(choices, (const char *)word->data, word->size) == 0)
			return choice;
		if (*end == '\0')
			return 0;
		choices = end + 1;
	}
}

int64_t resp_integer(struct resp_call *call, const struct bytes *word)
{
	int64_t number;
	if (kv_integer_parse(word->data, word->size, &number))
		return number;
	resp_fail(call, RESP_NO_INTEGER);
	return 0;
}

int64_t resp_valid_ms(const struct resp_call *call, enum resp_time unit, int64_t time)
{
	int64_t now_ms = unit == RESP_EX || unit == RESP_PX ? (int64_t)(call->resp->options.time_us() / 1000) : 0;
	if (time <= 0 || ((unit == RESP_EX || unit == RESP_EXAT) && ckd_mul(&time, time, 1000)))
		return 0;
	return time <= INT64_MAX - now_ms ? time : 0;
}

void resp_set_time(struct resp_call *call, struct kv_step *step, enum resp_time unit, const struct bytes *word)
{
	step->deadline = unit == RESP_EX || unit == RESP_PX ? KV_DEADLINE_AFTER : KV_DEADLINE_AT;
	step->time = (uint64_t)resp_valid_ms(call, unit, resp_integer(call, word));
	if (step->time == 0)
		resp_fail(call, "ERR invalid expire time in '%s' command", call->command->name);
}

/* Running -------------------------------------------------------------------------------------------------- */

/* Checks and adapts the values in the operations that a handler has added. */
static void finish_values(struct resp_call *call, size_t first_step)
{
	const struct resp *resp = call->resp;
	for (size_t k = first_step; k < resp->n_steps; k++)
		if (resp->steps[k].wanted_size > KV_VALUE_SIZE_MAX && !resp_has_failed(call))
			call->problem = RESP_VALUE_TOO_LONG;
	if (call->has_large_value && !resp_has_failed(call))
		resp_evict_large_values(call, first_step);
}

/* Splits a batch that may exceed the limits of one transaction, and rejects any other request that does not fit into a log entry. */
static void fit_request(struct resp_call *call)
{
	const struct resp *resp = call->resp;
	const bool is_exec = call->command->run == resp_exec;
	const bool fits =
		resp->n_steps <= KV_STEPS_MAX && key_space_steps_size(space_of(call), resp->steps, resp->n_steps) <= KV_STEPS_SIZE_MAX;
	if (fits && resp_write_is_short(resp->steps, resp->n_steps))
		return;
	const enum resp_batch_kind kind = is_exec ? call->exec_kind : resp_batch_kind(call);
	if (kind == RESP_BATCH_READS && !fits)
		resp_long_read_begin(call);
	else if (!(kind == RESP_BATCH_WRITES && resp_long_write_begin(call)) && !fits)
		call->problem = is_exec ? RESP_MULTI_TOO_LARGE
					: "LIMIT the request is larger than 1 MiB; nothing was written. Split it into several requests";
}

bool resp_run(struct resp_call *call)
{
	struct resp *resp = call->resp;
	size_t n_steps = resp->n_steps;
	call->reply_at = resp->reply.len;
	call->request.kind = call->client->stale ? REQUEST_STALE : REQUEST_READ;
	if ((call->command->flags & RESP_SHORT) != 0 && call->n > RESP_SHORT_WORDS_MAX)
		call->problem = "LIMIT this command accepts at most 1000 words; use several requests";
	else if (!resp_is_in_wrong_database(call))
		call->command->run(call);
	if (call->waits)
		return false;
	finish_values(call, n_steps);
	/* A command that EXEC runs is not checked against the request size limit here, because EXEC checks all its commands together. */
	if (!resp_has_failed(call) && !call->in_exec)
		fit_request(call);
	if (!TAILQ_EMPTY(&resp->monitors))
		resp_feed_monitors(call);
	if (resp_has_failed(call)) {
		resp->n_steps = n_steps;
		resp->reply.len = call->error_end > 0 ? call->error_end : call->reply_at;
		if (call->error_end == 0)
			resp_put_error(&call->reply, "%s", call->problem);
		resp_record_error(call);
		if (call->closes_on_error && !call->in_exec) {
			resp->reply.len = call->reply_at;
			call->last = true;
		}
		return false;
	}
	bool needs_cluster = resp->n_steps > n_steps || call->request.range != NULL || call->request.kind == REQUEST_HOLD ||
			     call->request.kind == REQUEST_STATUS || call->request.type == KV_REQUEST_WATCH;
	raft_assert(!needs_cluster || call->reply_type != NULL);
	if (!needs_cluster && resp->reply.len == call->reply_at)
		resp_put_simple(&call->reply, "OK");
	return needs_cluster;
}
