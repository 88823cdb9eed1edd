/* Whole members that find each other: one that moved, one that no file names, one whose place another one takes. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include <stdio.h>

/* Member 2 leads, member 3 has just begun with an empty directory, and its file does not name member 2. A fourth place is free. */
static struct replica_cluster *third_is_wiped_and_does_not_know_its_leader(void)
{
	struct replica_cluster *cluster = cluster_new(4);
	for (unsigned id = 1; id <= 3; id++) {
		cluster_node(cluster, id)->file = id == 3 ? 1u << 1 | 1u << 3 : 1u << 1 | 1u << 2 | 1u << 3;
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	cluster_write(cluster, 1, 5, 10);
	assert_int_equal(replicator_transfer(cluster_node(cluster, 1)->replica, 2), 0);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_elect(cluster), 2);
	cluster_start_empty(cluster, 3);
	return cluster;
}

/* Its configuration file does not name the member that leads now: it learns from the leader how to answer. */
static void wiped_member_finds_a_leader_that_its_file_does_not_name(void **state)
{
	struct replica_cluster *cluster = third_is_wiped_and_does_not_know_its_leader();
	(void)state;
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 2);
	cluster_write(cluster, 2, 1, 10);
	struct replicator_membership membership;
	replicator_get_membership(cluster_node(cluster, 2)->replica, &membership);
	assert_int_equal(membership.members[2].role, REPLICATOR_VOTER);
	assert_true(membership.members[2].incarnation == cluster_status(cluster, 3).incarnation);
	assert_true(cluster_node(cluster, 3)->hash == cluster_node(cluster, 2)->hash);
	cluster_free(cluster);
}

/* Three members, led by the first; the third is down since before a fourth, which no file names, became a voter. */
static struct replica_cluster *fourth_joins_while_third_is_down(void)
{
	struct replica_cluster *cluster = cluster_new(4);
	const struct replicator_change add = {.type = REPLICATOR_ADD, .id = 4, .peer = "test:4", .client = ""};
	uint64_t index = 0;
	for (unsigned id = 1; id <= 3; id++) {
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	cluster_write(cluster, 1, 5, 10);
	cluster_kill(cluster, 3);
	assert_int_equal(cluster_start(cluster, 4), 0);
	assert_int_equal(replica_change(cluster_node(cluster, 1)->replica, &add, &index), 0);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 4, cluster_status(cluster, 4).incarnation);
	return cluster;
}

/* A member joined and became the leader while it was down, and its log is not needed any more where it ends: it learns from the leader
 * how to answer, and is sent a snapshot. */
static void member_that_was_away_finds_a_leader_that_it_does_not_know(void **state)
{
	struct replica_cluster *cluster = fourth_joins_while_third_is_down();
	(void)state;
	assert_int_equal(replicator_transfer(cluster_node(cluster, 1)->replica, 4), 0);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_elect(cluster), 4);
	for (unsigned k = 0; k < 3; k++) { /* the log is kept back to the snapshot before the last */
		cluster_write(cluster, 4, 5, 10);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 4)->replica), 0);
		cluster_run_ms(cluster, 1000);
	}
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 4);
	assert_true(cluster_journal_has(cluster, 3, "snapshot-installed"));
	assert_true(cluster_node(cluster, 3)->hash == cluster_node(cluster, 4)->hash);
	cluster_free(cluster);
}

/* A member joined while it was away, and now only that one can be elected, and not without its vote. */
static void member_that_was_away_votes_for_one_that_it_does_not_know(void **state)
{
	struct replica_cluster *cluster = fourth_joins_while_third_is_down();
	(void)state;
	cluster_write(cluster, 1, 5, 10);
	cluster_kill(cluster, 2);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	uint64_t last = cluster_status(cluster, 1).last_index;
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_status(cluster, 4).last_index, last);
	cluster_kill(cluster, 1);
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 4);
	assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 4).applied);
	cluster_free(cluster);
}

/* As the leader of a term that only member 3 hears: behind its entry prev, the no-op of the term and a change that adds a member. */
static void change_arrives(struct replica_cluster *cluster, unsigned from, uint64_t term, uint64_t prev,
			   uint64_t prev_term, unsigned added)
{
	struct raft *core = cluster_node(cluster, 3)->replica->core;
	struct raft_config_member member = {.id = added, .role = RAFT_MEMBER_LEARNER};
	struct raft_entry entries[2] = {{.term = term, .type = RAFT_ENTRY_NOOP},
					{.term = term, .type = RAFT_ENTRY_CONFIG}};
	uint8_t bytes[RAFT_CONFIG_SIZE_MAX];
	uint64_t index = 0;
	struct raft_config config = *raft_config_at(core, prev, &index);
	struct wire_message append = {.type = WIRE_APPEND,
				      .from = from,
				      .from_incarnation = config.members[from - 1].incarnation,
				      .to = 3,
				      .term = term};
	(void)snprintf(member.peer_endpoint, sizeof member.peer_endpoint, "test:%u", added);
	assert_true(raft_config_set(&config, &member));
	entries[1].data = bytes;
	entries[1].size = (uint32_t)raft_config_encode(&config, bytes);
	append.append.prev_index = prev;
	append.append.prev_term = prev_term;
	append.append.n_entries = 2;
	append.append.entries = entries;
	cluster_arrives(cluster, append);
}

/* A change that no quorum holds is cut from its log, and in its place stands another one, at the same entry. */
static void connections_follow_another_change_at_the_same_entry(void **state)
{
	struct replica_cluster *cluster = cluster_new(5);
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	struct replicator_status before = cluster_status(cluster, 3);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	for (unsigned leader = 1; leader <= 2; leader++) {
		change_arrives(cluster, leader, before.term + leader, before.last_index, before.term, 3 + leader);
		cluster_run_ms(cluster, 10);
		assert_int_equal(cluster_status(cluster, 3).last_index, before.last_index + 2);
		assert_int_equal(cluster_node(cluster, 3)->connected >> (3 + leader), 1);
	}
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_node(cluster, 3)->connected, 1u << 1 | 1u << 2 | 1u << 5);
	cluster_free(cluster);
}

/* One is removed, and another takes its place at once. */
static void replace_a_member(unsigned places)
{
	struct replica_cluster *cluster = cluster_new(4);
	for (unsigned id = 1; id <= 4; id++) {
		cluster_node(cluster, id)->places = places;
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << (id > 2 ? id : 1);
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 1);
	cluster_change(cluster, 1, REPLICATOR_ADD, 3);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 3, cluster_status(cluster, 3).incarnation);
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 3);
	cluster_run_ms(cluster, 200);
	cluster_change(cluster, 1, REPLICATOR_ADD, 4);
	cluster_run_ms(cluster, 10000);
	for (unsigned id = 1; id <= 2; id++)
		assert_int_equal(cluster_node(cluster, id)->connected, 1u << (3 - id) | 1u << 4);
	cluster_free(cluster);
}

/* Nobody keeps the connection to the one that has left. */
static void connection_to_a_replaced_member_is_closed(void **state)
{
	(void)state;
	replace_a_member(0);
}

/* There is no place for the new one before the one that has left is disconnected. */
static void connection_that_failed_is_tried_again(void **state)
{
	(void)state;
	replace_a_member(2);
}

/* Two members of three, the first of which moved to another endpoint while the third was away. */
static void member_that_was_away_finds_one_that_has_moved(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_kill(cluster, 3);
	cluster_change(cluster, 1, REPLICATOR_MOVE, 1);
	cluster_run_ms(cluster, 100);
	cluster_node(cluster, 1)->moved = true;
	cluster_write(cluster, 1, 5, 10);
	cluster_kill(cluster, 2);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 1);
	cluster_write(cluster, 1, 1, 10);
	assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 1).applied);
	cluster_free(cluster);
}

/* The first of five lost its directory, and moved, while the third was away, which is still down. Then it leads. */
static struct replica_cluster *first_has_another_directory_and_place(void)
{
	struct replica_cluster *cluster = cluster_led_by_first(5);
	cluster_kill(cluster, 3);
	cluster_start_empty(cluster, 1);
	cluster_run_ms(cluster, 10000);
	unsigned leader = cluster_elect(cluster);
	cluster_expect_voter(cluster, leader, 1, cluster_status(cluster, 1).incarnation);
	cluster_change(cluster, leader, REPLICATOR_MOVE, 1);
	cluster_run_ms(cluster, 1000);
	cluster_node(cluster, 1)->moved = true;
	assert_int_equal(replicator_transfer(cluster_node(cluster, leader)->replica, 1), 0);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_elect(cluster), 1);
	return cluster;
}

/* The third hears of it from the first alone. */
static void member_that_was_away_finds_a_leader_with_another_directory_and_place(void **state)
{
	struct replica_cluster *cluster = first_has_another_directory_and_place();
	(void)state;
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 1);
	assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 1).applied);
	cluster_free(cluster);
}

/* And votes for it: nobody else can be elected. */
static void member_that_was_away_votes_for_one_with_another_directory_and_place(void **state)
{
	struct replica_cluster *cluster = first_has_another_directory_and_place();
	(void)state;
	cluster_kill(cluster, 2);
	cluster_write(cluster, 1, 5, 10);
	cluster_kill(cluster, 4);
	cluster_kill(cluster, 5);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 1);
	assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 1).applied);
	cluster_free(cluster);
}

/* The second of three does not know yet that it is to move, and says where it was when nobody leads. The third keeps its
 * quorum there, and goes by its log once the second has moved. */
static void leader_keeps_a_follower_that_has_not_moved_yet(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_node(cluster, 2)->cut = true;
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	cluster_run_ms(cluster, 100);
	assert_true(cluster_node(cluster, 3)->told_moved >> 2 & 1);
	cluster_kill(cluster, 1);
	cluster_node(cluster, 2)->cut = false;
	cluster_run_ms(cluster, 5000);
	cluster_write(cluster, 3, 1, 10);
	cluster_node(cluster, 2)->moved = true;
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_leader(cluster), 3);
	assert_true(cluster_node(cluster, 3)->told_moved >> 2 & 1);
	cluster_free(cluster);
}

/* The first of four has moved while the third was away, and holds the change that removes it: with that it needs two of the other three, and
 * they could elect nobody without it. The fourth is gone. */
static void member_that_is_being_removed_says_where_it_is(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(4);
	(void)state;
	cluster_kill(cluster, 3);
	cluster_change(cluster, 1, REPLICATOR_MOVE, 1);
	cluster_run_ms(cluster, 20);
	cluster_node(cluster, 1)->moved = true;
	cluster_run_ms(cluster, 1000);
	cluster_kill(cluster, 2);
	cluster_kill(cluster, 4);
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 1);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_leader(cluster), 0);
	for (unsigned id = 2; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	cluster_run_ms(cluster, 10000);
	assert_in_range(cluster_leader(cluster), 2, 3);
	cluster_free(cluster);
}

/* The second of three moved while it was down, and does not know that. The third, which alone can be elected, needs its vote, and may
 * hear where that one believes itself before it asks. */
static void member_that_moved_while_it_was_down_votes(void **state)
{
	(void)state;
	for (unsigned phase = 0; phase < 1000; phase += 50) {
		struct replica_cluster *cluster = cluster_led_by_first(3);
		cluster_kill(cluster, 2);
		cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
		cluster_run_ms(cluster, 100);
		cluster_node(cluster, 2)->moved = true;
		cluster_kill(cluster, 1);
		cluster_kill(cluster, 3);
		assert_int_equal(cluster_start(cluster, 2), 0);
		cluster_run_ms(cluster, 1000 + phase);
		assert_int_equal(cluster_start(cluster, 3), 0);
		cluster_run_ms(cluster, 10000);
		assert_int_equal(cluster_leader(cluster), 3);
		assert_int_equal(cluster_status(cluster, 2).applied, cluster_status(cluster, 3).applied);
		cluster_free(cluster);
	}
}

/* The first of four holds the change that removes it, and needs the votes of the second and the third. That one moved while it was down, and
 * says where it was. */
static void member_that_is_being_removed_finds_one_that_moved_while_it_was_down(void **state)
{
	(void)state;
	for (unsigned phase = 0; phase < 1000; phase += 50) {
		struct replica_cluster *cluster = cluster_led_by_first(4);
		cluster_kill(cluster, 3);
		cluster_change(cluster, 1, REPLICATOR_MOVE, 3);
		cluster_run_ms(cluster, 100);
		cluster_node(cluster, 3)->moved = true;
		cluster_kill(cluster, 2);
		cluster_kill(cluster, 4);
		cluster_change(cluster, 1, REPLICATOR_REMOVE, 1);
		cluster_run_ms(cluster, 100);
		cluster_kill(cluster, 1);
		for (unsigned id = 2; id <= 3; id++)
			assert_int_equal(cluster_start(cluster, id), 0);
		cluster_run_ms(cluster, 1000 + phase);
		assert_int_equal(cluster_start(cluster, 1), 0);
		cluster_run_ms(cluster, 10000);
		assert_in_range(cluster_leader(cluster), 2, 3);
		cluster_free(cluster);
	}
}

/* The third, which was away or has lost its directory, reads many changes from before the leader moved, a few at a time: all of them say that
 * it is where it was. */
static void member_that_reads_of_old_places_stays_with_its_leader(void **state)
{
	(void)state;
	for (unsigned wiped = 0; wiped < 2; wiped++) {
		struct replica_cluster *cluster = cluster_new(4);
		cluster->options.raft.window_bytes_max = cluster->options.raft.batch_bytes_max = 1024;
		for (unsigned id = 1; id <= 3; id++) {
			cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
			assert_int_equal(cluster_start(cluster, id), 0);
		}
		assert_int_equal(cluster_elect(cluster), 1);
		cluster_run_ms(cluster, 2000);
		cluster_kill(cluster, 3);
		for (unsigned k = 0; k < 20; k++) {
			cluster_change(cluster, 1, k % 2 == 0 ? REPLICATOR_ADD : REPLICATOR_REMOVE, 4);
			cluster_run_ms(cluster, 100);
			cluster_write(cluster, 1, 10, 100);
		}
		cluster_change(cluster, 1, REPLICATOR_MOVE, 1);
		cluster_run_ms(cluster, 100);
		cluster_node(cluster, 1)->moved = true;
		if (wiped != 0)
			cluster_start_empty(cluster, 3);
		else
			assert_int_equal(cluster_start(cluster, 3), 0);
		cluster_run_ms(cluster, 8000);
		cluster_expect_voter(cluster, 1, 3, cluster_status(cluster, 3).incarnation);
		assert_int_equal(cluster_status(cluster, 3).applied, cluster_status(cluster, 1).applied);
		cluster_free(cluster);
	}
}

/* The second does not know yet that it is to move, and is believed until it moves: then there is no descriptor for the way back. */
static void connection_to_where_a_member_moves_is_tried_again(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *third = cluster_node(cluster, 3);
	(void)state;
	cluster_node(cluster, 2)->cut = true;
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	cluster_run_ms(cluster, 5000);
	cluster_kill(cluster, 1);
	cluster_node(cluster, 2)->cut = false;
	for (unsigned ms = 0; ms < 5000 && (third->told_moved >> 2 & 1) != 0; ms++)
		cluster_run_ms(cluster, 1);
	third->places = 1;
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_leader(cluster), 3);
	cluster_node(cluster, 2)->moved = true;
	cluster_run_ms(cluster, 100);
	assert_false(third->told_moved >> 2 & 1);
	third->places = 0;
	cluster_run_ms(cluster, 10000);
	assert_true(third->told_moved >> 2 & 1);
	cluster_free(cluster);
}

/* The second says where it was, and then, when it has heard of its move, where it is: just then there is no descriptor for that. */
static void connection_to_where_a_member_says_that_it_is_is_tried_again(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *third = cluster_node(cluster, 3);
	struct wire_message says = {.type = WIRE_ENDPOINT, .from = 2, .to = 3};
	(void)state;
	says.from_incarnation = cluster_status(cluster, 2).incarnation;
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	cluster_run_ms(cluster, 5000);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	cluster_run_ms(cluster, 1000);
	memcpy(says.endpoint.peer, "test:2", sizeof "test:2");
	cluster_arrives(cluster, says);
	cluster_run_ms(cluster, 10);
	third->places = 1;
	memcpy(says.endpoint.peer, "moved:2", sizeof "moved:2");
	cluster_arrives(cluster, says);
	cluster_run_ms(cluster, 10);
	assert_false(third->told_moved >> 2 & 1);
	third->places = 0;
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 15000);
	assert_true(third->told_moved >> 2 & 1);
	cluster_free(cluster);
}

/* A leader that its file does not name can be answered, whoever else says meanwhile where he is. */
static void strangers_do_not_part_a_wiped_member_from_its_leader(void **state)
{
	(void)state;
	for (unsigned phase = 0; phase < 1000; phase += 333) {
		struct replica_cluster *cluster = third_is_wiped_and_does_not_know_its_leader();
		struct wire_message stranger = {
			.type = WIRE_ENDPOINT, .from = 4, .from_incarnation = 77, .to = 3, .term = 1};
		memcpy(stranger.endpoint.peer, "test:4", sizeof "test:4");
		cluster_run_ms(cluster, phase);
		for (unsigned k = 0; k < 500; k++) {
			cluster_arrives(cluster, stranger);
			cluster_run_ms(cluster, 20);
		}
		cluster_expect_voter(cluster, 2, 3, cluster_status(cluster, 3).incarnation);
		cluster_free(cluster);
	}
}

/* All hosts got new addresses while they were down, and every configuration file has them: the members find each other, and the log is
 * corrected. */
static void members_that_all_moved_find_each_other_by_their_files(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		cluster_kill(cluster, id);
	for (unsigned id = 1; id <= 3; id++) {
		struct raft_config_member *founder = &cluster->options.file_config.members[id - 1];
		(void)snprintf(founder->peer_endpoint, sizeof founder->peer_endpoint, "moved:%u", id);
		cluster_node(cluster, id)->moved = true;
	}
	for (unsigned id = 1; id <= 3; id++) {
		assert_int_equal(cluster_start(cluster, id), 0);
		cluster_run_ms(cluster, 2000);
	}
	cluster_run_ms(cluster, 15000);
	unsigned leader = cluster_leader(cluster);
	assert_int_not_equal(leader, 0);
	cluster_write(cluster, leader, 1, 10);
	for (unsigned id = 1; id <= 3; id++) {
		struct replicator_membership membership;
		replicator_get_membership(cluster_node(cluster, id)->replica, &membership);
		for (unsigned k = 0; k < 3; k++)
			assert_memory_equal(membership.members[k].peer, "moved:", strlen("moved:"));
	}
	cluster_free(cluster);
}

/* Members `first` to `last` move while all members are down, and every file has the new addresses. Member 3 stays down. Only member 1 has
 * the newest entries, and it starts last. Member 1 must become the leader and stay so. */
static void expect_lasting_leader_after_moves(unsigned first, unsigned last)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);

	cluster_kill(cluster, 2);
	cluster_write(cluster, 1, 5, 10);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 3);
	for (unsigned id = first; id <= last; id++) {
		struct raft_config_member *founder = &cluster->options.file_config.members[id - 1];
		(void)snprintf(founder->peer_endpoint, sizeof founder->peer_endpoint, "moved:%u", id);
		cluster_node(cluster, id)->moved = true;
	}
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 6000);
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_run_ms(cluster, 10000);
	uint64_t term = cluster_status(cluster, 1).term;
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_status(cluster, 1).term, term);
	assert_int_equal(cluster_leader(cluster), 1);
	cluster_write(cluster, 1, 1, 10);
	cluster_free(cluster);
}

/* Member 2 finds member 1 at once, so member 1 never waits long for a leader. */
static void member_that_starts_last_after_all_moved_keeps_its_followers(void **state)
{
	(void)state;
	expect_lasting_leader_after_moves(1, 3);
}

static void leader_that_did_not_move_keeps_followers_that_did(void **state)
{
	(void)state;
	expect_lasting_leader_after_moves(2, 3);
}

/* Member 2 may be a clone, so it waits until member 1 contacts it. */
static void moved_voter_is_found_by_the_file(void **state)
{
	(void)state;
	expect_lasting_leader_after_moves(2, 2);
}

static void moved_candidate_is_found_by_the_file(void **state)
{
	(void)state;
	expect_lasting_leader_after_moves(1, 1);
}

/* Member 3 starts at a new address that only its own file has, as a clone would. It sends nothing until the log has that address. */
static void possible_clone_stays_away_from_its_cluster(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *third = cluster_node(cluster, 3);
	(void)state;
	cluster_kill(cluster, 3);
	(void)snprintf(cluster->options.file_config.members[2].peer_endpoint, RAFT_ENDPOINT_MAX, "moved:3");
	third->moved = true;
	third->sent = 0;
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 30000);
	assert_true(cluster_status(cluster, 3).displaced);
	assert_int_equal(third->sent, 0);
	cluster_change(cluster, 1, REPLICATOR_MOVE, 3);
	cluster_write(cluster, 1, 1, 10);
	assert_false(cluster_status(cluster, 3).displaced);
	assert_int_equal(third->connected, 1u << 1 | 1u << 2);
	cluster_free(cluster);
}

/* Starts the member at its new address, which only its own file has. */
static void start_at_new_address(struct replica_cluster *cluster, unsigned id)
{
	char *listed = cluster->options.file_config.members[id - 1].peer_endpoint;

	(void)snprintf(listed, RAFT_ENDPOINT_MAX, "moved:%u", id);
	cluster_node(cluster, id)->moved = true;
	assert_int_equal(cluster_start(cluster, id), 0);
	(void)snprintf(listed, RAFT_ENDPOINT_MAX, "test:%u", id);
}

/* Members 1 and 2 commit the move of member 2 while member 3 is down. Then member 1 is lost, and member 2 restarts, so that it does not
 * know whether its move is committed. Member 3 knows only the old address, and cannot be elected. */
static void moved_member_contacts_one_that_missed_the_move(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_kill(cluster, 3);
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	cluster_run_ms(cluster, 100);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	start_at_new_address(cluster, 2);
	assert_true(cluster_status(cluster, 2).displaced);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 4000);
	assert_int_equal(cluster_leader(cluster), 2);
	cluster_write(cluster, 2, 1, 10);
	assert_false(cluster_status(cluster, 2).displaced);
	cluster_free(cluster);
}

/* Member 2 starts at its new address before it has the entry that moves it. It gets that entry, but member 1 is lost before it can say
 * that the entry is committed. Member 3 was down all the time. */
static void member_that_learns_of_its_move_contacts_the_others(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_kill(cluster, 3);
	cluster_kill(cluster, 2);
	start_at_new_address(cluster, 2);
	uint64_t index = cluster_status(cluster, 1).last_index + 1;
	cluster_change(cluster, 1, REPLICATOR_MOVE, 2);
	for (unsigned ms = 0; ms < 5000 && cluster_status(cluster, 2).last_index < index; ms++)
		cluster_run_ms(cluster, 1);
	cluster_kill(cluster, 1);
	cluster_run_ms(cluster, 100);
	assert_true(cluster_status(cluster, 2).last_index >= index);
	assert_true(cluster_status(cluster, 2).displaced);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 4000);
	assert_int_equal(cluster_leader(cluster), 2);
	cluster_free(cluster);
}

/* Member 3 receives an append of `from` in `term`, with a no-op after entry `prev`, followed by `config` unless that is NULL. */
static void append_arrives(struct replica_cluster *cluster, unsigned from, uint64_t term, uint64_t prev, const struct raft_config *config)
{
	const struct raft *core = cluster_node(cluster, 3)->replica->core;
	uint8_t bytes[RAFT_CONFIG_SIZE_MAX];
	uint64_t index = 0;
	struct raft_entry entries[2] = {{.term = term, .type = RAFT_ENTRY_NOOP}, {.term = term, .type = RAFT_ENTRY_CONFIG, .data = bytes}};
	struct wire_message append = {.type = WIRE_APPEND, .from = from, .to = 3, .term = term};

	append.from_incarnation = raft_config_at(core, prev, &index)->members[from - 1].incarnation;
	entries[1].size = config != NULL ? (uint32_t)raft_config_encode(config, bytes) : 0;
	append.append.prev_index = prev;
	append.append.prev_term = raft_term_at(core, prev);
	append.append.n_entries = config != NULL ? 2 : 1;
	append.append.entries = entries;
	cluster_arrives(cluster, append);
	cluster_run_ms(cluster, 10);
	assert_int_equal(cluster_status(cluster, 3).last_index, prev + append.append.n_entries);
}

/* Member 3 belongs to a cluster of clones, whose leader logs the new addresses. Another leader truncates that entry, so the log has the
 * addresses of the original members again. */
static void clone_stays_away_after_its_new_addresses_are_truncated(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct replicator_status before = cluster_status(cluster, 3);
	struct raft_config config = *replica_config(cluster_node(cluster, 3)->replica);
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		cluster_kill(cluster, id);
		(void)snprintf(config.members[id - 1].peer_endpoint, RAFT_ENDPOINT_MAX, "moved:%u", id);
		(void)snprintf(cluster->options.file_config.members[id - 1].peer_endpoint, RAFT_ENDPOINT_MAX, "moved:%u", id);
	}
	start_at_new_address(cluster, 3);
	append_arrives(cluster, 1, before.term + 1, before.last_index, &config);
	append_arrives(cluster, 2, before.term + 2, before.last_index, NULL);
	for (unsigned ms = 0; ms < 30000; ms += 10) {
		assert_int_equal(cluster_node(cluster, 3)->told_moved, 1u << 1 | 1u << 2);
		cluster_run_ms(cluster, 10);
	}
	cluster_free(cluster);
}

/* The entry that moves member 3 is replaced by one that moves member 2. Member 3 may be a clone again, so it does not connect to member 2
 * then, but as soon as its own move returns. */
static void moved_member_connects_to_one_that_moved_before(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct replicator_status before = cluster_status(cluster, 3);
	struct raft_config first = *replica_config(cluster_node(cluster, 3)->replica), second = first;
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		cluster_kill(cluster, id);
	start_at_new_address(cluster, 3);
	(void)snprintf(first.members[2].peer_endpoint, RAFT_ENDPOINT_MAX, "moved:3");
	append_arrives(cluster, 1, before.term + 1, before.last_index, &first);
	(void)snprintf(second.members[1].peer_endpoint, RAFT_ENDPOINT_MAX, "moved:2");
	append_arrives(cluster, 1, before.term + 2, before.last_index, NULL);
	append_arrives(cluster, 1, before.term + 2, before.last_index + 1, &second);
	assert_int_equal(cluster_node(cluster, 3)->told_moved, 0);
	second.members[2] = first.members[2];
	append_arrives(cluster, 1, before.term + 3, before.last_index + 3, &second);
	assert_int_equal(cluster_node(cluster, 3)->told_moved, 1u << 2);
	cluster_free(cluster);
}

static void count_clients(struct replica_cluster *cluster, const unsigned *n_served, const unsigned *n_lost,
			  unsigned ms)
{
	for (unsigned passed = 0; passed < ms; passed += 500) {
		for (unsigned id = 1; id <= 3; id++)
			replicator_set_clients(cluster_node(cluster, id)->replica, n_served[id - 1], n_lost[id - 1]);
		cluster_run_ms(cluster, 500);
	}
}

/* The leader's host lets no clients in but its own: the others ask members 2 and 3. */
static void leader_that_clients_cannot_reach_hands_over(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	count_clients(cluster, (unsigned[]){1, 2, 2}, (unsigned[]){0, 2, 2}, 3000);
	assert_int_not_equal(cluster_elect(cluster), 1);
	assert_true(cluster_journal_has(cluster, 1, "leader-unreachable"));
	cluster_free(cluster);
}

/* Each host lets no clients in but its own: no member is better than another one, and leadership stays. */
static void leader_stays_where_no_member_is_reached_by_more_clients(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	count_clients(cluster, (unsigned[]){1, 1, 1}, (unsigned[]){0, 1, 1}, 60000);
	assert_int_equal(cluster_elect(cluster), 1);
	assert_int_equal(cluster_status(cluster, 1).term, 1);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(leader_that_clients_cannot_reach_hands_over),
		cmocka_unit_test(leader_stays_where_no_member_is_reached_by_more_clients),
		cmocka_unit_test(wiped_member_finds_a_leader_that_its_file_does_not_name),
		cmocka_unit_test(member_that_was_away_finds_a_leader_that_it_does_not_know),
		cmocka_unit_test(member_that_was_away_votes_for_one_that_it_does_not_know),
		cmocka_unit_test(connection_to_a_replaced_member_is_closed),
		cmocka_unit_test(connection_that_failed_is_tried_again),
		cmocka_unit_test(connections_follow_another_change_at_the_same_entry),
		cmocka_unit_test(member_that_was_away_finds_one_that_has_moved),
		cmocka_unit_test(member_that_was_away_finds_a_leader_with_another_directory_and_place),
		cmocka_unit_test(leader_keeps_a_follower_that_has_not_moved_yet),
		cmocka_unit_test(member_that_was_away_votes_for_one_with_another_directory_and_place),
		cmocka_unit_test(member_that_is_being_removed_says_where_it_is),
		cmocka_unit_test(member_that_moved_while_it_was_down_votes),
		cmocka_unit_test(member_that_is_being_removed_finds_one_that_moved_while_it_was_down),
		cmocka_unit_test(member_that_reads_of_old_places_stays_with_its_leader),
		cmocka_unit_test(connection_to_where_a_member_moves_is_tried_again),
		cmocka_unit_test(connection_to_where_a_member_says_that_it_is_is_tried_again),
		cmocka_unit_test(members_that_all_moved_find_each_other_by_their_files),
		cmocka_unit_test(member_that_starts_last_after_all_moved_keeps_its_followers),
		cmocka_unit_test(leader_that_did_not_move_keeps_followers_that_did),
		cmocka_unit_test(moved_voter_is_found_by_the_file),
		cmocka_unit_test(possible_clone_stays_away_from_its_cluster),
		cmocka_unit_test(moved_member_contacts_one_that_missed_the_move),
		cmocka_unit_test(member_that_learns_of_its_move_contacts_the_others),
		cmocka_unit_test(moved_member_connects_to_one_that_moved_before),
		cmocka_unit_test(clone_stays_away_after_its_new_addresses_are_truncated),
		cmocka_unit_test(moved_candidate_is_found_by_the_file),
		cmocka_unit_test(strangers_do_not_part_a_wiped_member_from_its_leader),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
