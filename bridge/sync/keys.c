/* Keeps a copy of the keys of a prefix in memory. */
#include "bridge/sync/keys.h"

#include "common/base/assert.h"
#include "common/base/hash.h"
#include "common/host/fail.h"
#include "kv/client/base/line.h"

#include <search.h>
#include <stdlib.h>

static int rank(uint8_t byte)
{
	return byte == '/' ? -1 : byte;
}

static int compare(const void *first, const void *second)
{
	const struct bytes a = ((const struct sync_entry *)first)->name, b = ((const struct sync_entry *)second)->name;
	for (size_t k = 0; k < a.size && k < b.size; k++)
		if (a.data[k] != b.data[k])
			return rank(a.data[k]) - rank(b.data[k]);
	return (int)a.size - (int)b.size;
}

static uint64_t hash_of(const struct sync_entry *entry)
{
	return hash_seeded(entry->value.data, entry->value.size, hash_bytes(entry->name.data, entry->name.size));
}

static struct sync_entry *find(const struct sync_keys *keys, struct bytes name)
{
	struct sync_entry **node = tfind(&(struct sync_entry){.name = name}, &keys->tree, compare);
	return node != NULL ? *node : NULL;
}

const struct sync_entry *sync_keys_find(const struct sync_keys *keys, struct bytes name)
{
	return find(keys, name);
}

void sync_keys_delete(struct sync_keys *keys, struct bytes name)
{
	struct sync_entry *entry = find(keys, name);
	if (entry == NULL)
		return;
	(void)tdelete(entry, &keys->tree, compare);
	keys->n--;
	keys->size -= entry->name.size + entry->value.size;
	keys->hash -= hash_of(entry);
	keys->changed = true;
	free(entry);
}

void sync_keys_put(struct sync_keys *keys, struct bytes name, struct bytes value)
{
	const struct sync_entry *old = find(keys, name);
	if (old != NULL && line_compare(&old->value, &value) == 0)
		return;
	sync_keys_delete(keys, name);
	struct sync_entry *entry = calloc(1, sizeof *entry + name.size + 1 + value.size);
	if (entry == NULL)
		exit(ctl_out_of_memory());
	uint8_t *bytes = (uint8_t *)(entry + 1);
	entry->name = (struct bytes){memcpy(bytes, name.data, name.size), name.size};
	entry->value = (struct bytes){memcpy(bytes + name.size + 1, value.data, value.size), value.size};
	if (tsearch(entry, &keys->tree, compare) == NULL)
		exit(ctl_out_of_memory());
	keys->n++; /* NOLINT(clang-analyzer-unix.Malloc): The tree owns the entry. */
	keys->size += name.size + value.size;
	keys->hash += hash_of(entry);
	keys->changed = true;
}

void sync_keys_clear(struct sync_keys *keys)
{
	tdestroy(keys->tree, free);
	*keys = (struct sync_keys){.changed = true};
}

static void append(const void *node, VISIT visit, void *arg)
{
	struct sync_list *list = arg;
	if (visit == postorder || visit == leaf) /* twalk calls the visit between the two subtrees "postorder". */
		list->entries[list->n++] = **(struct sync_entry *const *)node;
}

struct sync_list sync_keys_list(const struct sync_keys *keys)
{
	struct sync_list list = {.entries = calloc(keys->n + 1, sizeof *list.entries)};
	if (list.entries == NULL)
		exit(ctl_out_of_memory());
	twalk_r(keys->tree, append, &list);
	raft_assert(list.n == keys->n);
	return list;
}
