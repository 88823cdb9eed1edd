/*
 * Tests that a slow state machine applies a single command per loop iteration, so that heartbeats still go out.
 */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#define COMMANDS 40u

static void a_slow_machine_applies_one_command_per_iteration(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *leader = cluster_node(cluster, 1);
	cluster->turn_by_turn = true;
	for (unsigned id = 1; id <= 3; id++)
		cluster_node(cluster, id)->slow = true;
	uint64_t before = leader->n_applied;
	assert_int_equal(cluster_propose(cluster, 1, COMMANDS, 10), 0);
	unsigned turns = 0;
	while (leader->n_applied < before + COMMANDS) {
		uint64_t applied = leader->n_applied;
		assert_true(turns++ < 1000);
		cluster_run_ms(cluster, 1);
		assert_true(leader->n_applied <= applied + 1);
	}
	cluster_write(cluster, 1, COMMANDS, 10); /* the followers apply every command, too */
	assert_int_equal(cluster_leader(cluster), 1);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(a_slow_machine_applies_one_command_per_iteration)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
