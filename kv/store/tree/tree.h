/*
 * The ordered map is a copy-on-write B+tree of records. node.h describes its nodes.
 *
 * A change has two phases. First kv_tree_seek finds the key's position, and the caller decides whether to change anything. Then kv_tree_put
 * or kv_tree_remove makes the change, and copies the nodes on the path that a snapshot shares. So nothing is copied for a change that is
 * not made.
 *
 * This code knows nothing of commands, sessions and hashes.
 */
#ifndef RAFT_KV_KV_STORE_TREE_TREE_H
#define RAFT_KV_KV_STORE_TREE_TREE_H

#include "kv/store/tree/node.h"

#define KV_CACHE_LINE_SIZE 64u

struct kv_tree {
	struct kv_node *root; /* NULL when empty */
	uint64_t node_bytes;  /* the memory of all nodes that are reachable from the root */
};

/* Returns the memory that the tree's records and nodes take now. */
static inline uint64_t kv_tree_heap(const struct kv_tree *tree)
{
	return tree->root != NULL ? tree->root->sum.bytes + tree->node_bytes : 0;
}

/* Returns the most memory that any tree with the same records can take, apart from its root. */
static inline uint64_t kv_tree_memory(const struct kv_tree *tree)
{
	return tree->root != NULL ? tree->root->sum.bytes + (tree->root->sum.keys * KV_SLOT_MEMORY) : 0;
}

/* The path from the root to a slot of a leaf. */
struct kv_path {
	struct {
		struct kv_node *node;
		unsigned slot;
	} steps[KV_LEVELS_MAX];
	unsigned height; /* 0: the tree is empty */
	bool found;	 /* the leaf's slot has the key; otherwise it is the insertion point, which may be past the last slot */
};

/* Returns the record with this key, or NULL. */
const struct kv_record *kv_tree_find(const struct kv_node *root, const uint8_t *key, size_t key_size);

/* Returns the slot of the child of an inner node under which the key belongs: the last one whose separator is not above the key. */
unsigned kv_tree_child_slot(const struct kv_node *node, const uint8_t *key, size_t key_size);

void kv_tree_seek(struct kv_node *root, const uint8_t *key, size_t key_size, struct kv_path *ret_path);
/* Positions the path at the record that has `rank` records before it. The tree must have more than `rank` records. */
void kv_tree_seek_rank(struct kv_node *root, uint64_t rank, struct kv_path *ret_path);
/* Returns the record at the path, or NULL past the end of a leaf. */
struct kv_record *kv_path_record(const struct kv_path *path);
/* Advances the path to the next record. Returns false at the end of the tree. */
bool kv_path_next(struct kv_path *path);
/* Advances a path that is past the end of a leaf to the next record. Returns false at the end of the tree. */
bool kv_path_settle(struct kv_path *path);
/* Advances the path, if necessary, to a record with a lease. Returns false if none follows. The search skips the subtrees that have no such
 * record, and adds the number of its steps to *n_visited. The tree must not be empty. */
bool kv_path_settle_leased(struct kv_path *path, uint32_t *n_visited);

/* Returns the sum of all records before the path's position. It reads one node of each level, and its slots before the path. */
struct kv_sum kv_path_sum_before(const struct kv_path *path);

/* Call this when `record` is put into the path's slot. If that slot is the first of its leaf, this points the inner nodes to the record.
 * No node of the path may be shared. */
void kv_path_update_separators(const struct kv_path *path, struct kv_record *record);

/* These two invalidate the path. It must come from a seek with no later change to the tree. */
const struct kv_record *kv_tree_put(struct kv_tree *tree, struct kv_path *path, const uint8_t *key, size_t key_size,
				    const struct kv_content *content);
void kv_tree_remove(struct kv_tree *tree, struct kv_path *path); /* path->found must be true */

/* Aborts when the shape of the tree, its order, a prefix, a count or a sum is wrong. */
void kv_tree_check(const struct kv_tree *tree);

#endif
