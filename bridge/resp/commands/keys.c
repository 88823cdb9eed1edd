/* Generic key commands: DEL, EXISTS, EXPIRE, TTL, RENAME, FLUSHDB, OBJECT and their relatives. */
#include "bridge/resp/internal.h"

/* Handles the commands that apply the same operation to each of their keys. If there are values, each follows its key. */
void resp_on_keys(struct resp_call *call)
{
	const struct resp_command *command = call->command;
	bool returns_values =
		call->form == FORM_VALUE || call->form == FORM_VALUES || call->form == FORM_RAFT_GET || call->form == FORM_DIGEST;
	if (command->key_step == 2 && call->n % 2 == 0) {
		resp_fail(call, "ERR wrong number of arguments for '%s' command", command->name);
		return;
	}
	for (uint32_t k = command->first_key; k <= resp_last_key(command, call->n); k += command->key_step) {
		struct kv_step *step = resp_step(call, (enum kv_step_operation)command->variant, &call->words[k]);
		step->flags = returns_values ? KV_STEP_VALUE : 0;
		if (command->variant == KV_STEP_PUT || command->variant == KV_STEP_APPEND)
			resp_set_value(call, step, &call->words[k + 1]);
	}
}

/* Expiry --------------------------------------------------------------------------------------------------- */

void resp_persist(struct resp_call *call)
{
	resp_step(call, KV_STEP_EXPIRE, &call->words[1])->flags = KV_STEP_IF_DEADLINE;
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
}

/* RENAME, COPY, FLUSHDB ------------------------------------------------------------------------------------ */

/* Adds a move or copy step. The first argument is the source and the second is the destination. */
static struct kv_step *move(struct resp_call *call, enum kv_step_operation operation)
{
	struct kv_step *step = resp_step(call, operation, &call->words[2]);
	const struct line_word *source = &call->words[1];
	resp_check_key(call, source);
	step->argument = source->data;
	step->argument_size = (uint32_t)source->size;
	return step;
}

/* The variant is the condition for the destination. */
void resp_rename(struct resp_call *call)
{
	move(call, KV_STEP_MOVE)->condition = (uint8_t)call->command->variant;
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
}

static void reject_flush(struct resp_call *call)
{
	const struct codec_state *codec_state = call->client->codec_state;
	const char *command = call->form == FORM_OK ? call->command->name : "flushdb", *name = codec_state->space->name;
	if (codec_state->flush_advice != NULL)
		resp_fail(call, "NOPERM '%s' is disabled, because %s", command, codec_state->flush_advice);
	else
		resp_fail(call, "NOPERM '%s' is disabled; set redis_flush = yes in section [%s%s] of raft.conf, and restart the bridge",
			  command, name[0] != '\0' ? "socket " : "bridge", name);
}

/* The request repeats until no key is left, and deletes up to 1000 keys per transaction. A read-only key space rejects it like any write.
 */
void resp_clear(struct resp_call *call, const struct line_word *prefix)
{
	const struct codec_state *codec_state = call->client->codec_state;
	if (prefix->size == 0 && !codec_state->may_flush && codec_state->space->may_write)
		reject_flush(call);
	resp_prefix_step(call, KV_STEP_CLEAR, prefix)->first = KV_REMOVED_KEYS_MAX;
	call->request.repeats = true;
}

/* Handles both FLUSHALL and FLUSHDB. */
void resp_flush(struct resp_call *call)
{
	if (call->n > 2 || (call->n == 2 && !resp_is(&call->words[1], "async sync")))
		resp_syntax_error(call);
	resp_clear(call, &(struct line_word){.size = 0});
}

/* OBJECT, MEMORY USAGE ------------------------------------------------------------------------------------- */

void resp_object_encoding(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
	resp_step(call, KV_STEP_PART, &call->words[2])->last = KV_INTEGER_TEXT_MAX - 1;
}

void resp_memory_usage(struct resp_call *call)
{
	if (call->n != 3 && (call->n != 5 || !resp_is(&call->words[3], "samples") || resp_integer(call, &call->words[4]) < 0))
		resp_syntax_error(call);
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
}
