/* Generic key commands: DEL, EXISTS, EXPIRE, TTL, RENAME, FLUSHDB, OBJECT and their relatives. */
#include "bridge/resp/options.h"

#include "kv/store/number.h"

#include <string.h>

/* DEL, EXISTS, TYPE ---------------------------------------------------------------------------------------- */

void resp_del(struct resp_call *call)
{
	for (uint32_t k = 1; k < call->n; k++)
		(void)resp_step(call, KV_STEP_DELETE, &call->words[k]);
	call->form = FORM_COUNT;
}

void resp_exists(struct resp_call *call)
{
	for (uint32_t k = 1; k < call->n; k++)
		(void)resp_step(call, KV_STEP_GET, &call->words[k]);
	call->form = FORM_COUNT;
}

static void ask(struct resp_call *call, enum resp_form form)
{
	(void)resp_step(call, KV_STEP_GET, &call->words[1]);
	call->form = (uint8_t)form;
}

void resp_type(struct resp_call *call)
{
	ask(call, FORM_TYPE);
}

/* Deadlines ------------------------------------------------------------------------------------------------ */

void resp_ttl(struct resp_call *call)
{
	ask(call, FORM_TTL);
}

void resp_pttl(struct resp_call *call)
{
	ask(call, FORM_PTTL);
}

void resp_expiretime(struct resp_call *call)
{
	ask(call, FORM_TIME);
}

void resp_pexpiretime(struct resp_call *call)
{
	ask(call, FORM_PTIME);
}

void resp_persist(struct resp_call *call)
{
	resp_step(call, KV_STEP_EXPIRE, &call->words[1])->flags = KV_STEP_IF_DEADLINE;
	call->form = FORM_FLAG;
}

/* Converts the options NX, XX, GT and LT to step flags. On failure, writes the error reply and returns false. */
static bool read_rules(struct resp_call *call, uint8_t *ret_flags)
{
	uint8_t flags = 0;
	for (uint32_t k = 3; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		uint8_t flag = resp_is(word, "nx")   ? KV_STEP_IF_NO_DEADLINE
			       : resp_is(word, "xx") ? KV_STEP_IF_DEADLINE
			       : resp_is(word, "gt") ? KV_STEP_IF_LATER
			       : resp_is(word, "lt") ? KV_STEP_IF_EARLIER
						     : 0;
		if (flag == 0) {
			resp_put_error(&call->reply, "ERR Unsupported option %.*s", (int)word->size,
				       (const char *)word->data);
			return false;
		}
		flags |= flag;
	}
	bool order = (flags & (KV_STEP_IF_LATER | KV_STEP_IF_EARLIER)) != 0;
	if ((flags & KV_STEP_IF_NO_DEADLINE) != 0 && (order || (flags & KV_STEP_IF_DEADLINE) != 0)) {
		resp_put_error(&call->reply, "ERR NX and XX, GT or LT options at the same time are not compatible");
		return false;
	}
	if ((flags & KV_STEP_IF_LATER) != 0 && (flags & KV_STEP_IF_EARLIER) != 0) {
		resp_put_error(&call->reply, "ERR GT and LT options at the same time are not compatible");
		return false;
	}
	*ret_flags = flags;
	return true;
}

static void expire(struct resp_call *call, enum resp_time unit)
{
	uint8_t flags;
	int64_t time;
	bool relative = unit == RESP_EX || unit == RESP_PX;
	if (!read_rules(call, &flags) || !resp_integer(call, &call->words[2], &time))
		return;
	int64_t now_ms = relative ? (int64_t)(call->resp->options.time_us() / 1000) : 0;
	bool seconds = unit == RESP_EX || unit == RESP_EXAT;
	if ((seconds && __builtin_mul_overflow(time, 1000, &time)) || time > INT64_MAX - now_ms) {
		resp_put_error(&call->reply, "ERR invalid expire time in '%s' command", call->command->name);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_EXPIRE, &call->words[1]);
	step->flags = flags;
	step->deadline = relative && time >= 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_AT;
	step->time = time >= 0 ? (uint64_t)time : 0; /* a negative time deletes the key at once */
	call->form = FORM_FLAG;
}

void resp_expire(struct resp_call *call)
{
	expire(call, RESP_EX);
}

void resp_pexpire(struct resp_call *call)
{
	expire(call, RESP_PX);
}

void resp_expireat(struct resp_call *call)
{
	expire(call, RESP_EXAT);
}

void resp_pexpireat(struct resp_call *call)
{
	expire(call, RESP_PXAT);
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

void resp_rename(struct resp_call *call)
{
	(void)move(call, KV_STEP_MOVE);
	call->form = FORM_RENAME;
}

void resp_renamenx(struct resp_call *call)
{
	move(call, KV_STEP_MOVE)->condition = KV_IF_ABSENT;
	call->form = FORM_FLAG_SOURCE;
}

void resp_copy(struct resp_call *call)
{
	bool replace = false;
	for (uint32_t k = 3; k < call->n; k++) {
		int64_t database;
		if (resp_is(&call->words[k], "replace")) {
			replace = true;
		} else if (resp_is(&call->words[k], "db") && k + 1 < call->n) {
			if (!resp_integer(call, &call->words[++k], &database))
				return;
			if (database != 0) {
				resp_put_error(&call->reply, RESP_NO_DATABASE);
				return;
			}
		} else {
			resp_syntax_error(call);
			return;
		}
	}
	const struct line_word *from = &call->words[1], *to = &call->words[2];
	if (from->size == to->size && memcmp(from->data, to->data, to->size) == 0) {
		resp_put_error(&call->reply, "ERR source and destination objects are the same");
		return;
	}
	move(call, KV_STEP_COPY)->condition = replace ? KV_IF_ANY : KV_IF_ABSENT;
	call->form = FORM_FLAG;
}

/* The request repeats until no key is left, and deletes up to 1000 keys per transaction. */
void resp_clear(struct resp_call *call, const struct line_word *prefix, enum resp_form form)
{
	const struct speaker *speaker = call->client->speaker;
	if (prefix->size == 0 && !speaker->may_flush) {
		const char *name = speaker->space->name;
		resp_put_error(&call->reply,
			       "NOPERM '%s' is switched off; redis_flush = yes in section [%s%s] of "
			       "/etc/raft/raft.conf allows it",
			       form == FORM_OK ? call->command->name : "flushdb",
			       name[0] != '\0' ? "socket " : "bridge", name);
		return;
	}
	resp_prefix_step(call, KV_STEP_CLEAR, prefix)->first = KV_REMOVED_KEYS_MAX;
	call->repeats = true;
	call->form = (uint8_t)form;
}

/* Handles both FLUSHALL and FLUSHDB. */
void resp_flush(struct resp_call *call)
{
	if (call->n > 2 || (call->n == 2 && !resp_is(&call->words[1], "async") && !resp_is(&call->words[1], "sync")))
		resp_syntax_error(call);
	else
		resp_clear(call, &(struct line_word){.size = 0}, FORM_OK);
}

/* OBJECT, MEMORY USAGE ------------------------------------------------------------------------------------- */

void resp_object_encoding(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
	resp_step(call, KV_STEP_PART, &call->words[2])->last = KV_INTEGER_TEXT_MAX - 1;
	call->form = FORM_ENCODING;
}

/* raft-kv never evicts keys, so it does not track how often they are used. */
void resp_object_freq(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_GET, &call->words[2]);
	call->form = FORM_FREQUENCY;
}

void resp_object_idletime(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_GET, &call->words[2]);
	call->form = FORM_PRESENT;
}

void resp_memory_usage(struct resp_call *call)
{
	int64_t samples;
	if (call->n != 3 && (call->n != 5 || !resp_is(&call->words[3], "samples"))) {
		resp_syntax_error(call);
		return;
	}
	if (call->n == 5 && !resp_integer(call, &call->words[4], &samples))
		return;
	if (call->n == 5 && samples < 0) {
		resp_syntax_error(call);
		return;
	}
	(void)resp_step(call, KV_STEP_SIZE, &call->words[2]);
	call->form = FORM_MEMORY;
}
