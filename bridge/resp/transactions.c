/*
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. Commands after MULTI are queued, and EXEC turns them into a single transaction. That begins
 * with a check for each RAFT.HELD and each watched key, followed by the steps of all commands. A struct resp_note per command records
 * which results belong to it.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"

#include <string.h>

/* Size limit for one connection's MULTI queue. The encoded transaction has a lower limit of its own, 1 MiB. */
#define QUEUE_SIZE_MAX (2u * 1024u * 1024u)
#define QUEUES_SIZE_MAX (256u * 1024u * 1024u) /* Size limit for the MULTI queues of all connections together. */
#define WATCHED_MAX 1000u
/* Size limit for the replies that the bridge computes itself, summed over the commands of one EXEC. */
#define REPLIES_SIZE_MAX (4u * 1024u * 1024u)

/* Commands that wait for EXEC ------------------------------------------------------------------------------ */

void resp_forget_queue(struct resp *resp, struct resp_client *client)
{
	resp->queued_bytes -= client->queue.capacity;
	buffer_release(resp->options.pool, &client->queue);
	client->in_multi = client->multi_failed = client->has_held = false;
	client->n_queued = 0;
}

static bool keep_words(struct resp *resp, struct resp_client *client, const struct line_word *words, uint32_t n)
{
	struct output output = {.pool = resp->options.pool, .buffer = &client->queue};
	size_t size = sizeof n + n * sizeof(uint32_t), before = client->queue.capacity;
	for (uint32_t k = 0; k < n; k++)
		size += words[k].size;
	if (client->queue.len + size > QUEUE_SIZE_MAX || resp->queued_bytes + size > QUEUES_SIZE_MAX)
		return false;
	(void)output_reserve(&output, size);
	output_add(&output, &n, sizeof n);
	for (uint32_t k = 0; k < n; k++) {
		uint32_t word_size = (uint32_t)words[k].size;
		output_add(&output, &word_size, sizeof word_size);
		output_add(&output, words[k].data, word_size);
	}
	resp->queued_bytes += client->queue.capacity - before;
	return !output.failed;
}

void resp_enqueue(struct resp_call *call)
{
	struct resp_client *client = call->client;
	if ((call->command->flags & RESP_NO_MULTI) != 0) {
		client->multi_failed = true;
		resp_put_error(&call->reply, "ERR Command not allowed inside a transaction");
		return;
	}
	/* After an error inside MULTI, EXEC will fail anyway. Later commands get QUEUED, so that a pipelining client sees no further
	 * errors. */
	if (client->multi_failed) {
		resp_put_simple(&call->reply, "QUEUED");
		return;
	}
	if (client->n_queued == KV_STEPS_MAX || !keep_words(call->resp, client, call->words, call->n)) {
		client->multi_failed = true;
		resp_put_error(&call->reply, "LIMIT the transaction is too big; it has at most 4096 commands and 1 MiB");
		return;
	}
	client->n_queued++;
	client->has_held |= call->command->run == resp_raft_held;
	resp_put_simple(&call->reply, "QUEUED");
}

/* Reads the queued command at offset *at into resp->queued, and advances *at. Returns false if out of memory. */
static bool take_words(struct resp *resp, const struct resp_client *client, size_t *at)
{
	const uint8_t *bytes = client->queue.bytes + client->queue.at;
	uint32_t n, size;
	memcpy(&n, bytes + *at, sizeof n);
	*at += sizeof n;
	resp->queued.n = 0;
	for (uint32_t k = 0; k < n; k++) {
		memcpy(&size, bytes + *at, sizeof size);
		*at += sizeof size;
		if (!resp_words_add(&resp->queued, bytes + *at, size))
			return false;
		*at += size;
	}
	return true;
}

/* Adds (sign 1) or subtracts (sign -1) a watched key's size in the connection's memory account. */
static void keep_watched(struct resp_client *client, const struct resp_watched *key, int sign)
{
	resp_keep(client->speaker->codec->arg, client, sign * (int64_t)(sizeof *key + key->key_size));
}

/* Detaches the list of watched keys from the connection. The caller must free it. */
static struct resp_watched *take_watched(struct resp_client *client)
{
	struct resp_watched *first = client->watched;
	for (const struct resp_watched *key = first; key != NULL; key = key->next)
		keep_watched(client, key, -1);
	client->watched = NULL;
	return first;
}

static void free_watched(struct resp_watched **first)
{
	while (*first != NULL) {
		struct resp_watched *key = *first;
		*first = key->next;
		memory_free(key);
	}
}

/* EXEC ----------------------------------------------------------------------------------------------------- */

/* Locks are checked before watched keys, so that EXEC reports a lost lock as an error. Otherwise a changed key could hide the loss: EXEC
 * would reply null, and the program would just retry. */
static void add_checks(struct resp_call *call)
{
	struct resp *resp = call->resp;
	for (size_t at = 0; call->client->has_held && at < call->client->queue.len && !resp->overflow;) {
		if (!take_words(resp, call->client, &at))
			resp->overflow = true;
		else if (resp_is(&resp->queued.words[0], "raft.held"))
			resp_add_held_check(call, resp->queued.words);
	}
	for (const struct resp_watched *key = call->client->watched; key != NULL; key = key->next) {
		struct kv_step *step = resp_step(call, KV_STEP_CHECK, &(struct line_word){key->key, key->key_size});
		step->condition = KV_IF_UNCHANGED;
		step->revision = key->revision;
		step->wanted_deadline = key->deadline;
	}
}

/* Turns a command's checks into conditional reads, and makes each of its steps run only if the previous step succeeded. This is needed
 * inside EXEC, where a failed check must not abort the other commands. */
static uint16_t chain_checks(struct kv_step *steps, size_t n)
{
	uint16_t n_checks = 0;
	for (; n_checks < n && steps[n_checks].operation == KV_STEP_CHECK; n_checks++)
		steps[n_checks].operation = KV_STEP_GET;
	for (size_t k = 1; n_checks > 0 && k < n; k++)
		steps[k].flags |= KV_STEP_THEN;
	return n_checks;
}

/* Runs one command that was queued after MULTI. Either the command adds steps to the transaction, or the bridge answers it directly and
 * saves the reply in `notes`. */
static void add_command(struct resp_call *call, struct output *notes)
{
	struct resp *resp = call->resp;
	size_t n_steps = resp->n_steps, reply_size = resp->reply.len, note_at = resp->notes.len;
	struct resp_call part = {.resp = resp,
				 .client = call->client,
				 .words = resp->queued.words,
				 .n = resp->queued.n,
				 .in_exec = true,
				 .reply = call->reply};
	struct resp_note note = {.size = 0};
	part.command = resp_command_find(&part.words[0], NULL);
	if ((part.command->flags & RESP_CONTAINER) != 0 && part.n > 1)
		part.command = resp_command_find(&part.words[0], &part.words[1]);
	output_add(notes, &note, sizeof note);
	resp->overflow |= notes->failed;
	if (resp->overflow)
		return;
	resp_run(&part);
	note.form = part.form;
	note.n_steps = (uint16_t)(resp->n_steps - n_steps);
	if (note.n_steps > 0) {
		note.n_checks = chain_checks(resp->steps + n_steps, note.n_steps);
	} else {
		resp->notes.len = (uint32_t)(note_at + sizeof note);
		output_add(notes, resp->reply.bytes + resp->reply.at + reply_size, resp->reply.len - reply_size);
	}
	note.size = (uint32_t)(resp->notes.len - note_at - sizeof note);
	memcpy(resp->notes.bytes + resp->notes.at + note_at, &note, sizeof note);
	resp->reply.len = (uint32_t)reply_size;
}

static void add_commands(struct resp_call *call)
{
	struct resp *resp = call->resp;
	struct output notes = {.pool = resp->options.pool, .buffer = &resp->notes};
	size_t at = 0;
	add_checks(call);
	output_add(&notes, &call->client->n_queued, sizeof call->client->n_queued);
	while (at < call->client->queue.len && !resp->overflow) {
		if (resp->notes.len <= REPLIES_SIZE_MAX && take_words(resp, call->client, &at))
			add_command(call, &notes);
		else
			resp->overflow = true;
	}
	resp->overflow |= notes.failed;
	call->form = FORM_EXEC;
}

/* Writes the reply to an EXEC whose commands were all answered by the bridge itself. */
static void write_notes(struct resp_call *call)
{
	const uint8_t *bytes = call->resp->notes.bytes;
	size_t at = sizeof(uint32_t);
	struct resp_note note;
	resp_put_array(&call->reply, call->client->n_queued);
	for (; at < call->resp->notes.len; at += note.size) {
		memcpy(&note, bytes + at, sizeof note);
		at += sizeof note;
		resp_put_bytes(&call->reply, bytes + at, note.size);
	}
}

/* Ends MULTI. The queue and the watched keys stay allocated until the next request, because the steps point into them. */
static void end_multi(struct resp *resp, struct resp_client *client)
{
	resp->spent_queue = client->queue;
	resp->spent_watched = take_watched(client);
	resp->queued_bytes -= client->queue.capacity;
	client->queue = (struct buffer){0};
	resp_forget_queue(resp, client);
	resp_forget_watched(client);
}

void resp_free_spent(struct resp *resp)
{
	buffer_release(resp->options.pool, &resp->spent_queue);
	free_watched(&resp->spent_watched);
}

void resp_exec(struct resp_call *call)
{
	struct resp_client *client = call->client;
	if (!client->in_multi) {
		resp_put_error(&call->reply, "ERR EXEC without MULTI");
		return;
	}
	if (client->pending_watches > 0) {
		call->waits = true;
		return;
	}
	if (client->multi_failed) {
		resp_put_error(&call->reply, "EXECABORT Transaction discarded because of previous errors.");
	} else if (client->watch_lost) {
		resp_put_null_array(&call->reply);
	} else {
		client->in_multi = false; /* the queued commands run as if outside MULTI */
		add_commands(call);
		if (call->resp->overflow) {
			call->problem = "LIMIT the transaction is too big; nothing was written, use several";
		} else if (call->resp->n_steps == 0) {
			write_notes(call);
		}
	}
	end_multi(call->resp, client);
}

/* MULTI, DISCARD ------------------------------------------------------------------------------------------- */

void resp_multi(struct resp_call *call)
{
	if (call->client->in_multi) {
		resp_put_error(&call->reply, "ERR MULTI calls can not be nested");
		return;
	}
	call->client->in_multi = true;
	resp_put_simple(&call->reply, "OK");
}

void resp_discard(struct resp_call *call)
{
	if (!call->client->in_multi) {
		resp_put_error(&call->reply, "ERR DISCARD without MULTI");
		return;
	}
	call->waits = call->client->pending_watches > 0;
	if (call->waits)
		return;
	resp_forget_queue(call->resp, call->client);
	resp_forget_watched(call->client);
	resp_put_simple(&call->reply, "OK");
}

/* Watched keys --------------------------------------------------------------------------------------------- */

void resp_forget_watched(struct resp_client *client)
{
	struct resp_watched *keys = take_watched(client);
	free_watched(&keys);
	client->n_watched = 0;
	client->watch_lost = false;
}

void resp_watch(struct resp_call *call)
{
	if (call->client->in_multi) {
		resp_put_error(&call->reply, "ERR WATCH inside MULTI is not allowed");
		return;
	}
	if (call->client->n_watched + call->n - 1 > WATCHED_MAX) {
		call->client->watch_lost = true;
		resp_put_error(&call->reply, "LIMIT more than 1000 keys are watched; EXEC will do nothing");
		return;
	}
	for (uint32_t k = 1; k < call->n; k++)
		(void)resp_step(call, KV_STEP_GET, &call->words[k]);
	if (call->problem != NULL)
		return;
	call->client->pending_watches++;
	call->client->n_watched += call->n - 1;
	call->form = FORM_WATCH;
}

void resp_unwatch(struct resp_call *call)
{
	call->waits = call->client->pending_watches > 0;
	if (call->waits)
		return;
	if (!call->in_exec) /* an UNWATCH inside EXEC has nothing to do, because EXEC itself forgets all watched keys */
		resp_forget_watched(call->client);
	resp_put_simple(&call->reply, "OK");
}

/* If a key is watched twice, EXEC checks both recorded states. So any change since the first WATCH aborts the transaction. */
void resp_take_watched(struct resp_client *client, const struct answer *answer)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_results results;
	struct kv_step step;
	struct kv_result result;
	raft_assert(client->pending_watches > 0);
	client->pending_watches--;
	if (answer->kind == ANSWER_PROBLEM || !kv_results_decode(answer->data, answer->size, &results)) {
		client->watch_lost = true;
		return;
	}
	while (kv_steps_next(&steps, &step) && kv_results_next(&results, &result)) {
		const uint8_t *bytes = step.key;
		size_t key_size = step.key_size;
		key_space_strip(client->speaker->space, &bytes, &key_size);
		struct resp_watched *key = memory_get(sizeof *key + key_size);
		if (key == NULL) {
			client->watch_lost = true;
			return;
		}
		*key = (struct resp_watched){.next = client->watched,
					     .revision = result.revision,
					     .deadline = (uint64_t)result.number,
					     .key_size = (uint16_t)key_size};
		memcpy(key->key, bytes, key_size);
		client->watched = key;
		keep_watched(client, key, 1);
	}
}
