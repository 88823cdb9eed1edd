/* Defragments the heap by reallocating the store's records and tree nodes. */
#include "kv/store/pack.h"

#include "kv/store/tree/reference.h"
#include "kv/store/state.h"

#include <stdlib.h>
#include <string.h>

/* Limits for one batch of reallocations. The old blocks are freed only after the batch, because malloc would otherwise reuse them at
 * once and nothing would be compacted. */
#define BLOCKS_MAX 1024U
#define BYTES_MAX ((size_t)2 * 1024 * 1024)
#define BLOCKS_PER_EFFORT 2U

struct moves {
	void *old_blocks[BLOCKS_MAX + KV_LEVELS_MAX];
	unsigned n;
	size_t bytes;
};

/* Copies a block to a new allocation. Returns the new block, or the old block if out of memory. */
static void *move_block(struct moves *moves, void *block, size_t size)
{
	void *copy = malloc(size);

	if (copy == NULL)
		return block;
	moves->old_blocks[moves->n++] = block;
	moves->bytes += size;
	return memcpy(copy, block, size);
}

static void move_record(struct moves *moves, const struct kv_path *path)
{
	struct kv_record **slot_pointer = &path->steps[path->height - 1].node->records[path->steps[path->height - 1].slot];

	if (!kv_is_only_reference(&(*slot_pointer)->references))
		return;
	*slot_pointer = move_block(moves, *slot_pointer, kv_record_memory(*slot_pointer) - KV_BLOCK_OVERHEAD);
	kv_path_update_separators(path, *slot_pointer);
}

static bool is_shared(const struct kv_path *path)
{
	for (unsigned depth = 0; depth < path->height; depth++)
		if (!kv_is_only_reference(&path->steps[depth].node->references))
			return true;
	return false;
}

/* Reallocates each tree node whose subtree begins with the record at `path`. */
static void move_nodes(struct moves *moves, struct kv_tree *tree, struct kv_path *path)
{
	for (unsigned depth = path->height; depth-- > 0 && path->steps[depth].slot == 0;) {
		struct kv_node *node = path->steps[depth].node;

		node = path->steps[depth].node = move_block(moves, node, kv_node_memory(node) - KV_BLOCK_OVERHEAD);
		if (depth == 0)
			tree->root = node;
		else
			path->steps[depth - 1].node->children[path->steps[depth - 1].slot] = node;
	}
}

/* Reallocates the tree's next batch of records, to compact the heap. Returns false at the end of the tree. */
static bool move_some(struct moves *moves, struct kv_tree *tree, struct kv_pack *pack)
{
	struct kv_path path;
	bool more;

	kv_tree_seek(tree->root, pack->key, pack->key_size, &path);
	more = kv_path_settle(&path);
	for (unsigned seen = 0; more && seen < BLOCKS_MAX && moves->n < BLOCKS_MAX && moves->bytes < BYTES_MAX; seen++) {
		if (!is_shared(&path)) {
			move_nodes(moves, tree, &path);
			move_record(moves, &path);
		}
		more = kv_path_next(&path);
	}
	pack->key_size = more ? kv_record_key_size(kv_path_record(&path)) : 0;
	if (more)
		memcpy(pack->key, kv_record_key(kv_path_record(&path)), pack->key_size);
	return more;
}

bool kv_store_pack(struct kv_store *store, struct kv_pack *pack)
{
	struct kv_tree *trees[] = {&store->tree, &store->deadlines.tree, &store->leases.keys.tree};
	struct moves moves = {.n = 0};

	if (!move_some(&moves, trees[pack->tree], pack))
		pack->tree++;
	for (unsigned i = 0; i < moves.n; i++)
		free(moves.old_blocks[i]);
	store->effort += moves.n / BLOCKS_PER_EFFORT + moves.bytes / KV_EFFORT_BYTES;
	return pack->tree < sizeof(trees) / sizeof(trees[0]);
}
