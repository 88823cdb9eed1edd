/* A member that is busy applying its log leaves the leadership to one that is up to date, but the cluster always gets a leader. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#define LOG_COMMANDS 4096U /* A slow member needs four seconds for them. */
#define HEARTBEAT_MS 50U
#define TIMEOUT_MS 300U

enum { LEADER = 1, FOLLOWER = 2, OTHER_FOLLOWER = 3 };

static void write_long_log(struct replica_cluster *cluster)
{
	for (unsigned k = 0; k < LOG_COMMANDS / 64; k++)
		cluster_write(cluster, LEADER, 64, 10);
}

static struct replica_cluster *with_long_log(void)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	write_long_log(cluster);
	cluster->turn_by_turn = true;
	return cluster;
}

static bool is_applying(struct replica_cluster *cluster, unsigned id)
{
	return cluster_status(cluster, id).applied < cluster_status(cluster, id).commit;
}

static void start_slowly(struct replica_cluster *cluster, unsigned id)
{
	cluster_node(cluster, id)->slow = true;
	assert_int_equal(cluster_start(cluster, id), 0);
}

static void restart_slowly(struct replica_cluster *cluster, unsigned id)
{
	cluster_kill(cluster, id);
	start_slowly(cluster, id);
	cluster_run_ms(cluster, 2 * HEARTBEAT_MS);
	assert_true(is_applying(cluster, id));
}

static void transfer(struct replica_cluster *cluster, unsigned target)
{
	assert_int_equal(replicator_transfer(cluster_node(cluster, LEADER)->replica, target), 0);
}

/* The leader is done long before its transfer would time out, whichever follower it asks first. */
static void a_transfer_passes_over_a_member_that_replays_its_log(void **state)
{
	(void)state;
	for (unsigned slow = FOLLOWER; slow <= OTHER_FOLLOWER; slow++) {
		struct replica_cluster *cluster = with_long_log();
		restart_slowly(cluster, slow);
		transfer(cluster, RAFT_NO_MEMBER);
		cluster_run_ms(cluster, 2 * HEARTBEAT_MS);
		assert_int_equal(cluster_leader(cluster), FOLLOWER + OTHER_FOLLOWER - slow);
		cluster_free(cluster);
	}
}

static void a_transfer_passes_over_a_member_that_applies_what_it_missed(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_node(cluster, FOLLOWER)->cut = true;
	write_long_log(cluster);
	cluster->turn_by_turn = true;
	cluster_node(cluster, FOLLOWER)->slow = true;
	cluster_node(cluster, FOLLOWER)->cut = false;
	cluster_run_ms(cluster, TIMEOUT_MS);
	assert_int_equal(cluster_status(cluster, FOLLOWER).last_index, cluster_status(cluster, LEADER).last_index);
	transfer(cluster, RAFT_NO_MEMBER);
	cluster_run_ms(cluster, 2 * HEARTBEAT_MS);
	assert_int_equal(cluster_leader(cluster), OTHER_FOLLOWER);
	cluster_free(cluster);
}

/* Under load every follower has a few entries to apply, which must not slow a transfer down. */
static void a_brief_backlog_delays_no_transfer(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster->turn_by_turn = true;
	cluster_node(cluster, FOLLOWER)->slow = true;
	assert_int_equal(cluster_propose(cluster, LEADER, 40, 10), 0);
	while (!is_applying(cluster, FOLLOWER))
		cluster_run_ms(cluster, 1);
	transfer(cluster, FOLLOWER);
	cluster_run_ms(cluster, 10);
	assert_int_equal(cluster_leader(cluster), FOLLOWER);
	cluster_free(cluster);
}

static void a_transfer_to_a_named_member_succeeds_only_after_its_replay(void **state)
{
	struct replica_cluster *cluster = with_long_log();
	(void)state;
	restart_slowly(cluster, FOLLOWER);
	transfer(cluster, FOLLOWER);
	cluster_run_ms(cluster, 2 * TIMEOUT_MS);
	assert_int_equal(cluster_leader(cluster), LEADER);
	transfer(cluster, FOLLOWER);
	cluster_run_ms(cluster, HEARTBEAT_MS);
	cluster_node(cluster, FOLLOWER)->slow = false;
	cluster_run_ms(cluster, 3 * HEARTBEAT_MS);
	assert_int_equal(cluster_leader(cluster), FOLLOWER);
	cluster_free(cluster);
}

/* Each round draws other election timeouts. */
static void a_member_that_replays_its_log_only_votes(void **state)
{
	(void)state;
	for (unsigned round = 0; round < 8; round++) {
		struct replica_cluster *cluster = with_long_log();
		unsigned slow = FOLLOWER + (round % 2);
		restart_slowly(cluster, slow);
		cluster_run_ms(cluster, round * HEARTBEAT_MS);
		cluster_kill(cluster, LEADER);
		cluster_run_ms(cluster, 2 * TIMEOUT_MS);
		assert_int_equal(cluster_leader(cluster), FOLLOWER + OTHER_FOLLOWER - slow);
		cluster_free(cluster);
	}
}

static void members_that_all_replay_their_logs_elect_a_leader(void **state)
{
	struct replica_cluster *cluster = with_long_log();
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		cluster_kill(cluster, id);
	for (unsigned id = 1; id <= 3; id++)
		start_slowly(cluster, id);
	cluster_run_ms(cluster, 7 * TIMEOUT_MS);
	unsigned leader = cluster_leader(cluster);
	assert_int_not_equal(leader, 0);
	assert_true(is_applying(cluster, leader));
	cluster_free(cluster);
}

static void the_only_member_with_the_newest_log_leads_although_it_replays(void **state)
{
	struct replica_cluster *cluster = with_long_log();
	(void)state;
	cluster_node(cluster, OTHER_FOLLOWER)->cut = true;
	cluster_write(cluster, LEADER, 1, 10);
	uint64_t newest = cluster_node(cluster, LEADER)->hash;
	cluster_kill(cluster, LEADER);
	cluster_node(cluster, OTHER_FOLLOWER)->cut = false;
	restart_slowly(cluster, FOLLOWER);
	cluster_run_ms(cluster, 7 * TIMEOUT_MS);
	assert_int_equal(cluster_leader(cluster), FOLLOWER);
	assert_true(is_applying(cluster, FOLLOWER));
	assert_int_equal(cluster_node(cluster, OTHER_FOLLOWER)->hash, newest);
	cluster_free(cluster);
}

static bool is_up_to_date(struct replica_cluster *cluster, unsigned id)
{
	return (replicator_failed_checks(cluster_node(cluster, id)->replica) & REPLICATOR_CHECK_APPLIED) == 0;
}

/* For comparison, a slow member applies one command in a millisecond. */
static void run_with_load(struct replica_cluster *cluster, unsigned commands, unsigned ms)
{
	assert_int_equal(cluster_propose(cluster, LEADER, commands, 10), 0);
	cluster_run_ms(cluster, ms);
}

static void a_member_is_up_to_date_only_after_its_replay(void **state)
{
	(void)state;
	struct replica_cluster *cluster = with_long_log();
	restart_slowly(cluster, FOLLOWER);
	for (unsigned ms = 0; is_applying(cluster, FOLLOWER); ms++) {
		assert_true(ms < 2 * LOG_COMMANDS && !is_up_to_date(cluster, FOLLOWER));
		cluster_run_ms(cluster, 1);
	}
	assert_true(is_up_to_date(cluster, FOLLOWER));
	cluster_free(cluster);
}

static void a_member_is_not_up_to_date_while_it_applies_what_it_missed(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_kill(cluster, FOLLOWER);
	write_long_log(cluster);
	cluster->turn_by_turn = true;
	start_slowly(cluster, FOLLOWER);
	for (unsigned ms = 0; cluster_status(cluster, FOLLOWER).applied < LOG_COMMANDS; ms++) {
		assert_true(ms < 2 * LOG_COMMANDS && replicator_failed_checks(cluster_node(cluster, FOLLOWER)->replica) != 0);
		cluster_run_ms(cluster, 1);
	}
	cluster_free(cluster);
}

/* Entries are committed as fast as the member applies them, so it stays slightly behind after replaying its log. */
static void a_short_backlog_under_a_full_load_is_up_to_date(void **state)
{
	(void)state;
	struct replica_cluster *cluster = with_long_log();
	restart_slowly(cluster, FOLLOWER);
	cluster_run_ms(cluster, LOG_COMMANDS - 500);
	for (unsigned k = 0; k < 40; k++)
		run_with_load(cluster, 50, 50);
	for (unsigned k = 0; k < 200; k++) {
		run_with_load(cluster, 50, 50);
		assert_true(is_applying(cluster, FOLLOWER) && is_up_to_date(cluster, FOLLOWER));
	}
	cluster_free(cluster);
}

/* At 400,000 writes a second, a member is tens of thousands of entries behind, and applies them within a moment. */
static void a_burst_of_small_entries_is_no_lag(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_node(cluster, FOLLOWER)->slow = cluster->turn_by_turn = true;
	for (unsigned k = 0; k < 400; k++)
		run_with_load(cluster, 64, 2);
	assert_true(cluster_status(cluster, FOLLOWER).commit - cluster_status(cluster, FOLLOWER).applied > 20000);
	assert_true(is_up_to_date(cluster, FOLLOWER));
	cluster_free(cluster);
}

static void a_member_that_falls_behind_changes_its_verdict_once_each_way(void **state)
{
	(void)state;
	struct replica_cluster *cluster = with_long_log();
	unsigned n_changes = 0;
	cluster_node(cluster, FOLLOWER)->slow = true;
	for (unsigned k = 0; k < 1200; k++) {
		const bool before = is_up_to_date(cluster, FOLLOWER);
		run_with_load(cluster, k < 400 ? 60 : 10, 30);
		n_changes += is_up_to_date(cluster, FOLLOWER) != before;
	}
	assert_int_equal(n_changes, 2);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_transfer_passes_over_a_member_that_replays_its_log),
		cmocka_unit_test(a_transfer_passes_over_a_member_that_applies_what_it_missed),
		cmocka_unit_test(a_brief_backlog_delays_no_transfer),
		cmocka_unit_test(a_transfer_to_a_named_member_succeeds_only_after_its_replay),
		cmocka_unit_test(a_member_that_replays_its_log_only_votes),
		cmocka_unit_test(members_that_all_replay_their_logs_elect_a_leader),
		cmocka_unit_test(the_only_member_with_the_newest_log_leads_although_it_replays),
		cmocka_unit_test(a_member_is_up_to_date_only_after_its_replay),
		cmocka_unit_test(a_member_is_not_up_to_date_while_it_applies_what_it_missed),
		cmocka_unit_test(a_short_backlog_under_a_full_load_is_up_to_date),
		cmocka_unit_test(a_burst_of_small_entries_is_no_lag),
		cmocka_unit_test(a_member_that_falls_behind_changes_its_verdict_once_each_way),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
