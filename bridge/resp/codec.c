/*
 * The Redis codec parses a request, runs its command, and turns the result into a request to the cluster. Reading order: read_request,
 * dispatch, resp_run, resp_finish.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"
#include "kv/protocol/request.h"

#include <stdio.h>
#include <string.h>

#define SHOWN_WORDS_MAX 128u	  /* An error message quotes at most this many bytes of a request, as in Redis. */
#define TRANSACTION_WORK 2u	  /* what a transaction costs more than a plain request, apart from its steps */
#define END_WORK 16u		  /* the subscriptions that are freed at once when a connection ends */

static const char no_memory_text[] = "OVERLOADED the bridge is short of memory; nothing was written, try again";

/* Helpers for command handlers ----------------------------------------------------------------------------- */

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

void resp_check_key(struct resp_call *call, const struct line_word *key)
{
	if (key->size == 0)
		call->problem = "LIMIT the key is empty; raft-kv has no such key";
	else if (key->size > KV_KEY_SIZE_MAX)
		call->problem = "LIMIT the key is longer than 1024 bytes";
}

struct kv_step *resp_step(struct resp_call *call, enum kv_step_operation operation, const struct line_word *key)
{
	static struct kv_step nowhere; /* If no step can be added, this dummy is returned, so that callers need no NULL check. */
	struct resp *resp = call->resp;
	struct kv_step *step = resp->n_steps < KV_STEPS_MAX ? new_step(resp) : NULL;
	resp_check_key(call, key);
	if (step == NULL) {
		call->problem = resp->n_steps < KV_STEPS_MAX ? no_memory_text
							     : "LIMIT the request has more than 4096 keys; nothing was "
							       "written, use several requests";
		resp->overflow = true;
		step = &nowhere;
	}
	*step = (struct kv_step){.operation = (uint8_t)operation, .key = key->data, .key_size = (uint16_t)key->size};
	return step;
}

struct kv_step *resp_prefix_step(struct resp_call *call, enum kv_step_operation operation,
				 const struct line_word *prefix)
{
	struct kv_step *step = resp_step(call, operation, prefix->size > 0 ? prefix : &resp_message_key);
	step->key_size = (uint16_t)prefix->size;
	return step;
}

void resp_set_value(struct resp_call *call, struct kv_step *step, const struct line_word *value)
{
	if (value->size > KV_VALUE_SIZE_MAX) {
		call->problem = "LIMIT string exceeds maximum allowed size (proto-max-bulk-len)";
		return;
	}
	step->argument = value->data;
	step->argument_size = (uint32_t)value->size;
}

struct resp_scratch {
	struct resp_scratch *next;
	uint8_t bytes[];
};

uint8_t *resp_scratch(struct resp_call *call, size_t size)
{
	struct resp_scratch *scratch = memory_get(sizeof *scratch + size);
	if (scratch == NULL) {
		call->problem = no_memory_text;
		call->resp->overflow = true;
		return NULL;
	}
	scratch->next = call->resp->scratch;
	call->resp->scratch = scratch;
	return scratch->bytes;
}

/* Frees the memory that the previous request's steps pointed to. */
static void free_parts(struct resp *resp)
{
	resp_free_spent(resp);
	while (resp->scratch != NULL) {
		struct resp_scratch *scratch = resp->scratch;
		resp->scratch = scratch->next;
		memory_free(scratch);
	}
}

void resp_add_note(struct resp_call *call, const void *bytes, size_t size)
{
	struct output notes = {.pool = call->resp->options.pool, .buffer = &call->resp->notes};
	output_add(&notes, bytes, size);
	call->resp->overflow |= notes.failed;
	if (notes.failed)
		call->problem = no_memory_text;
}

void resp_spend(struct resp_call *call, uint64_t effort)
{
	call->resp->effort += effort;
	call->resp->overflow |= call->in_exec && call->resp->effort > RESP_EFFORT_MAX;
}

struct kv_range *resp_range(struct resp_call *call, const uint8_t *prefix, size_t prefix_size)
{
	struct resp *resp = call->resp;
	if (prefix_size > KV_KEY_SIZE_MAX)
		prefix_size = KV_KEY_SIZE_MAX;
	resp->range = (struct kv_range){.from = prefix, .from_size = prefix_size, .end = resp->range_end};
	resp->range.end_size = kv_prefix_end(prefix, prefix_size, resp->range_end);
	call->has_range = true;
	return &resp->range;
}

bool resp_is(const struct line_word *word, const char *text)
{
	size_t k = 0;
	for (; k < word->size && text[k] != '\0'; k++) {
		uint8_t c = word->data[k];
		if ((c >= 'A' && c <= 'Z' ? c | 0x20 : c) != (uint8_t)text[k])
			return false;
	}
	return k == word->size && text[k] == '\0';
}

void resp_syntax_error(struct resp_call *call)
{
	resp_put_error(&call->reply, "ERR syntax error");
}

/* From a command to a cluster request ---------------------------------------------------------------------- */

/* Turns a transaction of one step into a plain put, get or delete request, which is cheaper. Returns false if no plain request is
 * equivalent. */
static bool finish_simple(const struct resp_call *call, const struct kv_step *step, struct request_call *ret_call)
{
	if (step->condition != KV_IF_ANY || step->deadline != KV_DEADLINE_NONE)
		return false;
	if (step->operation == KV_STEP_GET && (call->form == FORM_VALUE || call->form == FORM_RAFT_GET)) {
		ret_call->type = KV_REQUEST_GET;
	} else if (step->operation == KV_STEP_PUT && (call->form == FORM_OK || call->form == FORM_SET)) {
		ret_call->operation = KV_PUT;
		ret_call->value = (struct line_word){step->argument, step->argument_size};
	} else if (step->operation == KV_STEP_DELETE && call->form == FORM_COUNT) {
		ret_call->operation = KV_DELETE;
	} else {
		return false;
	}
	ret_call->key = (struct line_word){step->key, step->key_size};
	return true;
}

static bool writes(const struct kv_step *step)
{
	return step->operation != KV_STEP_CHECK && step->operation != KV_STEP_GET && step->operation != KV_STEP_SIZE &&
	       step->operation != KV_STEP_PART && step->operation != KV_STEP_KEYS;
}

static void resp_finish(struct resp_call *call, struct codec_input *ret_input)
{
	const struct resp *resp = call->resp;
	struct request_call *made = &ret_input->call;
	uint8_t form = (uint8_t)(call->form | (call->client->version == 3 ? RESP_FORM_3 : 0));
	*made = (struct request_call){.kind = REQUEST_READ,
				      .form = form,
				      .timeout_ms = RESP_TIMEOUT_MS,
				      .notes = resp->notes.bytes,
				      .notes_size = (uint32_t)resp->notes.len};
	for (size_t k = 0; k < resp->n_steps; k++)
		if (writes(&resp->steps[k]))
			made->kind = REQUEST_WRITE;
	if (made->kind == REQUEST_READ && !call->fresh && (call->stale || call->client->stale))
		made->kind = REQUEST_STALE;
	if (call->asks_status) {
		made->kind = REQUEST_STATUS;
		made->type = STATUS_CALL_FACTS;
	} else if (call->watches) {
		made->kind = REQUEST_WATCH;
		made->type = (call->lists ? WATCH_CALL_LIST : 0) | (call->has_after ? WATCH_CALL_AFTER : 0);
		made->expected = call->after;
		made->range = &resp->range;
	} else if (call->holds != 0) {
		made->kind = REQUEST_HOLD;
		made->operation = call->holds;
		made->key = call->words[1];
		made->value = call->holds == KV_PUT ? call->words[2] : (struct line_word){0};
		made->expected = call->wait_ms;
	} else if (call->has_range) {
		made->type = KV_REQUEST_RANGE;
		made->range = &resp->range;
		if (made->kind == REQUEST_STALE)
			call->resp->range.flags |= KV_GET_STALE;
	} else if (resp->n_steps != 1 || !finish_simple(call, &resp->steps[0], made)) {
		made->type = KV_REQUEST_READ;
		made->operation = KV_TRANSACTION;
		made->repeats = call->repeats;
		made->steps = resp->steps;
		made->n_steps = resp->n_steps;
	}
}

/* Returns true if all steps fit into a log entry. */
static bool fits(const struct resp *resp)
{
	size_t size = 0;
	for (size_t k = 0; k < resp->n_steps; k++)
		size += kv_step_size(&resp->steps[k]);
	return size <= KV_STEPS_SIZE_MAX;
}

void resp_run(struct resp_call *call)
{
	struct resp *resp = call->resp;
	size_t n_steps = resp->n_steps, reply_size = resp->reply.len;
	call->problem = NULL;
	call->has_range = call->stale = false;
	call->form = FORM_OK;
	if ((call->command->flags & RESP_SHORT) != 0 && call->n > RESP_SHORT_WORDS_MAX)
		call->problem = "LIMIT this command has at most 1000 words; use several requests";
	else
		call->command->run(call);
	/* A command that EXEC runs is not checked against the request size limit here, because EXEC checks all its commands together. */
	if (call->problem == NULL && !call->in_exec && !fits(resp))
		call->problem = "LIMIT the request has more than 1 MiB; nothing was written, use several requests";
	/* On an error, discard the steps that the handler has already added. */
	if (call->problem != NULL || resp->reply.len > reply_size) {
		resp->n_steps = n_steps;
		call->has_range = false;
		call->holds = 0;
	}
	if (!call->waits && !TAILQ_EMPTY(&resp->monitors))
		resp_show(call);
	if (call->problem == NULL)
		return;
	resp->reply.len = (uint32_t)reply_size;
	resp_put_error(&call->reply, "%s", call->problem);
}

/* From a request to a command ------------------------------------------------------------------------------ */

static void refuse_unknown(struct resp_call *call)
{
	char words[SHOWN_WORDS_MAX + 8] = "";
	size_t size = 0;
	const struct line_word *name = &call->words[0];
	for (uint32_t k = 1; k < call->n && size < SHOWN_WORDS_MAX; k++) {
		int max = (int)(SHOWN_WORDS_MAX - size);
		int len = call->words[k].size < (size_t)max ? (int)call->words[k].size : max;
		size += (size_t)snprintf(words + size, sizeof words - size, "'%.*s' ", len,
					 (const char *)call->words[k].data);
	}
	resp_put_error(&call->reply, "ERR unknown command '%.*s', with args beginning with: %s",
		       (int)(name->size < SHOWN_WORDS_MAX ? name->size : SHOWN_WORDS_MAX), (const char *)name->data,
		       words);
}

bool resp_has_arity(const struct resp_command *command, uint32_t n)
{
	return command->arity >= 0 ? n == (uint32_t)command->arity : n >= (uint32_t)-command->arity;
}

/* Replies with `error` and makes an open transaction fail. A rejected EXEC discards the transaction at once. */
static void reject(struct resp_call *call, const char *error)
{
	struct resp_client *client = call->client;
	if (call->command->run != resp_exec) {
		resp_put_error(&call->reply, "%s", error);
		client->multi_failed |= client->in_multi;
		return;
	}
	call->waits = client->pending_watches > 0; /* wait until all WATCH commands are answered */
	if (call->waits)
		return;
	resp_put_error(&call->reply, "EXECABORT Transaction discarded because of: %s",
		       strncmp(error, "ERR ", 4) == 0 ? error + 4 : error);
	resp_forget_queue(call->resp, client);
	resp_forget_watched(client);
}

/* Refuses an unsupported subcommand. The error begins with the same words as Redis's error, because clients recognise those words and
 * continue without the subcommand. */
static void refuse_part(struct resp_call *call, const struct resp_command *command)
{
	const struct line_word *part = &call->words[1];
	const char *instead = resp_missing_part(&call->words[0], part);
	int size = (int)(part->size < SHOWN_WORDS_MAX ? part->size : SHOWN_WORDS_MAX);
	char name[16] = "";
	if (instead != NULL) {
		resp_put_error(&call->reply, "ERR unknown subcommand '%.*s': %s", size, (const char *)part->data,
			       instead);
		return;
	}
	for (size_t k = 0; k < sizeof name - 1 && command->name[k] != '\0'; k++)
		name[k] = (char)(command->name[k] - ('a' - 'A'));
	resp_put_error(&call->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", size, (const char *)part->data,
		       name);
}

/* Sets call->command. For an unknown command, a wrong arity or HELP, writes the reply and returns false. */
static bool look_up(struct resp_call *call)
{
	const struct line_word *words = call->words;
	const struct resp_command *command = resp_command_find(&words[0], NULL);
	char error[96];
	if (command == NULL) {
		if (!resp_refuse(call))
			refuse_unknown(call);
		return false;
	}
	if ((command->flags & RESP_CONTAINER) != 0 && call->n > 1) {
		const struct resp_command *part = resp_command_find(&words[0], &words[1]);
		if (part == NULL && resp_is(&words[1], "help")) {
			resp_write_help(&call->reply, command);
			return false;
		}
		if (part == NULL) {
			refuse_part(call, command);
			return false;
		}
		command = part;
	}
	call->command = call->client->last_command = command;
	if (resp_has_arity(command, call->n))
		return true;
	(void)snprintf(error, sizeof error, "ERR wrong number of arguments for '%s' command", command->name);
	reject(call, error);
	return false;
}

/* Detects an HTTP request, which a malicious web page can make a browser send. The connection is closed without a reply. */
static bool is_browser(const struct resp_call *call)
{
	return resp_is(&call->words[0], "post") || resp_is(&call->words[0], "host:");
}

static void count(struct resp_call *call)
{
	uint16_t flags = call->command->flags;
	enum resp_kind kind = (flags & RESP_WRITE) != 0	   ? RESP_KIND_WRITE
			      : (flags & RESP_READ) != 0   ? RESP_KIND_READ
			      : (flags & RESP_PUBSUB) != 0 ? RESP_KIND_PUBSUB
							   : RESP_KIND_OTHER;
	call->resp->n_commands++;
	call->resp->stats.commands[kind]++;
}

static void dispatch(struct resp_call *call)
{
	struct resp_client *client = call->client;
	call->waits = client->subscribing;
	if (call->waits)
		return;
	if (is_browser(call)) {
		call->last = true;
		return;
	}
	if (!look_up(call)) {
		resp_spend(call, 1500);
		client->multi_failed |= client->in_multi;
		return;
	}
	if (resp_waits_for_subscribers(call))
		return;
	if (client->needs_auth && (call->command->flags & RESP_NO_AUTH) == 0) {
		reject(call, "NOAUTH Authentication required.");
		return;
	}
	if (client->version == 2 && client->n_subscriptions > 0 && (call->command->flags & RESP_LISTENING) == 0) {
		char error[192];
		(void)snprintf(error, sizeof error,
			       "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
			       "are allowed in this context",
			       call->command->name);
		reject(call, error);
		return;
	}
	if (client->monitors && (call->command->flags & (RESP_READ | RESP_WRITE)) != 0) {
		reject(call, "ERR Replica can't interact with the keyspace");
		return;
	}
	if (client->in_multi && (call->command->flags & RESP_NOT_QUEUED) == 0)
		resp_enqueue(call);
	else
		resp_run(call);
	if (!call->waits)
		count(call);
}

/* Messages ------------------------------------------------------------------------------------------------- */

void resp_empty(struct resp *resp, struct buffer *buffer)
{
	buffer->len = 0;
	if (buffer->capacity > RESP_KEPT_BUFFER_MAX)
		buffer_release(resp->options.pool, buffer);
}

void resp_push(struct resp *resp, struct resp_client *client, const struct output *output)
{
	const uint8_t *bytes = resp->message.bytes + resp->message.at;
	if (client == resp->answered) {
		resp->answer->failed |= output->failed;
		output_add(resp->answer, bytes, resp->message.len);
	} else if (!output->failed) {
		resp->options.push(resp->options.arg, client->speaker, bytes, resp->message.len);
	}
}

/* Bytes ---------------------------------------------------------------------------------------------------- */

static struct resp_client *client_of(struct speaker *speaker)
{
	struct resp *resp = speaker->codec->arg;
	struct resp_client *client = speaker->state;
	if (client != NULL)
		return client;
	client = memory_zero(1, sizeof *client);
	if (client == NULL)
		return NULL;
	client->speaker = speaker;
	client->version = 2;
	TAILQ_INIT(&client->subscriptions);
	client->needs_auth = client->reader.needs_auth = resp_needs_password(resp, speaker);
	client->id = ++resp->last_id;
	client->since_us = resp->options.time_us();
	TAILQ_INSERT_TAIL(&resp->clients, client, entry);
	resp->stats.connections++;
	speaker->state = client;
	return client;
}

static int answered(struct resp *resp, struct codec_input *ret_input)
{
	resp->stats.errors += resp->reply.len > 0 && resp->reply.bytes[resp->reply.at] == '-';
	ret_input->answer = resp->reply.bytes;
	ret_input->answer_size = resp->reply.len;
	return CODEC_ANSWERED;
}

/* Saves a complete inline request, because parsing modifies it in place and a deferred command is parsed again. Returns false if out of
 * memory. */
static bool keep_line(struct resp *resp, const struct resp_client *client, const uint8_t *bytes, size_t len)
{
	struct output output = {.pool = resp->options.pool, .buffer = &resp->line};
	resp_empty(resp, &resp->line);
	if (client->reader.in_array || bytes[0] == '*')
		return true;
	const uint8_t *newline = memchr(bytes + client->reader.at, '\n', len - client->reader.at);
	if (newline != NULL)
		output_add(&output, bytes, (size_t)(newline - bytes) + 1);
	return !output.failed;
}

static int execute(struct resp *resp, struct resp_client *client, struct resp_writer reply, uint8_t *bytes,
		   struct codec_input *ret_input)
{
	struct resp_call call = {
		.resp = resp, .client = client, .words = resp->words.words, .n = resp->words.n, .reply = reply};
	dispatch(&call);
	ret_input->last = call.last;
	ret_input->work = (uint32_t)(resp->effort / RESP_EFFORT_PER_WORK + call.n / 4 + resp->n_steps / 2);
	if (call.waits) {
		if (resp->line.len > 0)
			memcpy(bytes, resp->line.bytes + resp->line.at, resp->line.len);
		ret_input->taken = 0;
		return CODEC_WAIT;
	}
	if (resp->n_steps == 0 && !call.has_range && call.holds == 0 && !call.asks_status)
		return answered(resp, ret_input);
	resp_finish(&call, ret_input);
	ret_input->work += ret_input->call.n_steps > 0 ? TRANSACTION_WORK : 0;
	return CODEC_CALL;
}

/* Discards the rest of an inline request. */
static int skip_line(struct speaker *speaker, const uint8_t *bytes, size_t len, size_t *ret_taken)
{
	const uint8_t *newline = memchr(bytes, '\n', len);
	speaker->skipping = newline == NULL;
	*ret_taken = newline != NULL ? (size_t)(newline - bytes) + 1 : len;
	return newline != NULL ? CODEC_EMPTY : CODEC_MORE;
}

/* Completes a "$length" line of a discarded request, if the line was split between two reads. The first part is in client->cut. Resets
 * client->cut_size once the line is complete. */
static int join_cut(struct resp *resp, struct resp_client *client, const uint8_t *bytes, size_t len, size_t *ret_taken,
		    struct resp_problem *ret_problem)
{
	const uint8_t *newline = memchr(bytes, '\n', len);
	size_t size = newline != NULL ? (size_t)(newline - bytes) + 1 : len, taken;
	*ret_problem = (struct resp_problem){.text = "ERR Protocol error: invalid bulk length"};
	if (size > sizeof client->cut - client->cut_size)
		return RESP_BROKEN;
	memcpy(client->cut + client->cut_size, bytes, size);
	client->cut_size = (uint8_t)(client->cut_size + size);
	*ret_taken = size;
	if (newline == NULL)
		return RESP_MORE;
	int r = resp_read(&client->reader, client->cut, client->cut_size, &resp->words, &taken, ret_problem);
	client->cut_size = 0;
	return r;
}

static int read_request(struct speaker *speaker, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	struct resp *resp = speaker->codec->arg;
	struct resp_client *client = client_of(speaker);
	struct output output = {.pool = resp->options.pool, .buffer = &resp->reply};
	struct resp_writer reply = {.output = &output, .version = 2};
	struct resp_problem problem = {0};
	if (client == NULL) {
		ret_input->last = true;
		ret_input->problem =
			(struct line_problem){.error = LINE_E_BUSY, .text = "the bridge is short of memory"};
		return CODEC_PROBLEM;
	}
	reply.version = client->version;
	free_parts(resp);
	resp_empty(resp, &resp->reply);
	resp_empty(resp, &resp->notes);
	resp->n_steps = 0;
	resp->effort = 0;
	resp->overflow = false;
	if (speaker->skipping && !client->reader.in_array)
		return skip_line(speaker, bytes, len, &ret_input->taken);
	if (!keep_line(resp, client, bytes, len))
		return CODEC_WAIT; /* out of memory: the request is read again after earlier requests are answered */
	bool skipped = speaker->skipping, was_cut = client->cut_size > 0;
	int r = was_cut ? join_cut(resp, client, bytes, len, &ret_input->taken, &problem)
			: resp_read(&client->reader, bytes, len, &resp->words, &ret_input->taken, &problem);
	if (r == RESP_MORE)
		return was_cut && client->cut_size == 0 ? CODEC_EMPTY : CODEC_MORE;
	speaker->skipping = false;
	if (skipped && r != RESP_BROKEN)
		return CODEC_EMPTY;
	if (r == RESP_REQUEST)
		return resp->words.n == 0 ? CODEC_EMPTY : execute(resp, client, reply, bytes, ret_input);
	if (r == RESP_TOO_BIG) {
		client->multi_failed |= client->in_multi;
		resp_put_error(&reply, "LIMIT the request is too big; a value has at most 1048576 bytes");
		return answered(resp, ret_input);
	}
	if (problem.got != 0)
		resp_put_error(&reply, "%s '%c'", problem.text, problem.got);
	else
		resp_put_error(&reply, "%s", problem.text);
	ret_input->last = true;
	return answered(resp, ret_input);
}

/* Writes the reply to a request. If the request published messages that the cluster is too old to replicate, first delivers them to this
 * bridge's subscribers. */
static void write_answer(struct speaker *speaker, const struct answer *answer, struct output *output)
{
	struct resp *resp = speaker->codec->arg;
	uint8_t form = answer->form & (uint8_t)~RESP_FORM_3;
	resp->effort = 0;
	if ((form == FORM_EXEC || form == FORM_NOTED) && answer->kind == ANSWER_RESULTS)
		resp_send_muted(resp, speaker->state, answer, output);
	uint32_t before = output->buffer->len;
	resp_write_answer(speaker, answer, output);
	output->work += (uint32_t)(resp->effort / RESP_EFFORT_PER_WORK);
	resp->stats.errors += !output->failed && output->buffer->len > before &&
			      output->buffer->bytes[output->buffer->at + before] == '-';
}

/* Starts discarding an incomplete request. The caller drops all `len` bytes afterwards. */
static void skip(struct speaker *speaker, uint8_t *bytes, size_t len)
{
	struct resp *resp = speaker->codec->arg;
	struct resp_client *client = speaker->state;
	struct resp_reader *reader = &client->reader;
	struct resp_problem problem;
	size_t taken = len;
	client->multi_failed |= client->in_multi;
	speaker->skipping = true;
	if (reader->in_array) {
		reader->too_big = true;
		if (resp_read(reader, bytes, len, &resp->words, &taken, &problem) != RESP_MORE)
			taken = len; /* the request is malformed, so keep nothing of it */
	} else if (bytes[0] == '*') {
		reader->in_array = reader->too_big = true; /* The array's length line is incomplete, and already too long to be valid. */
		reader->left = 1;
	}
	reader->at = 0;
	client->cut_size = len - taken <= sizeof client->cut ? (uint8_t)(len - taken) : 0;
	memcpy(client->cut, bytes + taken, client->cut_size);
}

/* Creation and teardown ------------------------------------------------------------------------------------ */

static void end(struct speaker *speaker)
{
	struct resp *resp = speaker->codec->arg;
	struct resp_client *client = speaker->state;
	if (client == NULL)
		return;
	resp_forget_monitor(resp, client);
	resp_forget_queue(resp, client);
	resp_forget_watched(client);
	for (unsigned k = 0; k < sizeof client->names / sizeof client->names[0]; k++)
		memory_free(client->names[k]);
	resp->kept_bytes -= client->kept_size;
	TAILQ_REMOVE(&resp->clients, client, entry);
	resp->stats.connections--;
	speaker->state = client->speaker = NULL;
	resp_leave(resp, client);
	(void)resp_sweep(resp, END_WORK);
}

struct resp *resp_new(const struct resp_options *options)
{
	struct resp *resp = memory_zero(1, sizeof *resp);
	if (resp == NULL)
		return NULL;
	resp->options = *options;
	resp->last_cursor = options->random & ((UINT64_C(1) << 52) - 1);
	TAILQ_INIT(&resp->clients);
	TAILQ_INIT(&resp->monitors);
	STAILQ_INIT(&resp->topics.audiences);
	resp->codec = (struct codec){.arg = resp,
				     .read = read_request,
				     .skip = skip,
				     .write = write_answer,
				     .change = resp_write_change,
				     .end = end,
				     .writes_first = true,
				     .ends_quietly = true,
				     .ends_with_watch = true};
	return resp;
}

struct resp *resp_free(struct resp *resp)
{
	if (resp == NULL)
		return NULL;
	raft_assert(TAILQ_EMPTY(&resp->clients));
	free_parts(resp);
	resp_free_cursors(resp);
	resp_free_topics(resp);
	resp_drop_backlog(resp);
	buffer_release(resp->options.pool, &resp->reply);
	buffer_release(resp->options.pool, &resp->notes);
	buffer_release(resp->options.pool, &resp->message);
	buffer_release(resp->options.pool, &resp->line);
	resp_words_fini(&resp->words);
	resp_words_fini(&resp->queued);
	memory_free(resp->steps);
	memory_free(resp);
	return NULL;
}

struct resp_stats resp_get_stats(const struct resp *resp)
{
	struct resp_stats stats = resp->stats;
	stats.subscriptions = resp->topics.n_topics;
	return stats;
}

size_t resp_kept_bytes(const struct resp *resp, const struct speaker *speaker)
{
	const struct resp_client *client = speaker->codec == &resp->codec ? speaker->state : NULL;
	return client != NULL ? client->kept_size : 0;
}

size_t resp_all_kept_bytes(const struct resp *resp)
{
	return resp->kept_bytes;
}

const struct codec *resp_codec(const struct resp *resp)
{
	return &resp->codec;
}
