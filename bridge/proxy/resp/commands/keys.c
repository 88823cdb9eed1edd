/* Generic key commands: DEL, EXISTS, RENAME, OBJECT and their relatives. */
#include "bridge/proxy/resp/internal.h"

#define EMBEDDED_SIZE_MAX 44u /* Redis reports values up to this size as "embstr" */
#define RECORD_OVERHEAD 50u   /* approximate bytes per key, besides name and value */

/* Handles both DEL and UNLINK. */
void resp_del(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_DELETE, 0);
	call->reply_type = &resp_count_reply;
}

/* The leader counts a read of the size as a use of a cache's key, unlike the step of EXISTS. */
void resp_touch(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_SIZE, 0);
	call->reply_type = &resp_count_reply;
}

void resp_exists(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &resp_count_reply;
}

static const struct resp_reply_type type_reply = {.if_done = "+string", .if_missing = "+none", .if_mismatch = "+none"};

void resp_type(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &type_reply;
}

/* RENAME, COPY --------------------------------------------------------------------------------------------- */

/* Adds a move or copy step. The first argument is the source and the second is the destination. */
static struct kv_step *move(struct resp_call *call, enum kv_step_operation operation)
{
	struct kv_step *step = resp_step(call, operation, &call->words[2]);
	const struct bytes source = resp_stored_key(call, &call->words[1]);
	step->argument = source.data;
	step->argument_size = (uint32_t)source.size;
	return step;
}

static const struct resp_reply_type rename_reply = {.if_done = "+OK", .if_missing = "-ERR no such key", .if_mismatch = "+OK"};

void resp_rename(struct resp_call *call)
{
	(void)move(call, KV_STEP_MOVE);
	call->reply_type = &rename_reply;
}

static const struct resp_reply_type renamenx_reply = {.if_done = ":1", .if_missing = "-ERR no such key", .if_mismatch = ":0"};

void resp_renamenx(struct resp_call *call)
{
	move(call, KV_STEP_MOVE)->condition = KV_IF_ABSENT;
	call->reply_type = &renamenx_reply;
}

void resp_copy(struct resp_call *call)
{
	bool replace = false;
	for (uint32_t k = 3; k < call->n; k++) {
		if (resp_is(&call->words[k], "replace"))
			replace = true;
		else if (resp_is(&call->words[k], "db") && k + 1 < call->n)
			resp_check_database(call, &call->words[++k]);
		else
			resp_syntax_error(call);
	}
	if (line_compare(&call->words[1], &call->words[2]) == 0)
		resp_fail(call, "ERR source and destination objects are the same");
	move(call, KV_STEP_COPY)->condition = replace ? KV_IF_ANY : KV_IF_ABSENT;
	call->reply_type = &resp_flag_reply;
}

/* OBJECT, MEMORY USAGE ------------------------------------------------------------------------------------- */

static void write_encoding(const struct resp_response *response)
{
	struct kv_results results = response->results;
	struct kv_result size = {0}, begin = {0};
	int64_t number;
	(void)kv_results_next(&results, &size);
	(void)kv_results_next(&results, &begin);
	if (size.status != KV_STEP_OK)
		resp_put_null(response->writer);
	else if (kv_integer_parse(begin.value, begin.value_size, &number) && size.number == begin.value_size)
		resp_put_text(response->writer, "int");
	else
		resp_put_text(response->writer, size.number <= EMBEDDED_SIZE_MAX ? "embstr" : "raw");
}

static const struct resp_reply_type encoding_reply = {.write_reply = write_encoding};

void resp_object_encoding(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
	resp_step(call, KV_STEP_PART, &call->words[2])->last = KV_INTEGER_TEXT_MAX - 1;
	call->reply_type = &encoding_reply;
}

/* raft-kv keeps no statistics of single keys, so it knows neither how often nor when a key was used. */
static const struct resp_reply_type frequency_reply = {
	.if_done = "-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
		   "when switching between policies at runtime LRU and LFU data will take some time to adjust.",
	.if_missing = RESP_NULL,
	.if_mismatch = RESP_NULL,
};

void resp_object_freq(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &frequency_reply;
}

static const struct resp_reply_type idletime_reply = {.if_done = ":0", .if_missing = RESP_NULL, .if_mismatch = RESP_NULL};

void resp_object_idletime(struct resp_call *call)
{
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &idletime_reply;
}

static void write_memory_usage(const struct resp_response *response, const struct kv_result *result)
{
	resp_put_integer(response->writer, result->number + RECORD_OVERHEAD);
}

static const struct resp_reply_type memory_usage_reply = {.write_result = write_memory_usage, .if_missing = RESP_NULL};

void resp_memory_usage(struct resp_call *call)
{
	if (call->n != 3 && (call->n != 5 || !resp_is(&call->words[3], "samples") || resp_integer(call, &call->words[4]) < 0))
		resp_syntax_error(call);
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
	call->reply_type = &memory_usage_reply;
}
