/* Creates requests, and checks whether two of them may touch the same key. */
#include "kv/client/engine/request.h"

#include "kv/client/base/key_space.h"
#include "common/base/hash.h"
#include "kv/format/operation_numbers.h"

#define MANY_KEYS 1u /* The key_hash of a request that may touch several keys. Real hashes are larger. */

/* Returns the size of the call's operations or range. */
static size_t body_size(const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	if (call->range == NULL)
		return key_space_steps_size(space, call->steps, call->n_steps);
	return kv_range_size(key_space_range(space, call->range, &whole));
}

static void write_body(struct request *request, const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	uint8_t *bytes = request->bytes + request->key_size;
	for (size_t k = 0; k < call->n_steps; k++) {
		const struct kv_step *step = key_space_step(space, &call->steps[k], &whole);
		kv_step_encode(step, bytes);
		bytes += kv_step_size(step);
		if (call->kind == REQUEST_WRITE && kv_step_returns_stored(step))
			request->returns = true;
	}
	if (call->range != NULL)
		kv_range_encode(bytes, key_space_range(space, call->range, &whole));
}

struct request *request_new(struct pool *pool, const struct request_call *call, const struct key_space *space)
{
	size_t capacity;
	bool is_plain = call->n_steps == 0 && call->range == NULL;
	size_t size = is_plain ? call->value.size : body_size(call, space);
	size_t key_size = call->key.size > 0 ? space->prefix_size + call->key.size : 0;
	raft_assert(key_size <= KV_KEY_SIZE_MAX && size <= KV_STEPS_SIZE_MAX);
	struct request *request = pool_get(pool, sizeof(struct request) + key_size + size + call->context_size, &capacity);
	if (request == NULL)
		return NULL;
	raft_assert(capacity <= UINT32_MAX);
	*request = (struct request){
		.state = REQUEST_QUEUED,
		.kind = (uint8_t)call->kind,
		.operation = call->operation,
		.type = call->type,
		.form = call->form,
		.reply_type = call->reply_type,
		.repeats = call->repeats,
		.expected = call->expected,
		.key_size = (uint16_t)key_size,
		.value_size = (uint32_t)size,
		.payload_size = (uint32_t)size,
		.context_size = call->context_size,
		.timeout_ms = call->timeout_ms,
		.capacity = (uint32_t)capacity,
	};
	if (call->kind == REQUEST_HOLD)
		request->ttl_ms = call->ttl_ms;
	if (key_size > 0)
		(void)key_space_add(space, call->key.data, call->key.size, request->bytes);
	if (is_plain)
		put_bytes(request->bytes + key_size, call->value.data, size);
	else
		write_body(request, call, space);
	put_bytes(request->bytes + key_size + size, call->context, call->context_size);
	return request;
}

struct request *request_new_logged_read(struct pool *pool, const struct request_call *call, const struct key_space *space)
{
	const struct kv_step get = {
		.operation = KV_STEP_GET, .flags = KV_STEP_VALUE, .key = call->key.data, .key_size = (uint16_t)call->key.size};
	struct request_call logged = *call;
	logged.kind = REQUEST_WRITE;
	logged.operation = KV_TRANSACTION;
	logged.type = KV_REQUEST_READ;
	if (call->type == KV_REQUEST_GET) {
		logged.key = (struct bytes){0};
		logged.steps = &get;
		logged.n_steps = 1;
	}
	struct request *request = request_new(pool, &logged, space);
	if (request == NULL)
		return NULL;
	request->is_logged_read = true;
	request->was_get = call->type == KV_REQUEST_GET;
	return request;
}

struct request *request_new_plain_read(struct pool *pool, const struct request *logged)
{
	size_t capacity;
	const size_t size = (size_t)logged->payload_size + logged->context_size;
	struct request *read = pool_get(pool, sizeof *read + size, &capacity);
	if (read == NULL)
		return NULL;
	raft_assert(logged->is_logged_read && logged->key_size == 0);
	*read = (struct request){
		.state = REQUEST_QUEUED,
		.kind = REQUEST_READ,
		.type = KV_REQUEST_READ,
		.form = logged->form,
		.reply_type = logged->reply_type,
		.was_get = logged->was_get,
		.arrived_ms = logged->arrived_ms,
		.value_size = logged->payload_size,
		.payload_size = logged->payload_size,
		.context_size = logged->context_size,
		.timeout_ms = logged->timeout_ms,
		.capacity = (uint32_t)capacity,
	};
	memcpy(read->bytes, logged->bytes, size);
	return read;
}

static uint32_t hash_key(const uint8_t *key, size_t size)
{
	return (uint32_t)hash_bytes(key, size) | 2u;
}

static uint32_t hash_keys(const struct request *request)
{
	struct kv_steps steps = {.cursor = request->bytes, .size = request->payload_size};
	struct kv_step step;
	uint32_t hash = 0;
	if (request->key_size > 0)
		return hash_key(request->bytes, request->key_size);
	const bool has_steps = request->kind == REQUEST_WRITE ? request->operation == KV_TRANSACTION : request->type == KV_REQUEST_READ;
	if (!has_steps)
		return MANY_KEYS;
	while (kv_steps_next(&steps, &step)) {
		uint32_t before = hash;
		hash = hash_key(step.key, step.key_size);
		if ((before != 0 && before != hash) || !kv_step_is_on_one_key(&step))
			return MANY_KEYS;
	}
	return hash != 0 ? hash : MANY_KEYS;
}

bool requests_may_share_key(struct request *a, struct request *b)
{
	if (a->key_hash == 0)
		a->key_hash = hash_keys(a);
	if (b->key_hash == 0)
		b->key_hash = hash_keys(b);
	return a->key_hash == b->key_hash || a->key_hash == MANY_KEYS || b->key_hash == MANY_KEYS;
}

bool requests_have_same_key(struct request *a, struct request *b)
{
	return requests_may_share_key(a, b) && a->key_hash == b->key_hash && a->key_hash != MANY_KEYS;
}
