/* Tests a cluster that was bootstrapped more than once, for example by restoring a backup on each member. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static void bootstrap_separately(struct replica_cluster *cluster, unsigned id, unsigned n_writes)
{
	cluster_node(cluster, id)->cut = true;
	assert_int_equal(cluster_start(cluster, id), 0);
	assert_int_equal(replicator_bootstrap(cluster_node(cluster, id)->replica), 0);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_propose(cluster, id, n_writes, 100), 0);
	cluster_run_ms(cluster, 100);
}

static void connect_all(struct replica_cluster *cluster)
{
	for (unsigned id = 1; id <= cluster->n; id++)
		cluster_node(cluster, id)->cut = false;
}

/* Asserts that all members reject reads and writes, because no quorum of them stems from the same bootstrap. */
static void expect_all_yield(struct replica_cluster *cluster)
{
	for (unsigned id = 1; id <= cluster->n; id++) {
		struct replicator *replica = cluster_node(cluster, id)->replica;
		uint64_t applied = cluster_status(cluster, id).applied;
		assert_true(cluster_status(cluster, id).yields);
		assert_true(cluster_status(cluster, id).other_founding != id);
		assert_true(cluster_status(cluster, id).other_founding != 0);
		assert_true(cluster_journal_has(cluster, id, "2 other-founding member "));
		assert_int_not_equal(cluster_propose(cluster, id, 1, 1), 0);
		assert_int_not_equal(replicator_read(replica, 1), 0);
		assert_true(cluster_status(cluster, id).applied == applied);
	}
}

static void restored_on_every_member(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		bootstrap_separately(cluster, id, id);
	connect_all(cluster);
	cluster_run_ms(cluster, 5000);
	expect_all_yield(cluster);
	/* Member 2 restarts and leads in a later term. The other members cannot accept its log, because each was bootstrapped
	 * separately. */
	cluster_kill(cluster, 2);
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 20000);
	expect_all_yield(cluster);
	/* The operator keeps member 2 and empties the other directories. */
	cluster_start_empty(cluster, 1);
	cluster_start_empty(cluster, 3);
	cluster_run_ms(cluster, 20000);
	for (unsigned id = 1; id <= 3; id++)
		assert_false(cluster_status(cluster, id).yields);
	assert_int_equal(cluster_elect(cluster), 2);
	cluster_write(cluster, 2, 5, 10);
	cluster_free(cluster);
}

/* The two logs have the same indexes and terms, so only the cluster ID distinguishes them. Member 2 receives an append from member 1
 * before its own election, and must not follow it. */
static void equally_long_logs_do_not_merge(void **state)
{
	struct replica_cluster *cluster = cluster_new(2);
	(void)state;
	for (unsigned id = 1; id <= 2; id++)
		bootstrap_separately(cluster, id, 5);
	assert_int_equal(cluster_status(cluster, 1).last_index, cluster_status(cluster, 2).last_index);
	assert_int_equal(cluster_status(cluster, 1).term, cluster_status(cluster, 2).term);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(cluster_status(cluster, 1).role, RAFT_LEADER);
	connect_all(cluster);
	cluster_node(cluster, 2)->log_step_ms = 100; /* The slow disk keeps member 2 a candidate until the append arrives. */
	assert_int_equal(cluster_start(cluster, 2), 0);
	for (unsigned k = 0; k < 1000; k++) {
		cluster_run_ms(cluster, 10);
		assert_int_not_equal(cluster_status(cluster, 2).leader, 1);
	}
	expect_all_yield(cluster);
	cluster_free(cluster);
}

/* Member 2 is missing, and may run 1.1. */
static void forced_bootstrap_begins_at_level_10(void **state)
{
	(void)state;
	for (unsigned limited = 1; limited <= 3; limited++) {
		struct replica_cluster *cluster = cluster_new(3);
		cluster_node(cluster, limited)->level_limit = RAFT_LEVEL_SERVED;
		assert_int_equal(cluster_start(cluster, 1), 0);
		assert_int_equal(cluster_start(cluster, 3), 0);
		cluster_run_ms(cluster, 1000);
		assert_int_equal(replicator_bootstrap(cluster_node(cluster, 1)->replica), 0);
		assert_int_equal(cluster_elect(cluster), 1);
		assert_int_equal(cluster_status(cluster, 1).level, RAFT_LEVEL_SERVED);
		assert_int_equal(cluster_start(cluster, 2), 0);
		cluster_run_ms(cluster, 5000);
		for (unsigned id = 2; id <= 3; id++)
			cluster_expect_voter(cluster, 1, id, cluster_status(cluster, id).incarnation);
		cluster_free(cluster);
	}
}

/* Member 3 is wiped and bootstrapped separately. The other two members must keep working, and must report member 3's bootstrap. */
static void bootstrapped_again_on_one_member(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_kill(cluster, 3);
	memory_disk_free(cluster_node(cluster, 3)->disk);
	cluster_node(cluster, 3)->disk = memory_disk_new();
	bootstrap_separately(cluster, 3, 5);
	connect_all(cluster);
	for (unsigned k = 0; k < 20; k++) {
		cluster_run_ms(cluster, 500);
		assert_int_equal(cluster_status(cluster, 1).role, RAFT_LEADER);
		assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	}
	cluster_run_ms(cluster, 100);
	assert_true(cluster_status(cluster, 3).yields);
	assert_int_equal(cluster_status(cluster, 3).other_founding, 1);
	assert_int_equal(cluster_status(cluster, 1).other_founding, 3);
	assert_false(cluster_status(cluster, 1).yields);
	assert_true(cluster_status(cluster, 1).commit == cluster_status(cluster, 1).last_index);
	cluster_free(cluster);
}

/* The cluster once had all its voters. It stays in service beside another leader, although only one of its configured members is left. */
static void complete_cluster_never_yields(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	for (unsigned id = 2; id <= 3; id++) {
		cluster_change(cluster, 1, REPLICATOR_REMOVE, id);
		cluster_run_ms(cluster, 100);
		if (cluster_node(cluster, id)->replica != NULL)
			cluster_kill(cluster, id);
	}
	memory_disk_free(cluster_node(cluster, 3)->disk);
	cluster_node(cluster, 3)->disk = memory_disk_new();
	bootstrap_separately(cluster, 3, 5);
	connect_all(cluster);
	cluster_run_ms(cluster, 20000);
	assert_int_equal(cluster_status(cluster, 1).other_founding, 3);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	assert_true(cluster_status(cluster, 3).yields);
	cluster_free(cluster);
}

/* A single append that contradicts the leader is not taken as proof of a second bootstrap. */
static void one_contradiction_is_no_split_brain(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_arrives(cluster, (struct wire_message){.type = WIRE_APPEND,
						       .from = 2,
						       .from_incarnation = cluster_status(cluster, 2).incarnation,
						       .to = 1,
						       .term = cluster_status(cluster, 1).term});
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_status(cluster, 1).other_founding, 0);
	cluster_write(cluster, 1, 1, 10);
	cluster_free(cluster);
}

static void contradictions_count_only_without_an_identity(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	uint64_t identity = cluster_status(cluster, 1).identity;

	(void)state;
	for (unsigned k = 0; k < 10; k++) {
		cluster_arrives(cluster, (struct wire_message){.type = WIRE_APPEND,
							       .identity = identity,
							       .from = 2,
							       .from_incarnation = cluster_status(cluster, 2).incarnation,
							       .to = 1,
							       .term = cluster_status(cluster, 1).term,
							       .append = {.commit = 100000}});
		cluster_run_ms(cluster, 500);
	}
	assert_int_equal(cluster_status(cluster, 1).other_founding, identity != 0 ? 0 : 2);
	assert_int_equal(cluster_journal_has(cluster, 1, "2 bad-message member 2 leads this cluster"), identity != 0);
	assert_int_equal(cluster_status(cluster, 1).bad_frames, 10);
	/* The commit index of a rejected append does not make this member look behind. */
	assert_int_equal(replicator_failed_checks(cluster_node(cluster, 1)->replica), 0);
	cluster_free(cluster);
}

/* A frame has a higher term and is valid except for its cluster identity. The leader must ignore it. Only a leader that has no cluster
 * identity accepts the frame and steps down. */
static void another_identity_changes_no_term(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct replicator_status before = cluster_status(cluster, 1);

	(void)state;
	cluster_arrives(cluster, (struct wire_message){.type = WIRE_APPEND_REPLY,
						       .identity = before.identity ^ UINT64_C(1) << 40,
						       .from = 2,
						       .from_incarnation = cluster_status(cluster, 2).incarnation,
						       .to = 1,
						       .term = before.term + 5,
						       .append_reply.rejected = true});
	cluster_run_ms(cluster, 10);
	assert_int_equal(cluster_status(cluster, 1).term, before.term + (before.identity != 0 ? 0 : 5));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_contradiction_is_no_split_brain),
		cmocka_unit_test(contradictions_count_only_without_an_identity),
		cmocka_unit_test(another_identity_changes_no_term),
	};
	int n_failed = cmocka_run_group_tests_name("with identities", tests, NULL, NULL);
	const struct CMUnitTest with_origins[] = {
		cmocka_unit_test(restored_on_every_member),
		cmocka_unit_test(bootstrapped_again_on_one_member),
		cmocka_unit_test(complete_cluster_never_yields),
	};
	n_failed += cmocka_run_group_tests_name("with origins", with_origins, NULL, NULL);
	const struct CMUnitTest with_missing_members[] = {
		cmocka_unit_test(equally_long_logs_do_not_merge),
		cmocka_unit_test(forced_bootstrap_begins_at_level_10),
	};
	n_failed += cmocka_run_group_tests_name("with missing members", with_missing_members, NULL, NULL);
	cluster_level_max = RAFT_LEVEL_IDENTITY - 1;
	return n_failed + cmocka_run_group_tests_name("without", tests, NULL, NULL);
}
