/* Tests that an idle leader sends heartbeats less often, and that elections are neither triggered nor delayed by this. */
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static struct rc_cluster c;

static void begin(struct rc_options options)
{
	rc_init(&c, &options);
	rc_elect(&c, 1);
	rc_run_us(&c, 10 * RC_HEARTBEAT_US + 10 * RC_MS);
	assert_int_equal(rc_leader(&c), 1);
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

/* Drops the pending appends to node 2, and returns the time until the leader sends another append. */
static uint64_t silence_us(void)
{
	uint64_t sent_us = c.now_us;

	rc_lose(&c, 1, 2, 0);
	while (rc_count(&c, 1, 2, RAFT_MESSAGE_APPEND) == 0) {
		assert_int_equal(c.nodes[1].status.role, RAFT_LEADER);
		assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
	}
	return c.now_us - sent_us;
}

static void test_calm_heartbeats_come_less_often(void **state)
{
	(void)state;
	begin((struct rc_options){.n_nodes = 3, .seed = 1});
	(void)silence_us();
	assert_int_equal(silence_us(), RC_CALM_US);
	/* After two unanswered heartbeats, the leader returns to the normal interval. */
	assert_int_equal(silence_us(), RC_HEARTBEAT_US);
}

static void test_after_an_entry_a_heartbeat_comes_as_usual(void **state)
{
	struct raft_message append;

	(void)state;
	begin((struct rc_options){.n_nodes = 3, .seed = 2});
	rc_lose(&c, 0, 0, 0);
	assert_int_equal(rc_propose(&c, 1, 1, 10), RAFT_OK);
	uint64_t sent_us = c.now_us;
	assert_true(rc_take(&c, 1, 2, RAFT_MESSAGE_APPEND, &append));
	assert_false(append.append.calm);
	assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
	assert_true(c.now_us <= sent_us + RC_HEARTBEAT_US);
	assert_true(rc_take(&c, 1, 2, RAFT_MESSAGE_APPEND, &append));
	/* The heartbeat must not announce an idle period, because the followers have not acknowledged the proposed entry. */
	assert_false(append.append.calm);
}

static void test_leases_are_renewed_as_usual(void **state)
{
	(void)state;
	begin((struct rc_options){.n_nodes = 3, .seed = 3, .leases = true});
	(void)silence_us();
	assert_int_equal(silence_us(), RC_HEARTBEAT_US);
}

static void test_an_older_program_gets_heartbeats_as_usual(void **state)
{
	struct raft_message append = {0};

	(void)state;
	begin((struct rc_options){.n_nodes = 3, .seed = 4});
	for (unsigned k = 0; k < 3; k++) {
		assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
		while (rc_take(&c, 1, 2, RAFT_MESSAGE_APPEND, &append))
			;
		rc_lose(&c, 2, 1, 0);
		struct raft_message reply = {.type = RAFT_MESSAGE_APPEND_REPLY, .from = 2, .to = 1, .term = append.term};
		reply.append_reply.round = append.append.round;
		reply.append_reply.match = append.append.prev_index;
		assert_int_equal(rc_message(&c, &reply), RAFT_OK);
		rc_settle(&c);
	}
	assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
	assert_true(rc_take(&c, 1, 2, RAFT_MESSAGE_APPEND, &append));
	assert_false(append.append.calm);
	assert_int_equal(silence_us(), RC_HEARTBEAT_US);
}

/* Isolates the leader just after a heartbeat was delivered. Returns the time until a follower starts an election. */
static uint64_t first_question_us(uint64_t seed)
{
	begin((struct rc_options){.n_nodes = 5, .seed = seed});
	rc_run_us(&c, c.nodes[1].deadline_us - c.now_us + 5 * RC_MS);
	uint64_t heard_us = c.now_us;
	rc_isolate(&c, 1, true);
	unsigned asked = 0;
	while (asked == 0 && c.now_us < heard_us + 2 * RC_TIMEOUT_MAX_US) {
		rc_run_us(&c, RC_MS);
		for (unsigned id = 2; id <= 5; id++)
			asked += c.nodes[id].status.role != RAFT_FOLLOWER;
	}
	return c.now_us - heard_us;
}

static void test_an_election_waits_for_a_late_heartbeat_and_not_longer_than_before(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 200; seed++) {
		/* A follower must wait at least for the idle heartbeat interval plus a margin. The margin is the same as under load: the
		 * minimum election timeout minus the normal heartbeat interval. */
		assert_in_range(first_question_us(seed), RC_CALM_US + (RC_TIMEOUT_MIN_US - RC_HEARTBEAT_US) - 6 * RC_MS, RC_TIMEOUT_MAX_US);
		rc_fini(&c);
	}
	begin((struct rc_options){.n_nodes = 3, .seed = 5}); /* Create a cluster only because the test's teardown frees one. */
}

/* Isolates the leader of an idle cluster. Returns the number of terms until a new leader is elected. */
static uint64_t terms_needed(uint64_t seed, uint64_t delay_us)
{
	begin((struct rc_options){.n_nodes = 5, .seed = seed});
	c.delay_min_us = c.delay_max_us = delay_us;
	rc_run_us(&c, 20 * RC_CALM_US);
	assert_int_equal(rc_leader(&c), 1);
	uint64_t before = c.nodes[1].status.hard_state.term;
	rc_isolate(&c, 1, true);
	for (unsigned ms = 0; ms < 20000; ms++) {
		rc_run_us(&c, RC_MS);
		uint64_t leader = rc_leader(&c);
		if (leader > 1)
			return c.nodes[leader].status.hard_state.term - before;
	}
	fail_msg("no leader");
	return 0;
}

/* With high network latency, election timeouts that expire close together would split the vote. */
static void test_members_far_apart_agree_on_a_leader_in_few_terms(void **state)
{
	unsigned n_terms = 0;

	(void)state;
	for (uint64_t seed = 1; seed <= 100; seed++) {
		n_terms += (unsigned)terms_needed(seed, 20 * RC_MS);
		rc_fini(&c);
	}
	begin((struct rc_options){.n_nodes = 3, .seed = 6}); /* Create a cluster only because the test's teardown frees one. */
	assert_in_range(n_terms, 100, 150);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_calm_heartbeats_come_less_often, end),
		cmocka_unit_test_teardown(test_after_an_entry_a_heartbeat_comes_as_usual, end),
		cmocka_unit_test_teardown(test_leases_are_renewed_as_usual, end),
		cmocka_unit_test_teardown(test_an_older_program_gets_heartbeats_as_usual, end),
		cmocka_unit_test_teardown(test_an_election_waits_for_a_late_heartbeat_and_not_longer_than_before, end),
		cmocka_unit_test_teardown(test_members_far_apart_agree_on_a_leader_in_few_terms, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
