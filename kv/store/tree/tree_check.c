/*
 * The tree's self-check, for tests: every rule that node.h and tree.h state, node by node.
 *
 * Knows of records' values only that they are counted.
 */
#include "kv/store/tree/tree.h"

#include "common/base/assert.h"
#include "kv/store/tree/prefix.h"

/* above > below, where NULL is no bound. */
static void check_order(const struct kv_record *below, const struct kv_record *above)
{
	raft_assert(below == NULL || above == NULL ||
		    kv_record_compare(above, kv_record_key(below), kv_record_key_size(below), 0) > 0);
}

static void check_records(const struct kv_node *node, const struct kv_record *above)
{
	const struct kv_record *previous = NULL;

	for (unsigned i = 0; i < node->count; i++) {
		const struct kv_record *record = node->records[i];

		raft_assert(atomic_load(&record->references) > 0);
		raft_assert(node->level == 0 || record == node->children[i]->records[0]);
		raft_assert(node->prefixes[i] == kv_record_prefix(record, node->skip));
		check_order(previous, record);
		previous = record;
	}
	check_order(previous, above);
}

/* The first record after the node at steps[depth], or NULL. */
static const struct kv_record *separator_after(const struct kv_path *path, unsigned depth)
{
	while (depth-- > 0)
		if (path->steps[depth].slot + 1 < path->steps[depth].node->count)
			return path->steps[depth].node->records[path->steps[depth].slot + 1];
	return NULL;
}

static void check_node(const struct kv_path *path, unsigned depth)
{
	const struct kv_node *node = path->steps[depth].node;
	struct kv_sum sum = kv_node_sum(node, 0, node->count);

	raft_assert(sum.keys == node->sum.keys && sum.bytes == node->sum.bytes && sum.expiring == node->sum.expiring);
	raft_assert(sum.leased == node->sum.leased);
	raft_assert(atomic_load(&node->references) > 0);
	raft_assert(node->count <= KV_NODE_SLOTS);
	if (depth > 0) {
		raft_assert(node->level + 1 == path->steps[depth - 1].node->level);
		raft_assert(node->count >= KV_NODE_SLOTS_MIN);
	} else {
		raft_assert(node->count >= (node->level > 0 ? 2 : 1));
	}
	raft_assert(node->skip <= kv_node_common(node));
	check_records(node, separator_after(path, depth));
}

void kv_tree_check(const struct kv_tree *tree)
{
	struct kv_path path = {.height = 0};
	uint64_t node_bytes = 0;
	unsigned depth = 0;

	if (tree->root != NULL) {
		path.steps[0].node = tree->root;
		path.steps[0].slot = 0;
		path.height = 1;
	}
	while (path.height > 0) {
		struct kv_node *node;

		depth = path.height - 1;
		node = path.steps[depth].node;
		if (path.steps[depth].slot == 0) {
			check_node(&path, depth);
			node_bytes += kv_node_memory(node);
		}
		/* Down into the next child; when there is none left, up to the next sibling. */
		if (node->level > 0 && path.steps[depth].slot < node->count) {
			raft_assert(path.height < KV_LEVELS_MAX);
			path.steps[depth + 1].node = node->children[path.steps[depth].slot];
			path.steps[depth + 1].slot = 0;
			path.height++;
			continue;
		}
		path.height--;
		if (path.height > 0)
			path.steps[path.height - 1].slot++;
	}
	raft_assert(node_bytes == tree->node_bytes);
	raft_assert(kv_tree_heap(tree) <= kv_tree_memory(tree) + KV_INNER_MEMORY);
}
