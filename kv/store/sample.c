#include "kv/store/sample.h"

#include "common/base/minmax.h"
#include "kv/store/state.h"

#define INDEX_RECORD_OVERHEAD 40U /* A key's entry in the index of TTLs takes about this many bytes more than the key's name. */
#define PREFETCH_DISTANCE 8U

/* The keys of a prefix, by their ranks among all keys. */
struct ranked_keys {
	struct kv_node *root;
	uint64_t first, n_keys;
};

static struct kv_sampled_key describe(const struct kv_record *record)
{
	const size_t key_size = kv_record_key_size(record), bytes = kv_record_memory(record);
	const size_t index_bytes = kv_record_has_deadline(record) ? INDEX_RECORD_OVERHEAD + key_size + KV_SLOT_MEMORY : 0;

	return (struct kv_sampled_key){.key = kv_record_key(record),
				       .revision = kv_record_revision(record),
				       .bytes = (uint32_t)bytes,
				       .memory = (uint32_t)(bytes + KV_SLOT_MEMORY + index_bytes),
				       .key_size = (uint16_t)key_size};
}

/* Visits `length` keys from the position `start` within the span, and continues at the span's first key after its last. Returns the number
 * of keys that it has stored. */
static unsigned visit_run(const struct ranked_keys *span, uint64_t start, uint64_t length, struct kv_sampled_key *ret_keys)
{
	struct kv_path path;
	unsigned n = 0;

	for (uint64_t k = 0; k < length; k++) {
		const uint64_t position = (start + k) % span->n_keys;

		if (k == 0 || position == 0)
			kv_tree_seek_rank(span->root, span->first + position, &path);
		else
			(void)kv_path_next(&path); /* The span has a further key. */
		const struct kv_node *leaf = path.steps[path.height - 1].node;
		const unsigned slot = path.steps[path.height - 1].slot;
		if (slot + PREFETCH_DISTANCE < leaf->count)
			__builtin_prefetch(leaf->records[slot + PREFETCH_DISTANCE]);
		if (kv_record_lease(leaf->records[slot]) == 0)
			ret_keys[n++] = describe(leaf->records[slot]);
	}
	return n;
}

unsigned kv_prefix_sample(const struct kv_store *store, const struct kv_sample *sample, struct kv_sampled_key *ret_keys)
{
	struct ranked_keys span = {.root = store->tree.root, .n_keys = kv_prefix_usage(store, sample->prefix, sample->prefix_size).keys};
	const uint64_t size = min_u64(sample->size, span.n_keys);
	struct kv_path path;
	unsigned n = 0;

	if (size == 0)
		return 0;
	kv_tree_seek(span.root, sample->prefix, sample->prefix_size, &path);
	span.first = kv_path_sum_before(&path).keys;
	const uint64_t n_runs = min_u64(size, KV_SAMPLE_RUNS_MAX), offset = sample->random % span.n_keys, skipped = span.n_keys - size;
	for (uint64_t run = 0; run < n_runs; run++) {
		const uint64_t visited = size * run / n_runs, length = (size * (run + 1) / n_runs) - visited;

		n += visit_run(&span, offset + visited + (skipped * run / n_runs), length, ret_keys + n);
	}
	return n;
}
