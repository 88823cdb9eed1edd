/* Decides which requests are batches (batch.h), and keeps the operations of a batch, indexed by their keys. */
#include "bridge/proxy/resp/internal.h"

#include "common/base/hash.h"
#include "common/base/byte_slice.h"

#define STEP_COST_NS 150u /* estimated nanoseconds to copy and index an operation, or to write its reply */

/* Kinds ---------------------------------------------------------------------------------------------------- */

enum resp_batch_kind resp_batch_kind_of_command(const struct resp_command *command)
{
	if ((command->flags & RESP_BATCHED) == 0)
		return command->run == resp_exec ? RESP_BATCH_EMPTY : RESP_NO_BATCH;
	return (command->flags & RESP_WRITE) != 0 ? RESP_BATCH_WRITES : RESP_BATCH_READS;
}

static bool is_transaction(const struct resp_call *call)
{
	return call->client->in_multi || call->in_exec || call->command->run == resp_exec;
}

enum resp_batch_kind resp_batch_kind(const struct resp_call *call)
{
	const struct resp_client *client = call->client;
	const enum resp_batch_kind kind = client->queued_kind | resp_batch_kind_of_command(call->command);
	const bool is_watched = is_transaction(call) && (client->n_watched > 0 || client->watch_lost);
	return is_watched || kind == RESP_BATCH_EMPTY || (kind == RESP_BATCH_WRITES && !resp_uses_cache(call)) ? RESP_NO_BATCH : kind;
}

/* In a transaction, each key of the largest MSET can get an EXPIRE. */
size_t resp_batch_steps_max(const struct resp_call *call)
{
	if (resp_batch_kind(call) == RESP_NO_BATCH)
		return KV_STEPS_MAX;
	return is_transaction(call) ? 2 * RESP_LONG_KEYS_MAX : RESP_LONG_KEYS_MAX;
}

/* Operations ----------------------------------------------------------------------------------------------- */

static uint32_t *find_slot(const struct resp_batch *batch, struct bytes key)
{
	for (uint64_t at = hash_seeded(key.data, key.size, batch->seed);; at++) {
		uint32_t *slot = &batch->slots[at & (batch->n_slots - 1)];
		if (*slot == RESP_BATCH_END)
			return slot;
		const struct resp_batch_step *step = &batch->steps[*slot];
		if (bytes_equal((struct bytes){step->key, step->key_size}, key))
			return slot;
	}
}

uint32_t resp_batch_find(const struct resp_batch *batch, struct bytes key)
{
	return *find_slot(batch, key);
}

struct kv_step resp_batch_decode(const struct resp_batch *batch, uint32_t number)
{
	const uint32_t offset = batch->steps[number].offset;
	struct kv_step step;
	const bool exists = kv_steps_next(&(struct kv_steps){batch->body.data + offset, batch->body.size - offset}, &step);
	raft_assert(exists);
	return step;
}

static void link_steps(struct resp_batch *batch)
{
	memset(batch->slots, UINT8_MAX, batch->n_slots * sizeof *batch->slots);
	for (uint32_t k = batch->n_steps; k-- > 0;) {
		uint32_t *slot = find_slot(batch, (struct bytes){batch->steps[k].key, batch->steps[k].key_size});
		batch->steps[k].next = *slot;
		*slot = k;
	}
	for (const struct resp_batch_step *step = batch->steps; step < batch->steps + batch->n_steps; step++)
		if (step->next != RESP_BATCH_END)
			batch->steps[step->next].first = step->first;
}

static void encode_steps(struct resp_batch *batch, const struct kv_step *steps, uint8_t *body)
{
	uint32_t offset = 0;
	for (uint32_t k = 0; k < batch->n_steps; k++) {
		kv_step_encode(&steps[k], body + offset);
		batch->steps[k] = (struct resp_batch_step){.offset = offset, .first = k, .key_size = steps[k].key_size};
		batch->steps[k].key = resp_batch_decode(batch, k).key;
		offset += (uint32_t)kv_step_size(&steps[k]);
	}
}

struct resp_batch *resp_batch_new(struct resp_call *call, struct bytes context)
{
	struct resp *resp = call->resp;
	const uint32_t n_steps = (uint32_t)resp->n_steps;
	const size_t body_size = key_space_steps_size(&key_space_all, resp->steps, n_steps);
	uint32_t n_slots = 1;
	while (n_slots < 2 * n_steps)
		n_slots *= 2;
	const size_t size = sizeof(struct resp_batch) + n_steps * sizeof(struct resp_batch_step) + n_slots * sizeof(uint32_t) + body_size +
			    context.size;
	struct resp_batch *batch = memory_get(size);
	resp->n_steps = 0;
	if (batch == NULL) {
		call->problem = RESP_NO_MEMORY;
		return NULL;
	}
	uint32_t *slots = (uint32_t *)(void *)(batch->steps + n_steps);
	uint8_t *body = (uint8_t *)(slots + n_slots);
	*batch = (struct resp_batch){.reply_type = call->reply_type,
				     .context = {body + body_size, context.size},
				     .body = {body, body_size},
				     .memory_bytes = size,
				     .seed = resp->options.random,
				     .slots = slots,
				     .n_slots = n_slots,
				     .n_steps = n_steps};
	put_bytes(body + body_size, context.data, context.size);
	resp->context.len = 0;
	encode_steps(batch, resp->steps, body);
	link_steps(batch);
	resp_add_cost(call, (uint64_t)n_steps * STEP_COST_NS + body_size / 4);
	return batch;
}

void resp_batch_write_reply(const struct resp_batch *batch, struct resp_call *call, struct bytes results)
{
	const struct answer answer = {.kind = ANSWER_RESULTS,
				      .body = batch->body.data,
				      .body_size = (uint32_t)batch->body.size,
				      .context = batch->context.data,
				      .context_size = (uint32_t)batch->context.size};
	resp_write_outcome(batch->reply_type, &(struct resp_response){.resp = call->resp,
								      .client = call->client,
								      .space = &key_space_all,
								      .answer = &answer,
								      .results = {.cursor = results.data, .size = results.size},
								      .writer = &call->reply});
	resp_add_cost(call, (uint64_t)batch->n_steps * STEP_COST_NS + results.size / 4);
}
