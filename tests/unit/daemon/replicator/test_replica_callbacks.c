/* Tests the callback `leading`, and state machines whose callbacks fail. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include <errno.h>

static void a_leader_is_reported_with_a_complete_state(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	assert_true(cluster_node(cluster, 1)->is_leading);
	for (unsigned round = 1, leader = 1; round <= 6; round++) {
		assert_int_equal(cluster_propose(cluster, leader, 10, 10), 0);
		while (cluster_node(cluster, leader)->n_applied < 10 * (uint64_t)round)
			cluster_run_ms(cluster, 1);
		cluster_node(cluster, leader)->cut = true; /* The followers have not learned of the commit. */
		cluster_run_ms(cluster, 2000);
		assert_false(cluster_node(cluster, leader)->is_leading);
		cluster_node(cluster, leader)->cut = false;
		leader = cluster_elect(cluster);
		for (unsigned id = 1; id <= 3; id++)
			assert_int_equal(cluster_node(cluster, id)->is_leading, id == leader);
		assert_int_equal(cluster_node(cluster, leader)->n_applied_when_leading, 10 * round);
	}
	cluster_free(cluster);
}

static void a_failed_command_is_applied_after_a_restart(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *node = cluster_node(cluster, 2);
	(void)state;
	node->fails_at = cluster_status(cluster, 1).last_index + 4;
	cluster_write(cluster, 1, 10, 10);
	cluster_run_ms(cluster, 200);
	assert_int_equal(node->result, -ECANCELED);
	assert_int_equal(node->n_applied, 3);
	assert_int_equal(cluster_status(cluster, 2).applied, node->fails_at - 1);
	assert_int_equal(replicator_snapshot(node->replica), -ECANCELED);
	cluster_kill(cluster, 2);
	node->fails_at = 0;
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_write(cluster, 1, 1, 10);
	assert_int_equal(node->hash, cluster_node(cluster, 1)->hash);
	cluster_free(cluster);
}

static struct replica_cluster *with_large_state(unsigned n)
{
	struct replica_cluster *cluster = cluster_led_by_first(n);
	cluster->filling = (size_t)600 * 1024;
	cluster_write(cluster, 1, 10, 10);
	return cluster;
}

static void a_failed_snapshot_is_discarded_and_retried(void **state)
{
	struct replica_cluster *cluster = with_large_state(1);
	struct node *node = cluster_node(cluster, 1);
	(void)state;
	node->reading = READ_FAILS;
	assert_int_equal(replicator_snapshot(node->replica), 0);
	cluster_run_ms(cluster, 2500);
	assert_true(cluster_journal_has(cluster, 1, "snapshot_read has failed"));
	assert_false(node->snapshot.used);
	assert_int_equal(cluster_status(cluster, 1).snapshots + cluster_status(cluster, 1).snapshot_index, 0);
	assert_in_range(replica_deadline_us(node->replica), cluster->now_us, cluster->now_us + REPLICA_RETRY_US);
	cluster_write(cluster, 1, 1, 10);
	node->reading = READS;
	cluster_run_ms(cluster, 1100);
	assert_int_equal(cluster_status(cluster, 1).snapshots, 1);
	cluster_free(cluster);
}

static void a_stop_within_a_snapshot_leaves_none(void **state)
{
	struct replica_cluster *cluster = with_large_state(1);
	struct node *node = cluster_node(cluster, 1);
	(void)state;
	node->reading = READ_STOPS;
	assert_int_equal(replicator_snapshot(node->replica), 0);
	cluster_run_ms(cluster, 100);
	assert_int_equal(node->result, -ECANCELED);
	assert_false(node->replica->taking.finishing);
	cluster_kill(cluster, 1);
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(node->n_loads, 0);
	assert_int_equal(node->n_applied, 10);
	cluster_free(cluster);
}

/* The installation of a leader's snapshot aborts the member's own one in this way. */
static void a_snapshot_that_is_aborted_at_its_end_does_not_count(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(1);
	struct node *node = cluster_node(cluster, 1);
	(void)state;
	assert_int_equal(replicator_snapshot(node->replica), 0);
	cluster_run_ms(cluster, 100);
	uint64_t index = cluster_status(cluster, 1).snapshot_index;
	cluster_write(cluster, 1, 10, 10);
	node->background_hangs = true;
	assert_int_equal(replicator_snapshot(node->replica), 0);
	cluster_run_ms(cluster, 100);
	assert_true(node->replica->taking.finishing);
	storage_snapshot_abort(node->replica->storage);
	node->background_hangs = false;
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_status(cluster, 1).snapshot_index, index);
	assert_int_equal(cluster_status(cluster, 1).snapshots, 1);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_is_reported_with_a_complete_state),
		cmocka_unit_test(a_failed_command_is_applied_after_a_restart),
		cmocka_unit_test(a_failed_snapshot_is_discarded_and_retried),
		cmocka_unit_test(a_stop_within_a_snapshot_leaves_none),
		cmocka_unit_test(a_snapshot_that_is_aborted_at_its_end_does_not_count),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
