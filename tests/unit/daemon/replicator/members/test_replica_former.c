/* Tests members that return with their data from before `raftctl recover` and form a quorum of the old cluster. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include "daemon/raft/snapshot_meta.h"
#include "daemon/storage/snapshots/snapshots.h"

#include <stdio.h>

#define RECOVERED_INCARNATION 0xecu

static unsigned old_level; /* the feature level of the cluster before the recovery; 0: the newest */

static void run_disk(struct memory_disk *disk, struct storage *storage)
{
	memory_disk_run_all(disk, 1);
	assert_int_equal(storage_process(storage, 1), 0);
}

static void write_state(struct node *node, struct storage *storage, uint64_t index, const struct replicator_status *before)
{
	uint64_t term = before->term;
	uint8_t meta[SNAPSHOT_META_SIZE_MAX], state[NODE_STATE_SIZE] = {0};
	struct storage_snapshot_progress progress;
	size_t taken = 0;
	struct raft_config config = {.level = RAFT_LEVEL_MAX, .n_members = 1};
	config.origin = (struct raft_origin){.recovered_incarnation = before->incarnation, .recovered_identity = before->identity};
	config.members[0] = (struct raft_config_member){.id = node->id, .incarnation = RECOVERED_INCARNATION, .role = RAFT_MEMBER_VOTER};
	(void)snprintf(config.members[0].peer_endpoint, RAFT_ENDPOINT_MAX, "%s:%u", node->moved ? "moved" : "test", node->id);
	raft_config_begin(&config, RECOVERED_INCARNATION, node->cluster->n);
	const struct storage_snapshot_begin begin = {.index = index,
						     .term = term,
						     .config_index = index,
						     .level = config.level,
						     .config = meta,
						     .config_size = snapshot_meta_encode(1, &config, meta)};
	memcpy(state, &node->hash, sizeof node->hash);
	memcpy(state + 8, &node->n_applied, sizeof node->n_applied);
	memcpy(state + 16, &node->last_applied, sizeof node->last_applied);
	assert_int_equal(storage_snapshot_begin(storage, &begin), 0);
	assert_int_equal(storage_snapshot_write(storage, state, sizeof state, &taken), 0);
	assert_int_equal(taken, sizeof state);
	assert_int_equal(storage_snapshot_finish(storage), 0);
	do {
		run_disk(node->disk, storage);
		storage_snapshot_written(storage, &progress);
	} while (progress.phase != STORAGE_SNAPSHOT_IDLE);
	assert_int_equal(progress.result, 0);
}

/* Imitates `raftctl recover`: the member keeps its state and becomes the only member of a new cluster. */
static void recover(struct replica_cluster *cluster, unsigned id)
{
	struct node *node = cluster_node(cluster, id);
	struct replicator_status before = cluster_status(cluster, id);
	struct storage_options options = cluster->options.storage;
	struct storage_state state;
	struct storage *storage;
	char message[STORAGE_MESSAGE_MAX];
	cluster_kill(cluster, id);
	memory_disk_free(node->disk);
	node->disk = memory_disk_new();
	options.member_id = id;
	options.incarnation = RECOVERED_INCARNATION;
	assert_int_equal(storage_open(memory_disk_open(node->disk), &options, &storage, &state, message), 0);
	uint64_t index = before.last_index + RAFT_RECOVERY_GAP;
	write_state(node, storage, index, &before);
	storage_raise_level(storage, RAFT_LEVEL_MAX);
	const struct storage_write write = {
		.seq = 1, .term = before.term, .commit = index, .reset_index = index, .reset_term = before.term};
	assert_int_equal(storage_append(storage, &write), 0);
	while (storage_durable_seq(storage) < write.seq)
		run_disk(node->disk, storage);
	storage_free(storage);
	assert_int_equal(cluster_start(cluster, id), 0);
}

static struct replica_cluster *recovered_while_others_were_away(void)
{
	struct replica_cluster *cluster = cluster_new(3);
	for (unsigned id = 1; id <= 3; id++)
		cluster_node(cluster, id)->level_limit = old_level;
	cluster_start_all(cluster);
	cluster_node(cluster, 1)->level_limit = 0; /* It is upgraded for its recovery. */
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	cluster_write(cluster, 1, 20, 100);
	cluster_node(cluster, 1)->cut = true;
	cluster_run_ms(cluster, 1000);
	recover(cluster, 1);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_status(cluster, 1).role, RAFT_LEADER);
	/* While member 1 is cut off, members 2 and 3 keep committing entries in the old cluster. */
	unsigned leader = cluster_status(cluster, 2).role == RAFT_LEADER ? 2 : 3;
	assert_int_equal(cluster_propose(cluster, leader, 50, 100), 0);
	cluster_run_ms(cluster, 1000);
	return cluster;
}

static void expect_fenced(struct replica_cluster *cluster, unsigned id)
{
	struct replicator *replica = cluster_node(cluster, id)->replica;
	assert_true(cluster_status(cluster, id).former);
	assert_true((replicator_failed_checks(replica) & REPLICATOR_CHECK_FOUNDING) != 0);
	assert_true(cluster_journal_has(cluster, id, "2 former-data the cluster was recovered without this member"));
	assert_int_equal(cluster_propose(cluster, id, 1, 1), REPLICATOR_E_NOT_LEADER);
	assert_int_equal(replicator_read(replica, 1), REPLICATOR_E_NOT_LEADER);
}

/* The recovered cluster keeps accepting writes although the old quorum is reachable again. */
static void recovered_cluster_serves_beside_the_old_quorum(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_node(cluster, 1)->cut = false;
	for (unsigned k = 0; k < 60; k++) {
		cluster_run_ms(cluster, 500);
		assert_int_equal(cluster_status(cluster, 1).role, RAFT_LEADER);
		assert_int_equal(replicator_failed_checks(cluster_node(cluster, 1)->replica), 0);
		assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	}
	cluster_run_ms(cluster, 100);
	assert_true(cluster_status(cluster, 1).commit == cluster_status(cluster, 1).last_index);
	if (old_level == 0) /* Members without an identity are fenced before the signs of their cluster are certain. */
		assert_true(cluster_journal_has(cluster, 1, "4 former-data ignored member "));
	assert_false(cluster_status(cluster, 1).former);
	expect_fenced(cluster, 2);
	expect_fenced(cluster, 3);
	cluster_free(cluster);
}

/* The old members are stopped even if the configuration file no longer lists them. */
static void former_members_that_no_file_names(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_kill(cluster, 1);
	cluster_node(cluster, 1)->file = 1u << 1;
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 1000);
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 30000);
	expect_fenced(cluster, 2);
	expect_fenced(cluster, 3);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	cluster_free(cluster);
}

/* A copy of a directory can be recovered anywhere, for example as a test. So a member at another address raises an alarm, and no more. */
static void recovery_at_another_address_fences_no_member(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_node(cluster, 1)->moved = true;
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 30000);
	for (unsigned id = 2; id <= 3; id++) {
		assert_int_equal(cluster_status(cluster, id).other_founding, 1);
		assert_int_equal(replicator_failed_checks(cluster_node(cluster, id)->replica), 0);
	}
	assert_int_equal(cluster_propose(cluster, (unsigned)cluster_status(cluster, 2).leader, 1, 10), 0);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	cluster_free(cluster);
}

/* The reply names the right directory, but its sender has not seen the nonce that went to that member's address. */
static void reply_without_the_nonce_fences_no_member(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_arrives(cluster,
			(struct wire_message){.type = WIRE_ORIGIN_REPLY,
					      .identity = 1,
					      .from = 2,
					      .from_incarnation = RECOVERED_INCARNATION,
					      .to = 1,
					      .origin = {.nonce = 5, .recovered_incarnation = cluster_status(cluster, 2).incarnation}});
	cluster_run_ms(cluster, 100);
	assert_false(cluster_status(cluster, 1).former);
	cluster_free(cluster);
}

static void fence_outlasts_a_restart(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 15000);
	for (unsigned id = 1; id <= 3; id++)
		cluster_kill(cluster, id);
	for (unsigned id = 2; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	cluster_run_ms(cluster, 90000);
	expect_fenced(cluster, 2);
	expect_fenced(cluster, 3);
	assert_int_equal(cluster_leader(cluster), 0);
	cluster_free(cluster);
}

/* An old member that restarts without a leader also learns that the cluster was recovered. */
static void former_member_that_comes_back_alone(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_kill(cluster, 2);
	cluster_kill(cluster, 3);
	cluster_node(cluster, 1)->cut = false;
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 12000);
	expect_fenced(cluster, 3);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	cluster_free(cluster);
}

/* Old members can rejoin as the log message advises: start with an empty directory, then get added. */
static void former_members_join_with_empty_directories(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 5000);
	for (unsigned id = 2; id <= 3; id++) {
		cluster_start_empty(cluster, id);
		cluster_run_ms(cluster, 1000);
		cluster_change(cluster, 1, REPLICATOR_ADD, id);
		cluster_run_ms(cluster, 5000);
	}
	assert_int_equal(cluster_status(cluster, 1).n_voters, 3);
	cluster_write(cluster, 1, 5, 10);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(replicator_failed_checks(cluster_node(cluster, id)->replica), 0);
	cluster_free(cluster);
}

/* An old member that is added before its directory was emptied still learns that its data is obsolete. */
static void former_member_that_is_added_with_its_data(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	(void)state;
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 5000);
	cluster_change(cluster, 1, REPLICATOR_ADD, 2);
	cluster_run_ms(cluster, 30000);
	expect_fenced(cluster, 2);
	cluster_start_empty(cluster, 2);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_status(cluster, 1).n_voters, 2);
	assert_int_equal(replicator_failed_checks(cluster_node(cluster, 2)->replica), 0);
	cluster_free(cluster);
}

/* A single member's claim that the cluster was recovered must not stop a healthy member. */
static void one_claim_fences_no_member(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct wire_message claim = {.type = WIRE_NOT_A_MEMBER,
				     .from = 2,
				     .from_incarnation = cluster_status(cluster, 2).incarnation,
				     .to = 1,
				     .not_a_member = {.config_index = 2 * (uint64_t)RAFT_RECOVERY_GAP}};
	(void)state;
	for (unsigned k = 0; k < 10; k++) {
		cluster_arrives(cluster, claim);
		cluster_run_ms(cluster, 500);
	}
	claim.from_incarnation++;
	cluster_arrives(cluster, claim);
	cluster_run_ms(cluster, 5000);
	assert_false(cluster_status(cluster, 1).former);
	cluster_write(cluster, 1, 1, 10);
	cluster_free(cluster);
}

/* Member 2 is replaced after `raftctl recover`. The old member 2 then asks for a vote, but the leader's rejection reaches the new member
 * 2. The new member 2 must keep running, although it has missed a configuration change. */
static void rejection_of_a_former_member_does_not_remove_its_replacement(void **state)
{
	struct replica_cluster *cluster = recovered_while_others_were_away();
	struct replicator_status old = cluster_status(cluster, 2);
	(void)state;
	cluster_node(cluster, 1)->cut = false;
	for (unsigned id = 2; id <= 3; id++) {
		cluster_start_empty(cluster, id);
		cluster_change(cluster, 1, REPLICATOR_ADD, id);
		cluster_run_ms(cluster, 5000);
	}
	cluster_kill(cluster, 2);
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	cluster_run_ms(cluster, 2000);
	cluster_node(cluster, 2)->moved = true;
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_arrives(cluster, (struct wire_message){.type = WIRE_VOTE_REQUEST,
						       .identity = old.identity,
						       .from = 2,
						       .from_incarnation = old.incarnation,
						       .to = 1,
						       .term = old.term + 1,
						       .vote_request = {.last_index = old.last_index, .last_term = old.term}});
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_node(cluster, 2)->result, 0);
	cluster_write(cluster, 1, 1, 10);
	cluster_free(cluster);
}

/*
 * A backup is restored as member `stray` on a host that no file of the running cluster lists. Its frames have the generation of a restore
 * by release 0.5, or no identity. No member may reply to it, and the cluster keeps serving.
 */
static void restore_elsewhere(unsigned stray, uint64_t identity)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct wire_message claim = {
		.type = WIRE_NOT_A_MEMBER, .identity = identity, .from = stray, .from_incarnation = RECOVERED_INCARNATION};
	struct wire_message announcement = claim;

	claim.not_a_member.config_index = 2 * (uint64_t)RAFT_RECOVERY_GAP;
	announcement.type = WIRE_ENDPOINT;
	announcement.term = cluster_status(cluster, 1).term + 100000;
	(void)snprintf(announcement.endpoint.peer, sizeof announcement.endpoint.peer, "moved:%u", stray);
	for (unsigned second = 0; second < 20; second++) {
		for (unsigned id = 1; id <= 3; id++) {
			claim.to = announcement.to = id;
			if (id != stray)
				cluster_arrives(cluster, announcement);
			if (id != stray && second % 5 == 0)
				cluster_arrives(cluster, claim);
		}
		for (unsigned ms = 0; ms < 1000; ms++) {
			cluster_run_ms(cluster, 1);
			for (unsigned id = 1; id <= 3; id++)
				assert_int_equal(cluster_node(cluster, id)->told_moved, 0);
		}
	}
	assert_int_equal(cluster_status(cluster, 3).other_founding, stray);
	assert_int_equal(cluster_status(cluster, 1).term, announcement.term - 100000);
	cluster_write(cluster, 1, 1, 10);
	cluster_free(cluster);
}

static void member_that_was_restored_elsewhere_gets_no_reply(void **state)
{
	(void)state;
	for (unsigned stray = 1; stray <= 2; stray++) {
		restore_elsewhere(stray, 0);
		restore_elsewhere(stray, UINT64_C(1) << 63 | 1000);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(recovered_cluster_serves_beside_the_old_quorum),
		cmocka_unit_test(former_members_that_no_file_names),
		cmocka_unit_test(recovery_at_another_address_fences_no_member),
		cmocka_unit_test(reply_without_the_nonce_fences_no_member),
		cmocka_unit_test(fence_outlasts_a_restart),
		cmocka_unit_test(former_member_that_comes_back_alone),
		cmocka_unit_test(former_members_join_with_empty_directories),
		cmocka_unit_test(former_member_that_is_added_with_its_data),
		cmocka_unit_test(one_claim_fences_no_member),
		cmocka_unit_test(rejection_of_a_former_member_does_not_remove_its_replacement),
		cmocka_unit_test(member_that_was_restored_elsewhere_gets_no_reply),
	};
	int n_failed = cmocka_run_group_tests_name("both clusters have an identity", tests, NULL, NULL);
	old_level = RAFT_LEVEL_IDENTITY - 1;
	return n_failed + cmocka_run_group_tests_name("only the recovered one has one", tests, NULL, NULL);
}
