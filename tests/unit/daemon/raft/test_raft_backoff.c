/* When the election timeouts grow, and when they do not: daemon/raft/timing.c. */
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define BACKOFF_MAX_US (UINT64_C(5) * RC_TIMEOUT_MAX_US)

static struct rc_cluster c;

static int begin(void **state)
{
	(void)state;
	rc_init(&c, &(struct rc_options){.n_nodes = 3, .seed = 1, .backoff_max_us = BACKOFF_MAX_US});
	rc_elect(&c, 1);
	return 0;
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

static void disk_stalls(uint64_t id, uint64_t age_us)
{
	assert_int_equal(rc_step(&c, id, &(struct raft_event){.type = RAFT_EVENT_DISK_STALLED, .write_age_us = age_us}), RAFT_OK);
}

static void test_failed_terms_extend_the_timeouts_for_a_while(void **state)
{
	(void)state;
	rc_crash(&c, 1, 0);
	c.delay_min_us = c.delay_max_us = RC_TIMEOUT_MAX_US;
	assert_true(rc_run_until_leader(&c, 200 * RC_TIMEOUT_MAX_US));
	assert_in_range(rc_status(&c, rc_leader(&c))->election_timeout_min_us, 2 * RC_TIMEOUT_MIN_US, 8 * RC_TIMEOUT_MIN_US);
	c.delay_min_us = c.delay_max_us = RC_MS;
	rc_run_us(&c, 60 * RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_status(&c, 2)->election_timeout_min_us, RC_TIMEOUT_MIN_US);
	assert_int_equal(rc_status(&c, 3)->election_timeout_min_us, RC_TIMEOUT_MIN_US);
}

static void test_members_that_are_cut_off_do_not_back_off(void **state)
{
	(void)state;
	rc_isolate(&c, 1, true);
	rc_isolate(&c, 2, true);
	rc_run_us(&c, 10 * RC_TIMEOUT_MAX_US);
	rc_heal(&c);
	assert_true(rc_run_until_leader(&c, 2 * RC_TIMEOUT_MAX_US));
	for (uint64_t id = 1; id <= 3; id++)
		assert_int_equal(rc_status(&c, id)->election_timeout_min_us, RC_TIMEOUT_MIN_US);
}

static void test_a_leader_with_the_only_slow_disk_steps_down(void **state)
{
	(void)state;
	c.disk_frozen[1] = true;
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	rc_run_us(&c, RC_TIMEOUT_MAX_US);
	disk_stalls(1, RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_status(&c, 1)->role, RAFT_FOLLOWER);
}

static void test_a_leader_waits_up_to_the_limit_if_all_disks_are_slow(void **state)
{
	(void)state;
	c.disk_frozen[1] = c.disk_frozen[2] = c.disk_frozen[3] = true;
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	rc_run_us(&c, RC_TIMEOUT_MAX_US);
	disk_stalls(1, RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_status(&c, 1)->role, RAFT_LEADER);
	disk_stalls(1, BACKOFF_MAX_US);
	assert_int_equal(rc_status(&c, 1)->role, RAFT_FOLLOWER);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_failed_terms_extend_the_timeouts_for_a_while, begin, end),
		cmocka_unit_test_setup_teardown(test_members_that_are_cut_off_do_not_back_off, begin, end),
		cmocka_unit_test_setup_teardown(test_a_leader_with_the_only_slow_disk_steps_down, begin, end),
		cmocka_unit_test_setup_teardown(test_a_leader_waits_up_to_the_limit_if_all_disks_are_slow, begin, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
