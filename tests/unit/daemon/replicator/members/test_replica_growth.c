/* Tests embedded members that list only themselves, as in the manual's example, while their cluster grows and loses disks. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static struct replica_cluster *founded_alone(unsigned n, uint64_t seed)
{
	struct replica_cluster *cluster = cluster_new(n);
	cluster->starts = seed * 100;
	cluster->options.is_embedded = true;
	for (unsigned id = 1; id <= n; id++)
		cluster_node(cluster, id)->file = 1U << id;
	assert_int_equal(cluster_start(cluster, 1), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 100);
	cluster_write(cluster, 1, 5, 10);
	return cluster;
}

static struct replica_cluster *grown(unsigned n, uint64_t seed)
{
	struct replica_cluster *cluster = founded_alone(n, seed);
	for (unsigned id = 2; id <= n; id++) {
		cluster_change(cluster, 1, REPLICATOR_ADD, id);
		assert_int_equal(cluster_start(cluster, id), 0);
		cluster_run_ms(cluster, 4000);
		cluster_expect_voter(cluster, 1, id, cluster_status(cluster, id).incarnation);
	}
	return cluster;
}

static void expect_fenced(struct replica_cluster *cluster, unsigned id)
{
	struct node *node = cluster_node(cluster, id);
	assert_int_equal(cluster_propose(cluster, id, 1, 1), REPLICATOR_E_NOT_LEADER);
	assert_int_equal(replicator_read(node->replica, 1), REPLICATOR_E_NOT_LEADER);
	assert_true((replicator_failed_checks(node->replica) & REPLICATOR_CHECK_FOUNDING) != 0);
	assert_false(node->is_leading);
	assert_true(cluster_journal_has(cluster, id, "2 other-founding this member runs a cluster of its own"));
}

static void a_member_with_a_new_disk_rejoins(void **state)
{
	struct replica_cluster *cluster = grown(3, 0);
	uint64_t identity = cluster_status(cluster, 1).identity;
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		cluster_start_empty(cluster, id);
		cluster_run_ms(cluster, 5000);
		assert_int_equal(cluster_status(cluster, id).identity, identity);
		assert_int_equal(cluster_status(cluster, id).n_voters, 3);
		assert_int_equal(cluster_node(cluster, id)->n_applied, 5);
	}
	cluster_free(cluster);
}

static void a_cluster_without_a_quorum_keeps_its_member_waiting(void **state)
{
	struct replica_cluster *cluster = grown(2, 0);
	(void)state;
	cluster_start_empty(cluster, 1);
	cluster_run_ms(cluster, 3000);
	cluster_kill(cluster, 2);
	cluster_run_ms(cluster, 20000);
	assert_true(cluster_status(cluster, 1).blank);
	assert_true(cluster_journal_has(cluster, 1, "member 2 has contacted it from an existing cluster"));
	assert_int_equal(replicator_bootstrap(cluster_node(cluster, 1)->replica), REPLICATOR_E_MEMBERSHIP);
	cluster_free(cluster);
}

static void a_member_that_is_started_too_early_is_fenced(void **state)
{
	struct replica_cluster *cluster = founded_alone(2, 0);
	(void)state;
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 3000);
	assert_true(cluster_node(cluster, 2)->is_leading);
	cluster_change(cluster, 1, REPLICATOR_ADD, 2);
	cluster_run_ms(cluster, 2000);
	expect_fenced(cluster, 2);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);

	/* The fence outlasts the contact, and a restart. */
	cluster_node(cluster, 2)->cut = true;
	cluster_kill(cluster, 2);
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 30000);
	expect_fenced(cluster, 2);

	cluster_node(cluster, 2)->cut = false;
	cluster_start_empty(cluster, 2);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 2, cluster_status(cluster, 2).incarnation);
	assert_int_equal(cluster_node(cluster, 2)->n_applied, 6);
	cluster_free(cluster);
}

/* Both logs begin with an entry of index 1 and term 1, so the founder would take the other cluster's log for its own. */
static void a_founder_rejects_appends_before_its_first_commit(void **state)
{
	(void)state;
	for (unsigned embedded = 0; embedded <= 1; embedded++) {
		struct replica_cluster *cluster = grown(3, 0);
		cluster->options.is_embedded = embedded;
		cluster_kill(cluster, 1);
		cluster_run_ms(cluster, 2000);
		cluster_start_empty(cluster, 1);
		cluster_node(cluster, 1)->log_step_ms = 100;
		assert_int_equal(replicator_bootstrap(cluster_node(cluster, 1)->replica), 0);
		cluster_run_ms(cluster, 5000);
		assert_false(cluster_journal_has(cluster, 1, "follows member"));
		assert_int_not_equal(cluster_status(cluster, 1).other_founding, 0);
		assert_int_equal(cluster_status(cluster, 1).former, embedded);
		cluster_free(cluster);
	}
}

static void a_listed_member_with_data_prevents_a_forced_bootstrap(void **state)
{
	struct replica_cluster *cluster = grown(2, 0);
	(void)state;
	cluster_node(cluster, 1)->file = cluster_node(cluster, 2)->file = 0;
	cluster_start_empty(cluster, 1);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(replicator_bootstrap(cluster_node(cluster, 1)->replica), REPLICATOR_E_MEMBERSHIP);
	cluster_start_empty(cluster, 2);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_status(cluster, 2).n_voters, 2); /* No member has data any more, so they begin again. */
	cluster_free(cluster);
}

static void two_founders_are_suspended_by_their_leader(void **state)
{
	struct replica_cluster *cluster = grown(5, 0);
	(void)state;
	for (unsigned id = 1; id <= 5; id++)
		cluster_kill(cluster, id);
	for (unsigned id = 1; id <= 2; id++) {
		cluster_node(cluster, id)->file = 1U << 1 | 1U << 2;
		cluster_start_empty(cluster, id);
	}
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	for (unsigned id = 3; id <= 5; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	cluster_run_ms(cluster, 3000);
	for (unsigned k = 0; k < 60; k++) {
		unsigned n_serving = 0;
		for (unsigned id = 1; id <= 5; id++) {
			assert_int_equal(cluster_status(cluster, id).yields, id <= 2);
			n_serving += cluster_propose(cluster, id, 1, 10) == 0;
		}
		assert_int_equal(n_serving, 1);
		cluster_run_ms(cluster, 1000);
	}
	assert_true(cluster_journal_has(cluster, 1, "counts this member as its own"));
	cluster_free(cluster);
}

/* A member loses its disk during a partition of any length, which may also cost the cluster its quorum. */
static void only_the_established_cluster_serves_after_a_partition(void **state)
{
	unsigned n_fenced = 0;
	(void)state;
	for (unsigned seed = 1; seed <= 40; seed++) {
		unsigned n = 2 + (seed % 4), lost = 1 + (seed / 4 % n);
		struct replica_cluster *cluster = grown(n, seed);
		uint64_t identity = cluster_status(cluster, 1).identity;
		cluster_node(cluster, lost)->cut = true;
		cluster_start_empty(cluster, lost);
		cluster_run_ms(cluster, seed * 100);
		cluster_node(cluster, lost)->cut = false;
		cluster_run_ms(cluster, 3000);
		for (unsigned id = 1; id <= n; id++) {
			struct replicator_status status = cluster_status(cluster, id);
			assert_int_equal(status.former, !status.blank && status.identity != identity);
			assert_true(id == lost || status.identity == identity);
		}
		if (cluster_status(cluster, lost).former) {
			expect_fenced(cluster, lost);
			n_fenced++;
		}
		cluster_free(cluster);
	}
	assert_in_range(n_fenced, 15, 25);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_member_with_a_new_disk_rejoins),
		cmocka_unit_test(a_cluster_without_a_quorum_keeps_its_member_waiting),
		cmocka_unit_test(a_member_that_is_started_too_early_is_fenced),
		cmocka_unit_test(a_founder_rejects_appends_before_its_first_commit),
		cmocka_unit_test(a_listed_member_with_data_prevents_a_forced_bootstrap),
		cmocka_unit_test(two_founders_are_suspended_by_their_leader),
		cmocka_unit_test(only_the_established_cluster_serves_after_a_partition),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
