/* See watch_internal.h: who wants a key, and what the leader is asked for. */
#include "bridge/engine/watch_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"
#include "daemon/base/hash.h"

#include <string.h>

static struct watch_group **bucket_of(const struct watch_index *index, const uint8_t *prefix, size_t size)
{
	return &index->buckets[hash_bytes(prefix, size) & (index->n_buckets - 1)];
}

struct watch_group *watch_index_find(const struct watch_index *index, const uint8_t *prefix, size_t size)
{
	struct watch_group *group = index->n_buckets > 0 ? *bucket_of(index, prefix, size) : NULL;
	while (group != NULL && (group->size != size || memcmp(group->prefix, prefix, size) != 0))
		group = group->next;
	return group;
}

static bool grow(struct watch_index *index)
{
	struct watch_index grown = *index;
	if (index->n_groups < index->n_buckets)
		return true;
	grown.n_buckets = index->n_buckets == 0 ? 16 : 2 * index->n_buckets;
	grown.buckets = memory_zero(grown.n_buckets, sizeof(void *));
	if (grown.buckets == NULL)
		return index->n_buckets > 0;
	for (size_t k = 0; k < index->n_buckets; k++) {
		struct watch_group *next, *group = index->buckets[k];
		for (; group != NULL; group = next) {
			struct watch_group **bucket = bucket_of(&grown, group->prefix, group->size);
			next = group->next;
			group->next = *bucket;
			*bucket = group;
		}
	}
	memory_free(index->buckets);
	index->buckets = grown.buckets;
	index->n_buckets = grown.n_buckets;
	return true;
}

static void list_sizes(struct watch_index *index)
{
	index->n_sizes = 0;
	for (unsigned size = 0; size <= KV_KEY_SIZE_MAX; size++)
		if (index->of_size[size] > 0)
			index->sizes[index->n_sizes++] = (uint16_t)size;
}

static struct watch_group *add_group(struct watch_index *index, const uint8_t *prefix, size_t size)
{
	struct watch_group *group = grow(index) ? memory_get(sizeof *group + size) : NULL;
	if (group == NULL)
		return NULL;
	struct watch_group **bucket = bucket_of(index, prefix, size);
	*group = (struct watch_group){.next = *bucket, .size = size};
	TAILQ_INIT(&group->watches);
	if (size > 0)
		memcpy(group->prefix, prefix, size);
	*bucket = group;
	index->n_groups++;
	if (index->of_size[size]++ == 0)
		list_sizes(index);
	return group;
}

bool watch_index_add(struct watch_index *index, struct watch *watch, const uint8_t *prefix, size_t size)
{
	raft_assert(size <= KV_KEY_SIZE_MAX);
	struct watch_group *group = watch_index_find(index, prefix, size);
	if (group == NULL)
		group = add_group(index, prefix, size);
	if (group == NULL || group == watch->group)
		return group != NULL;
	if (watch->group != NULL)
		watch_index_remove(index, watch);
	watch->group = group;
	TAILQ_INSERT_TAIL(&group->watches, watch, in_group);
	return true;
}

void watch_index_remove(struct watch_index *index, struct watch *watch)
{
	struct watch_group *group = watch->group;
	TAILQ_REMOVE(&group->watches, watch, in_group);
	if (!TAILQ_EMPTY(&group->watches))
		return;
	struct watch_group **link = bucket_of(index, group->prefix, group->size);
	while (*link != group)
		link = &(*link)->next;
	*link = group->next;
	index->n_groups--;
	if (--index->of_size[group->size] == 0)
		list_sizes(index);
	memory_free(group);
}

void watch_index_fini(struct watch_index *index)
{
	raft_assert(index->n_groups == 0);
	memory_free(index->buckets);
}

/* The cover -------------------------------------------------------------------------------------------- */

bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size)
{
	for (unsigned k = 0; k < cover->n; k++)
		if (cover->size[k] <= size && memcmp(cover->prefix[k], prefix, cover->size[k]) == 0)
			return true;
	return false;
}

/* All prefixes, cut to `size_max` bytes. False: there are too many. */
static bool cover_with(struct watch_cover *cover, const struct watch_index *index, size_t size_max)
{
	cover->n = 0;
	for (size_t k = 0; k < index->n_buckets; k++)
		for (const struct watch_group *group = index->buckets[k]; group != NULL; group = group->next) {
			size_t size = group->size < size_max ? group->size : size_max;
			if (watch_cover_has(cover, group->prefix, size))
				continue;
			if (cover->n == KV_WATCH_PREFIXES_MAX)
				return false;
			cover->size[cover->n] = (uint16_t)size;
			memcpy(cover->prefix[cover->n++], group->prefix, size);
		}
	return true;
}

void watch_cover_choose(struct watch_cover *cover, const struct watch_index *index)
{
	static const uint16_t sizes[] = {
		KV_KEY_SIZE_MAX, 256, 128, 64, 48, 32, 24, 20, 16, 14, 12, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0};
	for (unsigned k = 0; !cover_with(cover, index, sizes[k]); k++)
		raft_assert(sizes[k] > 0); /* the empty prefix covers all */
}
