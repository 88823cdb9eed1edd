#include "daemon/raftd/limits/write_limits.h"

#include "common/base/minmax.h"
#include "daemon/raftd/limits/reserve.h"

/* The writes in flight to caches may take the store's free space divided by this number. So a burst that eviction has not yet seen leaves
 * space for all other writes, and does not raise the alarm for a nearly full store. */
#define FREE_SPACE_PARTS 3U

/* Returns true if a write that adds `bytes` would fit into the store once the caches have given way. */
static bool fits_after_eviction(const struct write_limits *limits, const struct write_offer *offer, uint64_t bytes)
{
	const uint64_t available = eviction_available(&limits->eviction, &limits->applications.caches, offer->now_us);
	return available > 0 && offer->store_limit->used + bytes < admission_full_from(offer->store_limit->max) + available;
}

/* Caches can need many seconds to give way to a lowered store_max, and all writes would time out meanwhile. So the limit then follows the
 * usage down. The store does not grow, because each write earns its eviction. */
static struct admission_limit effective_store_limit(const struct write_limits *limits, const struct write_offer *offer)
{
	struct admission_limit limit = *offer->store_limit;
	if (limit.used > limit.max && limits->eviction.makes_space && !limits->eviction.is_behind &&
	    fits_after_eviction(limits, offer, 0)) {
		limit.max = limit.used + reserve_excess_max(limit.used);
		limit.full = false;
	}
	return limit;
}

/* Returns ADMISSION_ACCEPT or ADMISSION_WAIT for a write that grows a cache. The write follows the evictions in flight in the log, so their
 * space counts as free. */
static enum admission_verdict check_cache_write(struct write_limits *limits, const struct write_offer *offer,
						const struct admission_limit *store_limit)
{
	const uint64_t full_from = admission_full_from(store_limit->max), space = full_from + limits->eviction.store.in_flight;
	/* If other keys have left almost no space, writes could go only one at a time. So the space between admission_full_from and
	 * store_max always counts as free. */
	const uint64_t free_space = max_u64(space - min_u64(space, store_limit->used), store_limit->max - full_from);
	struct admission_limit limit = {.max = min_u64(free_space / FREE_SPACE_PARTS, CACHE_WRITES_IN_FLIGHT_MAX)};
	enum admission_verdict verdict = admission_check(&limits->cache_writes, &limit, offer->store, offer->command, offer->now_us);
	if (verdict != ADMISSION_FULL)
		return verdict;
	/* A single write can exceed the limit for the writes in flight. It must not fail for that, so it is accepted when no other write to
	 * a cache is in flight. */
	limit.max = kv_command_growth(offer->store, offer->command, NULL).bytes;
	return admission_check(&limits->cache_writes, &limit, offer->store, offer->command, offer->now_us);
}

static enum admission_verdict check_limit(struct write_limits *limits, const struct write_offer *offer, const struct admission_limit *limit,
					  bool waits)
{
	if (!waits)
		return admission_check(&limits->store, limit, offer->store, offer->command, offer->now_us);
	/* A write that is too large for the store is rejected as "full" at once, even if it would have to wait for capacity in a quota.
	 * Waiting means the reply "busy", after which the client would need one retry for each of its pipelined writes. */
	return admission_is_too_large(limit, offer->store, offer->command) ? ADMISSION_FULL : ADMISSION_WAIT;
}

/* Returns true if a write that the store has no space for should wait until the caches have made some. */
static bool awaits_eviction(struct write_limits *limits, const struct write_offer *offer)
{
	if (limits->applications.caches.n == 0)
		return false;
	const uint64_t bytes = kv_command_growth(offer->store, offer->command, NULL).bytes;
	if (!fits_after_eviction(limits, offer, bytes))
		return limits->eviction.makes_space;
	eviction_demand(&limits->eviction, bytes, offer->now_us);
	return true;
}

static enum admission_verdict check_store(struct write_limits *limits, const struct write_offer *offer,
					  const struct admission_limit *store_limit, bool waits)
{
	enum admission_verdict verdict = check_limit(limits, offer, store_limit, waits);
	if (verdict == ADMISSION_FULL && offer->reserve > 0) {
		const struct admission_limit limit =
			reserve_limit(offer->store_limit, offer->reserve, &limits->applications, offer->store, offer->command);
		verdict = check_limit(limits, offer, &limit, waits);
	}
	if (verdict == ADMISSION_FULL && awaits_eviction(limits, offer))
		return ADMISSION_WAIT;
	limits->rejected_growth += verdict == ADMISSION_FULL;
	return verdict;
}

struct write_decision write_limits_check(struct write_limits *limits, const struct write_offer *offer)
{
	const struct kv_command *command = offer->command;
	struct caches *caches = &limits->applications.caches;
	const struct cache_access access = caches_inspect_write(caches, offer->store, command);
	const struct quota *quota = NULL;
	if (access.blocked != NULL) {
		access.blocked->rejected++;
		return (struct write_decision){.verdict = ADMISSION_FULL, .full = access.blocked->scope.included[0].text};
	}
	enum admission_verdict verdict =
		applications_check(&limits->applications, &limits->store, offer->store, command, offer->waits, offer->now_us, &quota);
	if (verdict == ADMISSION_FULL)
		return (struct write_decision){.verdict = verdict, .full = quota->name};
	const struct admission_limit store_limit = effective_store_limit(limits, offer);
	if (verdict == ADMISSION_ACCEPT && access.grows)
		verdict = access.is_paused || limits->eviction.is_behind ? ADMISSION_WAIT : check_cache_write(limits, offer, &store_limit);
	verdict = check_store(limits, offer, &store_limit, verdict == ADMISSION_WAIT);
	if (verdict == ADMISSION_ACCEPT && access.uses_keys)
		limits->applications.effort +=
			caches_count_steps(caches, offer->store, (struct kv_steps){command->value, command->value_size}, offer->applied);
	/* A wait for a cache is short, and asks for no backpressure, which would slow a deep pipeline until its last writes timed out. */
	return (struct write_decision){.verdict = verdict, .pace = quota != NULL};
}

void write_limits_update(struct write_limits *limits, const struct kv_store *store, uint64_t term, uint64_t last_index, uint64_t applied)
{
	admission_update(&limits->store, term, last_index, applied);
	admission_update(&limits->cache_writes, term, last_index, applied);
	applications_follow(&limits->applications, kv_store_apps(store));
	applications_update(&limits->applications, term, last_index, applied);
}

void write_limits_fini(struct write_limits *limits)
{
	applications_fini(&limits->applications);
	eviction_fini(&limits->eviction);
}
