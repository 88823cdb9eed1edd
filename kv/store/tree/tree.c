/*
 * Searches and changes the tree. tree.h describes the interface, and tree_check.c has the self-check.
 *
 * Start reading at slot_of, which searches one node, and kv_tree_seek, which descends to a leaf. Continue with kv_tree_put, which inserts
 * and splits, and kv_tree_remove, which rebalances and merges.
 */
#include "kv/store/tree/tree.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/store/tree/prefix.h"

/* Prefixes are recomputed for a longer skip only if that gains this many bytes, because it reads every record. */
#define SKIP_GAIN_MIN 4u

/* A merge, or a move from a neighbour, fills at most this many slots, so that the next key does not split the node. */
#define FILLED_SLOTS_MAX (KV_NODE_SLOTS * 7 / 8)
/* A full leaf moves records only to a neighbour with at most this many. A move reads all records of both, so it must free many slots. */
#define SPARSE_SLOTS_MAX (KV_NODE_SLOTS * 5 / 8)

/* Searching ------------------------------------------------------------------------------------------- */

/*
 * These two binary searches return the first slot in [slot, end) whose prefix is at least, or above, the given one. They do not branch on
 * the comparison, because for a random key that branch would be mispredicted half the time.
 */
static unsigned first_not_below(const uint64_t *prefixes, unsigned slot, unsigned end, uint64_t prefix)
{
	unsigned n = end - slot;

	while (n > 0) {
		unsigned half = (n + 1) / 2;

		slot += half & -(unsigned)(prefixes[slot + half - 1] < prefix); /* gcc compiles "?:" to a branch */
		n -= half;
	}
	return slot;
}

static unsigned first_above(const uint64_t *prefixes, unsigned slot, unsigned end, uint64_t prefix)
{
	return prefix == UINT64_MAX ? end : first_not_below(prefixes, slot, end, prefix + 1);
}

/* Returns the first slot in [begin, count) whose record is not below the key. */
static unsigned slot_of(const struct kv_node *node, unsigned begin, const uint8_t *key, size_t key_size, bool *ret_found)
{
	uint64_t prefix = kv_prefix(key, key_size, node->skip);
	unsigned slot = first_not_below(node->prefixes, begin, node->count, prefix);
	unsigned end = slot;
	/* Any record can supply the skipped bytes. A leaf's candidate is read next anyway, and a first record is often cached. */
	const struct kv_record *sample = node->records[node->level == 0 && slot < node->count ? slot : 0];
	size_t common = kv_record_common(sample, key, key_size, node->skip);

	*ret_found = false;
	if (common < node->skip)
		return common == key_size || key[common] < kv_record_key(sample)[common] ? begin : node->count;
	if (slot < node->count && node->prefixes[slot] == prefix) {
		end = slot + 1;
		if (end < node->count && node->prefixes[end] == prefix)
			end = first_above(node->prefixes, end, node->count, prefix);
	}
	if (end - slot > 1) {
		/* Several keys have the same prefix. Their next eight bytes mostly decide, and are cheaper than a comparison. */
		size_t skip = node->skip + sizeof(prefix);
		uint64_t next = kv_prefix(key, key_size, skip);

		for (unsigned n = end - slot; n > 0;) {
			unsigned half = (n + 1) / 2;

			slot += kv_record_prefix(node->records[slot + half - 1], skip) < next ? half : 0;
			n -= half;
		}
		if (slot < end && kv_record_prefix(node->records[slot], skip) > next)
			end = slot;
	}
	while (slot < end) {
		unsigned middle = slot + (end - slot) / 2;
		int order = kv_record_compare(node->records[middle], key, key_size, node->skip);

		if (order == 0) {
			*ret_found = true;
			return middle;
		}
		if (order < 0)
			slot = middle + 1;
		else
			end = middle;
	}
	return slot;
}

unsigned kv_tree_child_slot(const struct kv_node *node, const uint8_t *key, size_t key_size)
{
	bool found;
	unsigned slot = slot_of(node, 1, key, key_size, &found);

	raft_assert(slot > 0 && slot <= node->count);
	return found ? slot : slot - 1;
}

/* Prefetches all cache lines of the prefixes at once, because the binary search would otherwise miss them one by one. */
static void prefetch_node(const struct kv_node *node)
{
	const uint8_t *bytes = (const uint8_t *)node;

	for (size_t at = 0; at < offsetof(struct kv_node, records); at += KV_CACHE_LINE_SIZE)
		__builtin_prefetch(bytes + at);
}

const struct kv_record *kv_tree_find(const struct kv_node *root, const uint8_t *key, size_t key_size)
{
	const struct kv_node *node = root;
	unsigned slot;
	bool found;

	if (node == NULL)
		return NULL;
	while (node->level > 0) {
		node = node->children[kv_tree_child_slot(node, key, key_size)];
		prefetch_node(node);
	}
	slot = slot_of(node, 0, key, key_size, &found);
	return found ? node->records[slot] : NULL;
}

void kv_tree_seek(struct kv_node *root, const uint8_t *key, size_t key_size, struct kv_path *ret_path)
{
	struct kv_node *node = root;
	unsigned height = 0;

	ret_path->found = false;
	while (node != NULL) {
		raft_assert(height < KV_LEVELS_MAX);
		ret_path->steps[height].node = node;
		if (node->level == 0) {
			ret_path->steps[height++].slot = slot_of(node, 0, key, key_size, &ret_path->found);
			break;
		}
		ret_path->steps[height].slot = kv_tree_child_slot(node, key, key_size);
		node = node->children[ret_path->steps[height++].slot];
		prefetch_node(node);
	}
	ret_path->height = height;
}

struct kv_record *kv_path_record(const struct kv_path *path)
{
	const struct kv_node *leaf;

	if (path->height == 0)
		return NULL;
	leaf = path->steps[path->height - 1].node;
	raft_assert(leaf->level == 0);
	return path->steps[path->height - 1].slot < leaf->count ? leaf->records[path->steps[path->height - 1].slot] : NULL;
}

bool kv_path_next(struct kv_path *path)
{
	raft_assert(path->height > 0);
	path->steps[path->height - 1].slot++;
	return kv_path_settle(path);
}

bool kv_path_settle(struct kv_path *path)
{
	unsigned depth = path->height;

	/* Ascend to the first node with a further slot to the right, then descend that slot's leftmost branch. */
	if (kv_path_record(path) != NULL)
		return true;
	while (depth > 0 && path->steps[depth - 1].slot + (depth < path->height) >= path->steps[depth - 1].node->count)
		depth--;
	if (depth == 0)
		return false;
	path->steps[depth - 1].slot++;
	for (; depth < path->height; depth++) {
		const struct kv_node *above = path->steps[depth - 1].node;

		path->steps[depth].node = above->children[path->steps[depth - 1].slot];
		path->steps[depth].slot = 0;
	}
	raft_assert(kv_path_record(path) != NULL);
	return true;
}

bool kv_path_settle_leased(struct kv_path *path, uint32_t *n_visited)
{
	for (unsigned depth = path->height - 1;; ++*n_visited) {
		const struct kv_node *node = path->steps[depth].node;
		const unsigned slot = path->steps[depth].slot;

		if (slot >= node->count || node->sum.leased == 0) {
			if (depth == 0)
				return false;
			path->steps[--depth].slot++;
		} else if (node->level > 0) {
			path->steps[++depth].node = node->children[slot];
			path->steps[depth].slot = 0;
		} else if (kv_record_has_lease(node->records[slot])) {
			return true;
		} else {
			path->steps[depth].slot++;
		}
	}
}

void kv_tree_seek_rank(struct kv_node *root, uint64_t rank, struct kv_path *ret_path)
{
	struct kv_node *node = root;

	raft_assert(root != NULL && rank < root->sum.keys);
	ret_path->height = root->level + 1U;
	ret_path->found = true;
	for (unsigned depth = 0; depth < root->level; depth++) {
		unsigned slot = 0;

		while (rank >= node->children[slot]->sum.keys)
			rank -= node->children[slot++]->sum.keys;
		ret_path->steps[depth].node = node;
		ret_path->steps[depth].slot = slot;
		node = node->children[slot];
	}
	ret_path->steps[root->level].node = node;
	ret_path->steps[root->level].slot = (unsigned)rank;
}

struct kv_sum kv_path_sum_before(const struct kv_path *path)
{
	struct kv_sum before = {.keys = 0};

	for (unsigned depth = 0; depth < path->height; depth++)
		before = kv_sum_plus(before, kv_node_sum(path->steps[depth].node, 0, path->steps[depth].slot));
	return before;
}

/* Helpers for insertion and removal --------------------------------------------------------------------- */

/* Copies each node of the path that a snapshot shares, so that it may be changed. */
static void own_path(struct kv_tree *tree, struct kv_path *path)
{
	for (unsigned i = 0; i < path->height; i++) {
		struct kv_node *node = kv_node_own(path->steps[i].node);

		if (i == 0)
			tree->root = node;
		else
			path->steps[i - 1].node->children[path->steps[i - 1].slot] = node;
		path->steps[i].node = node;
	}
}

/* Changes the sum of every node of the path. Negative amounts wrap around. */
static void add_to_sums(const struct kv_path *path, struct kv_sum change)
{
	for (unsigned i = 0; i < path->height; i++)
		path->steps[i].node->sum = kv_sum_plus(path->steps[i].node->sum, change);
}

static struct kv_node *node_new(struct kv_tree *tree, uint8_t level, uint16_t skip)
{
	struct kv_node *node = kv_node_new(level, skip);

	tree->node_bytes += kv_node_memory(node);
	return node;
}

static void node_drop(struct kv_tree *tree, struct kv_node *node)
{
	tree->node_bytes -= kv_node_memory(node);
	kv_node_free_empty(node);
}

void kv_path_update_separators(const struct kv_path *path, struct kv_record *record)
{
	for (unsigned depth = path->height; depth > 1 && path->steps[depth - 1].slot == 0; depth--)
		kv_node_set_record(path->steps[depth - 2].node, path->steps[depth - 2].slot, record);
}

/* Two neighbouring children of one parent node. */
struct pair {
	struct kv_node *parent;
	unsigned slot; /* the parent's slot that holds `left`; the next slot holds `right` */
	struct kv_node *left, *right;
};

/* Returns the parent's children at `slot` and `slot + 1`. Copies each of them that a snapshot shares, so that both may be changed. */
static struct pair pair_at(struct kv_node *parent, unsigned slot)
{
	struct pair pair = {.parent = parent, .slot = slot};

	raft_assert(slot + 1 < parent->count);
	pair.left = parent->children[slot] = kv_node_own(parent->children[slot]);
	pair.right = parent->children[slot + 1] = kv_node_own(parent->children[slot + 1]);
	return pair;
}

/* Moves slots between the pair's nodes until the left node has `left_count` slots in use. */
static void rebalance(struct pair pair, unsigned left_count)
{
	if (pair.left->count < left_count)
		kv_node_shift_left(pair.left, pair.right, left_count - pair.left->count);
	else
		kv_node_shift_right(pair.left, pair.right, pair.left->count - left_count);
	kv_node_set_record(pair.parent, pair.slot + 1, pair.right->records[0]);
	kv_node_reset_prefixes(pair.left);
	kv_node_reset_prefixes(pair.right);
	raft_assert(pair.left->count >= KV_NODE_SLOTS_MIN && pair.right->count >= KV_NODE_SLOTS_MIN);
}

/* Inserting -------------------------------------------------------------------------------------------- */

static void fill_slot(struct kv_node *node, unsigned slot, struct kv_record *record, struct kv_node *child)
{
	raft_assert((node->level > 0) == (child != NULL));
	kv_node_open_slot(node, slot);
	kv_node_set_record(node, slot, record);
	if (child != NULL)
		node->children[slot] = child;
}

static void raise_skip(struct kv_node *node)
{
	if (kv_node_common(node) >= (size_t)node->skip + SKIP_GAIN_MIN)
		kv_node_reset_prefixes(node);
}

/* Splits the full node steps[depth] while inserting into it. Returns the new right half. */
static struct kv_node *split_and_fill(struct kv_tree *tree, const struct kv_path *path, unsigned depth, struct kv_record *record,
				      struct kv_node *child)
{
	struct kv_node *left = path->steps[depth].node;
	/* In an inner node the new child goes to the right of the one that was split. */
	unsigned slot = path->steps[depth].slot + (child != NULL);
	const unsigned kept = KV_NODE_SLOTS / 2;
	struct kv_node *right = node_new(tree, left->level, left->skip);

	raft_assert(left->count == KV_NODE_SLOTS);
	kv_node_shift_right(left, right, left->count - kept);
	if (slot <= kept) {
		fill_slot(left, slot, record, child);
	} else {
		/* The sum of the left half has counted the new slot already. */
		fill_slot(right, slot - kept, record, child);
		kv_node_move_sum(right, left, kv_node_sum(right, slot - kept, slot - kept + 1));
	}
	raise_skip(left);
	raise_skip(right);
	return right;
}

/* Inserts the record into its leaf. When a node is split, its right half is inserted into the parent in the same way. */
static void insert(struct kv_tree *tree, const struct kv_path *path, struct kv_record *record)
{
	struct kv_node *child = NULL, *root;

	for (unsigned depth = path->height; depth-- > 0;) {
		struct kv_node *node = path->steps[depth].node;

		if (node->count < KV_NODE_SLOTS) {
			fill_slot(node, path->steps[depth].slot + (child != NULL), record, child);
			return;
		}
		child = split_and_fill(tree, path, depth, record, child);
		record = child->records[0];
	}
	/* The root was split, or the tree was empty. */
	root = node_new(tree, child == NULL ? 0 : (uint8_t)(child->level + 1), 0);
	if (child != NULL) {
		fill_slot(root, 0, tree->root->records[0], tree->root);
		fill_slot(root, 1, record, child);
	} else {
		fill_slot(root, 0, record, NULL);
	}
	kv_node_reset_prefixes(root);
	root->sum = kv_node_sum(root, 0, root->count);
	tree->root = root;
}

/*
 * Moves records from a full leaf to a neighbour with many free slots, which avoids a split. Without this, keys that arrive roughly in order
 * would leave every leaf half empty. Returns true if records have moved.
 */
static bool fill_neighbour(const struct kv_path *path)
{
	if (path->height < 2 || path->steps[path->height - 1].node->count < KV_NODE_SLOTS)
		return false;
	struct kv_node *parent = path->steps[path->height - 2].node;
	unsigned slot = path->steps[path->height - 2].slot;

	if (slot > 0 && parent->children[slot - 1]->count <= SPARSE_SLOTS_MAX)
		rebalance(pair_at(parent, slot - 1), FILLED_SLOTS_MAX);
	else if (slot + 1 < parent->count && parent->children[slot + 1]->count <= SPARSE_SLOTS_MAX)
		rebalance(pair_at(parent, slot), KV_NODE_SLOTS + parent->children[slot + 1]->count - FILLED_SLOTS_MAX);
	else
		return false;
	return true;
}

const struct kv_record *kv_tree_put(struct kv_tree *tree, struct kv_path *path, const uint8_t *key, size_t key_size,
				    const struct kv_content *content)
{
	struct kv_record *record, *old;
	struct kv_node *leaf;

	raft_assert(path->height == 0 ? tree->root == NULL : path->steps[0].node == tree->root);
	own_path(tree, path);
	old = path->found ? kv_path_record(path) : NULL;
	const bool had_deadline = old != NULL && kv_record_has_deadline(old), had_lease = old != NULL && kv_record_has_lease(old);
	if (old != NULL && kv_record_overwrite(old, content)) {
		const struct kv_sum change = {.expiring = (uint64_t)kv_record_has_deadline(old) - had_deadline,
					      .leased = (uint64_t)kv_record_has_lease(old) - had_lease};

		if (change.expiring != 0 || change.leased != 0)
			add_to_sums(path, change);
		return old; /* the record takes as much memory as before */
	}
	if (old == NULL && fill_neighbour(path))
		kv_tree_seek(tree->root, key, key_size, path);
	record = kv_record_new(key, key_size, content);
	kv_path_update_separators(path, record);
	if (old == NULL) {
		add_to_sums(path, kv_record_sum(record));
		insert(tree, path, record);
		return record;
	}
	raft_assert(kv_record_compare(old, key, key_size, 0) == 0);
	leaf = path->steps[path->height - 1].node;
	leaf->records[path->steps[path->height - 1].slot] = record;
	add_to_sums(path, kv_sum_minus(kv_record_sum(record), kv_record_sum(old)));
	kv_record_unref(old);
	return record;
}

/* Removing --------------------------------------------------------------------------------------------- */

static void merge(struct kv_tree *tree, const struct pair *pair)
{
	raft_assert(pair->left->count + pair->right->count <= KV_NODE_SLOTS);
	kv_node_shift_left(pair->left, pair->right, pair->right->count);
	kv_node_close_slot(pair->parent, pair->slot + 1);
	node_drop(tree, pair->right);
	kv_node_reset_prefixes(pair->left);
}

/* Removes the root if it is an inner node with a single child, or an empty leaf. */
static void lower_root(struct kv_tree *tree)
{
	struct kv_node *root = tree->root;

	if (root->level == 0 ? root->count > 0 : root->count > 1)
		return;
	tree->root = root->level > 0 ? root->children[0] : NULL;
	root->count = 0;
	node_drop(tree, root);
}

void kv_tree_remove(struct kv_tree *tree, struct kv_path *path)
{
	struct kv_node *leaf;
	unsigned slot;

	raft_assert(path->found && path->height > 0);
	raft_assert(path->steps[0].node == tree->root);
	own_path(tree, path);
	leaf = path->steps[path->height - 1].node;
	slot = path->steps[path->height - 1].slot;
	add_to_sums(path, kv_sum_minus((struct kv_sum){.keys = 0}, kv_record_sum(leaf->records[slot])));
	if (slot == 0 && path->height > 1)
		kv_path_update_separators(path, leaf->records[1]);
	kv_record_unref(leaf->records[slot]);
	kv_node_close_slot(leaf, slot);
	for (unsigned depth = path->height - 1; depth > 0; depth--) {
		if (path->steps[depth].node->count >= KV_NODE_SLOTS_MIN)
			break;
		slot = path->steps[depth - 1].slot;
		struct pair pair = pair_at(path->steps[depth - 1].node, slot > 0 ? slot - 1 : 0);
		unsigned both = (unsigned)pair.left->count + pair.right->count;

		if (both <= FILLED_SLOTS_MAX)
			merge(tree, &pair);
		else
			rebalance(pair, both / 2);
	}
	lower_root(tree);
}
