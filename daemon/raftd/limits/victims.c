#include "daemon/raftd/limits/victims.h"

#include "common/base/assert.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"

#include <string.h>

#define SAMPLE_MIN 32U
#define SAMPLED_PER_EFFORT 3U

/* Returns the number that would be at `rank` if the numbers were sorted. This is Hoare's quickselect, which reorders them. */
static uint64_t select_by_rank(uint64_t *numbers, int n, int rank)
{
	for (int low = 0, high = n - 1; low < high;) {
		const uint64_t pivot = numbers[low + ((high - low) / 2)];
		int left = low, right = high;
		while (left <= right) {
			while (numbers[left] < pivot)
				left++;
			while (numbers[right] > pivot)
				right--;
			if (left > right)
				break;
			const uint64_t swapped = numbers[left];
			numbers[left++] = numbers[right];
			numbers[right--] = swapped;
		}
		if (rank > right)
			low = left;
		if (rank < left)
			high = right;
	}
	return numbers[rank];
}

/* Draws a sample, and drops the keys that victims_mark has marked. Returns the number of remaining keys. */
static unsigned draw_candidates(struct victims *victims, const struct kv_store *store, const struct caches *caches,
				const struct victims_wanted *wanted, unsigned size)
{
	const struct kv_scope_prefix *folder = &wanted->cache->scope.included[0];
	const struct kv_sample sample = {
		.prefix = (const uint8_t *)folder->text, .prefix_size = folder->size, .random = wanted->random, .size = size};
	const unsigned n_sampled = kv_prefix_sample(store, &sample, victims->sample);
	/* Keys stay marked as chosen if an election drops their eviction, so the marks are ignored while no eviction is in flight. */
	const bool has_marks = wanted->cache->progress.in_flight > 0;
	unsigned n = 0;

	victims->effort += KV_SAMPLE_RUNS_MAX + (min_u64(size, wanted->cache->usage.keys) / SAMPLED_PER_EFFORT);
	for (unsigned k = 0; k < n_sampled; k++)
		victims->hashes[k] = hash_bytes(victims->sample[k].key, victims->sample[k].key_size);
	for (unsigned k = 0; k < n_sampled; k++) {
		const uint64_t hash = victims->hashes[k];
		if (has_marks && last_use_find(&caches->chosen, hash) > wanted->applied)
			continue;
		victims->uses[n] = max_u64(victims->sample[k].revision, last_use_find(&caches->reads, hash));
		victims->sample[n] = victims->sample[k];
		victims->hashes[n++] = hash;
	}
	return n;
}

static bool has_enough(const struct victims *victims, const struct victims_wanted *wanted)
{
	return (wanted->counts_memory ? victims->memory : victims->bytes) >= wanted->bytes || victims->bytes >= KV_REMOVED_SIZE_MAX;
}

/* Chooses up to `n_wanted` of the least recently used candidates. They stay in the order of their names, which makes them cheap to delete.
 */
static void take_oldest(struct victims *victims, const struct victims_wanted *wanted, unsigned n_candidates, unsigned n_wanted)
{
	memcpy(victims->ranked_uses, victims->uses, n_candidates * sizeof *victims->uses);
	const uint64_t newest = select_by_rank(victims->ranked_uses, (int)n_candidates, (int)n_wanted - 1);
	unsigned n_ties = 0; /* Several keys can have been last used at the index `newest`, and only this many are needed. */

	for (unsigned k = 0; k < n_wanted; k++)
		n_ties += victims->ranked_uses[k] == newest;
	for (unsigned k = 0; k < n_candidates && !has_enough(victims, wanted); k++) {
		const struct kv_sampled_key *key = &victims->sample[k];
		const bool is_tie = victims->uses[k] == newest;
		if (victims->uses[k] > newest || (is_tie && n_ties == 0))
			continue;
		if (victims->command_size + KV_KEY_LIST_ITEM_SIZE(key->key_size) > wanted->command_size_max)
			break;
		n_ties -= is_tie;
		kv_key_list_encode(key->key, key->key_size, victims->command + victims->command_size);
		victims->command_size += (uint32_t)KV_KEY_LIST_ITEM_SIZE(key->key_size);
		victims->hashes[victims->n++] = victims->hashes[k];
		victims->bytes += key->bytes;
		victims->memory += key->memory;
	}
	raft_assert(victims->n > 0 && victims->n <= n_wanted);
}

bool victims_choose(struct victims *victims, const struct kv_store *store, const struct caches *caches, const struct victims_wanted *wanted)
{
	const struct kv_usage usage = wanted->cache->usage;
	raft_assert(usage.keys > 0 && wanted->bytes > 0);
	const unsigned n_wanted = (unsigned)min_u64((wanted->bytes / (usage.bytes / usage.keys)) + 1, KV_REMOVED_KEYS_MAX);
	uint8_t *list = victims->command + KV_COMMAND_HEADER_SIZE;

	victims->bytes = victims->memory = victims->effort = victims->n = 0;
	victims->command_size = KV_COMMAND_HEADER_SIZE;
	const unsigned size = (unsigned)max_u64((uint64_t)n_wanted * VICTIMS_SAMPLED_PER_KEY, SAMPLE_MIN);
	unsigned n_candidates = draw_candidates(victims, store, caches, wanted, size);
	if (n_candidates == 0 && size < min_u64(VICTIMS_SAMPLE_MAX, usage.keys))
		n_candidates = draw_candidates(victims, store, caches, wanted, VICTIMS_SAMPLE_MAX);
	if (n_candidates == 0)
		return false;
	take_oldest(victims, wanted, n_candidates, (unsigned)min_u64(n_wanted, n_candidates));
	const struct kv_command command = {.operation = KV_EVICT,
					   .expected = wanted->applied,
					   .value = list,
					   .value_size = victims->command_size - KV_COMMAND_HEADER_SIZE};
	kv_command_encode_header(&command, victims->command);
	return true;
}

void victims_mark(const struct victims *victims, struct caches *caches, uint64_t index)
{
	for (unsigned k = 0; k < victims->n; k++)
		last_use_record(&caches->chosen, victims->hashes[k], index);
}
