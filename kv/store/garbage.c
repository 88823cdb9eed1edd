/* Frees large trees incrementally, so that the event loop does not stall. */
#include "kv/store/garbage.h"

#include "kv/store/tree/reference.h"
#include "kv/store/state.h"

/* Freeing this number of records counts as one unit of work. Each record takes few instructions, but causes a cache miss. */
#define RECORDS_PER_EFFORT 8U

/* Queues the node for freeing, and takes over the caller's reference. If the queue is full, the node is released at once. */
static void add(struct kv_garbage *garbage, struct kv_node **node)
{
	if (*node != NULL && garbage->n < KV_GARBAGE_NODES_MAX)
		garbage->nodes[garbage->n++] = *node;
	else
		kv_node_unref(*node);
	*node = NULL;
}

void kv_snapshot_discard(struct kv_snapshot *snapshot, struct kv_garbage *garbage)
{
	if (snapshot == NULL)
		return;
	add(garbage, &snapshot->root);
	add(garbage, &snapshot->results.tree.root);
	kv_snapshot_free(snapshot);
}

void kv_store_discard(struct kv_store *store, struct kv_garbage *garbage)
{
	add(garbage, &store->tree.root);
	add(garbage, &store->deadlines.tree.root);
	add(garbage, &store->leases.keys.tree.root);
	add(garbage, &store->sessions.results.tree.root);
	kv_store_free(store);
}

uint64_t kv_garbage_collect(struct kv_garbage *garbage, uint64_t effort_max)
{
	uint64_t effort = 0;

	while (garbage->n > 0 && effort < effort_max) {
		struct kv_node *node = garbage->nodes[--garbage->n];

		effort++;
		if (!kv_is_only_reference(&node->references)) {
			kv_node_unref(node);
			continue;
		}
		effort += node->count / RECORDS_PER_EFFORT;
		for (unsigned i = 0; i < node->count && node->level == 0; i++)
			__builtin_prefetch(node->records[i], 1);
		for (; node->count > 0; node->count--) {
			if (node->level > 0)
				add(garbage, &node->children[node->count - 1]);
			else
				kv_record_unref(node->records[node->count - 1]);
		}
		kv_node_free_empty(node);
	}
	return effort;
}
