#include "kv/store/tree/prefetch.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "kv/store/tree/prefix.h"

#define RECORD_LINES 6u /* prefetched lines of a record; the processor fetches those of a longer one by itself */
/* A guess prefetches only the first line of each record, so that the processor looks all their pages up at once. The other lines are
 * prefetched this many searches before they are needed. */
#define RECORDS_AHEAD 2u

/* Prefetches a record's sizes, its key and the beginning of its value. */
static void prefetch_record(const struct kv_record *record)
{
	const uint8_t *bytes = (const uint8_t *)record;

	for (size_t at = 0; at < RECORD_LINES * KV_CACHE_LINE_SIZE; at += KV_CACHE_LINE_SIZE)
		__builtin_prefetch(bytes + at, 1);
}

/* For each key, finds the last slot of its node whose prefix is not above the key's. The searches take each step together, so that their
 * cache misses overlap. The skipped bytes are not compared, because a wrong guess only prefetches in vain. */
static void guess_slots(const struct kv_node *const *nodes, const struct kv_expected *keys, unsigned n, unsigned *ret_slots)
{
	uint64_t prefixes[KV_EXPECTED_MAX];

	for (unsigned i = 0; i < n; i++) {
		prefixes[i] = kv_prefix(keys[i].bytes, keys[i].size, nodes[i]->skip);
		ret_slots[i] = 0;
	}
	for (unsigned step = KV_NODE_SLOTS / 2; step > 0; step /= 2)
		for (unsigned i = 0; i < n; i++) {
			unsigned next = (unsigned)min_u64(ret_slots[i] + step, nodes[i]->count - 1U);

			ret_slots[i] += (next - ret_slots[i]) & -(unsigned)(nodes[i]->prefixes[next] <= prefixes[i]);
			if (step == KV_CACHE_LINE_SIZE / sizeof(void *) / 2) /* the slot's cache line is known by now */
				__builtin_prefetch(nodes[i]->records + ret_slots[i]);
		}
	for (unsigned i = 0; i < n; i++)
		if (nodes[i]->level > 0 && nodes[i]->prefixes[ret_slots[i]] == prefixes[i])
			ret_slots[i] = kv_tree_child_slot(nodes[i], keys[i].bytes, keys[i].size);
}

void kv_tree_guess(const struct kv_node *root, const struct kv_expected *keys, unsigned n, struct kv_guesses *guesses)
{
	const struct kv_node *nodes[KV_EXPECTED_MAX];
	unsigned slots[KV_EXPECTED_MAX];

	raft_assert(n <= KV_EXPECTED_MAX);
	if (root == NULL || n == 0)
		return;
	guesses->n = n;
	for (unsigned i = 0; i < n; i++) {
		nodes[i] = root;
		guesses->addresses[i] = (uintptr_t)keys[i].bytes;
	}
	for (unsigned level = root->level; level > 0; level--) {
		guess_slots(nodes, keys, n, slots);
		for (unsigned i = 0; i < n; i++) {
			guesses->slots[i][level] = (uint8_t)slots[i];
			__builtin_prefetch(nodes[i]->records[0]);
			nodes[i] = nodes[i]->children[slots[i]];
			__builtin_prefetch(nodes[i]);
			__builtin_prefetch(nodes[i]->prefixes + (KV_NODE_SLOTS / 2));
		}
	}
	guess_slots(nodes, keys, n, slots);
	for (unsigned i = 0; i < n; i++) {
		guesses->slots[i][0] = (uint8_t)slots[i];
		guesses->records[i] = nodes[i]->records[slots[i]];
		__builtin_prefetch(guesses->records[i]);
	}
	for (unsigned i = 0; i < n && i < RECORDS_AHEAD; i++)
		prefetch_record(guesses->records[i]);
}

/* Returns true if the slots lead to the key's record. */
static bool follow(struct kv_node *node, const uint8_t *slots, const uint8_t *key, size_t key_size, struct kv_path *ret_path)
{
	for (ret_path->height = 0; node != NULL && slots[node->level] < node->count;) {
		unsigned slot = slots[node->level];

		ret_path->steps[ret_path->height].node = node;
		ret_path->steps[ret_path->height++].slot = slot;
		if (node->level == 0)
			return kv_record_compare(node->records[slot], key, key_size, 0) == 0;
		node = node->children[slot];
	}
	return false;
}

void kv_tree_seek_guessed(struct kv_node *root, const struct kv_guesses *guesses, const uint8_t *key, size_t key_size,
			  struct kv_path *ret_path)
{
	unsigned i = 0;

	while (i < KV_EXPECTED_MAX && guesses->addresses[i] != (uintptr_t)key)
		i++;
	if (i + RECORDS_AHEAD < guesses->n)
		prefetch_record(guesses->records[i + RECORDS_AHEAD]);
	ret_path->found = i < KV_EXPECTED_MAX && follow(root, guesses->slots[i], key, key_size, ret_path);
	if (!ret_path->found)
		kv_tree_seek(root, key, key_size, ret_path);
}

void kv_path_prefetch_ahead(const struct kv_path *path)
{
	const struct kv_node *leaf = path->steps[path->height - 1].node;
	unsigned slot = path->steps[path->height - 1].slot + 4;

	if (slot < leaf->count)
		prefetch_record(leaf->records[slot]);
}
