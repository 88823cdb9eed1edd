#include "daemon/raftd/limits/disk_limits.h"

#include "common/base/minmax.h"

/* The storage keeps six preallocated segments even on a full disk, and the log needs two more. */
#define KEPT_SEGMENTS 8U
/* The rest of the space holds two snapshots, and the log that grows while the second one is written. By default, the leader stops that log
 * at twice the size of a snapshot. */
#define SPACE_PARTS 4U
#define SILENCE_US 10000000U

uint64_t disk_limit_update(struct own_disk *disk, const struct disk_measurement *measurement)
{
	uint64_t space = 0;
	/* A deleted file is freed gradually, and counts neither as free space nor as data meanwhile. So the best recent value is used. */
	disk->recent_space[disk->n_measurements++ % DISK_RECENT_MEASUREMENTS] = measurement->space;
	for (unsigned k = 0; k < DISK_RECENT_MEASUREMENTS; k++)
		space = max_u64(space, disk->recent_space[k]);
	/* Only a snapshot can shorten the log, so the store must shrink until one fits. */
	if (measurement->has_failed_snapshot)
		disk->limit = min_u64(disk->limit, measurement->store_memory) / 2;
	else
		disk->limit = (space - min_u64(space, (uint64_t)KEPT_SEGMENTS * measurement->segment_size)) / SPACE_PARTS;
	return disk->limit;
}

void disk_limits_record(struct disk_limits *limits, struct disk_limit limit)
{
	unsigned k = 0;
	while (k < limits->n && limits->rows[k].member != limit.member)
		k++;
	if (k == RAFT_MEMBERS_MAX)
		return; /* Removed members fill the table. disk_limits_smallest drops them before the report is repeated. */
	limits->rows[k] = limit;
	limits->n += k == limits->n;
}

/* The limit of a member that is down still counts, because that member must hold the store when it returns. A limit that the other keys
 * exceed alone is the exception, because that member needs more space anyway, and the caches would stay empty in vain. */
static bool counts(const struct disk_limit *limit, const struct replicator_status *status, uint64_t other_keys, uint64_t now_us)
{
	bool is_member = limit->member == status->id;
	for (unsigned k = 0; k < status->n_peers; k++)
		is_member |= limit->member == status->peers[k].id;
	return is_member && (limit->bytes > other_keys || now_us < limit->reported_us + SILENCE_US);
}

struct disk_limit disk_limits_smallest(struct disk_limits *limits, const struct replicator_status *status, uint64_t other_keys,
				       uint64_t now_us)
{
	struct disk_limit smallest = {.bytes = UINT64_MAX};
	unsigned n = 0;
	for (unsigned k = 0; k < limits->n; k++) {
		const struct disk_limit limit = limits->rows[k];
		if (!counts(&limit, status, other_keys, now_us))
			continue;
		limits->rows[n++] = limit;
		if (limit.bytes < smallest.bytes)
			smallest = limit;
	}
	limits->n = n;
	return smallest;
}
