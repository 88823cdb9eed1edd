/*
 * Tests the warnings for network latency that is too high for the election timeouts, both with and without a leader.
 */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static unsigned count(const struct node *node, const char *text)
{
	unsigned n = 0;
	for (const char *at = node->journal; (at = strstr(at, text)) != NULL; at++)
		n++;
	return n;
}

static struct replica_cluster *led_from_afar(unsigned distance_ms)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	/* Raise the latency gradually, because a sudden jump would look like a network partition. */
	cluster->distance_ms = distance_ms < 90 ? distance_ms : 90;
	for (; cluster->distance_ms < distance_ms; cluster->distance_ms++)
		cluster_run_ms(cluster, 10);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 1);
	return cluster;
}

static void leader_names_far_members_once(void **state)
{
	(void)state;
	struct replica_cluster *cluster = led_from_afar(110);
	const struct node *leader = cluster_node(cluster, 1);
	assert_in_range(cluster_status(cluster, 1).round_trip_us, 220000, 224000);
	assert_int_equal(count(leader, "4 member-far the round-trip time to member 2 is 19"), 1);
	assert_int_equal(count(leader, "4 member-far the round-trip time to member 3 is 19"), 1);
	assert_int_equal(count(leader, "heartbeat_ms = 400, election_timeout_min_ms = 2000 and "
				       "election_timeout_max_ms = 4000 on all members"),
			 2);
	cluster_free(cluster);
}

static void near_members_are_not_named(void **state)
{
	(void)state;
	struct replica_cluster *cluster = led_from_afar(40);
	assert_int_equal(count(cluster_node(cluster, 1), "member-far"), 0);
	cluster_kill(cluster, 1);
	unsigned leader = cluster_elect(cluster);
	assert_true(leader != 0);
	assert_int_equal(cluster_status(cluster, leader).late_vote_us, 0);
	cluster_free(cluster);
}

/* Members without a leader report late votes. With longer timeouts they elect a leader. */
static void late_votes_explain_a_missing_leader(void **state)
{
	(void)state;
	struct replica_cluster *cluster = led_from_afar(175);
	cluster_kill(cluster, 1);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 0);
	for (unsigned id = 2; id <= 3; id++)
		assert_in_range(cluster_status(cluster, id).late_vote_us, 350000, 360000);
	cluster->options.raft.heartbeat_us = 750000;
	cluster->options.raft.election_timeout_min_us = 3550000;
	cluster->options.raft.election_timeout_max_us = 7050000;
	for (unsigned id = 2; id <= 3; id++) {
		cluster_kill(cluster, id);
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	cluster_run_ms(cluster, 30000);
	unsigned leader = cluster_leader(cluster);
	assert_true(leader != 0);
	for (unsigned id = 2; id <= 3; id++)
		assert_int_equal(cluster_status(cluster, id).late_vote_us, 0);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(leader_names_far_members_once),
		cmocka_unit_test(near_members_are_not_named),
		cmocka_unit_test(late_votes_explain_a_missing_leader),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
