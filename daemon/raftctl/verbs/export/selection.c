/* Builds the selection of an import or an edit, and finds the next selected key. */
#include "daemon/raftctl/verbs/export/selection.h"

#include "common/host/fail.h"

#include <stdlib.h>

static int by_bytes(const void *a, const void *b)
{
	return line_compare(a, b);
}

int selection_init(struct selection *selection, const struct key_file *file, const struct bytes *prefixes, size_t n_prefixes)
{
	const size_t n_arrays = file->arrays != NULL ? file->arrays->n_keys : 0;
	struct bytes *all = calloc(n_arrays + n_prefixes, sizeof *all);
	size_t n = 0;
	*selection = (struct selection){.file = file, .prefixes = all};
	if (all == NULL)
		return ctl_out_of_memory();
	for (; n < n_arrays; n++)
		all[n] = file->arrays->keys[n].key;
	for (size_t k = 0; k < n_prefixes; k++)
		if (prefixes[k].data != NULL)
			all[n++] = prefixes[k];
	qsort(all, n, sizeof *all, by_bytes);
	for (size_t k = 0; k < n; k++)
		if (k == 0 || !bytes_begin_with(all[k], all[selection->n_prefixes - 1]))
			all[selection->n_prefixes++] = all[k];
	return CTL_OK;
}

/* Counts the file's keys that sort before `word`. If the word is a prefix, the keys that begin with it count too. */
static size_t count_keys_before(const struct key_file *file, struct bytes word, bool is_prefix)
{
	size_t low = 0;
	for (size_t high = file->n_keys; low < high;) {
		const size_t middle = low + (high - low) / 2;
		if (line_compare(&file->keys[middle].key, &word) < 0 || (is_prefix && bytes_begin_with(file->keys[middle].key, word)))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Counts the prefixes whose keys are all less than `key`. */
static size_t count_prefixes_before(const struct selection *selection, struct bytes key)
{
	size_t low = 0;
	for (size_t high = selection->n_prefixes; low < high;) {
		const size_t middle = low + (high - low) / 2;
		if (line_compare(&selection->prefixes[middle], &key) < 0 && !bytes_begin_with(key, selection->prefixes[middle]))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct selection_cursor {
	size_t key, prefix;
};

static struct selection_cursor cursor_at(const struct selection *selection, struct bytes key)
{
	return (struct selection_cursor){count_keys_before(selection->file, key, false), count_prefixes_before(selection, key)};
}

/* Merges the keys and the prefixes, and skips the keys that a prefix selects. */
static bool next_selector(const struct selection *selection, struct selection_cursor *cursor, struct kv_selector *ret)
{
	const struct key_file *file = selection->file;
	const bool has_key = cursor->key < file->n_keys, has_prefix = cursor->prefix < selection->n_prefixes;
	if (!has_key && !has_prefix)
		return false;
	const bool is_prefix =
		!has_key || (has_prefix && line_compare(&selection->prefixes[cursor->prefix], &file->keys[cursor->key].key) <= 0);
	const struct bytes word = is_prefix ? selection->prefixes[cursor->prefix++] : file->keys[cursor->key++].key;
	if (is_prefix)
		cursor->key = count_keys_before(file, word, true);
	*ret = (struct kv_selector){word.data, word.size, is_prefix};
	return true;
}

bool selection_find(const struct selection *selection, struct bytes key, struct kv_selector *ret)
{
	struct selection_cursor cursor = cursor_at(selection, key);
	return next_selector(selection, &cursor, ret);
}

size_t selection_encode(const struct selection *selection, struct bytes key, uint8_t selectors[KV_SELECTORS_SIZE_MAX])
{
	struct selection_cursor cursor = cursor_at(selection, key);
	struct kv_selector selector;
	size_t size = 0;
	for (size_t n = 0; n < KV_SELECTORS_MAX && next_selector(selection, &cursor, &selector); n++) {
		if (size + KV_SELECTOR_SIZE(selector.key_size) > KV_SELECTORS_SIZE_MAX)
			break;
		size += kv_selector_encode(selectors + size, &selector);
	}
	return size;
}
