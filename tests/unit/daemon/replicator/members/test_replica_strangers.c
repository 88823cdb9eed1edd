/*
 * Tests that a member cannot use its key to send messages in another member's name.
 */
#include "tests/unit/daemon/replicator/replica_cluster.h"

static struct wire_message vote_request(uint64_t from, uint64_t to, uint64_t term)
{
	return (struct wire_message){.type = WIRE_VOTE_REQUEST,
				     .from = from,
				     .to = to,
				     .from_incarnation = 77,
				     .term = term,
				     .vote_request = {.last_index = 1000, .last_term = term - 1}};
}

static void test_a_cluster_works_with_keys(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster->keyed = true;
	cluster_start_all(cluster);
	unsigned leader = cluster_elect(cluster);
	assert_int_not_equal(leader, 0);
	cluster_write(cluster, leader, 5, 10);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(cluster_status(cluster, id).bad_frames, 0);
	cluster_free(cluster);
}

static void test_a_key_speaks_for_its_member_only(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster->keyed = true;
	cluster_start_all(cluster);
	unsigned leader = cluster_elect(cluster);
	assert_int_not_equal(leader, 0);
	unsigned victim = leader % 3 + 1, forger = victim % 3 + 1;
	uint64_t term = cluster_status(cluster, victim).term;
	cluster->forger = forger;
	/* Forge a vote request from the leader. Its transfer flag would make the victim vote at once. */
	struct wire_message message = vote_request(leader, victim, term + 1);
	message.vote_request.transfer = true;
	cluster_arrives(cluster, message);
	cluster_run_ms(cluster, 20);
	assert_int_equal(cluster_status(cluster, victim).term, term);
	assert_int_equal(cluster_status(cluster, victim).bad_frames, 1);
	assert_true(cluster_journal_has(cluster, victim, "wrong-sender ignored a message from test: it names member"));
	cluster_write(cluster, leader, 1, 10);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_cluster_works_with_keys),
		cmocka_unit_test(test_a_key_speaks_for_its_member_only),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
