/* Stores the key names of a long KEYS, applies later changes to them, and returns them in order. */
#include "bridge/proxy/resp/name_set.h"

#include <stdlib.h>

struct entry {
	uint32_t at; /* This is the offset of the name in name_set.bytes, so a later entry has a greater one. */
	uint16_t size;
	bool exists;
};

static struct entry *entries_of(const struct name_set *set)
{
	return (struct entry *)(void *)set->entries.bytes;
}

static struct bytes name_of(const struct name_set *set, const struct entry *entry)
{
	return (struct bytes){set->bytes.bytes + entry->at, entry->size};
}

static int compare_to(const struct name_set *set, const struct entry *entry, struct bytes name)
{
	const struct bytes own = name_of(set, entry);
	return line_compare(&own, &name);
}

uint32_t name_set_entries(const struct name_set *set)
{
	return set->entries.len / sizeof(struct entry);
}

size_t name_set_memory(const struct name_set *set)
{
	return (size_t)set->bytes.capacity + set->entries.capacity;
}

void name_set_fini(struct name_set *set)
{
	buffer_release(set->pool, &set->bytes);
	buffer_release(set->pool, &set->entries);
}

/* Adding --------------------------------------------------------------------------------------------------- */

static void add_entry(struct name_set *set, struct bytes name, bool exists)
{
	const struct entry entry = {.at = set->bytes.len, .size = (uint16_t)name.size, .exists = exists};
	struct output output = {.pool = set->pool, .buffer = &set->bytes, .failed = set->has_failed};
	output_add(&output, name.data, name.size);
	output_add(&output, "", 1); /* A name can be empty, and this byte gives it an offset of its own. */
	output.buffer = &set->entries;
	output_add(&output, &entry, sizeof entry);
	set->has_failed = output.failed;
}

void name_set_append(struct name_set *set, struct bytes name)
{
	add_entry(set, name, true);
	set->n_appended = name_set_entries(set);
}

void name_set_change(struct name_set *set, struct bytes name, bool exists)
{
	uint32_t low = 0, high = set->n_appended;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		int order = compare_to(set, &entries_of(set)[middle], name);
		if (order == 0) {
			entries_of(set)[middle].exists = exists;
			return;
		}
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	add_entry(set, name, exists);
}

/* Reading -------------------------------------------------------------------------------------------------- */

/* The changes to one name keep the order in which they were made. */
static int compare_changes(const void *a, const void *b, void *set)
{
	const struct entry *first = a, *second = b;
	int order = compare_to(set, first, name_of(set, second));
	return order != 0 ? order : (first->at > second->at) - (first->at < second->at);
}

struct name_cursor name_set_sort(struct name_set *set)
{
	uint32_t n_changes = name_set_entries(set) - set->n_appended;
	if (n_changes > 1)
		qsort_r(entries_of(set) + set->n_appended, n_changes, sizeof(struct entry), compare_changes, set);
	return (struct name_cursor){.set = set, .changed = set->n_appended};
}

/* Returns the entry that decides about the next name, or NULL at the end. */
static const struct entry *next_entry(struct name_cursor *cursor)
{
	const struct name_set *set = cursor->set;
	const struct entry *entries = entries_of(set);
	uint32_t end = name_set_entries(set);
	bool has_appended = cursor->appended < set->n_appended;
	if (cursor->changed == end)
		return has_appended ? &entries[cursor->appended++] : NULL;
	const struct bytes changed = name_of(set, &entries[cursor->changed]);
	if (has_appended && compare_to(set, &entries[cursor->appended], changed) < 0)
		return &entries[cursor->appended++];
	while (cursor->changed + 1 < end && compare_to(set, &entries[cursor->changed + 1], changed) == 0)
		cursor->changed++;
	return &entries[cursor->changed++];
}

bool name_cursor_next(struct name_cursor *cursor, struct bytes *ret_name)
{
	const struct entry *entry = next_entry(cursor);
	while (entry != NULL && !entry->exists)
		entry = next_entry(cursor);
	if (entry != NULL)
		*ret_name = name_of(cursor->set, entry);
	return entry != NULL;
}
