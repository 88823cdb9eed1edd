/*
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. Commands after MULTI are queued, and EXEC turns them into a single transaction. That begins with
 * a check for each RAFT.HELD and each watched key, followed by the operations of all commands. A struct exec_record per command
 * records which results belong to it.
 *
 * A transaction that is a batch (batch.h) may be larger, because the bridge splits it.
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/byte_slice.h"

/* Size limit for one connection's MULTI queue. The encoded transaction has a lower limit of its own, 1 MiB. */
#define QUEUE_SIZE_MAX (2u * 1024u * 1024u)
/* The queue of a batch also has the name and the options of each command, and the sizes of its words. */
#define BATCH_QUEUE_SIZE_MAX (RESP_BATCH_SIZE_MAX + 64u * RESP_LONG_KEYS_MAX)
#define QUEUES_SIZE_MAX (256u * 1024u * 1024u) /* Size limit for the MULTI queues of all connections together. */
/* Caches and large batches get only this part of it, so that they cannot make the transaction of a session fail. */
#define QUEUES_SIZE_SHARED (QUEUES_SIZE_MAX / 4 * 3)
#define DROPPED_SIZE UINT32_MAX /* In the queue, this size stands for resp_dropped_word. */
#define WATCHED_MAX 1000u
/* Size limit for the replies that the bridge computes itself, summed over the commands of one EXEC. */
#define REPLIES_SIZE_MAX (4u * 1024u * 1024u)

/* The state of a key at the time of WATCH. The key's name follows. */
struct watched {
	/* The revision is 0 if the key did not exist. The expiry time (`deadline`) is 0 if the key had no TTL. */
	uint64_t revision, deadline;
	size_t key_size;
};

/* The context of an EXEC has the number of its commands, and then one of these records for each command. */
struct exec_record {
	const struct resp_reply_type *reply_type;
	uint32_t n_steps;
	uint32_t n_checks; /* number of leading operations that are conditions for the command's other operations */
	uint32_t size;	   /* the number of bytes that follow this struct; they hold the command's saved data or its finished reply */
};

/* Commands that wait for EXEC ------------------------------------------------------------------------------ */

static size_t queued_size(const struct bytes *words, uint32_t n)
{
	size_t size = sizeof n + n * sizeof(uint32_t);
	for (uint32_t k = 0; k < n; k++)
		size += resp_is_dropped(&words[k]) ? 0 : words[k].size;
	return size;
}

static bool enqueue_words(struct resp *resp, struct resp_client *client, const struct bytes *words, uint32_t n)
{
	struct output output = {.pool = resp->options.pool, .buffer = &client->queue};
	const size_t before = client->queue.capacity;
	(void)output_reserve(&output, queued_size(words, n));
	output_add(&output, &n, sizeof n);
	for (uint32_t k = 0; k < n; k++) {
		uint32_t word_size = resp_is_dropped(&words[k]) ? DROPPED_SIZE : (uint32_t)words[k].size;
		output_add(&output, &word_size, sizeof word_size);
		if (word_size != DROPPED_SIZE)
			output_add(&output, words[k].data, word_size);
	}
	resp->queued_bytes += client->queue.capacity - before;
	return !output.failed;
}

static void enqueue_within_limits(struct resp_call *call)
{
	struct resp_client *client = call->client;
	const size_t added = queued_size(call->words, call->n), size = client->queue.len + added, total = call->resp->queued_bytes + added;
	const bool is_usual = client->n_queued < KV_STEPS_MAX && size <= QUEUE_SIZE_MAX;
	const bool lacks_memory = total > QUEUES_SIZE_SHARED && (total > QUEUES_SIZE_MAX || !is_usual || resp_uses_cache(call));
	client->queued_kind |= resp_batch_kind_of_command(call->command);
	client->n_queued_arguments += call->n - 1;
	if (!is_usual && resp_batch_kind(call) == RESP_NO_BATCH)
		resp_fail(call, "LIMIT the transaction is too big; it can have at most 4096 commands and 1 MiB. Nothing was "
				"written. " RESP_MULTI_ADVICE);
	else if (!is_usual && (client->n_queued >= resp_batch_steps_max(call) || size > BATCH_QUEUE_SIZE_MAX))
		resp_fail(call, RESP_BATCH_TOO_LARGE);
	else if (lacks_memory || !enqueue_words(call->resp, client, call->words, call->n))
		resp_fail(call, RESP_NO_MEMORY);
}

void resp_enqueue(struct resp_call *call)
{
	struct resp_client *client = call->client;
	if ((call->command->flags & RESP_NO_MULTI) != 0)
		resp_fail(call, "ERR Command not allowed inside a transaction");
	/* After an error inside MULTI, EXEC will fail anyway. Later commands get QUEUED, so that a pipelining client sees no further
	 * errors. */
	else if (!client->multi_failed)
		enqueue_within_limits(call);
	if (!resp_has_failed(call))
		resp_put_simple(&call->reply, "QUEUED");
	if (resp_has_failed(call) && !client->multi_failed)
		resp_record_rejection(call->resp, client, call->command->name,
				      "it is not allowed inside MULTI, or the transaction is too big");
	client->multi_failed |= resp_has_failed(call);
	client->n_queued += !client->multi_failed;
	client->has_held |= call->command->run == resp_raft_held;
}

/* Reads the queued command at offset *at into resp->queued, and advances *at. Returns false if out of memory. */
static bool dequeue_words(struct resp *resp, const struct resp_client *client, size_t *at)
{
	const uint8_t *bytes = client->queue.bytes + client->queue.at;
	uint32_t n, size;
	memcpy(&n, bytes + *at, sizeof n);
	*at += sizeof n;
	resp->queued.n = 0;
	for (uint32_t k = 0; k < n; k++) {
		memcpy(&size, bytes + *at, sizeof size);
		*at += sizeof size;
		const struct bytes word = size == DROPPED_SIZE ? resp_dropped_word : (struct bytes){bytes + *at, size};
		if (!resp_words_add(&resp->queued, word.data, word.size))
			return false;
		*at += size == DROPPED_SIZE ? 0 : size;
	}
	return true;
}

/* The reply to EXEC --------------------------------------------------------------------------------------- */

/* Consumes the operations and results of a command inside EXEC, and writes that command's reply. */
static void write_queued(const struct resp_response *whole, const struct exec_record *record, const uint8_t *context,
			 struct kv_steps *steps, struct kv_results *results)
{
	struct answer answer = *whole->answer;
	struct resp_response part = *whole;
	struct kv_step step;
	struct kv_result result;
	bool failed = false;
	answer.context = context;
	answer.context_size = record->size;
	answer.body = steps->cursor;
	part.answer = &answer;
	part.results = *results;
	for (unsigned k = 0; k < record->n_steps && kv_steps_next(steps, &step) && kv_results_next(results, &result); k++) {
		if (k >= record->n_checks || failed)
			continue;
		failed = result.status == KV_STEP_MISMATCH;
		if (failed)
			resp_write_failed_check(record->reply_type, &part, &step, &result);
		answer.body = steps->cursor;
		part.results = *results;
	}
	answer.body_size = (uint32_t)(steps->cursor - answer.body);
	part.results.size -= results->size;
	if (!failed)
		resp_write_outcome(record->reply_type, &part);
}

static bool are_all_skipped(struct kv_results results)
{
	struct kv_result result;
	bool has_results = results.size > 0;
	while (kv_results_next(&results, &result))
		if (result.status != KV_STEP_LIMIT)
			return false;
	return has_results;
}

static void write_oversized(const struct resp_response *response)
{
	static const char why[] = RESP_SIZE_RULES ". A value has at most 1 MiB, and a reply of KEYS 256 KiB";
	resp_put_error(response->writer, "LIMIT nothing was written: %s. " RESP_MULTI_ADVICE, why);
	resp_record_rejection(response->resp, response->client, "exec", why);
}

static void write_exec(const struct resp_response *response)
{
	const struct answer *answer = response->answer;
	const uint8_t *context = answer->context, *end = context + answer->context_size;
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size}, rest = steps;
	struct kv_results results = response->results;
	struct kv_step step;
	struct exec_record record;
	uint32_t n;
	if (are_all_skipped(results)) {
		write_oversized(response);
		return;
	}
	while (kv_steps_next(&rest, &step) && step.operation == KV_STEP_CHECK)
		steps = rest; /* Skip the leading check operations, because a check that passes has no result. */
	memcpy(&n, context, sizeof n);
	resp_put_array(response->writer, n);
	for (context += sizeof n; context < end; context += sizeof record + record.size) {
		memcpy(&record, context, sizeof record);
		if (record.n_steps > 0)
			write_queued(response, &record, context + sizeof record, &steps, &results);
		else
			resp_put_bytes(response->writer, context + sizeof record, record.size);
	}
}

/* The check is that of a RAFT.HELD, or that of a watched key. */
static void write_aborted(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result)
{
	(void)result;
	if (check->condition == KV_IF_REVISION)
		resp_write_lost_lock(response->writer);
	else
		resp_put_null_array(response->writer);
}

static const struct resp_reply_type exec_reply = {
	.write_reply = write_exec, .write_failed_check = write_aborted, .reports_limits = true, .may_publish = true};
static const struct resp_reply_type read_batch_reply = {.write_reply = write_exec, .reports_limits = true, .is_read_batch = true};

/* EXEC ----------------------------------------------------------------------------------------------------- */

/* Locks are checked before watched keys, so that EXEC reports a lost lock as an error. Otherwise a changed key could hide the loss: EXEC
 * would reply null, and the client would just retry. */
static void add_checks(struct resp_call *call)
{
	struct resp *resp = call->resp;
	for (size_t at = 0; call->client->has_held && at < call->client->queue.len && !resp->overflow;) {
		if (!dequeue_words(resp, call->client, &at))
			resp->overflow = true;
		else if (resp_is(&resp->queued.words[0], "raft.held"))
			resp_add_held_check(call, resp->queued.words);
	}
	const struct buffer *watched = &call->client->watched;
	struct watched key;
	for (size_t at = 0; at < watched->len; at += sizeof key + key.key_size) {
		memcpy(&key, watched->bytes + at, sizeof key);
		struct kv_step *step = resp_step(call, KV_STEP_CHECK, &(struct bytes){watched->bytes + at + sizeof key, key.key_size});
		step->condition = KV_IF_UNCHANGED;
		step->revision = key.revision;
		step->wanted_deadline = key.deadline;
	}
}

/* Turns a command's checks into conditional reads, and makes each of its operations run only if the previous operation succeeded. This is
 * needed inside EXEC, where a failed check must not abort the other commands. */
static uint32_t chain_checks(struct kv_step *steps, size_t n)
{
	uint32_t n_checks = 0;
	for (; n_checks < n && steps[n_checks].operation == KV_STEP_CHECK; n_checks++)
		steps[n_checks].operation = KV_STEP_GET;
	for (size_t k = 1; n_checks > 0 && k < n; k++)
		steps[k].flags |= KV_STEP_THEN;
	return n_checks;
}

/* The first command of an EXEC that the bridge itself has rejected for its size. Redis would have run that command, so the other
 * commands must not write without it. */
struct exceeded_limit {
	size_t number; /* Commands are counted from 1. This is 0 if no command has exceeded a limit. */
	char text[128];
};

static void record_limit(const struct resp_call *part, size_t number, struct exceeded_limit *exceeded)
{
	const struct buffer *replies = &part->resp->reply;
	const struct bytes code = bytes_of("-LIMIT ");
	if (exceeded->number != 0 || replies->len < part->reply_at + code.size + strlen("\r\n"))
		return;
	const struct bytes error = {replies->bytes + replies->at + part->reply_at, replies->len - part->reply_at - strlen("\r\n")};
	bool is_about_size = bytes_begin_with(error, code) && !line_word_is(&error, "-" RESP_EMPTY_KEY) &&
			     !line_word_is(&error, "-" RESP_UNKNOWN_CURSOR);
	if (!is_about_size)
		return;
	exceeded->number = number;
	(void)snprintf(exceeded->text, sizeof exceeded->text, "%.*s", (int)(error.size - code.size), (const char *)error.data + code.size);
}

static bool has_writes(const struct resp *resp)
{
	for (size_t k = 0; k < resp->n_steps; k++)
		if (resp_step_writes(&resp->steps[k]))
			return true;
	return false;
}

/* Runs one command that was queued after MULTI. Either the command adds operations to the transaction, or the bridge answers it directly
 * and saves the reply in `context`. */
static void add_command(struct resp_call *call, struct output *context, size_t number, struct exceeded_limit *exceeded)
{
	struct resp *resp = call->resp;
	size_t n_steps = resp->n_steps, reply_size = resp->reply.len, record_at = resp->context.len;
	struct resp_call part = {.resp = resp,
				 .client = call->client,
				 .words = resp->queued.words,
				 .n = resp->queued.n,
				 .in_exec = true,
				 .reply = call->reply};
	struct exec_record record = {.size = 0};
	part.command = resp_command_find(part.words, part.n);
	output_add(context, &record, sizeof record);
	resp->overflow |= context->failed;
	if (resp->overflow)
		return;
	(void)resp_run(&part);
	record.reply_type = part.reply_type;
	record.n_steps = (uint32_t)(resp->n_steps - n_steps);
	if (record.n_steps > 0) {
		record.n_checks = chain_checks(resp->steps + n_steps, record.n_steps);
	} else {
		record_limit(&part, number, exceeded);
		resp->context.len = (uint32_t)(record_at + sizeof record);
		output_add(context, resp->reply.bytes + resp->reply.at + reply_size, resp->reply.len - reply_size);
	}
	record.size = (uint32_t)(resp->context.len - record_at - sizeof record);
	memcpy(resp->context.bytes + resp->context.at + record_at, &record, sizeof record);
	resp->reply.len = (uint32_t)reply_size;
}

static void add_commands(struct resp_call *call)
{
	struct resp *resp = call->resp;
	struct output context = {.pool = resp->options.pool, .buffer = &resp->context};
	struct exceeded_limit exceeded = {.number = 0};
	size_t at = 0;
	if (call->client->has_held && resp_rejects_keys(call))
		return;
	add_checks(call);
	output_add(&context, &call->client->n_queued, sizeof call->client->n_queued);
	for (size_t n_records = 0; at < call->client->queue.len && !resp->overflow; n_records++) {
		bool replies_fit = resp->context.len <= REPLIES_SIZE_MAX + n_records * sizeof(struct exec_record);
		if (replies_fit && dequeue_words(resp, call->client, &at))
			add_command(call, &context, n_records + 1, &exceeded);
		else
			resp->overflow = true;
	}
	resp->overflow |= context.failed;
	resp_add_cost(call, (uint64_t)call->client->n_queued * RESP_NS_PER_WORK); /* Each command is looked up and translated again. */
	if (resp->overflow && call->exec_kind != RESP_NO_BATCH)
		call->problem = RESP_BATCH_TOO_LARGE;
	else if (resp->overflow)
		call->problem = "LIMIT the transaction is too big; nothing was written. " RESP_MULTI_ADVICE;
	else if (exceeded.number != 0 && has_writes(resp))
		resp_fail(call, "LIMIT nothing was written, because command %zu of the transaction exceeds a limit: %s", exceeded.number,
			  exceeded.text);
	else if (resp->n_steps == 0) /* the bridge itself has answered all commands */
		write_exec(&(struct resp_response){
			.answer = &(struct answer){.context = resp->context.bytes, .context_size = resp->context.len},
			.writer = &call->reply});
	call->reply_type = call->exec_kind == RESP_BATCH_READS ? &read_batch_reply : &exec_reply;
}

void resp_free_spent(struct resp *resp)
{
	buffer_release(resp->options.pool, &resp->spent_queue);
	buffer_release(resp->options.pool, &resp->spent_watched);
}

void resp_end_multi(struct resp *resp, struct resp_client *client)
{
	resp_free_spent(resp);
	resp->queued_bytes -= client->queue.capacity;
	resp_track_memory(resp, client, -(int64_t)client->watched.capacity);
	resp->spent_queue = client->queue;
	resp->spent_watched = client->watched;
	client->queue = client->watched = (struct buffer){0};
	client->in_multi = client->multi_failed = client->has_held = client->watch_lost = false;
	client->n_queued = client->n_queued_arguments = client->n_watched = 0;
	client->queued_kind = RESP_BATCH_EMPTY;
}

void resp_exec(struct resp_call *call)
{
	struct resp_client *client = call->client;
	if (!client->in_multi) {
		resp_fail(call, "ERR EXEC without MULTI");
		return;
	}
	call->exec_kind = resp_batch_kind(call);
	client->in_multi = false; /* the queued commands run as if outside MULTI */
	if (client->multi_failed)
		resp_fail(call, "EXECABORT Transaction discarded because of previous errors.");
	else if (client->watch_lost)
		resp_put_null_array(&call->reply);
	else
		add_commands(call);
	resp_end_multi(call->resp, client);
}

/* MULTI, DISCARD ------------------------------------------------------------------------------------------- */

void resp_multi(struct resp_call *call)
{
	if (call->client->in_multi)
		resp_fail(call, "ERR MULTI calls can not be nested");
	call->client->in_multi = true;
}

void resp_discard(struct resp_call *call)
{
	if (call->client->in_multi)
		resp_end_multi(call->resp, call->client);
	else
		resp_fail(call, "ERR DISCARD without MULTI");
}

/* Watched keys --------------------------------------------------------------------------------------------- */

/* If a key is watched twice, EXEC checks both recorded states. So any change since the first WATCH aborts the transaction. */
static void record_watched(const struct resp_response *response)
{
	struct resp_client *client = response->client;
	struct kv_steps steps = {.cursor = response->answer->body, .size = response->answer->body_size};
	struct output output = {.pool = response->resp->options.pool, .buffer = &client->watched};
	int64_t before = client->watched.capacity;
	struct kv_results results = response->results;
	struct kv_step step;
	struct kv_result result;
	while (kv_steps_next(&steps, &step) && kv_results_next(&results, &result)) {
		const uint8_t *bytes = step.key;
		size_t key_size = step.key_size;
		key_space_strip(response->space, &bytes, &key_size);
		(void)output_reserve(&output, sizeof(struct watched) + key_size);
		output_add(&output, &(struct watched){result.revision, (uint64_t)result.number, key_size}, sizeof(struct watched));
		output_add(&output, bytes, key_size);
	}
	client->watch_lost |= output.failed;
	resp_track_memory(response->resp, client, client->watched.capacity - before);
}

static void write_watched(const struct resp_response *response)
{
	raft_assert(response->client->pending_watches > 0);
	response->client->pending_watches--;
	if (response->answer->kind == ANSWER_PROBLEM) {
		response->client->watch_lost = true;
		resp_write_problem(response->answer, response->writer);
		return;
	}
	record_watched(response);
	resp_put_simple(response->writer, "OK");
}

static const struct resp_reply_type watch_reply = {.write_reply = write_watched, .write_problem = write_watched, .reports_limits = true};

void resp_watch(struct resp_call *call)
{
	struct resp_client *client = call->client;
	if (client->in_multi) {
		resp_fail(call, "ERR WATCH inside MULTI is not allowed");
	} else if (client->n_watched + call->n - 1 > WATCHED_MAX) {
		client->watch_lost = true;
		resp_fail(call, "LIMIT more than 1000 keys are watched; EXEC will do nothing");
	}
	resp_step_on_keys(call, KV_STEP_GET, 0);
	call->reply_type = &watch_reply;
	if (resp_has_failed(call)) {
		client->watch_lost |= !client->in_multi; /* The client may ignore the error, and its other keys are not watched either. */
		return;
	}
	client->pending_watches++;
	client->n_watched += call->n - 1;
}

void resp_unwatch(struct resp_call *call)
{
	if (!call->in_exec) /* an UNWATCH inside EXEC has nothing to do, because EXEC itself forgets all watched keys */
		resp_end_multi(call->resp, call->client);
}
