/*
 * Tests the timestamps of log entries in clusters whose members have wrong wall clocks.
 */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include "daemon/replicator/entries/entries.h"

#include <errno.h>

#define HOUR_MS 3600000
#define WRONG_MS (80ll * 365 * 24 * HOUR_MS) /* an offset that puts a wall clock into the next century */

static struct replica_cluster *start_at(unsigned level_max)
{
	struct replica_cluster *cluster = cluster_new(3);
	for (unsigned id = 1; id <= 3; id++)
		cluster_node(cluster, id)->level_max = level_max;
	cluster_start_all(cluster);
	assert_true(cluster_elect(cluster) != 0);
	cluster_run_ms(cluster, 2000);
	return cluster;
}

/* Writes an entry, and returns how far its timestamp is ahead of the true time. */
static int64_t ahead_ms(struct replica_cluster *cluster)
{
	unsigned leader = cluster_leader(cluster);
	uint64_t now_ms = cluster_right_ms(cluster);
	cluster_write(cluster, leader, 1, 10);
	return (int64_t)(cluster_node(cluster, leader)->last_time_ms - now_ms);
}

static void kill_leader(struct replica_cluster *cluster)
{
	unsigned leader = cluster_leader(cluster);
	cluster_kill(cluster, leader);
	assert_true(cluster_elect(cluster) != 0);
	assert_int_equal(cluster_start(cluster, leader), 0);
	cluster_run_ms(cluster, 500);
}

static void wall_clock_of_a_leader_does_not_count(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster_node(cluster, cluster_leader(cluster))->wall_offset_ms = WRONG_MS;
	assert_in_range(ahead_ms(cluster) + 1000, 0, 2000);
	for (unsigned id = 1; id <= 3; id++)
		cluster_node(cluster, id)->wall_offset_ms = id % 2 == 0 ? -HOUR_MS : WRONG_MS;
	for (unsigned k = 0; k < 3; k++) {
		cluster_run_ms(cluster, 3000); /* no entries are written meanwhile, so only heartbeats carry the cluster's time */
		kill_leader(cluster);
		assert_in_range(ahead_ms(cluster) + 1000, 0, 2000);
	}
	cluster_free(cluster);
}

/* A delayed append with an old time arrives after the leader has died, so no later append corrects it. */
static void an_old_append_does_not_set_the_clock_back(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	unsigned leader = cluster_leader(cluster);
	struct wire_message old = {.type = WIRE_APPEND, .from = leader, .term = cluster_status(cluster, leader).term};
	old.from_incarnation = cluster_status(cluster, leader).incarnation;
	old.append.round = 1;
	old.append.time_ms = cluster_right_ms(cluster);
	cluster_run_ms(cluster, 20000);
	cluster_kill(cluster, leader);
	for (unsigned id = 1; id <= 3; id++) {
		old.to = id;
		if (id != leader)
			cluster_arrives(cluster, old);
	}
	assert_true(cluster_elect(cluster) != 0);
	assert_in_range(ahead_ms(cluster) + 1000, 0, 2000);
	cluster_free(cluster);
}

/* After all members restart, the cluster's time is the later of the wall clock and the last entry's timestamp. */
static void after_a_restart_of_all_the_wall_clock_counts_if_it_is_later(void **state)
{
	(void)state;
	for (int k = 0; k < 2; k++) {
		struct replica_cluster *cluster = start_at(0);
		assert_in_range(ahead_ms(cluster) + 1000, 0, 2000);
		for (unsigned id = 1; id <= 3; id++) {
			cluster_kill(cluster, id);
			cluster_node(cluster, id)->wall_offset_ms = k == 0 ? HOUR_MS : -HOUR_MS;
		}
		cluster_start_all(cluster);
		assert_true(cluster_elect(cluster) != 0);
		cluster_run_ms(cluster, 100); /* The leader polls the clocks. */
		assert_in_range(ahead_ms(cluster) + (k == 0 ? 0 : HOUR_MS), HOUR_MS - 3000, HOUR_MS + 1000);
		cluster_free(cluster);
	}
}

/* At feature level 2, a clock that is wrong only briefly moves the cluster's time forward permanently. Raising the level resets the time.
 */
static void the_rise_from_level_2_resets_the_clock(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(2);
	struct node *leader = cluster_node(cluster, cluster_leader(cluster));
	leader->wall_offset_ms = WRONG_MS;
	cluster_run_ms(cluster, 1);
	assert_true(ahead_ms(cluster) > WRONG_MS - 1000);
	leader->wall_offset_ms = 0;
	cluster_run_ms(cluster, 1);
	assert_true(ahead_ms(cluster) > WRONG_MS - 10000);
	for (unsigned id = 1; id <= 3; id++) {
		cluster_kill(cluster, id);
		cluster_node(cluster, id)->level_max = 0;
		assert_int_equal(cluster_start(cluster, id), 0);
		cluster_run_ms(cluster, 4000);
	}
	assert_int_equal(cluster_status(cluster, 1).level, RAFT_LEVEL_MAX);
	for (unsigned k = 0; k < 3; k++) {
		assert_in_range(ahead_ms(cluster) + 1000, 0, 2000);
		kill_leader(cluster);
	}
	cluster_free(cluster);
}

/* The clocks of a quorum --------------------------------------------------------------------------------- */

static void set_clocks(struct replica_cluster *cluster, int64_t first_ms, int64_t second_ms, int64_t third_ms)
{
	cluster_node(cluster, 1)->wall_offset_ms = first_ms;
	cluster_node(cluster, 2)->wall_offset_ms = second_ms;
	cluster_node(cluster, 3)->wall_offset_ms = third_ms;
}

/* Waits until the leader accepts commands, then asserts that its time is `expected_ms` ahead of the true time. */
static void expect_ahead(struct replica_cluster *cluster, int64_t expected_ms)
{
	for (unsigned ms = 0; ms < 5000; ms++) {
		if (cluster_leader(cluster) != 0 && cluster_status(cluster, cluster_leader(cluster)).time_ms != 0)
			break;
		cluster_run_ms(cluster, 1);
	}
	assert_in_range(ahead_ms(cluster) - expected_ms + 1000, 0, 2000);
}

static void kill_all(struct replica_cluster *cluster)
{
	for (unsigned id = 1; id <= cluster->n; id++)
		cluster_kill(cluster, id);
}

static void the_bootstrap_member_does_not_decide(void **state)
{
	(void)state;
	for (int k = 0; k < 2; k++) {
		struct replica_cluster *cluster = cluster_new(3);
		set_clocks(cluster, k == 0 ? WRONG_MS : -HOUR_MS, 0, 0);
		cluster_start_all(cluster);
		expect_ahead(cluster, 0);
		cluster_free(cluster);
	}
}

/* After all members restart, the cluster's time must be correct whichever member is elected. So it must also have advanced during the
 * outage. */
static void after_a_restart_of_all_a_majority_decides(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	for (unsigned k = 0; k < 6; k++) {
		kill_all(cluster);
		cluster_run_ms(cluster, 5000);
		set_clocks(cluster, 0, 0, 0);
		cluster_node(cluster, 1 + k % 3)->wall_offset_ms = WRONG_MS;
		cluster_node(cluster, 1 + (k + 1 + k / 3) % 3)->wall_offset_ms = -HOUR_MS;
		cluster_start_all(cluster);
		expect_ahead(cluster, 0);
	}
	cluster_free(cluster);
}

static void two_wrong_clocks_of_the_three_that_run_are_no_majority_of_five(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_led_by_first(5);
	kill_all(cluster);
	set_clocks(cluster, WRONG_MS, WRONG_MS, 0);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(cluster_start(cluster, id), 0);
	expect_ahead(cluster, 0);
	set_clocks(cluster, -HOUR_MS, -HOUR_MS, 0);
	cluster_run_ms(cluster, 5000);
	assert_in_range(cluster_status(cluster, cluster_leader(cluster)).majority_ahead_ms + 100, 0, 200);
	cluster_free(cluster);
}

/* A leader rejects writes until it knows the cluster's time. Otherwise a key written meanwhile would expire as soon as the time jumps
 * forward. */
static void a_leader_without_the_time_takes_no_commands(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	kill_all(cluster);
	cluster->distance_ms = 5;
	cluster_start_all(cluster);
	while (cluster_leader(cluster) == 0)
		cluster_run_ms(cluster, 1);
	assert_int_equal(cluster_propose(cluster, cluster_leader(cluster), 1, 10), REPLICATOR_E_BUSY);
	expect_ahead(cluster, 0);
	cluster_free(cluster);
}

/* All wall clocks jump forward by an hour. The cluster's time must not follow, because only an operator knows whether that hour really
 * passed. */
static void a_restarted_leader_goes_on_with_the_time_that_another_member_knows(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	set_clocks(cluster, HOUR_MS, HOUR_MS, HOUR_MS);
	cluster_kill(cluster, 3);
	cluster_run_ms(cluster, 5000);
	cluster_node(cluster, 2)->cut = true; /* only member 1 gets the next entry, so only member 1 can win the election */
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	cluster_run_ms(cluster, 20);
	cluster_kill(cluster, 1);
	/* Member 1 restarts soon, because member 2 would forget the cluster's time on receiving an entry that is over 2 s old. */
	cluster_run_ms(cluster, 500);
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_node(cluster, 2)->cut = false;
	expect_ahead(cluster, 0);
	assert_int_equal(cluster_leader(cluster), 1);
	cluster_free(cluster);
}

/* A follower reports a time an hour ahead, as if its monotonic clock had jumped during a suspend. */
static void the_time_that_one_member_knows_does_not_pass_the_clocks(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	kill_all(cluster);
	cluster->distance_ms = 5;
	assert_int_equal(cluster_start(cluster, 1), 0);
	assert_int_equal(cluster_start(cluster, 2), 0);
	for (unsigned ms = 0; ms < 5000; ms++) {
		cluster_run_ms(cluster, 1);
		unsigned leader = cluster_leader(cluster);
		if (leader != 0 && cluster_status(cluster, leader).time_ms != 0)
			break;
		for (struct frame *frame = leader != 0 ? cluster_node(cluster, leader)->inbox : NULL; frame != NULL; frame = frame->next) {
			struct wire_message answer;
			if (wire_decode(frame->bytes, frame->len, NULL, 0, &answer) != WIRE_OK || answer.type != WIRE_CLOCK_ANSWER)
				continue;
			answer.clock_answer.time_ms = cluster_right_ms(cluster) + HOUR_MS;
			wire_encode(&answer, frame->bytes);
		}
	}
	expect_ahead(cluster, 0);
	cluster_free(cluster);
}

static void decades_since_1970_have_not_passed(void **state)
{
	(void)state;
	struct replica_cluster *cluster = cluster_new(3);
	int64_t unset_ms = 1000 - (int64_t)cluster_right_ms(cluster);
	set_clocks(cluster, unset_ms, unset_ms, unset_ms);
	cluster_start_all(cluster);
	assert_true(cluster_elect(cluster) != 0);
	expect_ahead(cluster, unset_ms);
	kill_all(cluster);
	set_clocks(cluster, 0, 0, 0);
	cluster_start_all(cluster);
	expect_ahead(cluster, unset_ms);
	assert_true(cluster_status(cluster, cluster_leader(cluster)).majority_ahead_ms > -unset_ms - 2000);
	cluster_free(cluster);
}

static void the_time_follows_a_majority_by_a_thousandth(void **state)
{
	(void)state;
	static const struct {
		int64_t first_ms, second_ms, gained_ms;
	} cases[] = {{HOUR_MS, HOUR_MS, 40}, {-HOUR_MS, -HOUR_MS, -40}, {15, 15, 15}, {HOUR_MS, 0, 0}, {0, -HOUR_MS, 0}};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		struct replica_cluster *cluster = start_at(0);
		int64_t before_ms = ahead_ms(cluster);
		set_clocks(cluster, cases[k].first_ms, cases[k].second_ms, 0);
		cluster_run_ms(cluster, 41000);
		assert_in_range(ahead_ms(cluster) - before_ms - cases[k].gained_ms + 3, 0, 6);
		cluster_free(cluster);
	}
}

static int step(struct replica_cluster *cluster, unsigned id, int64_t step_ms)
{
	const struct replicator_command command = {(const uint8_t *)"step", 4};
	return replicator_step_time(cluster_node(cluster, id)->replica, step_ms, &command, cluster->next_ticket++);
}

/* After 20 s without entries, the leader sets the cluster's time back by only 10 s, so the log's timestamps still increase. The leader
 * then dies before it announces the new time. */
static void a_step_back_is_not_undone_by_the_next_leader(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	set_clocks(cluster, -10000, -10000, -10000);
	cluster_run_ms(cluster, 20000);
	assert_int_equal(step(cluster, 1, -10000), 0);
	cluster_kill(cluster, 1);
	expect_ahead(cluster, -10000);
	cluster_free(cluster);
}

/* The followers get heartbeats but never the entry that changes the time, so their time must stay unchanged. */
static void a_step_that_is_lost_leaves_no_trace(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster_node(cluster, 2)->deaf = cluster_node(cluster, 3)->deaf = true;
	assert_int_equal(step(cluster, 1, HOUR_MS), 0);
	cluster_run_ms(cluster, 120);
	cluster_kill(cluster, 1);
	for (unsigned id = 2; id <= 3; id++) {
		struct node *node = cluster_node(cluster, id);
		for (struct frame *frame = node->inbox; frame != NULL; frame = frame->next)
			if (memmem(frame->bytes, frame->len, "step", 4) != NULL)
				frame->bytes[0] ^= 1;
		node->deaf = false;
	}
	cluster_run_ms(cluster, 10);
	expect_ahead(cluster, 0);
	cluster_free(cluster);
}

static void a_step_needs_a_date(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	assert_int_equal(step(cluster, 2, HOUR_MS), REPLICATOR_E_NOT_LEADER);
	assert_int_equal(step(cluster, 1, -WRONG_MS), -EINVAL);
	assert_int_equal(step(cluster, 1, INT64_MAX), -EINVAL);
	expect_ahead(cluster, 0);
	cluster_free(cluster);
}

/* A step forward would end TTLs early. Whichever member leads the rise from level 3 or 4, a quorum's clocks decide. */
static void a_wrong_clock_does_not_move_the_time_of_old_data(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 6; k++) {
		struct replica_cluster *cluster = start_at(3 + k % 2);
		expect_ahead(cluster, 0);
		kill_all(cluster);
		for (unsigned id = 1; id <= 3; id++)
			cluster_node(cluster, id)->level_max = 0;
		cluster_node(cluster, 1 + k / 2)->wall_offset_ms = HOUR_MS;
		cluster_start_all(cluster);
		cluster_run_ms(cluster, 4000);
		assert_int_equal(cluster_status(cluster, 1).level, RAFT_LEVEL_MAX);
		expect_ahead(cluster, 0);
		cluster_free(cluster);
	}
}

/* Runs until a leader has checked its time, and returns how far that time would be ahead of the true time after its step. */
static int64_t checked_ahead_ms(struct replica_cluster *cluster)
{
	struct replicator_status status = {0};
	for (unsigned ms = 0; ms < 5000 && (status.time_ms == 0 || status.time_may_lag); ms++) {
		cluster_run_ms(cluster, 1);
		if (cluster_leader(cluster) != 0)
			status = cluster_status(cluster, cluster_leader(cluster));
	}
	assert_false(status.time_may_lag);
	return (int64_t)(status.time_ms - cluster_right_ms(cluster)) + status.majority_ahead_ms;
}

static void a_new_leader_measures_the_delay_of_appends(void **state)
{
	(void)state;
	for (int64_t set_ms = 0; set_ms <= 1000; set_ms += 1000) {
		struct replica_cluster *cluster = start_at(0);
		cluster->distance_ms = 30;
		set_clocks(cluster, set_ms, set_ms, set_ms);
		cluster_run_ms(cluster, 500);
		cluster_kill(cluster, 1);
		assert_in_range(checked_ahead_ms(cluster) - set_ms + 2, 0, 4);
		cluster_free(cluster);
	}
}

/* The followers read the dead leader's last appends a second late, and the next leader's own clock is behind by more than that. */
static void a_slow_clock_does_not_tell_a_new_leader_that_its_time_is_right(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster_node(cluster, 2)->deaf = cluster_node(cluster, 3)->deaf = true;
	cluster_run_ms(cluster, 120);
	cluster->now_us += 1000000;
	cluster_kill(cluster, 1);
	cluster_node(cluster, 2)->deaf = cluster_node(cluster, 3)->deaf = false;
	set_clocks(cluster, 0, -30000, -30000);
	while (cluster_leader(cluster) == 0)
		cluster_run_ms(cluster, 1);
	assert_true(cluster_status(cluster, cluster_leader(cluster)).time_may_lag);
	cluster_free(cluster);
}

/* The leader's clock is a second ahead. A follower's reply takes two seconds, so the leader's clock lies within that reading. */
static void a_late_reading_does_not_confirm_the_leaders_clock(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	set_clocks(cluster, 1000, 0, 0);
	for (unsigned round = 0; round < 4; round++) {
		cluster_node(cluster, 3)->deaf = round % 2 == 0;
		for (unsigned ms = 0; ms < 3900; ms++) {
			cluster_run_ms(cluster, 1);
			assert_in_range(cluster_status(cluster, 1).majority_ahead_ms + 2, 0, 4);
		}
	}
	cluster_free(cluster);
}

/* Gives member 2 an entry that is `lag_ms` ahead of its time, and then a step back by six seconds. */
static struct replicator *receive_step_back(struct replica_cluster *cluster, uint64_t lag_ms)
{
	struct replicator *follower = cluster_node(cluster, 2)->replica;
	uint64_t leader_ms = cluster_right_ms(cluster) + lag_ms;
	const struct raft_entry entries[] = {{.type = RAFT_ENTRY_COMMAND, .time_ms = leader_ms},
					     {.type = RAFT_ENTRY_COMMAND, .time_ms = leader_ms - 6000}};
	replica_clock_entries(follower, entries, 2);
	return follower;
}

/* The follower's time lags by almost as much as the step goes back, so only the log's timestamps show the step. */
static void a_follower_that_lags_notices_a_step_back(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	assert_true(replica_clock_is_waiting(receive_step_back(cluster, 5000)));
	cluster_free(cluster);
}

static void a_follower_forgets_a_step_back_that_is_truncated(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	struct replicator *follower = receive_step_back(cluster, 0);
	assert_false(replica_clock_is_waiting(follower));
	replica_clock_truncate(follower);
	assert_true(replica_clock_is_waiting(follower));
	cluster_free(cluster);
}

/* The leader dies before it has sent its new time, and the clocks are corrected during the election. Members that had forgotten their time
 * would take it from those clocks, which would skip the step's length. */
static void a_step_back_outlasts_its_leader_and_the_clocks(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
	assert_int_equal(step(cluster, 1, -40000), 0);
	cluster_node(cluster, 1)->deaf = true;
	cluster_run_ms(cluster, 5);
	cluster_kill(cluster, 1);
	expect_ahead(cluster, -40000);
	cluster_free(cluster);
}

/* The followers read the dead leader's last appends only after two minutes, which is too large a lag for raftd to step. */
static void appends_that_waited_for_minutes_leave_no_lag(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster_node(cluster, 2)->deaf = cluster_node(cluster, 3)->deaf = true;
	cluster_run_ms(cluster, 120);
	cluster_kill(cluster, 1);
	cluster->now_us += 120000000;
	cluster_node(cluster, 2)->deaf = cluster_node(cluster, 3)->deaf = false;
	assert_in_range(checked_ahead_ms(cluster) + 2, 0, 4);
	cluster_free(cluster);
}

/* A late reply has the number that a query from before a reboot would have had at the same reading of the monotonic clock. */
static void a_reply_from_before_a_reboot_does_not_count(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	struct replicator *leader = cluster_node(cluster, 1)->replica;
	const struct replica_peer *peer = replica_find_peer(leader, 2);
	struct wire_message reply = {
		.type = WIRE_CLOCK_ANSWER, .from = 2, .from_incarnation = cluster_status(cluster, 2).incarnation, .to = 1};
	leader->options.raft.seed = UINT64_C(1) << 40; /* as large as a random one */
	cluster_node(cluster, 2)->cut = true;
	cluster_run_ms(cluster, 2500);
	reply.clock_answer.number = leader->poll.asked_us;
	reply.clock_answer.wall_ms = 1000;
	cluster_node(cluster, 2)->cut = false;
	cluster_arrives(cluster, reply);
	cluster_run_ms(cluster, 1);
	assert_true(peer->reading.wall.ms > reply.clock_answer.wall_ms);
	cluster_free(cluster);
}

/* Member 2 is paused after it has read its clock, and receives the appends of the pause in the same iteration. */
static void a_pause_within_an_iteration_does_not_put_the_time_ahead(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	struct node *node = cluster_node(cluster, 2);
	struct replicator *replica = node->replica;
	uint64_t began_us = cluster->now_us, began_ms = cluster_right_ms(cluster);
	for (unsigned ms = 0; ms < 120; ms++) {
		cluster->now_us += 1000;
		assert_int_equal(replica_process(cluster_node(cluster, 1)->replica, cluster->now_us, cluster_right_ms(cluster)), 0);
	}
	assert_non_null(node->inbox);
	assert_int_equal(replica_process(replica, began_us, began_ms), 0);
	assert_true(replicator_time_ms(replica) <= cluster_right_ms(cluster));
	cluster_free(cluster);
}

/* Member 2 is paused after it has read its clock, and then replies to a query that was sent during the pause. */
static void a_pause_within_an_iteration_does_not_age_a_clock_reading(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	struct replicator *leader = cluster_node(cluster, 1)->replica;
	uint64_t began_us = cluster->now_us, began_ms = cluster_right_ms(cluster);
	cluster->now_us += 100000;
	leader->poll.due_us = cluster->now_us;
	assert_int_equal(replica_process(leader, cluster->now_us, cluster_right_ms(cluster)), 0);
	assert_int_equal(replica_process(cluster_node(cluster, 2)->replica, began_us, began_ms), 0);
	assert_int_equal(replica_process(leader, cluster->now_us, cluster_right_ms(cluster)), 0);
	assert_int_equal(replica_find_peer(leader, 2)->reading.wall.ms, cluster_right_ms(cluster));
	cluster_free(cluster);
}

/* All wall clocks gain 8 % for 20 seconds, which is a new lag in every round trip. The leader steps each lag, as raftd does. */
static void fast_wall_clocks_cause_one_step_per_poll(void **state)
{
	(void)state;
	const struct replicator_command command = {(const uint8_t *)"step", 4};
	struct replica_cluster *cluster = start_at(0);
	struct node *leader = cluster_node(cluster, 1);
	leader->n_plain_lines = 0;
	cluster->distance_ms = 30;
	for (unsigned ms = 0; ms < 20000; ms++) {
		for (unsigned id = 1; id <= 3; id++)
			cluster_node(cluster, id)->wall_offset_ms = ms / 12;
		cluster_run_ms(cluster, 1);
		int64_t lag_ms = cluster_status(cluster, 1).majority_ahead_ms;
		if (lag_ms > 2)
			assert_int_equal(replicator_step_time(leader->replica, lag_ms, &command, cluster->next_ticket++), 0);
	}
	assert_in_range(cluster_status(cluster, 1).time_steps, 9, 12);
	assert_in_range(cluster_status(cluster, 1).clock_ahead_ms, 0, 250);
	assert_int_equal(leader->n_plain_lines, 1);
	cluster_free(cluster);
}

/* Runs the cluster while its leader steps each lag, as raftd does. All wall clocks gain gain_ms in every tenth millisecond. */
static void run_stepping(struct replica_cluster *cluster, unsigned duration_ms, int64_t gain_ms)
{
	const struct replicator_command command = {(const uint8_t *)"step", 4};
	for (unsigned ms = 0; ms < duration_ms; ms++) {
		for (unsigned id = 1; id <= cluster->n && ms % 10 == 0; id++)
			cluster_node(cluster, id)->wall_offset_ms += gain_ms;
		cluster_run_ms(cluster, 1);
		unsigned leader = cluster_leader(cluster);
		int64_t lag_ms = leader != 0 ? cluster_status(cluster, leader).majority_ahead_ms : 0;
		if (lag_ms <= 2)
			continue;
		assert_int_equal(replicator_step_time(cluster_node(cluster, leader)->replica, lag_ms, &command, cluster->next_ticket++), 0);
	}
}

static void transfer_to(struct replica_cluster *cluster, unsigned id)
{
	assert_int_equal(replicator_transfer(cluster_node(cluster, cluster_leader(cluster))->replica, id), 0);
	run_stepping(cluster, 200, 0);
	assert_int_equal(cluster_leader(cluster), id);
}

/* Each new leader inherits a time that lags by the delay of an append. NTP is named only when the clocks then begin to run fast. */
static void steps_after_transfers_are_not_blamed_on_ntp(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster->distance_ms = 10;
	run_stepping(cluster, 3000, 0);
	for (unsigned k = 1; k <= 6; k++) {
		unsigned id = (k % 3) + 1;
		uint64_t n_steps = cluster_status(cluster, id).time_steps;
		transfer_to(cluster, id);
		assert_true(cluster_status(cluster, id).time_steps > n_steps);
		assert_false(cluster_journal_has(cluster, id, "NTP"));
	}
	run_stepping(cluster, 7000, 1);
	assert_true(cluster_journal_has(cluster, 1, "NTP"));
	cluster_free(cluster);
}

/* The first reply to a new leader comes from a slow clock, which hides a part of the lag until the second reply arrives. */
static void a_late_reply_to_a_new_leader_is_not_blamed_on_ntp(void **state)
{
	(void)state;
	struct replica_cluster *cluster = start_at(0);
	cluster->distance_ms = 10;
	run_stepping(cluster, 100, 0);
	cluster_node(cluster, 2)->wall_offset_ms = cluster_node(cluster, 3)->wall_offset_ms = 100;
	cluster_node(cluster, 3)->deaf = true;
	transfer_to(cluster, 2);
	uint64_t n_steps = cluster_status(cluster, 2).time_steps;
	assert_true(n_steps > 0);
	cluster_node(cluster, 3)->deaf = false;
	run_stepping(cluster, 5000, 0);
	assert_true(cluster_status(cluster, 2).time_steps > n_steps);
	assert_false(cluster_journal_has(cluster, 2, "NTP"));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(wall_clock_of_a_leader_does_not_count),
		cmocka_unit_test(an_old_append_does_not_set_the_clock_back),
		cmocka_unit_test(after_a_restart_of_all_the_wall_clock_counts_if_it_is_later),
		cmocka_unit_test(the_rise_from_level_2_resets_the_clock),
		cmocka_unit_test(the_bootstrap_member_does_not_decide),
		cmocka_unit_test(after_a_restart_of_all_a_majority_decides),
		cmocka_unit_test(two_wrong_clocks_of_the_three_that_run_are_no_majority_of_five),
		cmocka_unit_test(a_leader_without_the_time_takes_no_commands),
		cmocka_unit_test(a_restarted_leader_goes_on_with_the_time_that_another_member_knows),
		cmocka_unit_test(the_time_that_one_member_knows_does_not_pass_the_clocks),
		cmocka_unit_test(decades_since_1970_have_not_passed),
		cmocka_unit_test(the_time_follows_a_majority_by_a_thousandth),
		cmocka_unit_test(a_step_back_is_not_undone_by_the_next_leader),
		cmocka_unit_test(a_step_that_is_lost_leaves_no_trace),
		cmocka_unit_test(a_step_needs_a_date),
		cmocka_unit_test(a_wrong_clock_does_not_move_the_time_of_old_data),
		cmocka_unit_test(a_new_leader_measures_the_delay_of_appends),
		cmocka_unit_test(a_slow_clock_does_not_tell_a_new_leader_that_its_time_is_right),
		cmocka_unit_test(a_late_reading_does_not_confirm_the_leaders_clock),
		cmocka_unit_test(a_follower_that_lags_notices_a_step_back),
		cmocka_unit_test(a_follower_forgets_a_step_back_that_is_truncated),
		cmocka_unit_test(a_step_back_outlasts_its_leader_and_the_clocks),
		cmocka_unit_test(appends_that_waited_for_minutes_leave_no_lag),
		cmocka_unit_test(a_reply_from_before_a_reboot_does_not_count),
		cmocka_unit_test(a_pause_within_an_iteration_does_not_age_a_clock_reading),
		cmocka_unit_test(a_pause_within_an_iteration_does_not_put_the_time_ahead),
		cmocka_unit_test(fast_wall_clocks_cause_one_step_per_poll),
		cmocka_unit_test(steps_after_transfers_are_not_blamed_on_ntp),
		cmocka_unit_test(a_late_reply_to_a_new_leader_is_not_blamed_on_ntp),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
