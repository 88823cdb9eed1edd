/*
 * Decides whether a write fits into all limits on memory: the quotas, the caches, store_max and the reserve. The simulator's members use
 * this module too, so it must not depend on clients, sockets or the event loop.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_WRITE_LIMITS_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_WRITE_LIMITS_H

#include "daemon/raftd/limits/applications.h"
#include "daemon/raftd/limits/eviction.h"

/* The writes in flight may add at most this many bytes to all caches together. */
#define CACHE_WRITES_IN_FLIGHT_MAX (UINT64_C(64) << 20)

/* Zero-initialise, and then call applications_configure. */
struct write_limits {
	struct applications applications;
	struct eviction eviction;
	struct admission store;
	struct admission cache_writes; /* the reservations of the writes that grow a cache */
	uint64_t rejected_growth;      /* the writes that were rejected because the store was full */
};

struct write_offer {
	const struct kv_store *store;
	const struct kv_command *command;
	const struct admission_limit *store_limit;
	uint64_t reserve; /* the size of the reserve */
	uint64_t applied;
	uint64_t now_us; /* This time must be the same for all writes of a frame. */
	bool waits;	 /* The write must wait anyway, so it reserves no memory. */
};

struct write_decision {
	enum admission_verdict verdict;
	const char *full; /* With ADMISSION_FULL, this names the quota or the cache's folder, or is NULL if the store is full. */
	bool pace;	  /* With ADMISSION_WAIT, this means that a quota is nearly full, so other clients should overtake the write. */
};

struct write_decision write_limits_check(struct write_limits *limits, const struct write_offer *offer);
/* Follows the store's table of applications, and releases the reservations of applied writes. `term` is 0 if this member does not lead. */
void write_limits_update(struct write_limits *limits, const struct kv_store *store, uint64_t term, uint64_t last_index, uint64_t applied);
void write_limits_fini(struct write_limits *limits);

#endif
