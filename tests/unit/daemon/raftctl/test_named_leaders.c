/* Tests which leaders raftctl believes in when the replies of the members contradict each other. */
#include "daemon/raftctl/cluster/named_leaders.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define CLUSTER_ID 77U

static struct kv_member_status *add_reply(struct survey *survey, uint64_t id, uint64_t term, uint64_t leader)
{
	struct status_member *member = &survey->members[survey->n++];
	survey->n_members = survey->n;
	*member = (struct status_member){.id = id, .has_status = true};
	member->status = (struct kv_member_status){
		.id = id, .identity = CLUSTER_ID, .term = term, .leader = leader, .role = leader == id ? RAFT_LEADER : RAFT_FOLLOWER};
	return &member->status;
}

static void a_leader_that_was_cut_off_and_its_follower_know_no_leader(void **state)
{
	struct survey survey = {0};
	(void)state;
	const struct kv_member_status *deposed = add_reply(&survey, 1, 5, 1), *follower = add_reply(&survey, 2, 5, 1);
	const struct kv_member_status *successor = add_reply(&survey, 3, 6, 3);
	named_leaders_check(&survey);
	assert_int_equal(deposed->leader + follower->leader, 0);
	assert_int_equal(deposed->failed_checks & follower->failed_checks, KV_CHECK_LEADER);
	assert_false(survey.is_leader_confirmed[0] || survey.is_leader_confirmed[1]);
	assert_true(survey.is_leader_confirmed[2] && successor->failed_checks == 0);
}

static void neither_a_failed_election_nor_another_cluster_deposes_a_leader(void **state)
{
	struct survey survey = {0};
	(void)state;
	(void)add_reply(&survey, 1, 5, 1);
	(void)add_reply(&survey, 2, 5, 1);
	(void)add_reply(&survey, 3, 6, 0);
	add_reply(&survey, 4, 9, 4)->identity = CLUSTER_ID + 1;
	named_leaders_check(&survey);
	assert_true(survey.is_leader_confirmed[0] && survey.is_leader_confirmed[1]);
}

static void a_member_without_a_leader_is_not_said_to_be_unheard_by_it(void **state)
{
	struct survey survey = {0};
	(void)state;
	struct kv_member_status *status = add_reply(&survey, 1, 5, 0);
	status->failed_checks = KV_CHECK_LEADER | KV_CHECK_HEARD;
	named_leaders_check(&survey);
	assert_int_equal(status->failed_checks, KV_CHECK_LEADER);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_that_was_cut_off_and_its_follower_know_no_leader),
		cmocka_unit_test(neither_a_failed_election_nor_another_cluster_deposes_a_leader),
		cmocka_unit_test(a_member_without_a_leader_is_not_said_to_be_unheard_by_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
