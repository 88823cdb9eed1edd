/* Collects the side keys of release 0.6, and derives the flags and locks of other keys from them. */
#include "daemon/raftctl/verbs/export/side_keys.h"

#include "common/base/minmax.h"
#include "kv/format/http_layout.h"

#include <stdlib.h>

#define FOLDER_SIZE (sizeof KV_RESERVED_FOLDER "meta/" - 1) /* The name of the lock folder has the same size. */

struct side_key {
	struct bytes key; /* The side key describes this key, and owns this copy of its name. */
	size_t root_size;
	uint64_t revision, flags;
	bool is_lock; /* Otherwise it is a meta key. */
	bool has_holder, is_ephemeral;
};

struct side_name {
	size_t size;
	uint8_t bytes[KV_KEY_SIZE_MAX];
};

/* Names ----------------------------------------------------------------------------------------------- */

bool side_keys_is_sync_record(struct bytes key)
{
	return key_has_prefix(key.data, key.size, bytes_of(KV_HTTP_SYNC_FOLDER));
}

bool side_keys_is_reserved(struct bytes key)
{
	return kv_http_layout_of(key.data, key.size) != 0 || side_keys_is_sync_record(key) ||
	       key_has_prefix(key.data, key.size, bytes_of(KV_HTTP_APPS_FOLDER));
}

static struct side_name name_in(enum kv_http_folder folder, struct bytes key, size_t root_size)
{
	struct side_name name = {.size = key.size + FOLDER_SIZE};
	memcpy(mempcpy(mempcpy(name.bytes, key.data, root_size), kv_http_folder_name(folder), FOLDER_SIZE), key.data + root_size,
	       key.size - root_size);
	return name;
}

static struct bytes word_of_name(const struct side_name *name)
{
	return (struct bytes){name->bytes, name->size};
}

/* Reading --------------------------------------------------------------------------------------------- */

/* A meta key has FLAGS LOCK_INDEX, and while the key is held also SESSION LIFE_MS. LIFE_MS is 0 unless the key ends with its session. */
static void parse_meta(struct bytes value, struct side_key *side)
{
	uint8_t text[128];
	struct line line;
	size_t len = min_u64(value.size, sizeof text);
	if (line_split(memcpy(text, value.data, len), len, &line) != LINE_OK || line.n_words == 0 ||
	    !line_read_u64(&line.words[0], &side->flags))
		return;
	side->has_holder = line.n_words >= 4;
	side->is_ephemeral = side->has_holder && !line_word_is(&line.words[3], "0");
}

/* Ignores a key that is neither a meta key nor a lock key. */
static int add(struct side_keys *side_keys, struct bytes name, struct bytes value, uint64_t revision)
{
	size_t root_size = 0;
	enum kv_http_folder folder = kv_http_folder_of(name.data, name.size, &root_size);
	struct side_key side = {.root_size = root_size, .revision = revision, .is_lock = folder == KV_HTTP_LOCK};
	if (folder != KV_HTTP_LOCK && folder != KV_HTTP_META)
		return CTL_OK;
	if (side_keys->n == side_keys->capacity) {
		size_t capacity = 2 * side_keys->capacity + 256;
		struct side_key *all = reallocarray(side_keys->all, capacity, sizeof *all);
		if (all == NULL)
			return ctl_out_of_memory();
		side_keys->all = all;
		side_keys->capacity = capacity;
	}
	uint8_t *key = malloc(name.size);
	if (key == NULL)
		return ctl_out_of_memory();
	side.key = (struct bytes){key, name.size - FOLDER_SIZE};
	memcpy(mempcpy(key, name.data, root_size), name.data + root_size + FOLDER_SIZE, side.key.size - root_size);
	if (!side.is_lock)
		parse_meta(value, &side);
	side_keys->all[side_keys->n++] = side;
	return CTL_OK;
}

static int by_described_key(const void *first, const void *second)
{
	const struct side_key *a = first, *b = second;
	int order = line_compare(&a->key, &b->key);
	return order != 0 ? order : (int)a->root_size - (int)b->root_size;
}

static void sort(struct side_keys *side_keys)
{
	if (side_keys->n > 0)
		qsort(side_keys->all, side_keys->n, sizeof *side_keys->all, by_described_key);
}

static int by_name(const void *first, const void *second)
{
	const struct bytes a = word_of_name(first), b = word_of_name(second);
	return line_compare(&a, &b);
}

static int read_range(struct side_keys *side_keys, struct state_reader *reader, struct bytes prefix)
{
	const struct kv_item *item = &reader->item;
	CTL_TRY(state_reader_seek(reader, prefix));
	while (key_has_prefix(item->key, item->key_size, prefix)) {
		CTL_TRY(add(side_keys, (struct bytes){item->key, item->key_size}, (struct bytes){item->value, item->value_size},
			    item->revision));
		CTL_TRY(state_reader_next(reader));
	}
	return CTL_OK;
}

int side_keys_read(struct side_keys *side_keys, struct state_reader *reader, struct bytes prefix)
{
	if (!reader->source.has_side_keys || prefix.size + FOLDER_SIZE > KV_KEY_SIZE_MAX)
		return CTL_OK;
	/* The prefix itself contains the side keys of longer roots. Each shorter root has two folders elsewhere. */
	size_t n_roots = min_u64(prefix.size, KV_HTTP_PREFIX_SIZE_MAX + 1), n = 0;
	struct side_name *ranges = calloc(2 * n_roots + 1, sizeof *ranges);
	if (ranges == NULL)
		return ctl_out_of_memory();
	memcpy(ranges[n].bytes, prefix.data, prefix.size);
	ranges[n++].size = prefix.size;
	for (size_t root_size = 0; root_size < n_roots; root_size++) {
		ranges[n++] = name_in(KV_HTTP_LOCK, prefix, root_size);
		ranges[n++] = name_in(KV_HTTP_META, prefix, root_size);
	}
	qsort(ranges, n, sizeof *ranges, by_name);
	int code = state_reader_rewind(reader, word_of_name(&ranges[0]));
	for (size_t k = 0; code == CTL_OK && k < n; k++)
		code = read_range(side_keys, reader, word_of_name(&ranges[k]));
	free(ranges);
	sort(side_keys);
	return code == CTL_OK ? state_reader_rewind(reader, prefix) : code;
}

void side_keys_free(struct side_keys *side_keys)
{
	for (size_t k = 0; k < side_keys->n; k++)
		free((void *)side_keys->all[k].key.data);
	free(side_keys->all);
	*side_keys = (struct side_keys){0};
}

/* Returns the index of the key's first side key, if it has any. */
static size_t find_first(const struct side_keys *side_keys, struct bytes key)
{
	size_t low = 0;
	for (size_t high = side_keys->n; low < high;) {
		size_t middle = low + (high - low) / 2;
		if (line_compare(&side_keys->all[middle].key, &key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool describes(const struct side_keys *side_keys, size_t index, struct bytes key)
{
	return index < side_keys->n && line_compare(&side_keys->all[index].key, &key) == 0;
}

struct side_state side_keys_describe(const struct side_keys *side_keys, struct bytes key, uint64_t revision)
{
	struct side_state state = {0};
	bool has_lock = false;
	for (size_t k = find_first(side_keys, key); describes(side_keys, k, key); k++) {
		const struct side_key *side = &side_keys->all[k];
		has_lock |= side->is_lock;
		if (!side->is_lock && side->revision == revision) /* A write through another protocol outdates the meta key. */
			state = (struct side_state){side->flags, side->has_holder, side->is_ephemeral};
	}
	state.is_held &= has_lock;
	return state;
}

int side_keys_resolve_file(struct key_file *file)
{
	struct side_keys side_keys = {0};
	size_t n_reserved = 0, n_sync_records = 0;
	int code = CTL_OK;
	for (size_t k = 0; code == CTL_OK && k < file->n_keys; k++)
		code = add(&side_keys, file->keys[k].key, file->keys[k].value, 0);
	sort(&side_keys);
	for (size_t k = 0; code == CTL_OK && k < file->n_keys; k++) {
		struct file_key *key = &file->keys[k];
		const struct side_state state = side_keys_describe(&side_keys, key->key, 0);
		bool is_reserved = side_keys_is_reserved(key->key);
		n_reserved += is_reserved;
		n_sync_records += side_keys_is_sync_record(key->key);
		/* A file cannot show whether a meta key is outdated. An ephemeral key always has a TTL, though, and the flags remain
		 * only a default for a key that the store lacks. */
		key->is_skipped |= is_reserved || (state.is_ephemeral && (key->deadline != KV_DEADLINE_NONE || !file->has_ttls));
		key->flags = key->has_flags ? key->flags : state.flags;
	}
	if (n_reserved > n_sync_records)
		ctl_note("skipping the HTTP gateway's own keys, because sessions and locks belong to their clients: %zu",
			 n_reserved - n_sync_records);
	if (n_sync_records > 0)
		ctl_note("skipping the records of 'raftctl sync' in " KV_HTTP_SYNC_FOLDER ", because they belong to their hosts: %zu",
			 n_sync_records);
	side_keys_free(&side_keys);
	return code;
}
