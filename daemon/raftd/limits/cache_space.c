#include "daemon/raftd/limits/cache_space.h"

#include "common/base/bytes.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftd/limits/eviction.h"
#include "daemon/replicator/for_raftd.h"

#include <sys/stat.h>
#include <syslog.h>

#define INTERVAL_US 1000000U
#define REPORT_SIZE 8U
#define NO_ROOM_TEXT "the caches keep no keys, so every read is a miss, and rate limits do not work: "

void cache_space_receive(struct cache_space *space, uint64_t from, const uint8_t *data, uint32_t size)
{
	if (size >= REPORT_SIZE)
		disk_limits_record(&space->disks,
				   (struct disk_limit){.member = from, .bytes = get_le64(data), .reported_us = clock_us(CLOCK_MONOTONIC)});
}

uint64_t cache_space_target(const struct cache_space *space)
{
	return min_u64(space->smallest.member != 0 ? space->smallest.bytes : UINT64_MAX, eviction_store_target(space->limit->store_max));
}

/* Counts the members whose data are on this member's file system, including itself. A directory that it cannot see may be there too. */
static unsigned count_members_on_disk(const struct member *member)
{
	const struct config *config = member->config;
	struct stat own, info;
	unsigned n = 1;
	for (const struct config_member *other = config->members; other < config->members + config->n_members; other++)
		if (other->id != member->own->id && limit_shares_host(member->own, other))
			n += stat(member->own->data, &own) < 0 || stat(other->data, &info) < 0 || info.st_dev == own.st_dev;
	return n;
}

static void report_own_disk(struct cache_space *space, uint64_t now_us)
{
	const struct member *member = space->member;
	struct replicator_metrics metrics;
	uint8_t report[REPORT_SIZE];
	replicator_get_metrics(member->replicator, &metrics, sizeof metrics);
	const struct disk_measurement measurement = {.space = replica_disk_space(member->replicator, count_members_on_disk(member)),
						     .segment_size = member->config->segment_size,
						     .has_failed_snapshot = metrics.snapshot_no_room,
						     .store_memory = kv_store_memory(member->store)};
	const struct disk_limit own = {
		.member = member->status.id, .bytes = disk_limit_update(&space->own, &measurement), .reported_us = now_us};
	disk_limits_record(&space->disks, own);
	put_le64(report, own.bytes);
	replica_send_to_peers(member->replicator, report, sizeof report);
}

static void find_smallest(struct cache_space *space, uint64_t now_us)
{
	const struct member *member = space->member;
	const uint64_t memory = kv_store_memory(member->store);
	const uint64_t other_keys = memory - min_u64(memory, eviction_count_available(space->limit->caches, member->store, false));
	space->smallest = disk_limits_smallest(&space->disks, &member->status, other_keys, now_us);
	if (space->smallest.bytes >= eviction_store_target(space->limit->store_max))
		space->smallest.member = 0;
}

/* Evictions free no disk space until the next snapshot, and a member with a small disk may be waiting for a snapshot that it can store. The
 * log may take days to make one due. */
static void replace_large_snapshot(const struct cache_space *space)
{
	const struct member *member = space->member;
	const uint64_t bytes = member->status.snapshot_bytes;
	if (bytes <= max_u64(space->smallest.bytes, member->config->segment_size) || bytes / 2 < kv_store_memory(member->store) ||
	    member->status.snapshotting)
		return;
	const int r = replicator_snapshot(member->replicator);
	(void)r; /* After a rejection, the next measurement tries again. */
}

static void log_alarm(const struct cache_space *space)
{
	const struct service_fields fields = member_log_fields(space->member);
	if (!space->has_no_room)
		service_log_fields(LOG_NOTICE, "cache-has-room", &fields, "the caches keep keys again");
	else if (space->smallest.member != 0)
		service_log_fields(LOG_ERR, "cache-no-room", &fields,
				   NO_ROOM_TEXT "the disk of member %llu is too full. Free some space there",
				   (unsigned long long)space->smallest.member);
	else
		service_log_fields(LOG_ERR, "cache-no-room", &fields,
				   NO_ROOM_TEXT "other keys take 85 %% of store_max. Delete keys, or raise store_max in raft.conf on all "
						"hosts and reload");
}

static void update_alarm(struct cache_space *space, bool has_other_cause)
{
	const bool had_no_room = space->has_no_room;
	space->has_no_room = eviction_leaves_no_room(space->limit->caches, space->member->store, cache_space_target(space), had_no_room);
	if (space->has_no_room != had_no_room || (had_no_room && has_other_cause))
		log_alarm(space);
}

uint64_t cache_space_tick(struct cache_space *space)
{
	const struct replicator_status *status = &space->member->status;
	const bool has_caches = space->limit->caches->n > 0;
	space->has_no_room &= has_caches && status->role == RAFT_LEADER;
	/* A member that is receiving a snapshot may not know of the caches yet, and they may be the reason why that snapshot does not fit.
	 */
	if (!has_caches && status->transfer_total == 0) {
		space->disks.n = 0;
		space->smallest.member = 0;
		return NO_TIMER;
	}
	const uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	if (now_us < space->next_us)
		return space->next_us - now_us;
	space->next_us = now_us + INTERVAL_US;
	report_own_disk(space, now_us);
	const bool was_disk = space->smallest.member != 0;
	find_smallest(space, now_us);
	replace_large_snapshot(space);
	if (status->role == RAFT_LEADER)
		update_alarm(space, was_disk != (space->smallest.member != 0));
	return 0; /* The next event loop iteration sends the report. */
}
