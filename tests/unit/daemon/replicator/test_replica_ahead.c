/* Tests that a member without state loads a snapshot into its state machine while it is still receiving it. */
#include "daemon/storage/snapshots/snapshots.h"
#include "tests/unit/daemon/replicator/replica_cluster.h"

#define FILLING (16u * 1024u * 1024u) /* snapshot size, far larger than all transfer buffers */

static void write_snapshots(struct replica_cluster *cluster)
{
	for (unsigned k = 0; k < 2; k++) {
		for (unsigned n = 0; n < 100; n++) /* fills more than a log segment */
			cluster_write(cluster, 1, 4, 500);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 1)->replica), 0);
		cluster_run_ms(cluster, 3000);
	}
}

/* Member 1 leads and has compacted its log into a large snapshot. Member 3 starts with an empty directory. */
static struct replica_cluster *one_is_empty(void)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_run_ms(cluster, 2000);
	cluster_kill(cluster, 3);
	cluster->filling = FILLING;
	write_snapshots(cluster);
	cluster_start_empty(cluster, 3);
	return cluster;
}

/* Runs until member 3 has loaded a quarter of the snapshot, but has not stored all of it. */
static void run_to_the_middle(struct replica_cluster *cluster)
{
	struct node *node = cluster_node(cluster, 3);
	unsigned before = node->n_loads;
	for (unsigned ms = 0; ms < 10000 && (node->n_loads == before || node->restore.at < FILLING / 4); ms++)
		cluster_run_ms(cluster, 1);
	assert_int_equal(node->n_loads, before + 1);
	assert_in_range(node->restore.at, FILLING / 4, FILLING - 1);
	assert_false(storage_snapshot_any(node->replica->storage));
}

static void expect_installed(struct replica_cluster *cluster, unsigned leader)
{
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_status(cluster, 3).installed, 1);
	assert_int_equal(cluster_node(cluster, 3)->n_restored, 1);
	assert_true(cluster_node(cluster, 3)->hash == cluster_node(cluster, leader)->hash);
	cluster_write(cluster, leader, 4, 10);
	assert_true(cluster_node(cluster, 3)->hash == cluster_node(cluster, leader)->hash);
}

static void state_is_loaded_once(void **state)
{
	struct replica_cluster *cluster = one_is_empty();
	(void)state;
	run_to_the_middle(cluster);
	unsigned n_loads = cluster_node(cluster, 3)->n_loads;
	expect_installed(cluster, 1);
	assert_int_equal(cluster_node(cluster, 3)->n_loads, n_loads);
	cluster_free(cluster);
}

/* Leadership moves while member 3 receives a snapshot. The new leader still has the whole log, so member 3 applies the log instead of
 * the snapshot. */
static void log_is_applied_instead(void **state)
{
	struct replica_cluster *cluster = one_is_empty();
	struct node *node = cluster_node(cluster, 3);
	(void)state;
	run_to_the_middle(cluster);
	assert_int_equal(replicator_transfer(cluster_node(cluster, 1)->replica, 2), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 2);
	assert_int_equal(node->n_restored, 0);
	assert_true(node->hash == cluster_node(cluster, 2)->hash);
	cluster_free(cluster);
}

/* The state machine rejects a snapshot that is still being received. The member logs the rejection when it tries to install the
 * snapshot, and keeps its data directory. */
static void rejected_state_is_reported_once_it_has_arrived(void **state)
{
	struct replica_cluster *cluster = one_is_empty();
	struct node *node = cluster_node(cluster, 3);
	(void)state;
	run_to_the_middle(cluster);
	cluster->filling = 0; /* makes the state machine reject the snapshot's size */
	cluster_run_ms(cluster, 1000);
	assert_true(cluster_journal_has(cluster, 3, "snapshot-refused"));
	assert_int_equal(node->n_restored, 0);
	cluster->filling = FILLING;
	cluster_run_ms(cluster, 20000);
	expect_installed(cluster, 1);
	cluster_free(cluster);
}

/* The member is cut off during the transfer. Meanwhile the leader replaces its snapshot with a newer snapshot. */
static void newer_snapshot_replaces_the_transfer(void **state)
{
	struct replica_cluster *cluster = one_is_empty();
	(void)state;
	run_to_the_middle(cluster);
	cluster_node(cluster, 3)->cut = true;
	write_snapshots(cluster);
	cluster_node(cluster, 3)->cut = false;
	expect_installed(cluster, 1);
	assert_false(cluster_journal_has(cluster, 3, "snapshot-refused"));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(state_is_loaded_once),
		cmocka_unit_test(log_is_applied_instead),
		cmocka_unit_test(rejected_state_is_reported_once_it_has_arrived),
		cmocka_unit_test(newer_snapshot_replaces_the_transfer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
