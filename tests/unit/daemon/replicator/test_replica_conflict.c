/* A leader that lacks committed entries: daemon/replicator/conflict.c. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static bool has_alarm(struct replica_cluster *cluster, unsigned id)
{
	return (replicator_failed_checks(cluster_node(cluster, id)->replica) & REPLICATOR_CHECK_LOG) != 0;
}

static void write_entries(struct replica_cluster *cluster, unsigned leader, bool compacts)
{
	for (unsigned k = 0; k < 3; k++) {
		assert_int_equal(cluster_propose(cluster, leader, 20, 10 + leader), 0);
		cluster_run_ms(cluster, 300);
		if (compacts)
			assert_int_equal(replicator_snapshot(cluster_node(cluster, leader)->replica), 0);
		cluster_run_ms(cluster, 300);
	}
}

static void restart(struct replica_cluster *cluster, unsigned id)
{
	cluster_kill(cluster, id);
	assert_int_equal(cluster_start(cluster, id), 0);
}

static void hold_elections(struct replica_cluster *cluster, unsigned n)
{
	for (unsigned k = 0; k < n; k++) {
		assert_int_equal(replicator_transfer(cluster_node(cluster, cluster_leader(cluster))->replica, 0), 0);
		cluster_run_ms(cluster, 3000);
	}
}

static void outgrow_first_member(struct replica_cluster *cluster)
{
	for (unsigned k = 0; k < 8; k++) {
		write_entries(cluster, cluster_leader(cluster), false);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 2)->replica), 0);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 3)->replica), 0);
	}
}

/* Members 1 and 2 hold `n_elections` and commit entries. Then the disk of member 2 is rolled back, and it elects a leader with member 3. */
static struct replica_cluster *fork_history(bool compacts, unsigned n_elections)
{
	struct replica_cluster *cluster = cluster_new(3);
	struct node *reverted = cluster_node(cluster, 2);
	cluster->options.checkpoint_entries = 8;
	cluster_start_all(cluster);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 1);
	struct memory_disk *earlier = memory_disk_clone(reverted->disk);
	cluster_kill(cluster, 3);
	hold_elections(cluster, n_elections);
	write_entries(cluster, cluster_leader(cluster), compacts);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	memory_disk_free(reverted->disk);
	reverted->disk = earlier;
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_start(cluster, 3), 0);
	assert_int_not_equal(cluster_elect(cluster), 0);
	cluster_run_ms(cluster, 3000); /* the leader accepts writes when it knows the cluster time */
	return cluster;
}

static void expect_copy_is_kept(struct replica_cluster *cluster)
{
	uint64_t hash = cluster_node(cluster, 1)->hash;
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 3000);
	assert_true(has_alarm(cluster, 1));
	assert_true(cluster_journal_has(cluster, 1, "2 log-conflict"));

	outgrow_first_member(cluster);
	hold_elections(cluster, 1); /* Nothing that this leader sends reveals the conflict. */
	restart(cluster, 1);
	cluster_run_ms(cluster, 3000);
	assert_true(cluster_status(cluster, 2).first_index > cluster_status(cluster, 1).commit);
	assert_int_equal(cluster_node(cluster, 1)->result, 0);
	assert_int_equal(cluster_node(cluster, 1)->hash, hash);
	assert_true(has_alarm(cluster, 1));
	assert_false(has_alarm(cluster, 2) || has_alarm(cluster, 3));
	cluster_free(cluster);
}

static void the_leaders_log_is_shorter(void **state)
{
	(void)state;
	expect_copy_is_kept(fork_history(false, 0));
}

static void the_leaders_log_is_longer(void **state)
{
	(void)state;
	struct replica_cluster *cluster = fork_history(false, 0);
	write_entries(cluster, cluster_leader(cluster), false);
	write_entries(cluster, cluster_leader(cluster), false);
	expect_copy_is_kept(cluster);
}

static void the_lost_entries_are_compacted(void **state)
{
	(void)state;
	expect_copy_is_kept(fork_history(true, 0));
}

static void the_leader_has_compacted(void **state)
{
	(void)state;
	struct replica_cluster *cluster = fork_history(false, 0);
	outgrow_first_member(cluster);
	expect_copy_is_kept(cluster);
}

static void the_leaders_snapshot_has_an_earlier_term(void **state)
{
	(void)state;
	struct replica_cluster *cluster = fork_history(false, 4);
	outgrow_first_member(cluster);
	hold_elections(cluster, 5);
	expect_copy_is_kept(cluster);
}

static void the_leader_reuses_the_term(void **state)
{
	(void)state;
	struct replica_cluster *cluster = fork_history(false, 1);
	assert_int_equal(cluster_status(cluster, 2).term, 2);
	cluster_write(cluster, cluster_leader(cluster), 64, 33);
	expect_copy_is_kept(cluster);
}

static void a_single_frame_raises_no_alarm_and_a_commit_ends_it(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_run_ms(cluster, 3000);
	struct replicator_status sender = cluster_status(cluster, 3);
	for (unsigned k = 0; k < 2; k++) {
		cluster_arrives(cluster, (struct wire_message){.type = WIRE_APPEND,
							       .identity = sender.identity,
							       .from = 3,
							       .from_incarnation = sender.incarnation,
							       .to = 2,
							       .term = sender.term + 1,
							       .append = {.prev_index = 1, .prev_term = sender.term + 1}});
		cluster_run_ms(cluster, 600);
		assert_int_equal(has_alarm(cluster, 2), k > 0);
	}
	cluster_write(cluster, 1, 1, 10);
	assert_false(has_alarm(cluster, 2));
	restart(cluster, 2);
	assert_false(has_alarm(cluster, 2));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leaders_log_is_shorter),
		cmocka_unit_test(the_leaders_log_is_longer),
		cmocka_unit_test(the_lost_entries_are_compacted),
		cmocka_unit_test(the_leader_has_compacted),
		cmocka_unit_test(the_leaders_snapshot_has_an_earlier_term),
		cmocka_unit_test(the_leader_reuses_the_term),
		cmocka_unit_test(a_single_frame_raises_no_alarm_and_a_commit_ends_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
