/*
 * The ordered map: a copy-on-write B+tree of records. See node.h for what a node looks like.
 *
 * A change is made in two steps: kv_tree_seek finds the place, and its caller decides from what is there whether to
 * change anything; then kv_tree_put or kv_tree_remove changes it, copying those nodes on the way that somebody else
 * holds too. Nothing is copied for a change that is not made.
 *
 * Knows nothing of commands, sessions and hashes.
 */
#ifndef RAFT_KV_KV_STORE_TREE_TREE_H
#define RAFT_KV_KV_STORE_TREE_TREE_H

#include "kv/store/tree/node.h"
#include "kv/store/store.h"

#define KV_CACHE_LINE_SIZE 64u

struct kv_tree {
	struct kv_node *root; /* NULL when empty */
	uint64_t node_bytes;  /* the memory of all nodes that are reachable from the root */
};

/* The memory that the tree's records and nodes take now. */
static inline uint64_t kv_tree_heap(const struct kv_tree *tree)
{
	return tree->root != NULL ? tree->root->sum.bytes + tree->node_bytes : 0;
}

/* The most memory that any tree with the same records can take, apart from its root. */
static inline uint64_t kv_tree_memory(const struct kv_tree *tree)
{
	return tree->root != NULL ? tree->root->sum.bytes + (tree->root->sum.keys * KV_SLOT_MEMORY) : 0;
}

/* The way from the root to a slot of a leaf. */
struct kv_path {
	struct {
		struct kv_node *node;
		unsigned slot;
	} steps[KV_LEVELS_MAX];
	unsigned height; /* 0: the tree is empty */
	bool found;	 /* the leaf's slot has the key; else it is where the key belongs, maybe one past the last slot */
};

/* The record with this key, or NULL. */
const struct kv_record *kv_tree_find(const struct kv_node *root, const uint8_t *key, size_t key_size);

/* Returns the slot of the child of an inner node under which the key belongs: the last one whose separator is not above the key. */
unsigned kv_tree_child_slot(const struct kv_node *node, const uint8_t *key, size_t key_size);

void kv_tree_seek(struct kv_node *root, const uint8_t *key, size_t key_size, struct kv_path *ret_path);
/* The record at the path, or NULL past the end of a leaf. */
struct kv_record *kv_path_record(const struct kv_path *path);
/* Moves to the next record: from a path past the end of a leaf, or from a record to its successor. False: no more. */
bool kv_path_next(struct kv_path *path);
/* Moves onto a record if the path is past the end of a leaf. False: there is none up to the end of the tree. */
bool kv_path_settle(struct kv_path *path);

/* The sum of all records before the place of the path. Reads one node of each level, and the slots before the path in it. */
struct kv_sum kv_path_sum_before(const struct kv_path *path);

/* Call this when `record` is put into the path's slot. If that slot is the first of its leaf, this points the inner nodes to the record.
 * No node of the path may be shared. */
void kv_path_note_record(const struct kv_path *path, struct kv_record *record);

/* These use the path of the last seek up; the tree must not have changed since. */
const struct kv_record *kv_tree_put(struct kv_tree *tree, struct kv_path *path, const uint8_t *key, size_t key_size,
				    const struct kv_content *content);
void kv_tree_remove(struct kv_tree *tree, struct kv_path *path); /* path->found */

/* Aborts when the shape of the tree, its order, a prefix, a count or a sum is wrong. */
void kv_tree_check(const struct kv_tree *tree);

#endif
