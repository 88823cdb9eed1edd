/*
 * Executes a batch of plain writes (batch.h) in a declared cache: MSET, DEL, or an EXEC of these, SET and EXPIRE.
 *
 * The batch is first tried as one transaction. If it is too large for that, it is split, which is possible because the keys of a cache may
 * vanish singly at any time. The bridge first deletes all keys that the batch overwrites, and then writes key by key. So neither a reader
 * nor a failure between two parts finds old values beside new ones, or a new value without its TTL.
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/minmax.h"
#include "kv/format/author.h"

#define PART_SIZE_MAX (KV_STEPS_SIZE_MAX - KV_AUTHOR_SIZE_MAX)
#define SHORT_STEPS_MAX (KV_TOUCHED_SIZE_MAX / KV_VALUE_SIZE_MAX)
/* Above this total of the codec's memory, a batch is rejected, because the bridge would otherwise have to close connections. */
#define MEMORY_BYTES_MAX ((size_t)192 * 1024 * 1024)
#define EVICTION (UINT32_C(1) << 31) /* In the plan, this bit replaces a put by the deletion of its key. */
#define PARTLY_WRITTEN "UNKNOWN only some keys of the large batch were changed, so it must be repeated"

struct long_write {
	struct resp_sequence sequence;
	struct resp_batch *batch;
	uint8_t *results; /* This array has an encoded result for each operation of the batch. */
	bool is_split;
	uint32_t part_steps_max;
	/* The entries from `first` up to `end` are pending, and the latest part consists of the first n_sent of them. */
	uint32_t first, end, n_sent;
	uint32_t plan[]; /* The plan lists the numbers of the batch's operations in the order of their execution. */
};

bool resp_write_is_short(const struct kv_step *steps, size_t n_steps)
{
	uint64_t touched = n_steps * (uint64_t)KV_VALUE_SIZE_MAX;
	for (size_t k = 0; k < n_steps; k++)
		touched += steps[k].argument_size;
	return touched <= (uint64_t)KV_TOUCHED_SIZE_MAX;
}

/* The plan ------------------------------------------------------------------------------------------------- */

static bool is_put(const struct resp_batch *batch, uint32_t number)
{
	return resp_batch_decode(batch, number).operation == KV_STEP_PUT;
}

/* The operations before a key's first put must see its old value, so they precede its eviction. */
static void plan_evictions(struct long_write *write)
{
	const struct resp_batch *batch = write->batch;
	for (uint32_t key = 0; key < batch->n_steps; key++) {
		uint32_t number = batch->steps[key].first == key ? key : RESP_BATCH_END;
		for (; number != RESP_BATCH_END && !is_put(batch, number); number = batch->steps[number].next)
			write->plan[write->end++] = number;
		if (number != RESP_BATCH_END)
			write->plan[write->end++] = number | EVICTION;
	}
}

static void split(struct long_write *write)
{
	write->is_split = true;
	write->first = write->end = 0;
	plan_evictions(write);
	const uint32_t evictions_end = write->end;
	for (uint32_t k = 0; k < evictions_end; k++) {
		uint32_t number = (write->plan[k] & EVICTION) != 0 ? write->plan[k] & ~EVICTION : RESP_BATCH_END;
		for (; number != RESP_BATCH_END; number = write->batch->steps[number].next)
			write->plan[write->end++] = number;
	}
}

/* The parts ------------------------------------------------------------------------------------------------ */

static struct kv_step step_of(const struct long_write *write, uint32_t entry)
{
	const struct kv_step step = resp_batch_decode(write->batch, entry & ~EVICTION);
	return (entry & EVICTION) == 0 ? step : (struct kv_step){.operation = KV_STEP_DELETE, .key = step.key, .key_size = step.key_size};
}

/* A part ends between two keys. If the operations on one key alone are too large, it ends before a put, and otherwise anywhere. */
enum boundary { BOUNDARY_ANYWHERE, BOUNDARY_PUT, BOUNDARY_KEY };

static enum boundary boundary_before(const struct long_write *write, uint32_t at, const struct kv_step *step)
{
	const struct resp_batch_step *steps = write->batch->steps;
	if (steps[write->plan[at] & ~EVICTION].first != steps[write->plan[at - 1] & ~EVICTION].first)
		return BOUNDARY_KEY;
	return step->operation == KV_STEP_PUT ? BOUNDARY_PUT : BOUNDARY_ANYWHERE;
}

static void ask_for_part(struct resp_call *call, struct long_write *write)
{
	struct resp *resp = call->resp;
	enum boundary best = BOUNDARY_ANYWHERE;
	size_t size = 0;
	for (uint32_t at = write->first; at < write->end && !resp_has_failed(call); at++) {
		const struct kv_step step = step_of(write, write->plan[at]);
		const enum boundary boundary = at > write->first ? boundary_before(write, at, &step) : BOUNDARY_ANYWHERE;
		if (boundary >= best) {
			best = boundary;
			write->n_sent = at - write->first;
		}
		size += key_space_steps_size(call->client->codec_state->space, &step, 1);
		if (size > PART_SIZE_MAX || resp->n_steps == write->part_steps_max) {
			resp->n_steps = write->n_sent;
			return;
		}
		*resp_step(call, KV_STEP_DELETE, &(struct bytes){step.key, step.key_size}) = step;
	}
	write->n_sent = (uint32_t)resp->n_steps;
}

/* If the old values of a part are too large, the store skips some of its deletions, or all of its operations if it has others too. The
 * skipped ones stay pending. Returns the number of the others. */
static uint32_t record_results(struct long_write *write, struct kv_results results)
{
	uint32_t *part = write->plan + write->first, n_skipped = 0;
	struct kv_result result;
	for (uint32_t k = 0; k < write->n_sent; k++) {
		if (!kv_results_next(&results, &result) || result.status == KV_STEP_LIMIT)
			part[n_skipped++] = part[k];
		else if ((part[k] & EVICTION) == 0)
			kv_result_encode(&result, write->results + (size_t)part[k] * KV_RESULT_HEADER_SIZE);
	}
	const uint32_t n_done = write->n_sent - n_skipped;
	memmove(part + n_done, part, n_skipped * sizeof *part);
	write->first += n_done;
	return n_done;
}

/* Halving the parts leads to progress. The store skips all of a short part only after it has removed as many expired keys as it may. */
static void handle_answer(struct resp_sequence *sequence, const struct resp_response *response)
{
	struct long_write *write = (struct long_write *)sequence;
	if (response->answer->kind != ANSWER_RESULTS) {
		sequence->error = PARTLY_WRITTEN;
	} else if (record_results(write, response->results) > 0) {
		sequence->error_after_write = PARTLY_WRITTEN;
		write->part_steps_max = (uint32_t)min_u64(2 * (uint64_t)write->part_steps_max, KV_STEPS_MAX);
	} else if (write->is_split) {
		write->part_steps_max = (uint32_t)max_u64(write->n_sent, SHORT_STEPS_MAX) / 2;
	} else {
		split(write);
	}
}

static bool advance(struct resp_sequence *sequence, struct resp_call *call)
{
	struct long_write *write = (struct long_write *)sequence;
	const bool has_pending = write->first < write->end;
	if (has_pending)
		ask_for_part(call, write);
	else
		resp_batch_write_reply(write->batch, call,
				       (struct bytes){write->results, (size_t)write->batch->n_steps * KV_RESULT_HEADER_SIZE});
	return has_pending;
}

/* Beginning and end ---------------------------------------------------------------------------------------- */

static void free_batch(struct resp_sequence *sequence)
{
	memory_free(((struct long_write *)sequence)->batch);
}

static const struct resp_sequence_type long_write_type = {.advance = advance, .handle_answer = handle_answer, .free = free_batch};

static bool are_plain(const struct kv_step *steps, size_t n_steps)
{
	for (const struct kv_step *step = steps; step < steps + n_steps; step++)
		if (step->condition != KV_IF_ANY || step->flags != 0 || step->deadline == KV_DEADLINE_KEEP)
			return false;
	return true;
}

bool resp_long_write_begin(struct resp_call *call)
{
	struct resp *resp = call->resp;
	const uint32_t n_steps = (uint32_t)resp->n_steps;
	if (!are_plain(resp->steps, n_steps))
		return false;
	const size_t steps_size = key_space_steps_size(call->client->codec_state->space, resp->steps, n_steps);
	const bool is_one_part = n_steps <= KV_STEPS_MAX && steps_size <= PART_SIZE_MAX;
	if (!is_one_part && resp->memory_bytes + steps_size > MEMORY_BYTES_MAX)
		call->problem = RESP_NO_MEMORY;
	struct long_write *write =
		resp_sequence_begin(call, &long_write_type, sizeof *write + n_steps * (2 * sizeof *write->plan + KV_RESULT_HEADER_SIZE));
	if (write == NULL || (write->batch = resp_batch_new(call, (struct bytes){resp->context.bytes, resp->context.len})) == NULL)
		return true;
	resp_sequence_add_memory(call, write->batch->memory_bytes);
	write->results = (uint8_t *)(write->plan + 2 * (size_t)n_steps);
	write->part_steps_max = KV_STEPS_MAX;
	if (!is_one_part)
		split(write);
	for (; is_one_part && write->end < n_steps; write->end++)
		write->plan[write->end] = write->end;
	return true;
}
