/*
 * Records and nodes: their memory, their reference counts, their slots. See node.h.
 */
#include "kv/store/tree/node.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "kv/format/limits.h"
#include "kv/store/tree/prefix.h"
#include "kv/store/tree/reference.h"

#include <stdlib.h>

#define RECORD_HEADER_SIZE offsetof(struct kv_record, bytes)
#define RECORD_IMAGE_OFFSET offsetof(struct kv_record, le_value_size)
_Static_assert(offsetof(struct kv_record, le_revision) == RECORD_IMAGE_OFFSET + KV_RECORD_IMAGE_OFFSET_REVISION,
	       "no gap in the image");
_Static_assert(offsetof(struct kv_record, le_key_size) == RECORD_IMAGE_OFFSET + KV_RECORD_IMAGE_OFFSET_KEY_SIZE,
	       "no gap in the image");
_Static_assert(RECORD_HEADER_SIZE == RECORD_IMAGE_OFFSET + KV_RECORD_IMAGE_OFFSET_KEY, "no gap in the image");

/* glibc's malloc hands out 24, 40, 56 … bytes and takes 8 for itself. Asking for just these sizes tells which other
 * values a record has room for. */
#define CHUNK_STEP 16u

static size_t chunk_usable(size_t size)
{
	return ((size + KV_BLOCK_OVERHEAD + CHUNK_STEP - 1) & ~(size_t)(CHUNK_STEP - 1)) - KV_BLOCK_OVERHEAD;
}
_Static_assert(RECORD_HEADER_SIZE + 1 + KV_BLOCK_OVERHEAD > CHUNK_STEP, "no record is smaller than the smallest block");

/* Some trees hold other things than the store's keys and values: deadlines.c, results.c. */
#define RECORD_KEY_SIZE_MAX (KV_KEY_SIZE_MAX + 8u)
#define RECORD_VALUE_SIZE_MAX (2u * KV_VALUE_SIZE_MAX)
_Static_assert(RECORD_KEY_SIZE_MAX <= KV_RECORD_KEY_SIZE_MASK, "the size of a key leaves its flags alone");

/* Records --------------------------------------------------------------------------------------------- */

static size_t record_size(size_t key_size, uint32_t value_size, uint16_t flags)
{
	return RECORD_HEADER_SIZE + key_size + value_size + kv_record_trailer_size(flags);
}

static size_t size_of(const struct kv_record *record)
{
	return record_size(kv_record_key_size(record), kv_record_value_size(record), kv_record_flags(record));
}

static void set_sizes(struct kv_record *record, size_t key_size, uint32_t value_size, uint16_t flags)
{
	record->le_value_size = htole32(value_size);
	record->le_key_size = htole16((uint16_t)(key_size | flags));
}

struct kv_record *kv_record_alloc(size_t key_size, uint32_t value_size, uint64_t revision, uint16_t flags)
{
	struct kv_record *record;

	raft_assert(key_size > 0 && key_size <= RECORD_KEY_SIZE_MAX);
	raft_assert(value_size <= RECORD_VALUE_SIZE_MAX);
	record = malloc(chunk_usable(record_size(key_size, value_size, flags)));
	if (record == NULL)
		return NULL;
	atomic_init(&record->references, 1);
	record->le_revision = htole64(revision);
	set_sizes(record, key_size, value_size, flags);
	return record;
}

uint64_t kv_record_deadline(const struct kv_record *record)
{
	return kv_record_has_deadline(record) ? get_le64(kv_record_value(record) + kv_record_value_size(record)) : 0;
}

uint64_t kv_record_lease(const struct kv_record *record)
{
	uint16_t flags = kv_record_flags(record);

	if ((flags & KV_RECORD_HAS_LEASE) == 0)
		return 0;
	return get_le64(kv_record_value(record) + kv_record_value_size(record) +
			kv_record_numbers_size(flags & KV_RECORD_HAS_DEADLINE));
}

struct kv_attributes kv_record_attributes(const struct kv_record *record)
{
	struct kv_attributes attributes;

	if (kv_record_has_attributes(record) &&
	    kv_attributes_decode((const uint8_t *)record + size_of(record) - KV_ATTRIBUTES_SIZE, &attributes))
		return attributes;
	return (struct kv_attributes){.flags = 0};
}

static uint16_t flags_of(const struct kv_content *content)
{
	return (uint16_t)((content->deadline != 0 ? KV_RECORD_HAS_DEADLINE : 0) |
			  (content->lease != 0 ? KV_RECORD_HAS_LEASE : 0) |
			  (kv_attributes_exist(&content->attributes) ? KV_RECORD_HAS_ATTRIBUTES : 0));
}

static void fill_in(struct kv_record *record, size_t key_size, const struct kv_content *content)
{
	uint8_t *value = record->bytes + key_size, *numbers = value + content->value_size;

	if (kv_record_has_attributes(record)) {
		/* The holder may point into the record's old trailer, so it is copied before anything is overwritten. */
		uint8_t attributes[KV_ATTRIBUTES_SIZE];

		kv_attributes_encode(&content->attributes, attributes);
		memcpy(numbers + kv_record_numbers_size(kv_record_flags(record)), attributes, sizeof attributes);
	}
	if (content->value != value)
		put_bytes(value, content->value, content->value_size);
	if (content->deadline != 0) {
		put_le64(numbers, content->deadline);
		numbers += KV_RECORD_NUMBER_SIZE;
	}
	if (content->lease != 0)
		put_le64(numbers, content->lease);
}

struct kv_record *kv_record_new(const uint8_t *key, size_t key_size, const struct kv_content *content)
{
	struct kv_record *record = kv_record_alloc(key_size, content->value_size, content->revision, flags_of(content));

	raft_assert(record != NULL);
	put_bytes(record->bytes, key, key_size);
	fill_in(record, key_size, content);
	return record;
}

void kv_record_unref(struct kv_record *record)
{
	if (record != NULL && kv_drop_reference(&record->references))
		free(record);
}

bool kv_record_overwrite(struct kv_record *record, const struct kv_content *content)
{
	size_t key_size = kv_record_key_size(record);
	uint16_t flags = flags_of(content);

	raft_assert(content->value_size <= RECORD_VALUE_SIZE_MAX);
	if (!kv_is_only_reference(&record->references))
		return false;
	if (chunk_usable(size_of(record)) != chunk_usable(record_size(key_size, content->value_size, flags)))
		return false;
	set_sizes(record, key_size, content->value_size, flags);
	record->le_revision = htole64(content->revision);
	fill_in(record, key_size, content);
	return true;
}

size_t kv_record_memory(const struct kv_record *record)
{
	return chunk_usable(size_of(record)) + KV_BLOCK_OVERHEAD;
}

const uint8_t *kv_record_image(const struct kv_record *record, size_t *ret_size)
{
	*ret_size = size_of(record) - RECORD_IMAGE_OFFSET;
	return (const uint8_t *)record + RECORD_IMAGE_OFFSET;
}

uint64_t kv_record_hash(const struct kv_record *record)
{
	size_t size;
	const uint8_t *image = kv_record_image(record, &size);

	return hash_bytes(image, size);
}

int kv_record_compare(const struct kv_record *record, const uint8_t *key, size_t key_size, size_t skip)
{
	size_t record_key_size = kv_record_key_size(record);
	size_t common = record_key_size < key_size ? record_key_size : key_size;
	int order = 0;

	if (common > skip)
		order = memcmp(record->bytes + skip, key + skip, common - skip);
	if (order != 0)
		return order;
	return (record_key_size > key_size) - (record_key_size < key_size);
}

/* Nodes ----------------------------------------------------------------------------------------------- */

_Static_assert(KV_LEAF_MEMORY % CHUNK_STEP == 0 && KV_INNER_MEMORY % CHUNK_STEP == 0, "malloc adds no padding to nodes");

struct kv_node *kv_node_alloc(uint8_t level, uint16_t skip)
{
	struct kv_node *node;

	raft_assert(level < KV_LEVELS_MAX);
	node = malloc((level > 0 ? KV_INNER_MEMORY : KV_LEAF_MEMORY) - KV_BLOCK_OVERHEAD);
	if (node == NULL)
		return NULL;
	atomic_init(&node->references, 1);
	node->count = 0;
	node->skip = skip;
	node->level = level;
	node->sum = (struct kv_sum){.keys = 0};
	return node;
}

struct kv_node *kv_node_new(uint8_t level, uint16_t skip)
{
	struct kv_node *node = kv_node_alloc(level, skip);

	raft_assert(node != NULL);
	return node;
}

struct kv_node *kv_node_ref(struct kv_node *node)
{
	kv_take_reference(&node->references);
	return node;
}

void kv_node_free_empty(struct kv_node *node)
{
	raft_assert(kv_is_only_reference(&node->references));
	raft_assert(node->count == 0);
	free(node);
}

/* Walks down into every node whose last reference it drops, and frees on the way up. stack[i] has freed its slots
 * from count on. */
void kv_node_unref(struct kv_node *node)
{
	struct kv_node *stack[KV_LEVELS_MAX];
	unsigned depth = 0;

	if (node == NULL || !kv_drop_reference(&node->references))
		return;
	stack[depth++] = node;
	while (depth > 0) {
		struct kv_node *top = stack[depth - 1];
		unsigned slot;

		if (top->count == 0) {
			free(top);
			depth--;
			continue;
		}
		slot = --top->count;
		if (top->level == 0) {
			kv_record_unref(top->records[slot]);
		} else if (kv_drop_reference(&top->children[slot]->references)) {
			raft_assert(depth < KV_LEVELS_MAX);
			raft_assert(top->children[slot]->level + 1 == top->level);
			stack[depth++] = top->children[slot];
		}
	}
}

struct kv_node *kv_node_own(struct kv_node *node)
{
	struct kv_node *copy;

	if (kv_is_only_reference(&node->references))
		return node;
	copy = kv_node_new(node->level, node->skip);
	copy->count = node->count;
	copy->sum = node->sum;
	memcpy(copy->prefixes, node->prefixes, node->count * sizeof(node->prefixes[0]));
	memcpy(copy->records, node->records, node->count * sizeof(node->records[0]));
	if (copy->level > 0) {
		for (unsigned i = 0; i < copy->count; i++)
			copy->children[i] = kv_node_ref(node->children[i]);
	} else {
		/* The counts lie in as many cache lines as there are slots: fetch them together. */
		for (unsigned i = 0; i < copy->count; i++)
			__builtin_prefetch(copy->records[i], 1);
		for (unsigned i = 0; i < copy->count; i++)
			kv_take_reference(&copy->records[i]->references);
	}
	kv_node_unref(node);
	return copy;
}

struct kv_sum kv_node_sum(const struct kv_node *node, unsigned begin, unsigned end)
{
	struct kv_sum sum = {.keys = 0};

	for (unsigned i = begin; i < end; i++)
		sum = kv_sum_plus(sum, node->level > 0 ? node->children[i]->sum : kv_record_sum(node->records[i]));
	return sum;
}

size_t kv_node_common(const struct kv_node *node)
{
	const struct kv_record *last = node->records[node->count - 1];

	return kv_record_common(node->records[0], kv_record_key(last), kv_record_key_size(last), SIZE_MAX);
}

void kv_node_reset_prefixes(struct kv_node *node)
{
	for (unsigned i = 0; i < node->count; i++)
		__builtin_prefetch(node->records[i]);
	node->skip = (uint16_t)kv_node_common(node);
	for (unsigned i = 0; i < node->count; i++)
		node->prefixes[i] = kv_record_prefix(node->records[i], node->skip);
}

/* Shifts bytes that were skipped into all prefixes. It reads only `sample`, so chosen keys cannot make each put read the whole node. */
static void lower_skip(struct kv_node *node, size_t skip, const struct kv_record *sample)
{
	size_t bits = 8 * (node->skip - skip);
	uint64_t shared = kv_record_prefix(sample, skip);

	for (unsigned i = 0; i < node->count; i++)
		node->prefixes[i] = bits < 64 ? (shared & ~(UINT64_MAX >> bits)) | node->prefixes[i] >> bits : shared;
	node->skip = (uint16_t)skip;
}

void kv_node_set_record(struct kv_node *node, unsigned slot, struct kv_record *record)
{
	raft_assert(slot < node->count);
	node->records[slot] = record;
	/* Only a new first or last key can lower the skip, because the keys between two keys share their common prefix. */
	if (slot == 0 || slot + 1 == node->count) {
		const struct kv_record *far_end = node->records[node->count - 1 - slot];
		size_t skip = kv_record_common(far_end, kv_record_key(record), kv_record_key_size(record), node->skip);

		if (skip < node->skip)
			lower_skip(node, skip, far_end);
	}
	node->prefixes[slot] = kv_record_prefix(record, node->skip);
}

/* Copies within and between nodes: n slots. */
static void move_slots(struct kv_node *to, unsigned to_slot, struct kv_node *from, unsigned from_slot, unsigned n)
{
	raft_assert(to->level == from->level);
	raft_assert(to_slot + n <= KV_NODE_SLOTS && from_slot + n <= KV_NODE_SLOTS);
	memmove(to->prefixes + to_slot, from->prefixes + from_slot, n * sizeof(to->prefixes[0]));
	memmove(to->records + to_slot, from->records + from_slot, n * sizeof(to->records[0]));
	if (to->level > 0)
		memmove(to->children + to_slot, from->children + from_slot, n * sizeof(to->children[0]));
}

void kv_node_open_slot(struct kv_node *node, unsigned slot)
{
	raft_assert(node->count < KV_NODE_SLOTS);
	raft_assert(slot <= node->count);
	move_slots(node, slot + 1, node, slot, node->count - slot);
	node->count++;
}

void kv_node_close_slot(struct kv_node *node, unsigned slot)
{
	raft_assert(node->count > 0);
	raft_assert(slot < node->count);
	move_slots(node, slot, node, slot + 1, node->count - slot - 1);
	node->count--;
}

void kv_node_move_sum(struct kv_node *to, struct kv_node *from, struct kv_sum sum)
{
	from->sum = kv_sum_minus(from->sum, sum);
	to->sum = kv_sum_plus(to->sum, sum);
}

void kv_node_shift_right(struct kv_node *left, struct kv_node *right, unsigned n)
{
	raft_assert(n <= left->count);
	kv_node_move_sum(right, left, kv_node_sum(left, left->count - n, left->count));
	move_slots(right, n, right, 0, right->count);
	move_slots(right, 0, left, left->count - n, n);
	left->count = (uint8_t)(left->count - n);
	right->count = (uint8_t)(right->count + n);
}

void kv_node_shift_left(struct kv_node *left, struct kv_node *right, unsigned n)
{
	raft_assert(n <= right->count);
	kv_node_move_sum(left, right, kv_node_sum(right, 0, n));
	move_slots(left, left->count, right, 0, n);
	move_slots(right, 0, right, n, right->count - n);
	left->count = (uint8_t)(left->count + n);
	right->count = (uint8_t)(right->count - n);
}
