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

/* Members 1 and 2 commit entries. Then the disk of member 2 is rolled back, and it elects a leader with member 3. */
static struct replica_cluster *fork_history(bool compacts)
{
	struct replica_cluster *cluster = cluster_new(3);
	struct node *reverted = cluster_node(cluster, 2);
	cluster->options.checkpoint_entries = 8;
	cluster_start_all(cluster);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 1);
	struct memory_disk *earlier = memory_disk_clone(reverted->disk);
	cluster_kill(cluster, 3);
	write_entries(cluster, 1, compacts);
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
	unsigned leader = cluster_leader(cluster);
	uint64_t hash = cluster_node(cluster, 1)->hash;
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 3000);
	assert_true(has_alarm(cluster, 1));
	assert_true(cluster_journal_has(cluster, 1, "2 log-conflict"));

	for (unsigned k = 0; k < 8; k++)
		write_entries(cluster, leader, true);
	assert_true(cluster_status(cluster, leader).first_index > cluster_status(cluster, 1).commit);
	assert_int_equal(cluster_node(cluster, 1)->result, 0);
	assert_int_equal(cluster_node(cluster, 1)->hash, hash);
	assert_true(has_alarm(cluster, 1));
	assert_false(has_alarm(cluster, 2) || has_alarm(cluster, 3));
	cluster_free(cluster);
}

static void the_leaders_log_is_shorter(void **state)
{
	(void)state;
	expect_copy_is_kept(fork_history(false));
}

static void the_leaders_log_is_longer(void **state)
{
	(void)state;
	struct replica_cluster *cluster = fork_history(false);
	write_entries(cluster, cluster_leader(cluster), false);
	write_entries(cluster, cluster_leader(cluster), false);
	expect_copy_is_kept(cluster);
}

static void the_lost_entries_are_compacted(void **state)
{
	(void)state;
	expect_copy_is_kept(fork_history(true));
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
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leaders_log_is_shorter),
		cmocka_unit_test(the_leaders_log_is_longer),
		cmocka_unit_test(the_lost_entries_are_compacted),
		cmocka_unit_test(a_single_frame_raises_no_alarm_and_a_commit_ends_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
