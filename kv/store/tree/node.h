/*
 * What the tree is made of: records (a key with its value) and nodes (slots for records or children).
 *
 * Both are reference-counted (reference.h) and shared by the store and its snapshots. Knows nothing of searching,
 * splitting or merging (tree.c), nor of commands and sessions.
 *
 * Running out of memory aborts: a member that cannot apply an entry must not go on. Only what is called alloc returns
 * NULL, for the loading of a snapshot, which may fail and leave the state as it is.
 */
#ifndef KV_NODE_H
#define KV_NODE_H

#include "kv/format/attributes.h"

#include <endian.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Slots of a node. 64: the prefixes fill eight cache lines, a leaf is about 1 KiB. Tests that want
 * a high tree of few keys compile it smaller. */
#ifndef KV_NODE_SLOTS
#define KV_NODE_SLOTS 64u
#endif
/* Every node but the root has at least this many slots in use. A higher minimum lowers KV_SLOT_MEMORY, but needs more merges. */
#define KV_NODE_SLOTS_MIN (KV_NODE_SLOTS * 3 / 8)
_Static_assert(KV_NODE_SLOTS % 8 == 0, "the fractions of a node are exact");
_Static_assert(KV_NODE_SLOTS <= UINT8_MAX, "a node counts its slots in one byte");

/* More levels than a tree of KV_NODE_SLOTS_MIN = 24 can have keys in an address space. */
#define KV_LEVELS_MAX 24u

/* What the allocator takes for itself of kv_record_memory and kv_node_memory. */
#define KV_BLOCK_OVERHEAD 8u

/* A record never changes while more than one holds it. The fields after the count are little-endian and without a
 * gap up to the last byte of the value, or of the trailer that follows it. These bytes are the record's
 * image: what the state's hash covers and what a snapshot's stream is made of. */
struct kv_record {
	_Atomic uint32_t references;
	uint32_t le_value_size;
	uint64_t le_revision;
	uint16_t le_key_size; /* and flags */
	uint8_t bytes[];      /* the key, then the value, then the trailer with a field for each flag: deadline, lease, attributes */
};
#define KV_RECORD_HAS_DEADLINE 0x8000u
#define KV_RECORD_HAS_LEASE 0x4000u
#define KV_RECORD_HAS_ATTRIBUTES 0x2000u
#define KV_RECORD_KEY_SIZE_MASK 0x1fffu
#define KV_RECORD_NUMBER_SIZE 8u
/* Bytes of the numbers behind the value. */
static inline size_t kv_record_numbers_size(uint16_t flags)
{
	return KV_RECORD_NUMBER_SIZE * (((size_t)flags >> 15) + ((size_t)flags >> 14 & 1));
}
static inline size_t kv_record_trailer_size(uint16_t flags)
{
	return kv_record_numbers_size(flags) + ((flags & KV_RECORD_HAS_ATTRIBUTES) != 0 ? KV_ATTRIBUTES_SIZE : 0);
}
enum {
	KV_RECORD_IMAGE_OFFSET_VALUE_SIZE = 0,
	KV_RECORD_IMAGE_OFFSET_REVISION = 4,
	KV_RECORD_IMAGE_OFFSET_KEY_SIZE = 12,
	KV_RECORD_IMAGE_OFFSET_KEY = 14,
};

static inline const uint8_t *kv_record_key(const struct kv_record *record)
{
	return record->bytes;
}
static inline size_t kv_record_key_size(const struct kv_record *record)
{
	return le16toh(record->le_key_size) & KV_RECORD_KEY_SIZE_MASK;
}
static inline const uint8_t *kv_record_value(const struct kv_record *record)
{
	return record->bytes + kv_record_key_size(record);
}
static inline uint32_t kv_record_value_size(const struct kv_record *record)
{
	return le32toh(record->le_value_size);
}
static inline uint64_t kv_record_revision(const struct kv_record *record)
{
	return le64toh(record->le_revision);
}
static inline uint16_t kv_record_flags(const struct kv_record *record)
{
	return le16toh(record->le_key_size) & (uint16_t)~KV_RECORD_KEY_SIZE_MASK;
}
static inline bool kv_record_has_deadline(const struct kv_record *record)
{
	return (kv_record_flags(record) & KV_RECORD_HAS_DEADLINE) != 0;
}
static inline bool kv_record_has_lease(const struct kv_record *record)
{
	return (kv_record_flags(record) & KV_RECORD_HAS_LEASE) != 0;
}
uint64_t kv_record_deadline(const struct kv_record *record); /* without the shift of deadlines.h; 0: it has none */
uint64_t kv_record_lease(const struct kv_record *record);    /* 0: it belongs to none */
static inline bool kv_record_has_attributes(const struct kv_record *record)
{
	return (kv_record_flags(record) & KV_RECORD_HAS_ATTRIBUTES) != 0;
}
/* The attributes are all zero if the record has none, or if a loaded record has invalid ones. The holder points into the record. */
struct kv_attributes kv_record_attributes(const struct kv_record *record);

/* All that a record has besides its key. */
struct kv_content {
	const uint8_t *value; /* not owned */
	uint32_t value_size;
	uint64_t revision;
	uint64_t deadline; /* 0: none */
	uint64_t lease;	   /* 0: none */
	struct kv_attributes attributes;
};

struct kv_record *kv_record_new(const uint8_t *key, size_t key_size, const struct kv_content *content);
/* A record whose bytes are still to be filled in. NULL: no memory. */
struct kv_record *kv_record_alloc(size_t key_size, uint32_t value_size, uint64_t revision, uint16_t flags);
void kv_record_unref(struct kv_record *record); /* NULL is fine */
/* Gives the record another content in place, if nobody else holds it and the content fits. The value may be the record's own. */
bool kv_record_overwrite(struct kv_record *record, const struct kv_content *content);
/* Bytes that it takes of the heap, the allocator's own included (estimated as glibc's). */
size_t kv_record_memory(const struct kv_record *record);
const uint8_t *kv_record_image(const struct kv_record *record, size_t *ret_size);
uint64_t kv_record_hash(const struct kv_record *record);
/* <0, 0, >0: bytewise order; a prefix of a key comes before the key. The first `skip` bytes are known to be equal. */
int kv_record_compare(const struct kv_record *record, const uint8_t *key, size_t key_size, size_t skip);

/* A number of records, and the sum of their kv_record_memory. */
struct kv_sum {
	uint64_t keys;
	uint64_t bytes;
	uint64_t expiring; /* the number of those records that have a deadline */
	uint64_t leased;   /* the number of those records that have a lease */
};

static inline struct kv_sum kv_sum_plus(struct kv_sum a, struct kv_sum b)
{
	return (struct kv_sum){
		.keys = a.keys + b.keys, .bytes = a.bytes + b.bytes, .expiring = a.expiring + b.expiring, .leased = a.leased + b.leased};
}

/* Negative differences wrap around, so kv_sum_plus can add them. */
static inline struct kv_sum kv_sum_minus(struct kv_sum a, struct kv_sum b)
{
	return (struct kv_sum){
		.keys = a.keys - b.keys, .bytes = a.bytes - b.bytes, .expiring = a.expiring - b.expiring, .leased = a.leased - b.leased};
}

static inline struct kv_sum kv_record_sum(const struct kv_record *record)
{
	return (struct kv_sum){.keys = 1,
			       .bytes = kv_record_memory(record),
			       .expiring = kv_record_has_deadline(record),
			       .leased = kv_record_has_lease(record)};
}

/* A leaf (level 0) holds a reference to a record in each slot. An inner node holds a reference to a child in each slot, and
 * records[i] points to the first record below children[i]. That record is the separator of children[i - 1] and children[i],
 * so separators take no memory.
 *
 * prefixes[i] are eight bytes of the key of records[i], big-endian, so that comparing them as numbers is comparing
 * bytes, padded with zeros: mostly they decide, and the record, which is a cache miss away, is not looked at. They begin
 * after `skip` bytes, which all of the node's records have in common. A search must compare the skipped bytes with one record. */
struct kv_node {
	_Atomic uint32_t references;
	uint16_t skip;
	uint8_t count;	   /* slots in use */
	uint8_t level;	   /* 0: leaf */
	struct kv_sum sum; /* of the records in this leaf, or in all leaves below this node */
	uint64_t prefixes[KV_NODE_SLOTS];
	struct kv_record *records[KV_NODE_SLOTS];
	struct kv_node *children[]; /* KV_NODE_SLOTS of them, in an inner node only */
};

#define KV_LEAF_MEMORY (sizeof(struct kv_node) + KV_BLOCK_OVERHEAD)
#define KV_INNER_MEMORY (KV_LEAF_MEMORY + KV_NODE_SLOTS * sizeof(struct kv_node *))
/* A record's share of all nodes but the root, in a tree whose nodes are as empty as they may be. */
#define KV_SLOT_MEMORY ((KV_LEAF_MEMORY + KV_INNER_MEMORY / (KV_NODE_SLOTS_MIN - 1)) / KV_NODE_SLOTS_MIN + 1)

struct kv_node *kv_node_new(uint8_t level, uint16_t skip);
struct kv_node *kv_node_alloc(uint8_t level, uint16_t skip); /* NULL: no memory */
struct kv_node *kv_node_ref(struct kv_node *node);
/* Drops a reference; the last one takes all below with it. NULL is fine. */
void kv_node_unref(struct kv_node *node);
/* Frees a node of which nothing is left to be kept: its slots have been moved. */
void kv_node_free_empty(struct kv_node *node);
/* Takes a reference to a node and returns one to a node with the same content that nobody else holds. */
struct kv_node *kv_node_own(struct kv_node *node);
static inline size_t kv_node_memory(const struct kv_node *node)
{
	return node->level > 0 ? KV_INNER_MEMORY : KV_LEAF_MEMORY;
}

/* The sum of the records in or below the slots [begin, end). */
struct kv_sum kv_node_sum(const struct kv_node *node, unsigned begin, unsigned end);
void kv_node_move_sum(struct kv_node *to, struct kv_node *from, struct kv_sum sum);

/* Sets prefix and record of a slot, and lowers the node's skip if the record needs that. */
void kv_node_set_record(struct kv_node *node, unsigned slot, struct kv_record *record);
/* Makes room for one slot / closes the gap of one. The references are the caller's business. */
void kv_node_open_slot(struct kv_node *node, unsigned slot);
void kv_node_close_slot(struct kv_node *node, unsigned slot);
/* Moves n slots from the end of left to the beginning of right, or from the beginning of right to the end of left.
 * Prefixes are moved as they are. The sums of both nodes follow. */
void kv_node_shift_right(struct kv_node *left, struct kv_node *right, unsigned n);
void kv_node_shift_left(struct kv_node *left, struct kv_node *right, unsigned n);
/* The length of the longest prefix that all keys of the node share. The node must not be empty. */
size_t kv_node_common(const struct kv_node *node);
/* Sets skip to kv_node_common, and computes all prefixes anew. */
void kv_node_reset_prefixes(struct kv_node *node);

#endif
