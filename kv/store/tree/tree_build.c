/*
 * Builds a tree from records that arrive in sorted order. tree_build.h describes the interface.
 *
 * The nodes that are being filled form the right edge of the tree. There is one for each level, and each is the last child of the one
 * above. When a leaf is full, new nodes are opened from the leaf up to the first level that has a free slot.
 */
#include "kv/store/tree/tree_build.h"

#include "common/base/assert.h"

/* Nodes keep some slots free, so that the first writes do not split them. */
#define SLOTS_FILLED (KV_NODE_SLOTS * 3 / 4)
_Static_assert((SLOTS_FILLED + 1) / 2 >= KV_NODE_SLOTS_MIN, "a node with one slot too many can be split into two valid nodes");

/* Returns the number of slots that the next node of this level fills. */
static unsigned next_share(struct kv_tree_builder *builder, unsigned level)
{
	unsigned slots = (unsigned)builder->levels[level].slots_per_node;

	if (builder->levels[level].wider_nodes == 0)
		return slots;
	builder->levels[level].wider_nodes--;
	return slots + 1;
}

void kv_tree_builder_init(struct kv_tree_builder *builder, uint64_t keys)
{
	uint64_t items = keys;

	raft_assert(keys <= KV_TREE_BUILD_KEYS_MAX);
	*builder = (struct kv_tree_builder){.keys = keys};
	while (items > 0) {
		uint64_t nodes = (items + SLOTS_FILLED - 1) / SLOTS_FILLED;

		raft_assert(builder->height < KV_LEVELS_MAX);
		builder->levels[builder->height].slots_per_node = items / nodes;
		builder->levels[builder->height].wider_nodes = items % nodes;
		builder->height++;
		items = nodes > 1 ? nodes : 0;
	}
}

void kv_tree_builder_fini(struct kv_tree_builder *builder)
{
	kv_node_unref(builder->tree.root);
	*builder = (struct kv_tree_builder){.keys = 0};
}

static bool is_full(const struct kv_tree_builder *builder, unsigned level)
{
	raft_assert(level < builder->height);
	return builder->levels[level].node->count == builder->levels[level].slots;
}

static void close_node(struct kv_tree_builder *builder, unsigned level)
{
	struct kv_node *node = builder->levels[level].node;

	raft_assert(is_full(builder, level));
	kv_node_reset_prefixes(node);
	node->sum = kv_node_sum(node, 0, node->count); /* the nodes below were closed first */
}

/* The prefixes of a node are computed when it is closed, because they depend on its last record. */
static void append_slot(struct kv_node *node, struct kv_record *record, struct kv_node *child)
{
	raft_assert(node->count < KV_NODE_SLOTS);
	node->records[node->count] = record;
	if (node->level > 0)
		node->children[node->count] = child;
	node->count++;
}

/* Opens a new leaf for the record, and new nodes above it up to the first level that has space. Returns false if out of memory. */
static bool open_branch(struct kv_tree_builder *builder, struct kv_record *first)
{
	struct kv_node *nodes[KV_LEVELS_MAX];
	bool is_empty = builder->tree.root == NULL;
	unsigned top = 0;

	do {
		nodes[top] = kv_node_alloc((uint8_t)top, 0);
		if (nodes[top] == NULL) {
			kv_node_unref(top > 0 ? nodes[top - 1] : NULL);
			return false;
		}
		if (top > 0)
			append_slot(nodes[top], first, nodes[top - 1]);
		top++;
	} while (is_empty ? top < builder->height : is_full(builder, top));
	for (unsigned i = 0; i < top; i++) {
		if (!is_empty)
			close_node(builder, i);
		builder->levels[i].node = nodes[i];
		builder->levels[i].slots = next_share(builder, i);
		builder->tree.node_bytes += kv_node_memory(nodes[i]);
	}
	if (is_empty)
		builder->tree.root = nodes[top - 1];
	else
		append_slot(builder->levels[top].node, first, nodes[top - 1]);
	return true;
}

bool kv_tree_builder_append(struct kv_tree_builder *builder, struct kv_record *record)
{
	raft_assert(builder->keys > 0);
	if ((builder->tree.root == NULL || is_full(builder, 0)) && !open_branch(builder, record))
		return false;
	append_slot(builder->levels[0].node, record, NULL);
	builder->keys--;
	return true;
}

struct kv_tree kv_tree_builder_finish(struct kv_tree_builder *builder)
{
	struct kv_tree tree = builder->tree;

	raft_assert(builder->keys == 0);
	for (unsigned i = 0; i < builder->height; i++)
		close_node(builder, i);
	builder->tree = (struct kv_tree){.root = NULL};
	return tree;
}
