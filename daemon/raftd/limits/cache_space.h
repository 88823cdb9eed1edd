/*
 * Finds out how much space the members' disks leave for the caches, and raises the alarm when disks or memory leave none.
 *
 * Each member sends its disk limit (disk_limits.h) to all others, so a new leader knows the limits at once. The message is that limit as a
 * little-endian u64. A receiver ignores further bytes, which later releases may append.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_CACHE_SPACE_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_CACHE_SPACE_H

#include "daemon/raftd/limits/disk_limits.h"
#include "daemon/raftd/limits/memory_limit.h"

struct cache_space {
	struct member *member;
	const struct limit *limit;
	struct own_disk own;
	struct disk_limits disks;
	struct disk_limit smallest; /* This is the smallest disk limit if it is below the target for memory. Otherwise its member is 0. */
	uint64_t next_us;	    /* the time of the next measurement */
	bool has_no_room;	    /* This member leads, and its caches can keep no key. */
};

/* Records the report of another member. */
void cache_space_receive(struct cache_space *space, uint64_t from, const uint8_t *data, uint32_t size);
/* Measures and reports the disk limit once a second, and updates the alarm. */
uint64_t cache_space_tick(struct cache_space *space);
/* Returns the memory of the store above which the caches give way. */
uint64_t cache_space_target(const struct cache_space *space);

#endif
