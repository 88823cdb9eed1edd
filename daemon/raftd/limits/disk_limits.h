/*
 * Tracks how large a store the disk of each member can hold. That size is the member's "disk limit". The caches give way at the smallest
 * limit (eviction.h), because a disk without space for the next snapshot fills up with the log, and then accepts no deletion either.
 *
 * This module must not depend on the replicator's connections or on a clock. cache_space.h measures and exchanges the limits.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_DISK_LIMITS_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_DISK_LIMITS_H

#include "daemon/replicator/replicator.h"

struct disk_limit {
	uint64_t member;
	uint64_t bytes;
	uint64_t reported_us;
};

/* Zero-initialise. */
struct disk_limits {
	unsigned n;
	struct disk_limit rows[RAFT_MEMBERS_MAX];
};

/* A member measures its disk once a second. */
struct disk_measurement {
	uint64_t space; /* The data directory can grow to this size. */
	uint32_t segment_size;
	bool has_failed_snapshot; /* The last snapshot has found no space. */
	uint64_t store_memory;
};

#define DISK_RECENT_MEASUREMENTS 4U

/* Zero-initialise. */
struct own_disk {
	uint64_t recent_space[DISK_RECENT_MEASUREMENTS];
	unsigned n_measurements;
	uint64_t limit;
};

/* Updates the member's own limit, and returns it. */
uint64_t disk_limit_update(struct own_disk *disk, const struct disk_measurement *measurement);

/* Replaces the limit that the member has reported before. */
void disk_limits_record(struct disk_limits *limits, struct disk_limit limit);
/* Forgets the limits that no longer count, and returns the smallest of the others. Without any, it returns UINT64_MAX bytes.
 * `other_keys` is the memory of the store without its caches. */
struct disk_limit disk_limits_smallest(struct disk_limits *limits, const struct replicator_status *status, uint64_t other_keys,
				       uint64_t now_us);

#endif
