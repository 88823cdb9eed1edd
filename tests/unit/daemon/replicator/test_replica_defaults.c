/* Tests the availability that guarantees.md states for the default settings. The clock is simulated, so the times are exact. */
#include "tests/unit/common/config/config_text.h"
#include "tests/unit/daemon/replicator/replica_cluster.h"

#define MEMBERS 3U
#define PAUSE_MS 700U
#define ROUNDS 20U

static struct replica_cluster *start_with_defaults(struct config_text *file)
{
	struct replica_cluster *cluster = cluster_new(MEMBERS);

	assert_int_equal(config_text_read(file, "[cluster]\nname = c\n[member 1]\npeer = tcp://h:1\nclient = tcp://h:2\n"), 0);
	cluster->options.raft.heartbeat_us = file->config.heartbeat_ms * UINT64_C(1000);
	cluster->options.raft.election_timeout_min_us = file->config.election_timeout_min_ms * UINT64_C(1000);
	cluster->options.raft.election_timeout_max_us = file->config.election_timeout_max_ms * UINT64_C(1000);
	cluster_start_all(cluster);
	cluster_run_ms(cluster, 15000);
	assert_int_not_equal(cluster_leader(cluster), 0);
	return cluster;
}

static void set_silent(struct replica_cluster *cluster, unsigned id, bool is_silent)
{
	cluster_node(cluster, id)->deaf = cluster_node(cluster, id)->mute = is_silent;
}

static void a_pause_of_700_ms_causes_no_election(void **state)
{
	struct replica_cluster *cluster = start_with_defaults(*state);
	uint64_t term = cluster_status(cluster, 1).term;

	for (unsigned k = 0; k < ROUNDS * MEMBERS; k++) {
		set_silent(cluster, 1 + (k % MEMBERS), true);
		cluster_run_ms(cluster, PAUSE_MS);
		set_silent(cluster, 1 + (k % MEMBERS), false);
		cluster_run_ms(cluster, 300 + k); /* Each pause begins at another moment between two heartbeats. */
	}
	for (unsigned id = 1; id <= MEMBERS; id++)
		assert_int_equal(cluster_status(cluster, id).term, term);
	cluster_free(cluster);
}

static bool another_leads(struct replica_cluster *cluster, unsigned former)
{
	for (unsigned id = 1; id <= MEMBERS; id++)
		if (id != former && cluster_status(cluster, id).role == RAFT_LEADER)
			return true;
	return false;
}

/* The timeouts count from the last heartbeat, which can be 100 ms before the silence. The election itself takes a few milliseconds. */
static void a_silent_leader_is_replaced_in_one_to_two_seconds(void **state)
{
	struct replica_cluster *cluster = start_with_defaults(*state);

	for (unsigned k = 0; k < ROUNDS; k++) {
		unsigned leader = cluster_leader(cluster), waited_ms = 0;
		set_silent(cluster, leader, true);
		for (; waited_ms < 10000 && !another_leads(cluster, leader); waited_ms++)
			cluster_run_ms(cluster, 1);
		assert_in_range(waited_ms, 900, 2050);
		set_silent(cluster, leader, false);
		cluster_run_ms(cluster, 1000);
	}
	cluster_free(cluster);
}

static void three_or_four_voters_tolerate_one_loss_and_five_two(void **state)
{
	static const unsigned tolerated[] = {[3] = 1, [4] = 1, [5] = 2};

	(void)state;
	for (unsigned n = 3; n <= 5; n++) {
		struct replica_cluster *cluster = cluster_led_by_first(n);
		cluster_run_ms(cluster, 3000);
		for (unsigned id = 1; id <= tolerated[n]; id++)
			cluster_kill(cluster, id);
		cluster_run_ms(cluster, 3000);
		unsigned leader = cluster_leader(cluster);
		assert_int_not_equal(leader, 0);
		cluster_write(cluster, leader, 1, 10);

		uint64_t commit = cluster_status(cluster, leader).commit;
		cluster_kill(cluster, leader == n ? n - 1 : n);
		assert_int_equal(cluster_propose(cluster, leader, 1, 10), 0);
		cluster_run_ms(cluster, 3000);
		assert_int_equal(cluster_status(cluster, leader).commit, commit);
		cluster_free(cluster);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_pause_of_700_ms_causes_no_election, config_text_set_up, config_text_tear_down),
		cmocka_unit_test_setup_teardown(a_silent_leader_is_replaced_in_one_to_two_seconds, config_text_set_up,
						config_text_tear_down),
		cmocka_unit_test(three_or_four_voters_tolerate_one_loss_and_five_two),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
