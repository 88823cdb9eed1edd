/* An index of the keys that have a TTL, sorted by their expiry time. */
#include "kv/store/deadlines.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/format/transaction.h"
#include "kv/store/tree/tree_build.h"

#include <stdckdint.h>
#include <stdlib.h>

#define DEADLINE_SIZE 8u

struct due_key {
	uint8_t bytes[KV_INDEX_KEY_SIZE_MAX];
	size_t size;
};

static void make_due_key(struct due_key *due, uint64_t deadline, const uint8_t *key, size_t key_size)
{
	uint64_t big_endian = htobe64(deadline);

	raft_assert(deadline > 0);
	raft_assert(key_size > 0 && key_size <= KV_KEY_SIZE_MAX);
	memcpy(due->bytes, &big_endian, DEADLINE_SIZE);
	memcpy(due->bytes + DEADLINE_SIZE, key, key_size);
	due->size = DEADLINE_SIZE + key_size;
}

void kv_deadlines_add(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size)
{
	struct due_key due;
	struct kv_path path;

	make_due_key(&due, deadline, key, key_size);
	kv_tree_seek(deadlines->tree.root, due.bytes, due.size, &path);
	raft_assert(!path.found);
	(void)kv_tree_put(&deadlines->tree, &path, due.bytes, due.size, &(struct kv_content){.revision = 0});
	deadlines->count++;
}

/* Sorts by deadline, and then bytewise by key. */
static int compare_due(const void *a, const void *b)
{
	const struct kv_due *left = a, *right = b;

	if (left->deadline != right->deadline)
		return left->deadline < right->deadline ? -1 : 1;
	return kv_record_compare(left->record, kv_record_key(right->record), kv_record_key_size(right->record), 0);
}

static bool append_due(struct kv_tree_builder *builder, const struct kv_due *due)
{
	struct due_key key;
	struct kv_record *record;

	make_due_key(&key, due->deadline, kv_record_key(due->record), kv_record_key_size(due->record));
	record = kv_record_alloc(key.size, 0, 0, 0);
	if (record == NULL)
		return false;
	memcpy(record->bytes, key.bytes, key.size);
	if (kv_tree_builder_append(builder, record))
		return true;
	kv_record_unref(record);
	return false;
}

bool kv_deadlines_build(struct kv_deadlines *deadlines, struct kv_due *due, size_t n)
{
	struct kv_tree_builder builder;

	raft_assert(deadlines->count == 0);
	if (n > 0)
		qsort(due, n, sizeof(*due), compare_due);
	kv_tree_builder_init(&builder, n);
	for (size_t i = 0; i < n; i++) {
		if (!append_due(&builder, &due[i])) {
			kv_tree_builder_fini(&builder);
			return false;
		}
	}
	deadlines->tree = kv_tree_builder_finish(&builder);
	deadlines->count = n;
	return true;
}

static const struct kv_record *first_due(const struct kv_deadlines *deadlines)
{
	const struct kv_node *node = deadlines->tree.root;

	if (node == NULL)
		return NULL;
	while (node->level > 0)
		node = node->children[0];
	return node->records[0];
}

static uint64_t deadline_of(const struct kv_record *record)
{
	uint64_t big_endian;

	memcpy(&big_endian, kv_record_key(record), DEADLINE_SIZE);
	return be64toh(big_endian);
}

/* Seeks a key in the index. The first key has a fast path, because expiry always removes that key, and a normal search for it may have
 * to compare whole keys. */
static void seek_due(const struct kv_deadlines *deadlines, const struct due_key *due, struct kv_path *ret_path)
{
	const struct kv_record *first = first_due(deadlines);

	if (first == NULL || kv_record_compare(first, due->bytes, due->size, 0) != 0) {
		kv_tree_seek(deadlines->tree.root, due->bytes, due->size, ret_path);
		return;
	}
	kv_tree_seek(deadlines->tree.root, NULL, 0, ret_path);
	ret_path->found = true;
}

void kv_deadlines_remove(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size)
{
	struct due_key due;
	struct kv_path path;

	make_due_key(&due, deadline, key, key_size);
	seek_due(deadlines, &due, &path);
	raft_assert(path.found);
	kv_tree_remove(&deadlines->tree, &path);
	if (--deadlines->count == 0)
		deadlines->shift = (struct kv_shift){.exists = false};
}

uint64_t kv_deadlines_next(const struct kv_deadlines *deadlines)
{
	const struct kv_record *first = first_due(deadlines);

	return first != NULL ? kv_shift_add(deadlines->shift, deadline_of(first)) : UINT64_MAX;
}

uint64_t kv_deadlines_count_due(const struct kv_deadlines *deadlines, uint64_t time)
{
	uint64_t big_endian = htobe64(kv_shift_remove(deadlines->shift, time) + 1);
	struct kv_path path;

	kv_tree_seek(deadlines->tree.root, (const uint8_t *)&big_endian, DEADLINE_SIZE, &path);
	return kv_path_sum_before(&path).keys;
}

unsigned kv_deadlines_list(const struct kv_deadlines *deadlines, uint64_t from, uint64_t time, struct kv_due_key ret_keys[KV_DUE_KEYS_MAX])
{
	uint64_t big_endian = htobe64(from);
	struct kv_path path;
	unsigned n = 0;

	time = kv_shift_remove(deadlines->shift, time);
	kv_tree_seek(deadlines->tree.root, (const uint8_t *)&big_endian, DEADLINE_SIZE, &path);
	for (bool more = kv_path_settle(&path); more && n < KV_DUE_KEYS_MAX; more = kv_path_next(&path)) {
		const struct kv_record *record = kv_path_record(&path);

		if (deadline_of(record) > time)
			break;
		ret_keys[n].size = kv_record_key_size(record) - DEADLINE_SIZE;
		memcpy(ret_keys[n].bytes, kv_record_key(record) + DEADLINE_SIZE, ret_keys[n].size);
		n++;
	}
	return n;
}

uint64_t kv_shift_add(struct kv_shift shift, uint64_t stored)
{
	if (stored == 0 || !shift.exists)
		return stored;
	if (shift.ms < 0 && stored <= (uint64_t)-shift.ms)
		return 1;
	return stored > KV_TIME_MAX - (uint64_t)shift.ms ? KV_TIME_MAX : stored + (uint64_t)shift.ms;
}

uint64_t kv_shift_remove(struct kv_shift shift, uint64_t time)
{
	return shift.ms > 0 && time <= (uint64_t)shift.ms ? 0 : time - (uint64_t)shift.ms;
}

void kv_deadlines_move(struct kv_deadlines *deadlines, int64_t step_ms)
{
	int64_t ms;

	if (ckd_add(&ms, deadlines->shift.ms, step_ms) || ms == INT64_MIN)
		ms = step_ms > 0 ? INT64_MAX : -INT64_MAX;
	if (deadlines->count > 0)
		deadlines->shift = (struct kv_shift){.ms = ms, .exists = true};
}

bool kv_deadlines_has(const struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size)
{
	struct due_key due;

	make_due_key(&due, deadline, key, key_size);
	return kv_tree_find(deadlines->tree.root, due.bytes, due.size) != NULL;
}

void kv_deadlines_fini(struct kv_deadlines *deadlines)
{
	kv_node_unref(deadlines->tree.root);
	*deadlines = (struct kv_deadlines){.count = 0};
}
