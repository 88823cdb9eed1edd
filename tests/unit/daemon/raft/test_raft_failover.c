/* Elections that do not wait for the election timeout: daemon/raft/failover.c. */
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct rc_cluster c;

/* Member 1 leads, and member 2 has a longer log than member 3, so only member 2 can succeed it. */
static int begin(void **state)
{
	(void)state;
	rc_init(&c, &(struct rc_options){.n_nodes = 3, .seed = 1});
	rc_elect(&c, 1);
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	rc_lose(&c, 1, 3, 0);
	rc_settle(&c);
	return 0;
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

static void test_a_rejected_pre_vote_is_repeated_soon(void **state)
{
	(void)state;
	rc_crash(&c, 1, 0);
	assert_int_equal(rc_peer_down(&c, 2, 1), RAFT_OK);
	rc_run_us(&c, 30 * RC_MS);
	assert_int_equal(rc_status(&c, 2)->role, RAFT_PRE_CANDIDATE);
	assert_int_equal(rc_peer_down(&c, 3, 1), RAFT_OK);
	rc_run_us(&c, 50 * RC_MS);
	assert_int_equal(rc_leader(&c), 2);
}

static void test_a_late_append_does_not_revive_a_closed_leader(void **state)
{
	(void)state;
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	rc_crash(&c, 1, 0);
	assert_int_equal(rc_peer_down(&c, 2, 1), RAFT_OK);
	assert_int_equal(rc_peer_down(&c, 3, 1), RAFT_OK);
	assert_int_equal(rc_count(&c, 1, 2, RAFT_MESSAGE_APPEND), 1);
	rc_settle(&c);
	rc_run_us(&c, 80 * RC_MS);
	assert_int_equal(rc_leader(&c), 2);
}

static void test_a_wrong_hint_deposes_nobody(void **state)
{
	(void)state;
	assert_int_equal(rc_peer_down(&c, 2, 1), RAFT_OK);
	rc_run_us(&c, 4 * RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_status(&c, 2)->leader, 1);
	assert_int_equal(rc_status(&c, 2)->hard_state.term, 1);
}

static void test_a_new_connection_gets_the_open_pre_vote(void **state)
{
	(void)state;
	rc_crash(&c, 1, 0);
	assert_int_equal(rc_timeout(&c, 2), RAFT_OK);
	rc_lose(&c, 2, 0, 0);
	assert_int_equal(rc_step(&c, 2, &(struct raft_event){.type = RAFT_EVENT_PEER_UP, .peer = 3}), RAFT_OK);
	assert_int_equal(rc_count(&c, 2, 3, RAFT_MESSAGE_VOTE_REQUEST), 1);
}

static void test_a_candidate_that_cannot_win_is_asked_again(void **state)
{
	(void)state;
	rc_crash(&c, 1, 0);
	assert_int_equal(rc_timeout(&c, 2), RAFT_OK);
	rc_lose(&c, 2, 0, 0);
	assert_int_equal(rc_timeout(&c, 3), RAFT_OK);
	rc_settle(&c);
	assert_int_equal(rc_leader(&c), 2);
}

/* Members 2 and 3 campaign in the same term. Member 4 votes for 2, which stops, and 3 wins. */
static void test_a_stopped_candidate_casts_no_doubt_on_the_winner(void **state)
{
	struct raft_message message = {.type = RAFT_MESSAGE_TIMEOUT_NOW, .from = 1};

	(void)state;
	rc_init(&c, &(struct rc_options){.n_nodes = 5, .seed = 1});
	rc_elect(&c, 1);
	message.term = rc_status(&c, 1)->hard_state.term;
	for (message.to = 2; message.to <= 3; message.to++) {
		assert_int_equal(rc_message(&c, &message), RAFT_OK);
		rc_persist(&c, message.to);
	}
	assert_true(rc_take(&c, 2, 4, RAFT_MESSAGE_VOTE_REQUEST, &message));
	assert_int_equal(rc_message(&c, &message), RAFT_OK);
	rc_lose(&c, 2, 0, 0);
	rc_crash(&c, 2, 0);
	assert_int_equal(rc_peer_down(&c, 4, 2), RAFT_OK);
	rc_settle(&c);
	assert_int_equal(rc_status(&c, 4)->leader, 3);
	rc_run_us(&c, RC_TIMEOUT_MAX_US);
	assert_int_equal(c.nodes[4].traces[RAFT_TRACE_PRE_CANDIDATE], 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_rejected_pre_vote_is_repeated_soon, begin, end),
		cmocka_unit_test_setup_teardown(test_a_late_append_does_not_revive_a_closed_leader, begin, end),
		cmocka_unit_test_setup_teardown(test_a_wrong_hint_deposes_nobody, begin, end),
		cmocka_unit_test_setup_teardown(test_a_new_connection_gets_the_open_pre_vote, begin, end),
		cmocka_unit_test_setup_teardown(test_a_candidate_that_cannot_win_is_asked_again, begin, end),
		cmocka_unit_test_teardown(test_a_stopped_candidate_casts_no_doubt_on_the_winner, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
