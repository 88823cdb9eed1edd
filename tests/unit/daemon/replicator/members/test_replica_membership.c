/* Whole members that come back with another directory, are removed, or added again. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static void answer_arrives(struct replica_cluster *cluster, unsigned from, uint64_t incarnation, unsigned to,
			   uint64_t term, uint64_t round)
{
	cluster_arrives(cluster, (struct wire_message){.type = WIRE_APPEND_REPLY,
						       .from = from,
						       .from_incarnation = incarnation,
						       .to = to,
						       .term = term,
						       .append_reply = {.rejected = true, .round = round}});
}

/* It is down for a moment, and a hello from the directory that it had before arrives, with an answer of it to this leader, in
 * either order: the one that it has lacks nothing. */
static void old_frames_do_not_cost_the_vote(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	uint64_t before = cluster_status(cluster, 3).incarnation;
	cluster_start_empty(cluster, 3);
	cluster_run_ms(cluster, 5000);
	uint64_t after = cluster_status(cluster, 3).incarnation;
	assert_true(before != after);
	for (unsigned killed = 0; killed < 2; killed++) {
		uint64_t term = cluster_status(cluster, 1).term;
		answer_arrives(cluster, 3, before, 1, term, 0);
		cluster_hello_arrives(cluster, 3, before, 1);
		answer_arrives(cluster, 3, before, 1, term, 0);
		cluster_run_ms(cluster, 5000);
		cluster_expect_voter(cluster, 1, 3, after);
		if (killed == 0) {
			cluster_kill(cluster, 3);
			cluster_run_ms(cluster, 5000);
		}
	}
	cluster_free(cluster);
}

static void hand_over(struct replica_cluster *cluster, unsigned from, unsigned to)
{
	assert_int_equal(replicator_transfer(cluster_node(cluster, from)->replica, to), 0);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_elect(cluster), to);
}

/* The directory did answer what was sent after its hello, in a term in which the same member led; but others have led since, and
 * another directory has taken its place. */
static void answers_of_an_earlier_leadership_do_not_cost_the_vote(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	uint64_t there = cluster_status(cluster, 3).incarnation, gone = there + 1;
	uint64_t term = cluster_status(cluster, 1).term;
	cluster_hello_arrives(cluster, 3, gone, 1);
	cluster_run_ms(cluster, 100);
	hand_over(cluster, 1, 2);
	hand_over(cluster, 2, 1);
	cluster_kill(cluster, 3);
	cluster_run_ms(cluster, 5000);
	answer_arrives(cluster, 3, gone, 1, term, 1000);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 3, there);
	cluster_free(cluster);
}

/* The directory said hello and answered what was sent after that, and was gone before the leader had not heard the other one for long
 * enough: that one has answered since. */
static void answers_from_before_the_other_directory_spoke_do_not_cost_the_vote(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	uint64_t there = cluster_status(cluster, 3).incarnation, gone = there + 1;
	cluster_hello_arrives(cluster, 3, gone, 1);
	cluster_run_ms(cluster, 500);
	cluster_kill(cluster, 3);
	cluster_run_ms(cluster, 5000);
	answer_arrives(cluster, 3, gone, 1, cluster_status(cluster, 1).term, 1000);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 3, there);
	cluster_free(cluster);
}

/* Its disk was not mounted, and then it was: an empty directory was the member's in between. The directory knows no better than that
 * it is the member's, follows, and does not say hello again. raised: a candidate's request that only it heard raised its term, before. campaigns: it asks for
 * votes all the time, because not all that its leader says arrives. */
static void come_back_with_the_first_directory(bool raised, bool campaigns)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *node = cluster_node(cluster, 3);
	uint64_t first = cluster_status(cluster, 3).incarnation;
	node->cut = true;
	if (raised)
		cluster_arrives(cluster, (struct wire_message){
						 .type = WIRE_VOTE_REQUEST,
						 .from = 2,
						 .from_incarnation = cluster_status(cluster, 2).incarnation,
						 .to = 3,
						 .term = cluster_status(cluster, 2).term + 5,
						 .vote_request = {.last_index = 1, .last_term = 1, .transfer = true}});
	cluster_run_ms(cluster, 5);
	cluster_kill(cluster, 3);
	node->cut = false;
	struct memory_disk *disk = node->disk;
	node->disk = memory_disk_new();
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 3, cluster_status(cluster, 3).incarnation);
	cluster_kill(cluster, 3);
	memory_disk_free(node->disk);
	node->disk = disk;
	assert_int_equal(cluster_start(cluster, 3), 0);
	for (unsigned ms = 0; ms < 10000; ms += 100) {
		if (campaigns)
			cluster_arrives(cluster, (struct wire_message){.type = WIRE_VOTE_REQUEST,
								       .from = 3,
								       .from_incarnation = first,
								       .to = 1,
								       .term = cluster_status(cluster, 1).term,
								       .vote_request = {.pre_vote = true}});
		cluster_run_ms(cluster, 100);
	}
	assert_true(cluster_status(cluster, 3).incarnation == first);
	unsigned leader = cluster_elect(cluster);
	assert_int_not_equal(leader, 0);
	cluster_expect_voter(cluster, leader, 3, first);
	cluster_free(cluster);
}

static void the_first_directory_returns(void **state)
{
	(void)state;
	come_back_with_the_first_directory(false, false);
}

static void the_first_directory_returns_with_a_higher_term(void **state)
{
	(void)state;
	come_back_with_the_first_directory(true, false);
}

static void the_first_directory_returns_and_campaigns(void **state)
{
	(void)state;
	come_back_with_the_first_directory(false, true);
}

/* It was removed while it was away, and asks now and then. Others that are no members either, in the file or not, ask all the time. */
static void strangers_do_not_keep_others_from_hearing_that_they_are_none(void **state)
{
	struct replica_cluster *cluster = cluster_new(5);
	(void)state;
	for (unsigned id = 1; id <= 4; id++) {
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3 | 1u << 4;
		assert_int_equal(cluster_start(cluster, id), 0);
	}
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	for (unsigned id = 3; id <= 4; id++) {
		cluster_kill(cluster, id);
		cluster_change(cluster, 1, REPLICATOR_REMOVE, id);
		cluster_run_ms(cluster, 5000);
	}
	assert_int_equal(cluster_start(cluster, 3), 0);
	for (unsigned ms = 0; ms < 10000; ms += 10) {
		for (unsigned to = 1; to <= 2; to++) {
			cluster_hello_arrives(cluster, 4, 77, to);
			cluster_hello_arrives(cluster, 5, 78, to);
		}
		cluster_run_ms(cluster, 10);
	}
	assert_int_equal(cluster_node(cluster, 3)->result, REPLICATOR_E_REMOVED);
	cluster_free(cluster);
}

/* It holds the entry that removed it, and no longer knows that it is committed. */
static void removed_member_that_is_started_again_stops_again(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 3);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_node(cluster, 3)->result, REPLICATOR_E_REMOVED);
	cluster_kill(cluster, 3);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_node(cluster, 3)->result, REPLICATOR_E_REMOVED);
	cluster_free(cluster);
}

/* Its directory was emptied, and between the two changes lies more than one message holds: it reads of the removal first. */
static void removed_member_is_added_again_with_an_empty_directory(void **state)
{
	struct replica_cluster *cluster = cluster_new(4);
	(void)state;
	for (unsigned id = 1; id <= 4; id++)
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_start(cluster, 4), 0);
	cluster_change(cluster, 1, REPLICATOR_ADD, 4);
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 1, 4, cluster_status(cluster, 4).incarnation);
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 4);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_node(cluster, 4)->result, REPLICATOR_E_REMOVED);
	for (unsigned k = 0; k < 20; k++)
		cluster_write(cluster, 1, 10, 1000);
	cluster_start_empty(cluster, 4);
	cluster_change(cluster, 1, REPLICATOR_ADD, 4);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_node(cluster, 4)->result, 0);
	cluster_expect_voter(cluster, 1, 4, cluster_status(cluster, 4).incarnation);
	cluster_free(cluster);
}

/* Nor does it take itself for removed as long as the others have not confirmed the addition: what is committed ends before that. */
static void removed_member_waits_for_its_addition(void **state)
{
	struct replica_cluster *cluster = cluster_new(4);
	(void)state;
	for (unsigned id = 1; id <= 4; id++)
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	cluster_change(cluster, 1, REPLICATOR_ADD, 4);
	cluster_run_ms(cluster, 1000);
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 4);
	cluster_run_ms(cluster, 2000);
	cluster_write(cluster, 1, 1, 64 * 1024);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_start(cluster, 4), 0);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_node(cluster, 4)->result, 0);
	cluster_kill(cluster, 2);
	cluster_kill(cluster, 3);
	cluster_change(cluster, 1, REPLICATOR_ADD, 4);
	cluster_run_ms(cluster, 300);
	assert_int_equal(cluster_node(cluster, 4)->result, 0);
	cluster_free(cluster);
}

/* It has got the beginning of the log, which does not name it; that a later configuration does not name it either is no news. */
static void member_that_is_about_to_join_is_not_removed(void **state)
{
	struct replica_cluster *cluster = cluster_new(4);
	struct raft_config config = {.n_members = 0, .level = RAFT_LEVEL_MIN};
	struct raft_entry entry = {.term = 1, .type = RAFT_ENTRY_CONFIG};
	uint8_t bytes[RAFT_CONFIG_SIZE_MAX];
	struct wire_message append = {.type = WIRE_APPEND, .from = 1, .from_incarnation = 77, .to = 4, .term = 1};
	struct wire_message told = {.type = WIRE_NOT_A_MEMBER, .from = 1, .from_incarnation = 77, .to = 4};
	const struct raft_config_member member = {
		.id = 1, .incarnation = 77, .role = RAFT_MEMBER_VOTER, .peer_endpoint = "test:1"};
	(void)state;
	assert_int_equal(cluster_start(cluster, 4), 0);
	assert_true(raft_config_set(&config, &member));
	entry.data = bytes;
	entry.size = (uint32_t)raft_config_encode(&config, bytes);
	append.append.n_entries = 1;
	append.append.entries = &entry;
	cluster_arrives(cluster, append);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_status(cluster, 4).last_index, 1);
	told.not_a_member.config_index = 2;
	cluster_arrives(cluster, told);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_node(cluster, 4)->result, 0);
	cluster_free(cluster);
}

/* Members 1 to 3, whose files name only these, and member 4, which joined later. */
static struct replica_cluster *cluster_with_later_member(bool stay_learner)
{
	struct replica_cluster *cluster = cluster_new(4);
	struct replicator_change change = {
		.type = REPLICATOR_ADD, .id = 4, .stay_learner = stay_learner, .peer = "test:4", .client = "client:4"};
	uint64_t index;
	for (unsigned id = 1; id <= 4; id++)
		cluster_node(cluster, id)->file = 1u << 1 | 1u << 2 | 1u << 3;
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_start(cluster, 4), 0);
	assert_int_equal(replica_change(cluster_node(cluster, 1)->replica, &change, &index), 0);
	cluster_run_ms(cluster, 5000);
	return cluster;
}

/* The others have closed their connections to it, and no file says where it is. */
static void later_member_that_was_removed_while_down_stops(void **state)
{
	(void)state;
	for (unsigned stay_learner = 0; stay_learner < 2; stay_learner++) {
		struct replica_cluster *cluster = cluster_with_later_member(stay_learner);
		cluster_kill(cluster, 4);
		cluster_change(cluster, 1, REPLICATOR_REMOVE, 4);
		cluster_run_ms(cluster, 10000);
		assert_int_equal(cluster_start(cluster, 4), 0);
		cluster_run_ms(cluster, 10000);
		assert_int_equal(cluster_node(cluster, 4)->result, REPLICATOR_E_REMOVED);
		/* Nobody stays connected to it. */
		cluster_run_ms(cluster, 20000);
		for (unsigned id = 1; id <= 3; id++)
			assert_int_equal(cluster_node(cluster, id)->connected >> 4 & 1, 0);
		cluster_free(cluster);
	}
}

/* It was added, never started, removed and added again. The configuration that it reads first names only its id, and a member that has not
 * heard of the second addition says that it is none. */
static void member_that_was_added_twice_is_not_removed(void **state)
{
	struct replica_cluster *cluster = cluster_new(4);
	struct raft_config config = {.n_members = 0, .level = RAFT_LEVEL_MIN};
	struct raft_entry entry = {.term = 1, .type = RAFT_ENTRY_CONFIG};
	uint8_t bytes[RAFT_CONFIG_SIZE_MAX];
	struct wire_message append = {.type = WIRE_APPEND, .from = 1, .from_incarnation = 77, .to = 4, .term = 1};
	struct wire_message told = {.type = WIRE_NOT_A_MEMBER, .from = 1, .from_incarnation = 77, .to = 4};
	const struct raft_config_member members[] = {
		{.id = 1, .incarnation = 77, .role = RAFT_MEMBER_VOTER, .peer_endpoint = "test:1"},
		{.id = 4, .role = RAFT_MEMBER_JOINING, .peer_endpoint = "test:4"}};
	(void)state;
	assert_int_equal(cluster_start(cluster, 4), 0);
	assert_true(raft_config_set(&config, &members[0]) && raft_config_set(&config, &members[1]));
	entry.data = bytes;
	entry.size = (uint32_t)raft_config_encode(&config, bytes);
	append.append.n_entries = 1;
	append.append.entries = &entry;
	cluster_arrives(cluster, append);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(cluster_status(cluster, 4).last_index, 1);
	told.not_a_member.config_index = 2;
	cluster_arrives(cluster, told);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_node(cluster, 4)->result, 0);
	cluster_free(cluster);
}

/* The member that takes over can be asked in a moment: the refusal must not speak of missing members. */
static void change_during_a_hand_over_belongs_to_the_next_leader(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	const struct replicator_change remove = {.type = REPLICATOR_REMOVE, .id = 3, .peer = "", .client = ""};
	struct replicator *replica = cluster_node(cluster, 1)->replica;
	uint64_t index;
	(void)state;
	cluster_node(cluster, 2)->deaf = true;
	assert_int_equal(replicator_transfer(replica, 2), 0);
	assert_int_equal(replica_change(replica, &remove, &index), REPLICATOR_E_NOT_LEADER);
	cluster_node(cluster, 2)->deaf = false;
	cluster_run_ms(cluster, 1000);
	cluster_change(cluster, cluster_elect(cluster), REPLICATOR_REMOVE, 3);
	cluster_free(cluster);
}

/* The others would take member 3 for member 2, and a majority could be lost for good. */
static void no_two_members_have_the_same_endpoint(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct replicator *replica = cluster_node(cluster, 1)->replica;
	uint64_t index;
	(void)state;
	const struct replicator_change taken[] = {
		{.type = REPLICATOR_MOVE, .id = 3, .peer = "test:2", .client = "client:3"},
		{.type = REPLICATOR_MOVE, .id = 3, .peer = "moved:3", .client = "test:2"},
		{.type = REPLICATOR_ADD, .id = 4, .peer = "test:2", .client = ""},
	};
	for (size_t k = 0; k < sizeof taken / sizeof taken[0]; k++)
		assert_int_equal(replica_change(replica, &taken[k], &index), REPLICATOR_E_MEMBERSHIP);
	const struct replicator_change same = {
		.type = REPLICATOR_MOVE, .id = 3, .peer = "test:3", .client = "client:3"};
	assert_int_equal(replica_change(replica, &same, &index), 0);
	cluster_free(cluster);
}

/* The file still lists the removed member. Frames for it would fill the journal of the member that has its address now. */
static void a_removed_member_is_not_sought_at_the_address_of_another(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(4);
	struct node *second = cluster_node(cluster, 2);
	(void)state;
	cluster_kill(cluster, 4);
	cluster_change(cluster, 1, REPLICATOR_REMOVE, 4);
	cluster_run_ms(cluster, 10000);
	assert_true((second->connected & (1U << 4)) != 0);
	assert_false(cluster_journal_has(cluster, 2, "configuration-differs"));

	memcpy(second->replica->options.file_config.members[3].peer_endpoint, "test:3", sizeof "test:3");
	cluster_run_ms(cluster, 10000);
	assert_true((second->connected & (1U << 4)) == 0);
	assert_true((second->connected & (1U << 3)) != 0);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(old_frames_do_not_cost_the_vote),
		cmocka_unit_test(answers_of_an_earlier_leadership_do_not_cost_the_vote),
		cmocka_unit_test(answers_from_before_the_other_directory_spoke_do_not_cost_the_vote),
		cmocka_unit_test(the_first_directory_returns),
		cmocka_unit_test(the_first_directory_returns_with_a_higher_term),
		cmocka_unit_test(the_first_directory_returns_and_campaigns),
		cmocka_unit_test(removed_member_that_is_started_again_stops_again),
		cmocka_unit_test(removed_member_is_added_again_with_an_empty_directory),
		cmocka_unit_test(removed_member_waits_for_its_addition),
		cmocka_unit_test(member_that_is_about_to_join_is_not_removed),
		cmocka_unit_test(later_member_that_was_removed_while_down_stops),
		cmocka_unit_test(member_that_was_added_twice_is_not_removed),
		cmocka_unit_test(strangers_do_not_keep_others_from_hearing_that_they_are_none),
		cmocka_unit_test(change_during_a_hand_over_belongs_to_the_next_leader),
		cmocka_unit_test(no_two_members_have_the_same_endpoint),
		cmocka_unit_test(a_removed_member_is_not_sought_at_the_address_of_another),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
