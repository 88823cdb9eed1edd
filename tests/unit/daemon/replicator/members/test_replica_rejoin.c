/* Tests a member that returns with an empty data directory after the log was compacted. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static void the_snapshot_arrives_while_the_leader_waits_for_the_old_directory(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	for (unsigned k = 0; k < 3; k++) {
		cluster_write(cluster, 1, 10, 10);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 1)->replica), 0);
		cluster_run_ms(cluster, 1000);
	}
	cluster_kill(cluster, 3);
	cluster_start_empty(cluster, 3);
	for (unsigned ms = 0; cluster_status(cluster, 3).applied == 0; ms++) {
		assert_true(ms < 5000);
		cluster_run_ms(cluster, 1);
	}
	assert_false(cluster_journal_has(cluster, 1, "incarnation-changed"));
	assert_int_equal(replicator_failed_checks(cluster_node(cluster, 3)->replica), REPLICATOR_CHECK_APPLIED);

	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 3, cluster_status(cluster, 3).incarnation);
	assert_int_equal(replicator_failed_checks(cluster_node(cluster, 3)->replica), 0);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_snapshot_arrives_while_the_leader_waits_for_the_old_directory),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
