/* See request.h: making requests. */
#include "bridge/engine/request.h"

#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"
#include "kv/command.h"

#include <string.h>

/* The bytes after the key: a value, steps or a range. */
static size_t body_size(const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	if (call->range == NULL)
		return call->value.size + key_space_steps_size(space, call->steps, call->n_steps);
	const struct kv_range *range = key_space_range(space, call->range, &whole);
	return KV_RANGE_BODY_SIZE(range->from_size, range->end_size);
}

static void write_body(const struct request_call *call, const struct key_space *space, uint8_t *bytes)
{
	struct key_space_whole whole;
	if (call->value.size > 0)
		memcpy(bytes, call->value.data, call->value.size);
	for (size_t k = 0; k < call->n_steps; k++) {
		const struct kv_step *step = key_space_step(space, &call->steps[k], &whole);
		kv_step_encode(step, bytes);
		bytes += kv_step_size(step);
	}
	if (call->range != NULL)
		kv_range_encode(bytes, key_space_range(space, call->range, &whole));
}

/* Whether the members keep values for a repeated copy of it. Numbers do not count. */
static bool returns_values(const struct request_call *call)
{
	if (call->kind != REQUEST_WRITE)
		return false;
	for (size_t k = 0; k < call->n_steps; k++)
		if ((call->steps[k].flags & KV_STEP_VALUE) != 0 || call->steps[k].operation == KV_STEP_PART)
			return true;
	return false;
}

/* A get is kept as a step: it may go by way of the log. */
static struct request_call as_step(const struct request_call *call, struct kv_step *step)
{
	struct request_call changed = *call;
	*step = (struct kv_step){.operation = KV_STEP_GET,
				 .flags = KV_STEP_VALUE,
				 .key = call->key.data,
				 .key_size = (uint16_t)call->key.size};
	changed.key = (struct line_word){0};
	changed.steps = step;
	changed.n_steps = 1;
	return changed;
}

struct request *request_new(struct pool *pool, const struct request_call *call, const struct key_space *space)
{
	struct request_call changed;
	struct kv_step get;
	if ((call->kind == REQUEST_READ || call->kind == REQUEST_STALE) && call->type == KV_REQUEST_GET) {
		changed = as_step(call, &get);
		call = &changed;
	}
	size_t capacity;
	size_t size = body_size(call, space);
	size_t key_size = call->key.size > 0 ? space->prefix_size + call->key.size : 0;
	raft_assert(key_size <= KV_KEY_SIZE_MAX && size <= KV_STEPS_SIZE_MAX && call->timeout_ms <= UINT16_MAX);
	struct request *request =
		pool_get(pool, sizeof(struct request) + key_size + size + call->notes_size, &capacity);
	if (request == NULL)
		return NULL;
	raft_assert(capacity <= UINT32_MAX);
	*request = (struct request){
		.kind = (uint8_t)call->kind,
		.operation = call->operation,
		.type = call->type,
		.form = call->form,
		.repeats = call->repeats,
		.returns = returns_values(call),
		.expected = call->expected,
		.key_size = (uint16_t)key_size,
		.value_size = (uint32_t)size,
		.asked_size = (uint32_t)size,
		.notes_size = call->notes_size,
		.timeout_ms = (uint16_t)call->timeout_ms,
		.capacity = (uint32_t)capacity,
	};
	if (key_size > 0)
		(void)key_space_add(space, call->key.data, call->key.size, request->bytes);
	write_body(call, space, request->bytes + key_size);
	if (call->notes_size > 0)
		memcpy(request->bytes + key_size + size, call->notes, call->notes_size);
	return request;
}

struct request *request_copy(struct pool *pool, const struct request *request)
{
	size_t capacity;
	size_t size = sizeof *request + request->key_size + request->asked_size + request->notes_size;
	struct request *copy = pool_get(pool, size, &capacity);
	if (copy == NULL)
		return NULL;
	memcpy(copy, request, size);
	copy->capacity = (uint32_t)capacity;
	copy->client = NULL;
	copy->next = NULL;
	copy->write = (struct window_write){0};
	copy->deadline = (struct deadline){0};
	copy->value = NULL;
	copy->value_capacity = 0;
	copy->value_size = copy->asked_size;
	copy->in_session = false;
	return copy;
}
