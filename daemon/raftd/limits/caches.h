/*
 * Tracks the declared caches, and what reads and writes do with their keys. eviction.h keeps each cache at its size.
 *
 * This module must not depend on clients, sockets or the event loop.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_CACHES_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_CACHES_H

#include "daemon/raftd/limits/last_use.h"
#include "kv/format/transaction.h"
#include "kv/protocol/caches.h"
#include "kv/store/scope.h"
#include "kv/store/store.h"

/* Eviction lowers the usage of a cache, or of the whole store, to a target. The net usage is the usage minus `in_flight`. */
struct eviction_progress {
	uint64_t in_flight; /* the bytes of the keys whose eviction is proposed, but not yet applied */
	uint64_t ceiling;   /* This is the lowest net usage so far, but at least the target. It is 0 until the first measurement. */
};

/* Returns an upper bound for the share of kv_store_memory that these keys have. Their bytes count twice, because a key's entry in an index
 * can be as large as its record. The rest covers a key's share of the nodes of the tree and of an index. */
static inline uint64_t usage_memory_max(struct kv_usage usage)
{
	return (2 * usage.bytes) + (usage.keys * 128);
}

#define CACHE_COUNT_SOON UINT64_MAX

struct cache {
	char name[KV_APP_NAME_MAX + 1]; /* If several applications have the prefix, this one has declared the smallest size. */
	char prefix[KV_APP_PREFIX_MAX + 1];
	uint64_t id; /* a hash of the prefix */
	struct kv_scope scope;
	uint64_t size;
	struct kv_cache_counters counters;
	uint64_t rejected; /* the writes that were rejected while the cache was blocked */

	/* The remaining fields belong to eviction.c. */
	struct kv_usage usage;
	/* The usage may grow until the log is applied up to this index. CACHE_COUNT_SOON stands for the end of the log, and 0 means that no
	 * write is in flight. Only caches that may have grown are counted again. */
	uint64_t grows_until;
	struct eviction_progress progress;
	uint64_t backoff_until_us; /* The last sample had no evictable key, so the next one waits for this time. */
	/* If writes keep rewriting the keys that were chosen for eviction, they must wait until the usage has fallen to this value. It is 0
	 * while they need not wait. */
	uint64_t pauses_writes_until_bytes;
	bool is_blocked; /* Keys with a lease keep the cache above its size, so it accepts no write that would grow it. */
};

/* Zero-initialise. */
struct caches {
	struct cache *rows;
	unsigned n;
	/* A read changes no replicated state, so only the leader knows it. A new leader at first evicts by the time of the last write. */
	struct last_use reads;
	struct last_use chosen; /* For each key that was chosen for eviction, this has the index of the entry that evicts it. */
};

/* Builds the list of the caches that the table declares, for caches_replace. A cache that `caches` has already keeps its counters and its
 * state of eviction. Returns false if memory runs out. */
bool caches_load(const struct caches *caches, const struct kv_app_table *table, struct caches *ret_caches)
	__attribute__((warn_unused_result));
/* Switches to the caches that caches_load has built, and takes ownership of them. Returns false, and keeps the old caches, if memory runs
 * out. */
bool caches_replace(struct caches *caches, const struct caches *loaded) __attribute__((warn_unused_result));
void caches_fini(struct caches *caches);

/* Returns the cache that contains the key, or NULL. */
struct cache *caches_find(const struct caches *caches, const uint8_t *key, size_t key_size);

/* This describes how a write affects the caches. */
struct cache_access {
	bool grows;	       /* The write may add to a cache. */
	bool is_paused;	       /* The write goes to a cache whose writes are paused. */
	bool uses_keys;	       /* The write reads a key of a cache, or changes the key's TTL. */
	struct cache *blocked; /* The write would add to this blocked cache. */
};
/* Call this before a write is accepted, because it also makes eviction count the caches that the write may grow. */
struct cache_access caches_inspect_write(struct caches *caches, const struct kv_store *store, const struct kv_command *command);

/* Counts a get as a hit or a miss of its key's cache. After a hit, the log index `applied` becomes the key's last use for LRU eviction. */
void caches_count_get(struct caches *caches, const uint8_t *key, size_t key_size, bool is_hit, uint64_t applied);
/* Like caches_count_get, for each key that a transaction reads. Returns the cost of that in the units of kv_store_effort. */
uint64_t caches_count_steps(struct caches *caches, const struct kv_store *store, struct kv_steps steps, uint64_t applied);

struct kv_cache caches_statistics(const struct cache *cache, const struct kv_store *store);

#endif
