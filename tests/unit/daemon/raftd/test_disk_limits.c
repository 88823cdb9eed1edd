/* Tests whose disks limit the caches (daemon/raftd/limits/disk_limits.h). */
#include "daemon/raftd/limits/disk_limits.h"
#include "tests/unit/daemon/raftd/limited_leader.h"

#define HOUR_US UINT64_C(3600000000)

static const struct replicator_status three_members = {.id = 1, .n_peers = 2, .peers = {{.id = 2}, {.id = 3}}};

static uint64_t measure(struct own_disk *disk, uint64_t space, bool has_failed_snapshot)
{
	const struct disk_measurement measurement = {
		.space = space, .segment_size = 16 * MIB, .has_failed_snapshot = has_failed_snapshot, .store_memory = 64 * MIB};
	return disk_limit_update(disk, &measurement);
}

static void a_limit_follows_the_space_but_no_short_dip(void **state)
{
	struct own_disk disk = {0};

	(void)state;
	assert_int_equal(measure(&disk, 1152 * MIB, false), 256 * MIB);
	for (unsigned k = 1; k < DISK_RECENT_MEASUREMENTS; k++)
		assert_int_equal(measure(&disk, 100 * MIB, false), 256 * MIB);
	assert_int_equal(measure(&disk, 100 * MIB, false), 0);
}

static void the_store_is_halved_until_a_snapshot_fits(void **state)
{
	struct own_disk disk = {0};

	(void)state;
	assert_int_equal(measure(&disk, 1152 * MIB, false), 256 * MIB);
	assert_int_equal(measure(&disk, 1152 * MIB, true), 32 * MIB);
	assert_int_equal(measure(&disk, 1152 * MIB, true), 16 * MIB);
	assert_int_equal(measure(&disk, 1152 * MIB, false), 256 * MIB);
}

static void the_last_report_of_each_member_counts(void **state)
{
	struct disk_limits limits = {0};

	(void)state;
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, 0).bytes, UINT64_MAX);
	for (uint64_t id = 1; id <= 3; id++)
		disk_limits_record(&limits, (struct disk_limit){.member = id, .bytes = id * MIB});
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, 0).member, 1);
	disk_limits_record(&limits, (struct disk_limit){.member = 1, .bytes = 4 * MIB});
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, HOUR_US).bytes, 2 * MIB);
}

static void a_full_disk_counts_only_while_its_member_reports(void **state)
{
	struct disk_limits limits = {0};

	(void)state;
	disk_limits_record(&limits, (struct disk_limit){.member = 1, .bytes = MIB});
	disk_limits_record(&limits, (struct disk_limit){.member = 3, .bytes = KIB, .reported_us = HOUR_US});
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, HOUR_US + 2000000).member, 3);
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, 2 * HOUR_US).member, 1);
}

static void removed_members_do_not_count_and_free_their_rows(void **state)
{
	struct disk_limits limits = {0};

	(void)state;
	for (uint64_t id = 10; id <= 10 + RAFT_MEMBERS_MAX; id++)
		disk_limits_record(&limits, (struct disk_limit){.member = id, .bytes = 1});
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, 0).member, 0);
	disk_limits_record(&limits, (struct disk_limit){.member = 2, .bytes = MIB});
	assert_int_equal(disk_limits_smallest(&limits, &three_members, KIB, 0).member, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_limit_follows_the_space_but_no_short_dip),
		cmocka_unit_test(the_store_is_halved_until_a_snapshot_fits),
		cmocka_unit_test(the_last_report_of_each_member_counts),
		cmocka_unit_test(a_full_disk_counts_only_while_its_member_reports),
		cmocka_unit_test(removed_members_do_not_count_and_free_their_rows),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
