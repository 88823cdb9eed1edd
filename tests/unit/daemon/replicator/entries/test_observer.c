/* The observer beside real cores: when a beat begins, which answers count for it, and how many beats are kept. */
#include "daemon/replicator/entries/entries.h"
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static struct rc_cluster c;
static struct replicator replicas[RC_NODES_MAX + 1]; /* only what the observer uses is filled in */

static uint64_t read_clock_us(void *arg, clockid_t clock)
{
	(void)arg, (void)clock;
	return c.now_us;
}

static void observe(const struct rc_node *node, const struct raft_event *event)
{
	struct replicator *replica = &replicas[node->id];

	replica->options.read_clock_us = read_clock_us;
	replica->options.raft.heartbeat_us = RC_HEARTBEAT_US;
	replica->options.raft.election_timeout_min_us = RC_TIMEOUT_MIN_US;
	replica->core = node->core;
	replica->now_us = event->now_us;
	raft_get_own_status(node->core, &replica->status);
	replica_observe(replica, event, &node->last);
}

static void begin(unsigned n_nodes, unsigned n_learners)
{
	struct rc_options options = {.n_nodes = n_nodes, .n_learners = n_learners, .seed = 23};

	rc_init(&c, &options);
	memset(replicas, 0, sizeof replicas);
	c.after_step = observe;
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

/* Returns NULL if there is no such beat. The next call overwrites the result. */
static const struct replicator_beat *beat_after(uint64_t id, uint64_t number)
{
	static struct replicator_beat beat;

	return replicator_get_beats(&replicas[id], number, &beat, 1) == 1 ? &beat : NULL;
}

static const struct replicator_beat *newest(uint64_t id)
{
	return beat_after(id, replicas[id].observer.newest_beat - 1);
}

/* The member answers the oldest append that member 1 has sent to it. */
static void answer(uint64_t from)
{
	struct raft_message append = {0};

	assert_true(rc_take(&c, 1, from, RAFT_MESSAGE_APPEND, &append));
	struct raft_message m = {.type = RAFT_MESSAGE_APPEND_REPLY, .from = from, .to = 1, .term = append.term};
	m.append_reply.round = append.append.round;
	m.append_reply.match = append.append.prev_index;
	assert_int_equal(rc_message(&c, &m), RAFT_OK);
}

static void test_an_idle_leader_beats_regularly_and_all_answer(void **state)
{
	(void)state;
	begin(3, 0);
	rc_start_all(&c);
	assert_true(rc_run_until_leader(&c, 5000 * RC_MS));
	uint64_t leader = rc_leader(&c);
	rc_run_us(&c, 10 * RC_HEARTBEAT_US);
	uint64_t first = newest(leader)->number;
	rc_run_us(&c, 10 * RC_HEARTBEAT_US);
	assert_in_range(newest(leader)->number - first, 9, 11);
	const struct replicator_beat *beat = beat_after(leader, first);
	const struct replicator_beat before = *beat;
	beat = beat_after(leader, beat->number);
	assert_int_equal(beat->number, before.number + 1);
	assert_int_equal(before.age_us - beat->age_us, RC_HEARTBEAT_US);
	assert_int_equal(before.n_answers, 2);
	assert_true(before.quorum && before.quorum_us == before.answers[0].after_us);
	assert_true(before.answers[0].id != before.answers[1].id && before.answers[0].id != leader);
	assert_true(before.answers[0].after_us <= before.answers[1].after_us);
	assert_int_equal(before.term, rc_status(&c, leader)->hard_state.term);
}

static void test_a_dead_member_begins_no_beat_of_its_own(void **state)
{
	(void)state;
	begin(3, 0);
	rc_start_all(&c);
	assert_true(rc_run_until_leader(&c, 5000 * RC_MS));
	uint64_t leader = rc_leader(&c);
	rc_isolate(&c, leader % 3 + 1, true);
	rc_run_us(&c, 10 * RC_HEARTBEAT_US + RC_HEARTBEAT_US / 3);
	uint64_t first = newest(leader)->number;
	rc_run_us(&c, 20 * RC_HEARTBEAT_US);
	assert_in_range(newest(leader)->number - first, 19, 21);
	for (const struct replicator_beat *beat = beat_after(leader, first);
	     beat->number < replicas[leader].observer.newest_beat; beat = beat_after(leader, beat->number))
		assert_true(beat->quorum && beat->n_answers == 1);
}

static void test_the_first_answer_of_a_member_counts_once_and_a_quorum_needs_voters(void **state)
{
	(void)state;
	begin(5, 1); /* members 1 to 4 vote */
	rc_elect(&c, 1);
	c.now_us += RC_HEARTBEAT_US;
	assert_int_equal(rc_tick(&c, 1), RAFT_OK);
	uint64_t number = newest(1)->number;
	assert_int_equal(newest(1)->n_answers, 0);
	c.now_us += 300;
	answer(5);
	c.now_us += 100;
	answer(2);
	assert_int_equal(newest(1)->n_answers, 2);
	assert_false(newest(1)->quorum); /* the leader and one voter of four; a learner does not count */
	c.now_us += 100;
	answer(4);
	const struct replicator_beat *beat = newest(1);
	assert_int_equal(beat->number, number);
	assert_true(beat->quorum);
	assert_int_equal(beat->quorum_us, 500);
	assert_int_equal(beat->answers[0].id, 5);
	assert_int_equal(beat->answers[0].after_us, 300);
	assert_int_equal(beat->answers[1].id, 2);
	assert_int_equal(beat->answers[1].after_us, 400);
	/* A second answer of member 4 does not count. */
	struct raft_message m = {.type = RAFT_MESSAGE_APPEND_REPLY, .from = 4, .to = 1, .term = beat->term};
	assert_int_equal(rc_message(&c, &m), RAFT_OK);
	assert_int_equal(newest(1)->n_answers, 3);
}

static void test_entries_beat_as_well_but_not_more_often(void **state)
{
	(void)state;
	begin(3, 0);
	rc_start_all(&c);
	assert_true(rc_run_until_leader(&c, 5000 * RC_MS));
	uint64_t leader = rc_leader(&c);
	uint64_t first = newest(leader)->number;
	for (unsigned k = 0; k < 200; k++) {
		assert_int_equal(rc_propose(&c, leader, 1, 10), RAFT_OK);
		rc_run_us(&c, RC_HEARTBEAT_US / 20);
	}
	assert_in_range(newest(leader)->number - first, 8, 11);
}

static void test_nothing_beats_without_a_quorum_and_numbers_go_on_afterwards(void **state)
{
	(void)state;
	begin(3, 0);
	rc_start_all(&c);
	assert_true(rc_run_until_leader(&c, 5000 * RC_MS));
	uint64_t leader = rc_leader(&c);
	rc_isolate(&c, leader, true);
	rc_run_us(&c, 3 * RC_TIMEOUT_MAX_US);
	uint64_t last = newest(leader)->number;
	assert_false(newest(leader)->quorum);
	rc_run_us(&c, 3 * RC_TIMEOUT_MAX_US);
	assert_int_equal(newest(leader)->number, last);
	rc_heal(&c);
	rc_run_us(&c, 3 * RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_transfer(&c, rc_leader(&c), leader), RAFT_OK);
	rc_run_us(&c, RC_TIMEOUT_MAX_US);
	assert_int_equal(rc_leader(&c), leader);
	assert_true(newest(leader)->number > last);
	assert_int_equal(newest(leader)->term, rc_status(&c, leader)->hard_state.term);
}

static void test_the_newest_are_kept(void **state)
{
	(void)state;
	begin(3, 0);
	rc_start_all(&c);
	assert_true(rc_run_until_leader(&c, 5000 * RC_MS));
	uint64_t leader = rc_leader(&c);
	rc_run_us(&c, (REPLICA_BEATS_KEPT + 20) * RC_HEARTBEAT_US);
	uint64_t last = newest(leader)->number;
	assert_true(last > REPLICA_BEATS_KEPT);
	assert_int_equal(beat_after(leader, 0)->number, last - REPLICA_BEATS_KEPT + 1);
	assert_int_equal(beat_after(leader, last - 1)->number, last);
	assert_null(beat_after(leader, last));
	assert_null(beat_after(leader, UINT64_MAX));
	assert_null(beat_after(leader % 3 + 1, 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_an_idle_leader_beats_regularly_and_all_answer, end),
		cmocka_unit_test_teardown(test_a_dead_member_begins_no_beat_of_its_own, end),
		cmocka_unit_test_teardown(test_the_first_answer_of_a_member_counts_once_and_a_quorum_needs_voters, end),
		cmocka_unit_test_teardown(test_entries_beat_as_well_but_not_more_often, end),
		cmocka_unit_test_teardown(test_nothing_beats_without_a_quorum_and_numbers_go_on_afterwards, end),
		cmocka_unit_test_teardown(test_the_newest_are_kept, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
