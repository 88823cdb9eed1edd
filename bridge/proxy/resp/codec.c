/*
 * The Redis codec parses a request, runs its command, and turns the result into a request to the cluster. Reading order: read_request,
 * dispatch, resp_run (call.c), finish.
 */
#include "bridge/proxy/resp/internal.h"

#define TRANSACTION_WORK 2u /* the extra cost of a transaction over a plain request, not counting its operations */
#define END_WORK 16u	    /* the subscriptions that are freed at once when a connection ends */

/* From a command to a cluster request ---------------------------------------------------------------------- */

/* Turns a transaction of one operation into a plain put, get or delete request, which is cheaper. Returns false if no plain request is
 * equivalent. */
static bool finish_simple(const struct resp_call *call, const struct kv_step *step, struct request_call *ret_call)
{
	if (step->operation != call->reply_type->plain_operation || step->condition != KV_IF_ANY || step->deadline != KV_DEADLINE_NONE)
		return false;
	if (step->operation == KV_STEP_GET) {
		ret_call->type = KV_REQUEST_GET;
	} else if (step->operation == KV_STEP_PUT) {
		ret_call->operation = KV_PUT;
		ret_call->value = (struct bytes){step->argument, step->argument_size};
	} else {
		raft_assert(step->operation == KV_STEP_DELETE);
		ret_call->operation = KV_DELETE;
	}
	ret_call->key = (struct bytes){step->key, step->key_size};
	return true;
}

static void finish(const struct resp_call *call, struct request_call *made)
{
	struct resp *resp = call->resp;
	*made = call->request;
	made->form = call->client->version;
	made->reply_type = call->reply_type;
	made->timeout_ms = resp_timeout_ms(resp);
	made->context = resp->context.bytes;
	made->context_size = resp->context.len;
	if (made->range != NULL && made->kind == REQUEST_STALE)
		resp->range.flags |= KV_GET_STALE;
	for (size_t k = 0; k < resp->n_steps; k++)
		if (resp_step_writes(&resp->steps[k]))
			made->kind = REQUEST_WRITE;
	if (resp->n_steps == 0 || (resp->n_steps == 1 && finish_simple(call, &resp->steps[0], made)))
		return;
	made->type = KV_REQUEST_READ;
	made->operation = KV_TRANSACTION;
	made->steps = resp->steps;
	made->n_steps = resp->n_steps;
}

/* From a request to a command ------------------------------------------------------------------------------ */

static void count(struct resp_call *call)
{
	uint16_t flags = call->command->flags;
	enum resp_kind kind = (flags & RESP_WRITE) != 0	   ? RESP_KIND_WRITE
			      : (flags & RESP_READ) != 0   ? RESP_KIND_READ
			      : (flags & RESP_PUBSUB) != 0 ? RESP_KIND_PUBSUB
							   : RESP_KIND_OTHER;
	call->client->application->counts.commands++;
	call->resp->stats.commands[kind]++;
}

/* If the client may not send this command now, writes the error and returns true. An open transaction then fails. A rejected EXEC
 * discards the transaction at once. */
static bool reject(struct resp_call *call)
{
	struct resp_client *client = call->client;
	const struct resp_command *command = call->command;
	char error[192];
	if (!resp_has_arity(command, call->n))
		(void)snprintf(error, sizeof error, "ERR wrong number of arguments for '%s' command", command->name);
	else if (client->reader.needs_auth && (command->flags & RESP_NO_AUTH) == 0)
		(void)snprintf(error, sizeof error, "NOAUTH Authentication required.");
	else if (client->version == 2 && client->n_subscriptions > 0 && (command->flags & RESP_LISTENING) == 0)
		(void)snprintf(error, sizeof error,
			       "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
			       "are allowed in this context",
			       command->name);
	else if (client->monitors && (command->flags & (RESP_READ | RESP_WRITE)) != 0)
		(void)snprintf(error, sizeof error, "ERR Replica can't interact with the keyspace");
	else
		return false;
	client->multi_failed |= client->in_multi;
	if (command->run == resp_exec) {
		resp_fail(call, "EXECABORT Transaction discarded because of: %s", strncmp(error, "ERR ", 4) == 0 ? error + 4 : error);
		resp_end_multi(call->resp, client);
	} else {
		resp_fail(call, "%s", error);
	}
	return true;
}

/* Returns true if the command needs the cluster. */
static bool run_or_enqueue(struct resp_call *call)
{
	bool needs_cluster = false;
	const bool may_change_application = call->command->run == resp_auth && call->client->codec_state->by_password;
	if (!call->client->in_multi || (call->command->flags & RESP_NOT_QUEUED) != 0 || may_change_application)
		needs_cluster = resp_run(call);
	else if (call->command->run != resp_select || resp_may_enqueue_select(call))
		resp_enqueue(call);
	if (!call->waits)
		count(call);
	return needs_cluster;
}

/* Returns true if the request needs the cluster. */
static bool dispatch(struct resp_call *call)
{
	struct resp_client *client = call->client;
	call->waits = client->subscribing;
	if (call->waits)
		return false;
	call->command = resp_command_find(call->words, call->n);
	if (call->command == NULL) {
		resp_answer_unknown(call);
		client->multi_failed |= client->in_multi;
		return false;
	}
	uint16_t flags = call->command->flags;
	client->last_command = call->command;
	call->waits = ((flags & RESP_UNWATCHES) != 0 && client->pending_watches > 0) ||
		      ((flags & RESP_ALONE) != 0 && client->codec_state->busy) || resp_long_read_waits(call) ||
		      resp_waits_for_subscribers(call);
	const bool needs_cluster = !call->waits && !reject(call) && run_or_enqueue(call);
	if (call->command->run == resp_select && resp_has_failed(call))
		resp_record_rejected_select(call);
	return needs_cluster;
}

/* Bytes ---------------------------------------------------------------------------------------------------- */

/* Frees the memory that the previous request's operations pointed to. */
static void free_parts(struct resp *resp)
{
	resp_free_spent(resp);
	while (resp->scratch != NULL) {
		struct resp_scratch *scratch = resp->scratch;
		resp->scratch = scratch->next;
		memory_free(scratch);
	}
	if (resp->steps_capacity > KV_STEPS_MAX) {
		memory_free(resp->steps);
		resp->steps = NULL;
		resp->steps_capacity = 0;
	}
}

static bool drops_large_strings(const struct resp_reader *reader)
{
	const struct resp_client *client = (const void *)((const uint8_t *)reader - offsetof(struct resp_client, reader));
	return resp_client_uses_cache(client->codec_state->codec->arg, client->codec_state);
}

static struct resp_client *client_of(struct codec_state *codec_state)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = codec_state->data;
	if (client != NULL)
		return client;
	struct resp_application *application = resp_application_of(resp, codec_state->space);
	if (application == NULL || (client = memory_zero(1, sizeof *client)) == NULL)
		return NULL;
	client->application = application;
	client->codec_state = codec_state;
	client->version = 2;
	TAILQ_INIT(&client->subscriptions);
	client->reader.needs_auth = resp_needs_password(resp, codec_state);
	client->reader.drops_large_strings = drops_large_strings;
	client->id = ++resp->last_id;
	client->since_us = resp->options.time_us();
	TAILQ_INSERT_TAIL(&resp->clients, client, entry);
	resp->stats.connections++;
	codec_state->data = client;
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

static int reject_too_big(struct resp *resp, struct resp_client *client, struct resp_writer reply, struct codec_input *ret_input)
{
	static const char text[] = "the request is too big; a value has at most 1048576 bytes, and a command 4096 keys. MGET, EXISTS, and "
				   "the plain writes of a declared cache can have 100000 keys in 16 MiB";
	client->multi_failed |= client->in_multi;
	resp_put_error(&reply, "LIMIT %s", text);
	resp_record_rejection(resp, client, "oversized", text);
	return answered(resp, ret_input);
}

/* The reader's limits are those of batches, so other commands have lower ones. A dropped string is harmless only as the value of a write,
 * which then evicts its key or fails. */
static bool is_too_big(struct resp *resp, struct resp_client *client, size_t size)
{
	const bool is_usual = resp->words.n <= RESP_USUAL_WORDS_MAX && size <= RESP_USUAL_SIZE_MAX;
	if (is_usual && !resp->words.has_dropped)
		return false;
	const struct resp_command *command = resp_command_find(resp->words.words, resp->words.n);
	if (command == NULL)
		return true;
	if (resp->words.has_dropped && (command->flags & RESP_WRITE) == 0 && command->run != resp_eval && command->run != resp_evalsha)
		return true;
	return !is_usual && resp_batch_kind(&(struct resp_call){.resp = resp, .client = client, .command = command}) == RESP_NO_BATCH;
}

/* The input begins with the last byte of the sequence's command, which is consumed together with the reply. */
static int continue_sequence(struct resp *resp, struct resp_client *client, struct resp_writer reply, struct codec_input *ret_input)
{
	struct resp_call call = {.resp = resp, .client = client, .reply = reply};
	if (client->codec_state->busy)
		return CODEC_WAIT;
	bool needs_cluster = resp_sequence_continue(&call);
	ret_input->work = (uint32_t)(resp->cost_ns / RESP_NS_PER_WORK + resp->n_steps);
	ret_input->consumed = needs_cluster ? 0 : 1;
	if (!needs_cluster)
		return answered(resp, ret_input);
	finish(&call, &ret_input->call);
	return CODEC_CALL;
}

static int execute(struct resp *resp, struct resp_client *client, struct resp_writer reply, uint8_t *bytes, struct codec_input *ret_input)
{
	struct resp_call call = {.resp = resp, .client = client, .words = resp->words.words, .n = resp->words.n, .reply = reply};
	bool needs_cluster = dispatch(&call);
	ret_input->last = call.last;
	ret_input->work = (uint32_t)(resp->cost_ns / RESP_NS_PER_WORK + call.n / 4 + resp->n_steps / 2);
	if (call.waits) {
		if (resp->line.len > 0)
			memcpy(bytes, resp->line.bytes + resp->line.at, resp->line.len);
		ret_input->consumed = 0;
		return CODEC_WAIT;
	}
	if (resp_has_failed(&call))
		resp_sequence_free(resp, client);
	if (client->sequence != NULL) {
		ret_input->consumed--;
		return CODEC_EMPTY;
	}
	if (!needs_cluster)
		return answered(resp, ret_input);
	finish(&call, &ret_input->call);
	ret_input->work += ret_input->call.n_steps > 0 ? TRANSACTION_WORK : 0;
	return CODEC_CALL;
}

/* Discards the rest of an inline request. */
static int skip_line(struct codec_state *codec_state, const uint8_t *bytes, size_t len, size_t *ret_consumed)
{
	const uint8_t *newline = memchr(bytes, '\n', len);
	codec_state->skipping = newline == NULL;
	*ret_consumed = newline != NULL ? (size_t)(newline - bytes) + 1 : len;
	return newline != NULL ? CODEC_EMPTY : CODEC_MORE;
}

/* Completes a "$length" line of a discarded request, if the line was split between two reads. The first part is in client->split_length.
 * Resets client->split_length_size once the line is complete. */
static int join_split_length(struct resp *resp, struct resp_client *client, const uint8_t *bytes, size_t len, size_t *ret_consumed,
			     struct resp_problem *ret_problem)
{
	const uint8_t *newline = memchr(bytes, '\n', len);
	size_t size = newline != NULL ? (size_t)(newline - bytes) + 1 : len, consumed;
	*ret_problem = (struct resp_problem){.text = "ERR Protocol error: invalid bulk length"};
	if (size > sizeof client->split_length - client->split_length_size)
		return RESP_BROKEN;
	memcpy(client->split_length + client->split_length_size, bytes, size);
	client->split_length_size = (uint8_t)(client->split_length_size + size);
	*ret_consumed = size;
	if (newline == NULL)
		return RESP_MORE;
	int r = resp_read(&client->reader, client->split_length, client->split_length_size, &resp->words, &consumed, ret_problem);
	client->split_length_size = 0;
	return r;
}

static int read_request(struct codec_state *codec_state, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = client_of(codec_state);
	struct output output = {.pool = resp->options.pool, .buffer = &resp->reply};
	struct resp_writer reply = {.output = &output, .version = 2};
	struct resp_problem problem = {0};
	if (client == NULL) {
		ret_input->last = true;
		ret_input->problem = (struct line_problem){.error = LINE_E_BUSY, .text = "the bridge is out of memory"};
		return CODEC_PROBLEM;
	}
	reply.version = client->version;
	free_parts(resp);
	resp_empty(resp, &resp->reply);
	resp_empty(resp, &resp->context);
	resp->n_steps = 0;
	resp->cost_ns = 0;
	resp->overflow = false;
	if (client->sequence != NULL)
		return continue_sequence(resp, client, reply, ret_input);
	if (codec_state->skipping && !client->reader.in_array)
		return skip_line(codec_state, bytes, len, &ret_input->consumed);
	if (!keep_line(resp, client, bytes, len))
		return CODEC_WAIT; /* out of memory: the request is read again after earlier requests are answered */
	bool skipped = codec_state->skipping, was_split = client->split_length_size > 0;
	int r = was_split ? join_split_length(resp, client, bytes, len, &ret_input->consumed, &problem)
			  : resp_read(&client->reader, bytes, len, &resp->words, &ret_input->consumed, &problem);
	if (r == RESP_DROPPED)
		return CODEC_EMPTY;
	if (r == RESP_MORE)
		return was_split && client->split_length_size == 0 ? CODEC_EMPTY : CODEC_MORE;
	codec_state->skipping = false;
	if (skipped && r != RESP_BROKEN)
		return CODEC_EMPTY;
	if (r == RESP_TOO_BIG || (r == RESP_REQUEST && is_too_big(resp, client, ret_input->consumed)))
		return reject_too_big(resp, client, reply, ret_input);
	if (r == RESP_REQUEST)
		return resp->words.n == 0 ? CODEC_EMPTY : execute(resp, client, reply, bytes, ret_input);
	if (problem.got != 0)
		resp_put_error(&reply, "%s '%c'", problem.text, problem.got);
	else
		resp_put_error(&reply, "%s", problem.text);
	ret_input->last = true;
	return answered(resp, ret_input);
}

/* Starts discarding an incomplete request. The caller drops all `len` bytes afterwards. */
static void skip(struct codec_state *codec_state, uint8_t *bytes, size_t len)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = codec_state->data;
	struct resp_reader *reader = &client->reader;
	struct resp_problem problem;
	size_t consumed = len;
	client->multi_failed |= client->in_multi;
	codec_state->skipping = true;
	if (reader->in_array) {
		reader->too_big = true;
		if (resp_read(reader, bytes, len, &resp->words, &consumed, &problem) != RESP_MORE)
			consumed = len; /* the request is malformed, so keep nothing of it */
	} else if (bytes[0] == '*') {
		reader->in_array = reader->too_big = true; /* The array's length line is incomplete, and already too long to be valid. */
		reader->left = 1;
	}
	reader->at = 0;
	client->split_length_size = len - consumed <= sizeof client->split_length ? (uint8_t)(len - consumed) : 0;
	memcpy(client->split_length, bytes + consumed, client->split_length_size);
}

/* Creation and teardown ------------------------------------------------------------------------------------ */

static void end(struct codec_state *codec_state)
{
	struct resp *resp = codec_state->codec->arg;
	struct resp_client *client = codec_state->data;
	if (client == NULL)
		return;
	resp_forget_monitor(resp, client);
	resp_end_multi(resp, client);
	resp_sequence_free(resp, client);
	resp_listing_free(resp, client);
	resp_long_read_free(resp, client);
	resp_forget_names(client);
	resp->memory_bytes -= client->memory_bytes;
	TAILQ_REMOVE(&resp->clients, client, entry);
	resp->stats.connections--;
	codec_state->data = client->codec_state = NULL;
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
	TAILQ_INIT(&resp->topics.all);
	resp->codec = (struct client_codec){.arg = resp,
					    .read = read_request,
					    .skip = skip,
					    .write = resp_write_answer,
					    .change = resp_write_change,
					    .end = end,
					    .writes_first = true,
					    .resends = true,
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
	resp_free_applications(resp);
	resp_free_topics(resp);
	resp_free_databases(resp);
	resp_drop_backlog(resp);
	buffer_release(resp->options.pool, &resp->reply);
	buffer_release(resp->options.pool, &resp->context);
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

uint32_t resp_timeout_ms(const struct resp *resp)
{
	return resp->options.timeout_ms != 0 ? resp->options.timeout_ms : RESP_TIMEOUT_MS;
}

size_t resp_client_memory(const struct resp *resp, const struct codec_state *codec_state)
{
	const struct resp_client *client = codec_state->codec == &resp->codec ? codec_state->data : NULL;
	return client != NULL ? client->memory_bytes : 0;
}

size_t resp_total_memory(const struct resp *resp)
{
	return resp->memory_bytes;
}

const struct client_codec *resp_codec(const struct resp *resp)
{
	return &resp->codec;
}
