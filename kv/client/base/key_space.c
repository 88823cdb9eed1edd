#include "kv/client/base/key_space.h"

#include "kv/format/author.h"
#include "kv/format/http_layout.h"
#include "kv/format/operation_numbers.h"

#include <stdio.h>
#include <string.h>

const struct key_space key_space_all = {.may_write = true, .name = "", .generation_key = KV_HTTP_APPS_FOLDER};

void key_space_init(struct key_space *space, const char *name, const uint8_t *prefix, size_t prefix_size, bool may_write)
{
	raft_assert(prefix_size < KV_KEY_SIZE_MAX);
	*space = (struct key_space){.prefix = prefix, .prefix_size = prefix_size, .may_write = may_write, .name = name};
	(void)snprintf(space->too_long, sizeof space->too_long,
		       "the key is longer than %zu bytes, which is the limit on this socket; shorten it", KV_KEY_SIZE_MAX - prefix_size);
	(void)snprintf(space->generation_key, sizeof space->generation_key, KV_HTTP_APPS_FOLDER "%s", name);
}

void key_space_init_database(struct key_space *space, const struct key_space *parent, const char *folder)
{
	key_space_init(space, parent->name, (const uint8_t *)folder, strlen(folder), false);
	space->parent = parent;
	(void)snprintf(space->too_long, sizeof space->too_long,
		       "the key is longer than %zu bytes, which is the limit in this database; shorten it",
		       KV_KEY_SIZE_MAX - space->prefix_size);
}

/* Channels belong to no database, so the key of a message gets the prefix of database 0. */
static const struct key_space *space_of_step(const struct key_space *space, const struct kv_step *step)
{
	return step->operation == KV_STEP_PUBLISH ? key_space_home(space) : space;
}

bool key_space_is_same(const struct key_space *a, const struct key_space *b)
{
	return a->prefix_size == b->prefix_size && (a->prefix_size == 0 || memcmp(a->prefix, b->prefix, a->prefix_size) == 0);
}

const struct kv_step *key_space_step(const struct key_space *space, const struct kv_step *step, struct key_space_whole *whole)
{
	space = space_of_step(space, step);
	if (space->prefix_size == 0)
		return step;
	whole->step = *step;
	whole->step.key = whole->keys[0];
	whole->step.key_size = (uint16_t)key_space_add(space, step->key, step->key_size, whole->keys[0]);
	if (kv_step_argument_is_key(step)) {
		whole->step.argument = whole->keys[1];
		whole->step.argument_size = (uint32_t)key_space_add(space, step->argument, step->argument_size, whole->keys[1]);
	}
	if (step->anchor_size > 0) {
		whole->step.anchor = whole->keys[2];
		whole->step.anchor_size = (uint16_t)key_space_add(space, step->anchor, step->anchor_size, whole->keys[2]);
	}
	return &whole->step;
}

const struct kv_range *key_space_range(const struct key_space *space, const struct kv_range *range, struct key_space_whole *whole)
{
	if (space->prefix_size == 0)
		return range;
	whole->range = *range;
	whole->range.subfolders.offset += (uint16_t)space->prefix_size;
	whole->range.from = whole->keys[0];
	whole->range.from_size = key_space_add(space, range->from, range->from_size, whole->keys[0]);
	whole->range.end = whole->keys[1];
	whole->range.end_size = range->end_size > 0 ? key_space_add(space, range->end, range->end_size, whole->keys[1])
						    : kv_prefix_end(space->prefix, space->prefix_size, whole->keys[1]);
	return &whole->range;
}

size_t key_space_steps_size(const struct key_space *space, const struct kv_step *steps, size_t n_steps)
{
	size_t size = 0;
	for (size_t k = 0; k < n_steps; k++)
		size += kv_step_size(&steps[k]) + space_of_step(space, &steps[k])->prefix_size *
							  (1u + kv_step_argument_is_key(&steps[k]) + (steps[k].anchor_size > 0));
	return size;
}

/* Checking that a call is allowed ------------------------------------------------------------------------- */

static bool reject(enum line_error error, const char *text, struct line_problem *ret_problem)
{
	*ret_problem = (struct line_problem){.error = error, .text = text};
	return false;
}

static bool keys_fit(const struct key_space *space, const struct request_call *call)
{
	size_t max = KV_KEY_SIZE_MAX - space->prefix_size;
	const struct kv_range *range = call->range;
	if (call->key.size > max || (range != NULL && (range->from_size > max || range->end_size > max)))
		return false;
	for (size_t k = 0; k < call->n_steps; k++)
		if (call->steps[k].key_size > max || call->steps[k].anchor_size > max ||
		    (kv_step_argument_is_key(&call->steps[k]) && call->steps[k].argument_size > max))
			return false;
	return true;
}

static bool grants_lease(const struct request_call *call)
{
	for (size_t k = 0; k < call->n_steps; k++)
		if (call->steps[k].operation == KV_STEP_GRANT)
			return true;
	return false;
}

/* A full entry omits its author. An application's grant must keep it, because the store counts the lease against that author's limit. */
static bool steps_fit(const struct key_space *space, const struct request_call *call)
{
	bool needs_author = space->name[0] != '\0' && grants_lease(call);
	size_t author_size = needs_author ? KV_AUTHOR_HEADER_SIZE + strlen(space->name) : 0;
	return key_space_steps_size(space, call->steps, call->n_steps) + author_size <= KV_STEPS_SIZE_MAX;
}

bool key_space_allows(const struct key_space *space, const struct request_call *call, struct line_problem *ret_problem)
{
	if (!key_space_home(space)->may_write && (call->kind == REQUEST_WRITE || call->kind == REQUEST_HOLD))
		return reject(LINE_E_DENIED, "this socket is read-only; nothing was written", ret_problem);
	if (space->prefix_size == 0 && !grants_lease(call))
		return true;
	if (call->kind == REQUEST_STATUS)
		return reject(LINE_E_DENIED,
			      "'status' describes the whole store, but this socket is restricted to a key prefix; use 'ping' to check that "
			      "the bridge is running",
			      ret_problem);
	if (!keys_fit(space, call))
		return reject(LINE_E_TOO_BIG, space->too_long, ret_problem);
	if (!steps_fit(space, call))
		return reject(LINE_E_TOO_BIG, KEY_SPACE_TOO_LARGE_TEXT, ret_problem);
	return true;
}
