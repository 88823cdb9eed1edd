/* Which closed connections show that a leader cannot replicate: daemon/raft/stall.c. */
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define STALL_US UINT64_C(1000000)

static struct rc_cluster c;

/* Member 1 leads. Its followers reply to heartbeats, but do not acknowledge its newest entry. */
static int begin(void **state)
{
	(void)state;
	rc_init(&c, &(struct rc_options){.n_nodes = 3, .seed = 1, .stall_us = STALL_US});
	rc_elect(&c, 1);
	rc_run_us(&c, 2 * STALL_US);
	c.disk_frozen[2] = c.disk_frozen[3] = true;
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	return 0;
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

static void close_connection(uint64_t follower)
{
	assert_int_equal(rc_peer_down(&c, 1, follower), RAFT_OK);
	rc_run_us(&c, STALL_US / 10);
}

static void test_a_stalled_quorum_deposes_the_leader(void **state)
{
	(void)state;
	rc_run_us(&c, 2 * STALL_US);
	close_connection(2);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 0);
}

static void test_a_close_after_a_short_wait_is_no_stall(void **state)
{
	(void)state;
	rc_run_us(&c, STALL_US / 2);
	close_connection(2);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 1);
}

static void test_a_stall_expires(void **state)
{
	(void)state;
	rc_run_us(&c, 2 * STALL_US);
	close_connection(2);
	rc_run_us(&c, 3 * STALL_US);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 1);
}

static void test_progress_ends_a_stall(void **state)
{
	(void)state;
	rc_run_us(&c, 2 * STALL_US);
	close_connection(2);
	rc_persist(&c, 2);
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	rc_run_us(&c, STALL_US);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 1);
}

static void test_a_silent_follower_is_not_stalled(void **state)
{
	(void)state;
	rc_isolate(&c, 2, true);
	rc_run_us(&c, 2 * STALL_US);
	close_connection(2);
	rc_isolate(&c, 2, false);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 1);
}

static void test_a_leader_stays_if_the_others_are_no_quorum(void **state)
{
	(void)state;
	rc_crash(&c, 2, 0);
	rc_run_us(&c, 2 * STALL_US);
	close_connection(3);
	assert_int_equal(rc_leader(&c), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_stalled_quorum_deposes_the_leader, begin, end),
		cmocka_unit_test_setup_teardown(test_a_close_after_a_short_wait_is_no_stall, begin, end),
		cmocka_unit_test_setup_teardown(test_a_stall_expires, begin, end),
		cmocka_unit_test_setup_teardown(test_progress_ends_a_stall, begin, end),
		cmocka_unit_test_setup_teardown(test_a_silent_follower_is_not_stalled, begin, end),
		cmocka_unit_test_setup_teardown(test_a_leader_stays_if_the_others_are_no_quorum, begin, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
