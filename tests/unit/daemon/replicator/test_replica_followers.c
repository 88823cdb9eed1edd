/* Tests the leader's warnings about its followers, and how a follower notices that its replies get lost. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static unsigned count(struct replica_cluster *cluster, unsigned id, const char *text)
{
	unsigned n = 0;
	for (const char *at = cluster_node(cluster, id)->journal; (at = strstr(at, text)) != NULL; at++)
		n++;
	return n;
}

static struct replicator_follower seen_by(struct replica_cluster *cluster, unsigned leader, unsigned id)
{
	struct replicator_metrics metrics;
	unsigned k = 0;
	replicator_get_metrics(cluster_node(cluster, leader)->replica, &metrics, sizeof metrics);
	while (k < metrics.n_peers && metrics.peers[k].id != id)
		k++;
	assert_true(k < metrics.n_peers);
	return metrics.followers[k];
}

static uint64_t failed_checks(struct replica_cluster *cluster, unsigned id)
{
	return replicator_failed_checks(cluster_node(cluster, id)->replica);
}

static void lost_replies_are_noticed_on_both_sides(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_node(cluster, 3)->mute = true;
	cluster_write(cluster, 1, 10, 100);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 1).commit);
	assert_int_equal(seen_by(cluster, 1, 3).state, REPLICATOR_FOLLOWER_SILENT);
	assert_int_equal(seen_by(cluster, 1, 2).state, REPLICATOR_FOLLOWER_CURRENT);
	assert_int_equal(failed_checks(cluster, 3), REPLICATOR_CHECK_HEARD);
	assert_int_equal(failed_checks(cluster, 1) | failed_checks(cluster, 2), 0);
	assert_true(cluster_journal_has(cluster, 3, "4 not-heard the leader, member 1,"));
	cluster_run_ms(cluster, 60000);
	assert_int_equal(count(cluster, 1, "follower-missing"), 1);
	assert_int_equal(count(cluster, 1,
			       "4 follower-missing member 3 has not replied to the leader for 5 s. The loss of another "
			       "voter stops the cluster"),
			 1);
	assert_int_equal(count(cluster, 1, "follower-back"), 0);
	cluster_node(cluster, 3)->mute = false;
	cluster_run_ms(cluster, 3000);
	assert_int_equal(count(cluster, 1, "4 follower-back member 3 replies and is up to date again. All voters"), 1);
	assert_int_equal(failed_checks(cluster, 3), 0);
	cluster_free(cluster);
}

static void the_next_leader_warns_again_until_the_member_is_removed(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(5);
	cluster_kill(cluster, 5);
	cluster_run_ms(cluster, 6000);
	assert_int_equal(count(cluster, 1, "for 5 s. The cluster tolerates the loss of another voter"), 1);
	cluster_kill(cluster, 1);
	unsigned leader = cluster_elect(cluster);
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 6000);
	assert_int_equal(count(cluster, leader, "follower-missing"), 1);
	assert_int_equal(count(cluster, leader, "4 follower-missing member 5"), 1);
	cluster_change(cluster, leader, REPLICATOR_REMOVE, 5);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(count(cluster, leader, "4 follower-back member 5, which was missing, was removed"), 1);
	cluster_free(cluster);
}

static void a_follower_that_replies_but_acknowledges_nothing_is_behind(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_node(cluster, 3)->frame_size_max = 1000;
	assert_int_equal(cluster_propose(cluster, 1, 1, 2000), 0);
	cluster_run_ms(cluster, 6000);
	struct replicator_follower seen = seen_by(cluster, 1, 3);
	assert_int_equal(seen.state, REPLICATOR_FOLLOWER_BEHIND);
	assert_in_range(seen.lag_us, 5500000, 6000000);
	assert_int_equal(count(cluster, 1, "4 follower-missing member 3 "), 1);
	cluster_node(cluster, 3)->frame_size_max = 0;
	cluster_run_ms(cluster, 2000);
	assert_int_equal(seen_by(cluster, 1, 3).lag_us, 0);
	assert_int_equal(count(cluster, 1, "follower-back"), 1);
	cluster_free(cluster);
}

/* Heartbeats pass, so the leader stays in office. Nothing commits, so no follower lacks a committed entry. */
static void the_leader_warns_if_no_follower_gets_large_frames(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_node(cluster, 2)->frame_size_max = cluster_node(cluster, 3)->frame_size_max = 1000;
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_propose(cluster, 1, 1, 2000), 0);
	cluster_run_ms(cluster, 4000);
	assert_int_equal(count(cluster, 1, " follower-"), 0);
	assert_int_equal(seen_by(cluster, 1, 2).state, REPLICATOR_FOLLOWER_CURRENT);
	cluster_run_ms(cluster, 20000);
	assert_int_equal(seen_by(cluster, 1, 2).state, REPLICATOR_FOLLOWER_BEHIND);
	assert_int_equal(count(cluster, 1,
			       "replies to heartbeats, but has acknowledged no entry for 5 s. Unless 'raftctl health' names another cause, "
			       "its disk may be slow or full, the link may be "
			       "slow, or large packets may get lost (MTU). Writes wait until a quorum is up to date"),
			 2);
	assert_int_equal(count(cluster, 1, "follower-back"), 0);
	cluster_node(cluster, 2)->frame_size_max = cluster_node(cluster, 3)->frame_size_max = 0;
	cluster_run_ms(cluster, 20000);
	assert_int_equal(count(cluster, 1, "follower-back"), 2);
	assert_int_equal(seen_by(cluster, 1, 2).state, REPLICATOR_FOLLOWER_CURRENT);
	cluster_free(cluster);
}

static void restarts_pauses_and_steady_writes_cause_no_warning(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster->distance_ms = 20;
	cluster_kill(cluster, 3);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(cluster_start(cluster, 3), 0);
	for (unsigned k = 0; k < 1000; k++) {
		assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
		cluster_run_ms(cluster, 10);
	}
	cluster_node(cluster, 2)->deaf = true; /* simulates a pause: frames queue up unread */
	cluster_run_ms(cluster, 3500);
	cluster_node(cluster, 2)->deaf = false;
	cluster_run_ms(cluster, 6000);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(count(cluster, id, " follower-") + count(cluster, id, "not-heard"), 0);
	cluster_free(cluster);
}

static void a_healthy_voter_needs_no_snapshot_although_the_log_is_short(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_new(3);
	cluster->options.snapshot_log_bytes = 8192;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	for (unsigned k = 0; k < 300; k++) {
		assert_int_equal(cluster_propose(cluster, 1, 1, 500), 0);
		cluster_run_ms(cluster, 1);
	}
	cluster_run_ms(cluster, 100);
	assert_true(cluster_status(cluster, 1).first_index > 200);
	assert_int_equal(cluster_node(cluster, 2)->n_loads + cluster_node(cluster, 3)->n_loads, 0);
	cluster_free(cluster);
}

static void members_write_their_snapshots_at_different_times(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_new(3);
	cluster->options.snapshot_log_bytes = 400000;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	for (unsigned k = 0; k < 110; k++)
		cluster_write(cluster, 1, 1, 5000);
	for (unsigned id = 1; id <= 3; id++) {
		assert_int_equal(cluster_status(cluster, id).snapshots, 1);
		assert_true(id == 1 || cluster_status(cluster, id).snapshot_index > cluster_status(cluster, id - 1).snapshot_index + 2);
	}
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lost_replies_are_noticed_on_both_sides),
		cmocka_unit_test(the_next_leader_warns_again_until_the_member_is_removed),
		cmocka_unit_test(a_follower_that_replies_but_acknowledges_nothing_is_behind),
		cmocka_unit_test(the_leader_warns_if_no_follower_gets_large_frames),
		cmocka_unit_test(restarts_pauses_and_steady_writes_cause_no_warning),
		cmocka_unit_test(a_healthy_voter_needs_no_snapshot_although_the_log_is_short),
		cmocka_unit_test(members_write_their_snapshots_at_different_times),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
