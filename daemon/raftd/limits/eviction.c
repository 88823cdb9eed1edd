#include "daemon/raftd/limits/eviction.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/role.h"
#include "daemon/raftd/limits/admission.h"
#include "daemon/raftd/limits/victims.h"
#include "daemon/raftd/requests/expiry.h"
#include "kv/store/changes.h"

#define STORE_TARGET_PERCENT 85U
/* An eviction goes below its target by target / SLACK_PARTS, but by at most SLACK_MAX. Otherwise a client that sends one write at a time
 * would cause a second entry, and a second fsync, for each of them. */
#define SLACK_PARTS 128U
#define SLACK_MAX (UINT64_C(256) << 10)
#define COMMANDS_PER_TICK 8U /* Choosing the keys of one command takes up to two work budgets. */
#define IN_FLIGHT_MAX 4096U
#define RETRY_US 20000U
#define SAMPLING_BACKOFF_US 100000U
#define DEMAND_US 1000000U /* A bridge retries a waiting write many times within this time. */
#define KEY_MEMORY_MIN 40U /* kv_store_memory charges each key more than this for its share of the tree. */

struct command_in_flight {
	uint64_t cache_id;
	uint64_t bytes, memory;
	bool is_paced, is_for_store;
};

struct due_eviction {
	struct cache *cache; /* This is NULL if no eviction is due. */
	uint64_t bytes;
	bool is_paced, is_for_store;
};

uint64_t eviction_store_target(uint64_t store_max)
{
	return store_max / 100 * STORE_TARGET_PERCENT;
}

/* Measuring -------------------------------------------------------------------------------------------- */

static uint64_t net_usage(const struct eviction_progress *progress, uint64_t used)
{
	return used - min_u64(used, progress->in_flight);
}

static uint64_t cache_net_usage(const struct cache *cache)
{
	return net_usage(&cache->progress, cache->usage.bytes);
}

static uint64_t store_target(const struct eviction *eviction, const struct eviction_context *context)
{
	const uint64_t full_from = admission_full_from(context->store_max);
	const uint64_t demand = context->now_us < eviction->demand_until_us ? eviction->demand : 0;
	/* The target is never 0, because a ceiling of 0 means that nothing was measured. */
	return min_u64(max_u64(context->store_target, 1), full_from - min_u64(demand, full_from - 1));
}

static bool is_store_crowded(const struct eviction *eviction, const struct eviction_context *context)
{
	return kv_store_memory(context->store) > store_target(eviction, context);
}

static uint64_t least_memory(struct kv_usage usage)
{
	return usage.bytes + (usage.keys * KEY_MEMORY_MIN);
}

bool eviction_leaves_no_room(const struct caches *caches, const struct kv_store *store, uint64_t target, bool before)
{
	uint64_t least = 0, most = 0;
	for (const struct cache *cache = caches->rows; cache < caches->rows + caches->n; cache++) {
		const struct kv_usage usage = kv_scope_usage(store, &cache->scope);
		least += least_memory(usage);
		most += usage_memory_max(usage);
	}
	return kv_store_memory(store) >= (before ? target - (target / SLACK_PARTS) + least : target + most);
}

uint64_t eviction_available(const struct eviction *eviction, const struct caches *caches, uint64_t now_us)
{
	uint64_t memory = 0;
	if (now_us < eviction->retry_us)
		return 0;
	for (const struct cache *cache = caches->rows; cache < caches->rows + caches->n; cache++)
		memory += cache->backoff_until_us == 0 ? least_memory(cache->usage) : 0;
	return memory;
}

uint64_t eviction_count_available(const struct caches *caches, const struct kv_store *store, bool leads)
{
	uint64_t memory = 0;
	for (const struct cache *cache = caches->rows; cache < caches->rows + caches->n; cache++)
		if (!leads || cache->backoff_until_us == 0)
			memory += least_memory(kv_scope_usage(store, &cache->scope));
	return memory;
}

void eviction_demand(struct eviction *eviction, uint64_t bytes, uint64_t now_us)
{
	if (now_us < eviction->demand_until_us && bytes < eviction->demand)
		return;
	eviction->demand = bytes;
	eviction->demand_until_us = now_us + DEMAND_US;
}

static void count_usage(struct eviction *eviction, const struct eviction_context *context, struct cache *cache)
{
	const bool may_evict = cache->usage.bytes > cache->size || (cache->usage.keys > 0 && is_store_crowded(eviction, context));
	if (cache->grows_until == 0 && cache->backoff_until_us == 0 && !may_evict)
		return;
	const uint64_t bytes_before = cache->usage.bytes;
	cache->usage = kv_scope_usage(context->store, &cache->scope);
	eviction->effort += KV_RANGE_COUNT_EFFORT;
	if (cache->grows_until == CACHE_COUNT_SOON)
		cache->grows_until = context->status->last_index;
	if (cache->grows_until <= context->status->applied)
		cache->grows_until = 0;
	if (context->now_us >= cache->backoff_until_us || cache->usage.bytes != bytes_before)
		cache->backoff_until_us = 0;
	cache->is_blocked &= cache->backoff_until_us != 0 && cache->usage.bytes > cache->size;
}

static void begin_term(struct eviction *eviction, struct caches *caches, uint64_t term)
{
	eviction->term = term;
	eviction->store.ceiling = 0;
	for (unsigned k = 0; k < caches->n; k++) {
		caches->rows[k].grows_until = CACHE_COUNT_SOON;
		caches->rows[k].progress.ceiling = 0;
		caches->rows[k].is_blocked = false;
		caches->rows[k].pauses_writes_until_bytes = 0;
	}
}

/* Finding the next eviction ---------------------------------------------------------------------------- */

/* Returns the bytes to evict, or 0. An earned eviction removes only what writes have added above the ceiling, whereas a paced one aims at
 * the target. */
static uint64_t due_bytes(struct eviction_progress *progress, uint64_t used, uint64_t target, bool is_paced)
{
	const uint64_t net = net_usage(progress, used);
	progress->ceiling = max_u64(target, progress->ceiling == 0 ? net : min_u64(progress->ceiling, net));
	const uint64_t goal = is_paced ? target : progress->ceiling;
	return net > goal ? net - goal + min_u64(target / SLACK_PARTS, SLACK_MAX) : 0;
}

static struct cache *find_largest(const struct caches *caches)
{
	struct cache *largest = NULL;
	for (unsigned k = 0; k < caches->n; k++) {
		struct cache *cache = &caches->rows[k];
		if (cache->backoff_until_us == 0 && cache_net_usage(cache) > (largest != NULL ? cache_net_usage(largest) : 0))
			largest = cache;
	}
	return largest;
}

static struct due_eviction find_job(struct eviction *eviction, const struct eviction_context *context, bool is_paced)
{
	for (unsigned k = 0; k < context->caches->n; k++) {
		struct cache *cache = &context->caches->rows[k];
		const uint64_t bytes = due_bytes(&cache->progress, cache->usage.bytes, cache->size, is_paced);
		if (bytes > 0 && cache->backoff_until_us == 0)
			return (struct due_eviction){.cache = cache, .bytes = bytes, .is_paced = is_paced};
	}
	const uint64_t bytes = due_bytes(&eviction->store, kv_store_memory(context->store), store_target(eviction, context), is_paced);
	struct cache *largest = bytes > 0 ? find_largest(context->caches) : NULL;
	/* The caches have nothing left to evict, so other keys cause the excess. Resetting the ceiling keeps writes to caches from waiting
	 * for that excess to go. */
	if (bytes > 0 && largest == NULL)
		eviction->store.ceiling = 0;
	return (struct due_eviction){.cache = largest, .bytes = bytes, .is_paced = is_paced, .is_for_store = true};
}

/* Proposing -------------------------------------------------------------------------------------------- */

static void record_proposal(struct eviction *eviction, const struct eviction_context *context, const struct due_eviction *job)
{
	const struct victims *victims = eviction->victims;
	job->cache->progress.in_flight += victims->bytes;
	eviction->store.in_flight += victims->memory;
	if (!job->is_paced)
		return;
	const uint64_t history_bytes = victims->command_size + ((uint64_t)victims->n * KV_HISTORY_EVENT_SIZE);
	eviction->n_paced++;
	eviction->next_paced_us = context->now_us + (expiry_pause_ms(history_bytes) * 1000);
}

/* Returns 0, also if the cache has no key to evict, or else the reason why nothing was proposed. `index` is that of the next entry. */
static int run_job(struct eviction *eviction, const struct eviction_context *context, const struct due_eviction *job, uint64_t index)
{
	const uint64_t seed[] = {eviction->term, eviction->n_choices++};
	const struct victims_wanted wanted = {.cache = job->cache,
					      .bytes = job->bytes,
					      .counts_memory = job->is_for_store,
					      .applied = context->status->applied,
					      .random = hash_bytes(seed, sizeof seed),
					      .command_size_max = context->command_size_max};
	if (eviction->victims == NULL)
		eviction->victims = malloc(sizeof *eviction->victims);
	struct victims *victims = eviction->victims;
	if (victims == NULL || eviction->in_flight.count >= IN_FLIGHT_MAX)
		return REPLICATOR_E_BUSY;
	const bool has_found = victims_choose(victims, context->store, context->caches, &wanted);
	eviction->effort += victims->effort;
	if (!has_found) {
		job->cache->backoff_until_us = context->now_us + SAMPLING_BACKOFF_US;
		job->cache->is_blocked = job->cache->progress.in_flight == 0 && job->cache->usage.bytes > job->cache->size;
		return 0;
	}
	const struct command_in_flight command = {.cache_id = job->cache->id,
						  .bytes = victims->bytes,
						  .memory = victims->memory,
						  .is_paced = job->is_paced,
						  .is_for_store = job->is_for_store};
	if (pending_push(&eviction->in_flight, &command) != 0)
		return REPLICATOR_E_BUSY;
	int r = context->propose(context->arg, victims->command, victims->command_size);
	if (r != 0) {
		eviction->in_flight.count--;
		return r;
	}
	victims_mark(victims, context->caches, index);
	record_proposal(eviction, context, job);
	return 0;
}

/* Returns the microseconds until the next job is due, or EVICTION_NEVER. */
static uint64_t run_jobs(struct eviction *eviction, const struct eviction_context *context)
{
	const size_t n_before = eviction->in_flight.count;
	for (unsigned n = 0;; n++) {
		const size_t n_proposed = eviction->in_flight.count - n_before;
		struct due_eviction job = find_job(eviction, context, false);
		eviction->is_behind = job.cache != NULL;
		if (job.cache == NULL && eviction->n_paced < EXPIRY_IN_FLIGHT_MAX)
			job = find_job(eviction, context, true);
		if (job.cache == NULL)
			return n_proposed > 0 ? 0 : EVICTION_NEVER; /* The next iteration sends what was proposed. */
		if (job.is_paced && context->now_us < eviction->next_paced_us)
			return n_proposed > 0 ? 0 : eviction->next_paced_us - context->now_us;
		if (n == COMMANDS_PER_TICK)
			return 0;
		int r = run_job(eviction, context, &job, context->status->last_index + n_proposed + 1);
		if (r == 0)
			continue;
		/* Clients' writes wait only if the queue is full. After another rejection, such as a full disk, they should get that error
		 * too. */
		if (r != REPLICATOR_E_BUSY) {
			eviction->is_behind = false;
			eviction->retry_us = context->now_us + RETRY_US;
		}
		return RETRY_US;
	}
}

uint64_t eviction_tick(struct eviction *eviction, const struct eviction_context *context)
{
	struct caches *caches = context->caches;
	const struct replicator_status *status = context->status;
	eviction->in_flight.element_size = sizeof(struct command_in_flight);
	eviction->is_behind = eviction->makes_space = false;
	if (caches->n == 0 || status->role != RAFT_LEADER || context->has_inherited_entries)
		return EVICTION_NEVER;
	if (status->term != eviction->term)
		begin_term(eviction, caches, status->term);
	for (unsigned k = 0; k < caches->n; k++)
		count_usage(eviction, context, &caches->rows[k]);
	uint64_t wait_us = context->now_us < eviction->retry_us ? eviction->retry_us - context->now_us : run_jobs(eviction, context);
	const bool can_evict = eviction->store.in_flight > 0 || find_largest(caches) != NULL;
	eviction->makes_space = is_store_crowded(eviction, context) && can_evict && context->now_us >= eviction->retry_us;
	for (struct cache *cache = caches->rows; cache < caches->rows + caches->n; cache++) {
		if (cache->usage.bytes <= cache->pauses_writes_until_bytes || cache->progress.in_flight == 0)
			cache->pauses_writes_until_bytes = 0;
		if (cache->backoff_until_us == 0)
			continue;
		/* Sampling has found no key to evict, but perhaps only because all keys are being evicted already. Writes wait until it is
		 * known whether leased keys fill the cache. */
		eviction->is_behind |= !cache->is_blocked && cache_net_usage(cache) > cache->progress.ceiling;
		wait_us = min_u64(wait_us, cache->backoff_until_us - context->now_us);
	}
	return wait_us;
}

void eviction_finished(struct eviction *eviction, struct caches *caches, const struct kv_store *store, const struct kv_reply *reply)
{
	const uint64_t n_evicted = reply != NULL ? reply->revision : 0;
	const uint64_t spared_bytes = reply != NULL ? kv_store_last_spared_bytes(store) : 0;
	const struct command_in_flight *command = pending_front(&eviction->in_flight);
	raft_assert(command != NULL);
	for (struct cache *cache = caches->rows; cache < caches->rows + caches->n; cache++) {
		if (cache->id != command->cache_id)
			continue;
		/* Writes that keep rewriting the chosen keys would defeat every further eviction too, so they must pause. */
		if (spared_bytes > command->bytes / 2 && cache->pauses_writes_until_bytes == 0)
			cache->pauses_writes_until_bytes =
				max_u64(command->is_for_store ? cache_net_usage(cache) : cache->progress.ceiling, 1);
		/* If the cache was undeclared and declared again, its in_flight no longer includes this command. */
		cache->progress.in_flight -= min_u64(cache->progress.in_flight, command->bytes);
		cache->grows_until = CACHE_COUNT_SOON;
		cache->backoff_until_us = 0;
		cache->counters.evictions += n_evicted;
		cache->counters.early_evictions += command->is_for_store ? n_evicted : 0;
	}
	eviction->store.in_flight -= command->memory;
	eviction->n_paced -= command->is_paced;
	pending_pop(&eviction->in_flight);
}

void eviction_fini(struct eviction *eviction)
{
	pending_free(&eviction->in_flight);
	free(eviction->victims);
}
