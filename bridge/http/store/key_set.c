#include "bridge/http/store/key_set.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/allocator.h"

#include <search.h>
#include <stdlib.h>

#define KEY_OVERHEAD 96u /* A key takes about this much memory beside its bytes. */
#define CAPACITY_MIN 16u

struct key_visitor {
	void (*visit)(void *arg, const struct listed_key *key);
	void *arg;
	const struct key_set *set;
	unsigned n_passed; /* The visit has passed this many keys of the array. */
};

/* A listed key begins with its name, so each argument can be a key or a bare name. */
static int compare_names(const void *a, const void *b)
{
	return line_compare(a, b);
}

static size_t size_of(const struct listed_key *key)
{
	return KEY_OVERHEAD + key->key_size + key->value_size + key->holder_size;
}

static void release(struct key_set *set, struct listed_key *key)
{
	set->n_keys -= !key->is_removed;
	set->size -= size_of(key);
	memory_free(key);
}

static int compare_with_slot(const void *name, const void *slot)
{
	return line_compare(name, &(*(struct listed_key *const *)slot)->name);
}

static bool follows_scanned(const struct key_set *set, struct bytes name)
{
	return set->n_scanned == 0 || line_compare(&name, &set->scanned[set->n_scanned - 1]->name) > 0;
}

/* Returns the place of the name in the array or the tree, or NULL. No name is in both. */
static struct listed_key **find_slot(const struct key_set *set, struct bytes name)
{
	struct listed_key **slot = set->others != NULL ? tfind(&name, &set->others, compare_names) : NULL;
	if (slot != NULL || follows_scanned(set, name))
		return slot;
	return bsearch(&name, set->scanned, set->n_scanned, sizeof(struct listed_key *), compare_with_slot);
}

struct listed_key *key_set_find(const struct key_set *set, struct bytes name)
{
	struct listed_key **slot = find_slot(set, name);
	return slot != NULL && !(*slot)->is_removed ? *slot : NULL;
}

static void append(struct key_set *set, struct listed_key *key)
{
	if (set->n_scanned == set->capacity) {
		set->capacity = set->capacity > 0 ? 2 * set->capacity : CAPACITY_MIN;
		set->scanned = memory_resize(set->scanned, set->capacity, sizeof(struct listed_key *));
		raft_assert(set->scanned != NULL);
	}
	set->scanned[set->n_scanned++] = key;
}

void key_set_put(struct key_set *set, const struct reply_line *line, size_t name_size, bool with_value)
{
	const struct kv_attributes *attributes = &line->details.attributes;
	size_t value_size = with_value ? line->value.size : 0;
	struct listed_key *key = memory_get(sizeof *key + line->key.size + value_size + attributes->holder_size);
	raft_assert(key != NULL);
	*key = (struct listed_key){.name = {key->bytes, name_size},
				   .revision = line->revision,
				   .flags = attributes->flags,
				   .lock_index = kv_lock_index(attributes),
				   .holder_size = attributes->holder_size,
				   .value_size = (uint32_t)value_size,
				   .key_size = (uint16_t)line->key.size};
	put_bytes(key->bytes, line->key.data, line->key.size);
	put_bytes(key->bytes + key->key_size, line->value.data, value_size);
	put_bytes(key->bytes + key->key_size + value_size, attributes->holder, key->holder_size);
	set->n_keys++;
	set->size += size_of(key);
	struct listed_key **slot = find_slot(set, key->name);
	if (slot != NULL) {
		release(set, *slot);
		*slot = key;
	} else if (line->kind == REPLY_KEY && follows_scanned(set, key->name)) {
		append(set, key);
	} else {
		slot = tsearch(key, &set->others, compare_names);
		raft_assert(slot != NULL);
	}
}

void key_set_remove(struct key_set *set, struct listed_key *key)
{
	raft_assert(!key->is_removed);
	key->is_removed = true;
	set->n_keys--;
	if (tdelete(key, &set->others, compare_names) != NULL)
		release(set, key);
}

/* Visits the keys of the array that precede `end`, or all remaining ones if that is NULL. */
static void visit_scanned(struct key_visitor *visitor, const struct listed_key *end)
{
	for (; visitor->n_passed < visitor->set->n_scanned; visitor->n_passed++) {
		const struct listed_key *key = visitor->set->scanned[visitor->n_passed];
		if (end != NULL && compare_names(key, end) > 0)
			return;
		if (!key->is_removed)
			visitor->visit(visitor->arg, key);
	}
}

static void visit_node(const void *node, VISIT order, void *arg)
{
	struct key_visitor *visitor = arg;
	const struct listed_key *key = *(const struct listed_key *const *)node;
	if (order != postorder && order != leaf) /* twalk's "postorder" is the visit between the two children. */
		return;
	visit_scanned(visitor, key);
	visitor->visit(visitor->arg, key);
}

void key_set_visit(const struct key_set *set, void (*visit)(void *arg, const struct listed_key *key), void *arg)
{
	struct key_visitor visitor = {.visit = visit, .arg = arg, .set = set};
	twalk_r(set->others, visit_node, &visitor);
	visit_scanned(&visitor, NULL);
}

void key_set_clear(struct key_set *set)
{
	for (unsigned k = 0; k < set->n_scanned; k++)
		memory_free(set->scanned[k]);
	memory_free(set->scanned);
	tdestroy(set->others, memory_free);
	*set = (struct key_set){0};
}
