#include "kv/store/trial.h"

#include "common/base/assert.h"

#include <stdlib.h>

/* Each write of a trial may have to copy the nodes on its path, and release them again. That about triples its work. */
#define EFFORT_FACTOR 3U

static struct kv_tree share_tree(struct kv_tree tree)
{
	if (tree.root != NULL)
		(void)kv_node_ref(tree.root);
	return tree;
}

static void copy_leases(const struct kv_leases *leases, struct kv_leases *ret_copy)
{
	*ret_copy = *leases;
	ret_copy->slots = NULL;
	ret_copy->capacity = 0;
	ret_copy->owners.rows = NULL;
	ret_copy->keys.tree = share_tree(leases->keys.tree);
	if (leases->count == 0)
		return;
	bool is_reserved = kv_leases_reserve(ret_copy, leases->count);
	raft_assert(is_reserved);
	memcpy(ret_copy->slots, leases->slots, leases->count * sizeof *leases->slots);
	memcpy(ret_copy->owners.rows, leases->owners.rows, leases->owners.n * sizeof *leases->owners.rows);
}

void kv_trial_begin(const struct kv_store *store, struct kv_store *ret_trial)
{
	*ret_trial = (struct kv_store){
		.tree = share_tree(store->tree),
		.deadlines = store->deadlines,
		.keys = store->keys,
		.key_bytes = store->key_bytes,
		.value_bytes = store->value_bytes,
		.attributed = store->attributed,
		.applied = store->applied,
		.effort = 1 + (store->leases.count * sizeof *store->leases.slots / KV_EFFORT_BYTES),
		.changes.begin = UINT64_MAX, /* The change history records nothing before its beginning. */
	};
	ret_trial->deadlines.tree = share_tree(store->deadlines.tree);
	copy_leases(&store->leases, &ret_trial->leases);
}

void kv_trial_end(struct kv_store *store, struct kv_store *trial)
{
	store->effort += EFFORT_FACTOR * trial->effort;
	kv_node_unref(trial->tree.root);
	kv_deadlines_fini(&trial->deadlines);
	kv_leases_fini(&trial->leases);
	free(trial->results.bytes);
	free(trial->value.bytes);
}
