#include "bridge/http/key_set.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/client/base/memory.h"

#include <search.h>

#define KEY_OVERHEAD 96u /* A key takes about this much memory beside its bytes. */

struct key_visitor {
	void (*visit)(void *arg, const struct listed_key *key);
	void *arg;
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
	set->n_keys--;
	set->size -= size_of(key);
	memory_free(key);
}

struct listed_key *key_set_find(const struct key_set *set, struct line_word name)
{
	struct listed_key **node = tfind(&name, &set->root, compare_names);
	return node != NULL ? *node : NULL;
}

void key_set_put(struct key_set *set, const struct link_line *line, size_t name_size, bool with_value)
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
	struct listed_key **node = tsearch(key, &set->root, compare_names);
	raft_assert(node != NULL);
	if (*node != key)
		release(set, *node);
	*node = key;
}

void key_set_remove(struct key_set *set, struct listed_key *key)
{
	(void)tdelete(key, &set->root, compare_names);
	release(set, key);
}

static void visit_node(const void *node, VISIT order, void *arg)
{
	const struct key_visitor *visitor = arg;
	if (order == postorder || order == leaf) /* twalk's "postorder" is the visit between the two children. */
		visitor->visit(visitor->arg, *(const struct listed_key *const *)node);
}

void key_set_visit(const struct key_set *set, void (*visit)(void *arg, const struct listed_key *key), void *arg)
{
	twalk_r(set->root, visit_node, &(struct key_visitor){visit, arg});
}

void key_set_clear(struct key_set *set)
{
	tdestroy(set->root, memory_free);
	*set = (struct key_set){0};
}
