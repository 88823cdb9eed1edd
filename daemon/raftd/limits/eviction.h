/*
 * Decides when the leader evicts keys of the declared caches, and how many. A cache evicts when it exceeds its size, and the largest cache
 * evicts when the store nears store_max or the size that a member's disk can hold. The simulator's members use this module too.
 *
 * A write does not wait for the space that it needs. Once it is applied, the leader proposes evictions of as many bytes as it has added,
 * ahead of all later writes. These evictions are "earned", so no writer can outrun them. Further writes to caches wait only if an earned
 * eviction cannot be proposed yet, or if they defeat evictions by rewriting the chosen keys.
 *
 * Any other excess, such as that of a cache whose size was lowered, is removed by "paced" evictions, which have the speed of a mass expiry
 * (requests/expiry.h).
 *
 * This module must not depend on timers, request ids or clients.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_EVICTION_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_EVICTION_H

#include "common/base/pending.h"
#include "daemon/raftd/limits/caches.h"
#include "daemon/replicator/replicator.h"

#define EVICTION_NEVER UINT64_MAX

/* Zero-initialise. */
struct eviction {
	bool is_behind;	  /* An earned eviction is not proposed yet, so writes that grow a cache must wait. */
	bool makes_space; /* The store is nearly full, and caches are giving way. */
	uint64_t effort;  /* the cost of counting and choosing, in the units of kv_store_effort; the caller resets it */

	uint64_t term;
	struct eviction_progress store;
	struct pending_queue in_flight; /* the proposed commands, in their order */
	unsigned n_paced;		/* the number of those commands that were not earned */
	uint64_t next_paced_us;
	uint64_t retry_us; /* A full disk or a leadership transfer has rejected a command, so no other is proposed before this time. */
	uint64_t demand, demand_until_us; /* Until that time, a large write needs this much free space in the store. */
	uint64_t n_choices;
	struct victims *victims; /* This is NULL until the first eviction. */
};

struct eviction_context {
	const struct replicator_status *status;
	const struct kv_store *store;
	struct caches *caches;
	uint64_t store_max;
	uint64_t store_target;	    /* The caches give way above this memory of the store. It is at most eviction_store_target. */
	bool has_inherited_entries; /* Entries of earlier terms are not applied yet, and may evict keys too. */
	uint64_t now_us;
	size_t command_size_max;
	/* Marks and proposes a command, and returns the result of replicator_propose. After a success, call eviction_finished exactly once.
	 */
	int (*propose)(void *arg, uint8_t *command, uint32_t size);
	void *arg;
};

/* Proposes the evictions that are due. Call it after entries were applied, and before further writes are accepted. Returns the microseconds
 * until it must run again, or EVICTION_NEVER. */
uint64_t eviction_tick(struct eviction *eviction, const struct eviction_context *context);
/* Records that the oldest command in flight was applied to `store` with this reply, or that it was dropped if `reply` is NULL. */
void eviction_finished(struct eviction *eviction, struct caches *caches, const struct kv_store *store, const struct kv_reply *reply);
/* Returns a lower bound for the memory that the caches can give up. */
uint64_t eviction_available(const struct eviction *eviction, const struct caches *caches, uint64_t now_us);
/* Like eviction_available, but recounts the caches, so it works on followers too. Only the leader knows of caches that have no evictable
 * key left. */
uint64_t eviction_count_available(const struct caches *caches, const struct kv_store *store, bool leads);
/* Makes the caches give way for a while, until the store has this much free space. */
void eviction_demand(struct eviction *eviction, uint64_t bytes, uint64_t now_us);
void eviction_fini(struct eviction *eviction);

/* Returns the memory of the store above which caches give way if the disks are large enough. It lies below the alarm for a nearly full
 * store. */
uint64_t eviction_store_target(uint64_t store_max);
/* Returns true if the keys outside the caches take the whole `target`, so that each new key of a cache is evicted at once. In doubt, it
 * returns `before`, the previous result, so that the alarm does not flap. */
bool eviction_leaves_no_room(const struct caches *caches, const struct kv_store *store, uint64_t target, bool before);

#endif
