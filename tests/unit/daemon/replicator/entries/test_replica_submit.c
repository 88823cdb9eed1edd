/* Tests commands and reads that are submitted on any member, in situations that the simulator rarely reaches. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>

static struct replica_cluster *bootstrapped(void)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	cluster_run_ms(cluster, 2000);
	return cluster;
}

static int submit_bytes(struct replica_cluster *cluster, unsigned id, uint32_t size)
{
	static const uint8_t bytes[RAFT_ENTRY_SIZE_MAX];
	const struct replicator_command command = {bytes, size};
	return replicator_submit(cluster_node(cluster, id)->replica, &command, 1, cluster->next_ticket++);
}

/* Submits a small command and returns its ticket. */
static uint64_t submit(struct replica_cluster *cluster, unsigned id)
{
	assert_int_equal(submit_bytes(cluster, id, 10), 0);
	return cluster->next_ticket - 1;
}

static void expect_applied(struct replica_cluster *cluster, uint64_t n)
{
	for (unsigned id = 1; id <= cluster->n; id++)
		if (cluster_node(cluster, id)->replica != NULL)
			assert_int_equal(cluster_node(cluster, id)->n_applied, n);
}

/* Commands and reads on a follower finish within 10 ms, although heartbeats are 50 ms apart. */
static void a_follower_does_not_wait_for_a_heartbeat(void **state)
{
	(void)state;
	for (unsigned lease = 0; lease < 2; lease++) {
		struct replica_cluster *cluster = cluster_new(3);
		cluster->options.raft.lease = lease;
		cluster->options.raft.promise_us = lease ? cluster->options.raft.election_timeout_min_us : 0;
		cluster->options.raft.clock_drift_ppm = 10000;
		cluster_start_all(cluster);
		cluster_run_ms(cluster, 3000);
		unsigned leader = cluster_elect(cluster), follower = leader % 3 + 1;
		struct node *node = cluster_node(cluster, follower);
		for (unsigned k = 0; k < 20; k++) {
			uint64_t ticket = submit(cluster, follower);
			cluster_run_ms(cluster, 10);
			assert_int_equal(node->last_ticket, ticket);
			assert_int_equal(cluster_propose(cluster, leader, 1, 10), 0);
			cluster_run_ms(cluster, 7);
			assert_int_equal(replicator_submit_read(node->replica, 1), 0);
			cluster_run_ms(cluster, 10);
			assert_int_equal(node->n_readable, k + 1);
			assert_int_equal(node->n_applied, 2 * (k + 1));
		}
		assert_int_equal(cluster_status(cluster, leader).leased_reads > 0, lease);
		assert_int_equal(cluster_propose(cluster, follower, 1, 10), REPLICATOR_E_NOT_LEADER);
		cluster_free(cluster);
	}
}

/* To confirm a read, the leader contacts only a quorum. A member outside that quorum must still learn the commit index before the next
 * heartbeat. */
static void a_read_outside_the_quorum_does_not_wait_for_a_heartbeat(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	(void)state;
	for (unsigned id = 2; id <= 3; id++) {
		struct node *node = cluster_node(cluster, id);
		for (unsigned k = 0; k < 20; k++) {
			assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
			cluster_run_ms(cluster, 7);
			assert_int_equal(replicator_submit_read(node->replica, 1), 0);
			cluster_run_ms(cluster, 10);
			assert_int_equal(node->n_readable, k + 1);
		}
	}
	cluster_free(cluster);
}

/* The leader dies at each stage of a forwarded command. The command must be applied exactly once. */
static void a_command_outlives_its_leader_once(void **state)
{
	(void)state;
	for (unsigned ms = 0; ms < 6; ms++) {
		struct replica_cluster *cluster = bootstrapped();
		uint64_t ticket = submit(cluster, 2);
		cluster_run_ms(cluster, ms);
		cluster_kill(cluster, 1);
		cluster_run_ms(cluster, 3000);
		assert_int_equal(cluster_node(cluster, 2)->last_ticket, ticket);
		assert_int_equal(cluster_node(cluster, 2)->n_dropped, 0);
		expect_applied(cluster, 1);
		cluster_free(cluster);
	}
}

static void only_a_command_that_has_left_is_unknown(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct node *node = cluster_node(cluster, 2);
	(void)state;
	node->cut = true;
	submit(cluster, 2);
	cluster_run_ms(cluster, 2000);
	submit(cluster, 2); /* member 2 has no leader now, so this command is never sent */
	cluster_run_ms(cluster, 3100);
	assert_int_equal(node->n_dropped, 1);
	assert_int_equal(node->last_dropped, REPLICATOR_E_UNKNOWN);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(node->n_dropped, 2);
	assert_int_equal(node->last_dropped, REPLICATOR_E_TIMEOUT);
	node->cut = false;
	uint64_t ticket = submit(cluster, 2);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(node->last_ticket, ticket);
	expect_applied(cluster, 1);
	cluster_free(cluster);
}

/* A command is submitted right after a restart, while the member still needs a snapshot. */
static void a_member_that_is_behind_sends_nothing_yet(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	(void)state;
	cluster_write(cluster, 1, 1, 10);
	cluster_write(cluster, 1, 1, 10);
	cluster_kill(cluster, 2);
	for (unsigned k = 0; k < 3; k++) {
		cluster_write(cluster, 1, 1, 10);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 1)->replica), 0);
		cluster_run_ms(cluster, 500);
	}
	assert_int_equal(cluster_start(cluster, 2), 0);
	uint64_t ticket = submit(cluster, 2);
	cluster_run_ms(cluster, 2000);
	assert_true(cluster_journal_has(cluster, 2, "snapshot-installed"));
	assert_int_equal(cluster_node(cluster, 2)->last_ticket, ticket);
	expect_applied(cluster, 6);
	cluster_free(cluster);
}

/* Delivers a command to the leader, as if it were the first command of a process on member 2. `run` identifies that process. */
static void arrives(struct replica_cluster *cluster, uint64_t term, uint64_t run, uint64_t applied)
{
	const uint64_t tag[2] = {htole64(run), htole64(1)};
	const struct raft_entry entry = {.term = 1, .type = RAFT_ENTRY_SUBMITTED, .size = sizeof tag, .data = (const uint8_t *)tag};
	cluster_arrives(cluster, (struct wire_message){
					 .type = WIRE_SUBMIT,
					 .from = 2,
					 .from_incarnation = cluster_status(cluster, 2).incarnation,
					 .to = 1,
					 .term = term,
					 .submit = {.oldest = 1, .applied = applied, .n_entries = 1, .entries = &entry},
				 });
	cluster_run_ms(cluster, 20);
}

/* A member restarts so often within one term that the leader forgets its earlier processes. Replaying all the member's frames must still
 * not duplicate commands. */
static void old_frames_of_forgotten_runs_add_nothing(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	uint64_t first = cluster_status(cluster, 1).last_index;
	(void)state;
	for (unsigned pass = 0; pass < 2; pass++) {
		for (uint64_t run = 0; run < 40; run++)
			arrives(cluster, cluster_status(cluster, 1).term, run, first + run);
		cluster_run_ms(cluster, 200);
		expect_applied(cluster, 40);
	}
	cluster_free(cluster);
}

/* A re-elected leader has lost its deduplication state, so it must ignore commands that were sent for its earlier term. */
static void a_frame_for_an_earlier_term_adds_nothing(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct replicator_status before = cluster_status(cluster, 1);
	(void)state;
	arrives(cluster, before.term, 7, before.applied);
	for (unsigned from = 1; from <= 2; from++) {
		assert_int_equal(replicator_transfer(cluster_node(cluster, from)->replica, 3 - from), 0);
		cluster_run_ms(cluster, 1000);
		assert_int_equal(cluster_leader(cluster), 3 - from);
	}
	arrives(cluster, before.term, 7, before.applied);
	cluster_run_ms(cluster, 200);
	expect_applied(cluster, 1);
	cluster_free(cluster);
}

/* Member 2 submits two commands and is cut off, so that only the first reaches the leader. Returns the second ticket. */
static uint64_t submit_two_and_partition(struct replica_cluster *cluster)
{
	replicator_set_submit_timeout(cluster_node(cluster, 2)->replica, 0);
	submit(cluster, 2);
	cluster_run_ms(cluster, 1);
	cluster_node(cluster, 2)->cut = true;
	return submit(cluster, 2);
}

/* Adds three commands and compacts the logs of members 1 and 3, so that member 2 needs a snapshot. */
static void compact_others(struct replica_cluster *cluster)
{
	for (unsigned k = 0; k < 3; k++) {
		assert_int_equal(cluster_propose(cluster, 1, 1, 10), 0);
		cluster_run_ms(cluster, 200);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 1)->replica), 0);
		assert_int_equal(replicator_snapshot(cluster_node(cluster, 3)->replica), 0);
		cluster_run_ms(cluster, 200);
	}
}

static void a_snapshot_says_which_commands_are_applied(void **state)
{
	(void)state;
	for (unsigned restart = 0; restart < 2; restart++) {
		struct replica_cluster *cluster = bootstrapped();
		struct node *node = cluster_node(cluster, 2);
		uint64_t ticket = submit_two_and_partition(cluster);
		compact_others(cluster);
		if (restart) { /* the record of applied commands must survive loading a snapshot */
			for (unsigned id = 1; id <= 3; id += 2) {
				cluster_kill(cluster, id);
				assert_int_equal(cluster_start(cluster, id), 0);
			}
			cluster_run_ms(cluster, 3000);
			if (cluster_leader(cluster) == 3)
				assert_int_equal(replicator_transfer(cluster_node(cluster, 3)->replica, 1), 0);
			cluster_run_ms(cluster, 1000);
			compact_others(cluster);
		}
		node->cut = false;
		cluster_run_ms(cluster, 3000);
		assert_int_equal(node->last_dropped, REPLICATOR_E_APPLIED);
		assert_int_equal(node->n_dropped, 1);
		assert_int_equal(node->last_ticket, ticket);
		expect_applied(cluster, 5 + 3 * restart);
		cluster_free(cluster);
	}
}

/* A snapshot records the applied commands of at most 64 submitting processes. A process that the snapshot has forgotten must report its
 * command's outcome as unknown, and must not send the command again. */
static void a_snapshot_that_has_forgotten_the_run_repeats_nothing(void **state)
{
	(void)state;
	for (unsigned n_others = 63; n_others <= 64; n_others++) {
		struct replica_cluster *cluster = bootstrapped();
		struct node *node = cluster_node(cluster, 2);
		submit_two_and_partition(cluster);
		cluster_run_ms(cluster, 20);
		for (unsigned k = 0; k < n_others; k++)
			arrives(cluster, cluster_status(cluster, 1).term, 1000000 + k, cluster_status(cluster, 1).applied);
		compact_others(cluster);
		node->cut = false;
		cluster_run_ms(cluster, 3000);
		bool is_known = n_others == 63;
		assert_int_equal(node->last_dropped, is_known ? REPLICATOR_E_APPLIED : REPLICATOR_E_UNKNOWN);
		expect_applied(cluster, 4 + n_others + is_known);
		cluster_free(cluster);
	}
}

/* Stalls the followers' disks and fills the leader's limit of uncommitted entries. Returns the number of commands proposed. */
static unsigned make_busy(struct replica_cluster *cluster)
{
	unsigned n = 0;
	cluster_node(cluster, 2)->log_step_ms = cluster_node(cluster, 3)->log_step_ms = 1000000007;
	for (uint32_t size = 10000; size > 0; size /= 10)
		for (; cluster_propose(cluster, 1, 1, size) == 0; n++)
			cluster_run_ms(cluster, 1);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), REPLICATOR_E_BUSY);
	return n;
}

static void end_busy(struct replica_cluster *cluster)
{
	cluster_node(cluster, 2)->log_step_ms = cluster_node(cluster, 3)->log_step_ms = 0;
	cluster_run_ms(cluster, 2000);
}

/* Command 1 is appended before the leader gets busy, command 2 times out, and command 3 succeeds afterwards. */
static void a_busy_leader_rejects_what_it_has_not_appended(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct node *node = cluster_node(cluster, 2);
	(void)state;
	node->log_step_ms = cluster_node(cluster, 3)->log_step_ms = 1000000007;
	submit(cluster, 2);
	cluster_run_ms(cluster, 500);
	unsigned n = make_busy(cluster);
	submit(cluster, 2);
	cluster_run_ms(cluster, 4600);
	assert_int_equal(node->n_dropped, 1);
	assert_int_equal(node->last_dropped, REPLICATOR_E_UNKNOWN);
	uint64_t ticket = submit(cluster, 2);
	cluster_run_ms(cluster, 500);
	assert_int_equal(node->n_dropped, 2);
	assert_int_equal(node->last_dropped, REPLICATOR_E_TIMEOUT);
	end_busy(cluster);
	assert_int_equal(node->last_ticket, ticket);
	expect_applied(cluster, n + 2);
	cluster_free(cluster);
}

static void a_late_copy_of_a_rejected_frame_adds_nothing(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct replicator_status before = cluster_status(cluster, 1);
	(void)state;
	unsigned n = make_busy(cluster);
	arrives(cluster, before.term, 7, before.applied);
	end_busy(cluster);
	arrives(cluster, before.term, 7, before.applied);
	cluster_run_ms(cluster, 200);
	expect_applied(cluster, n);
	cluster_free(cluster);
}

/* All disks fill up, so the leader cannot transfer leadership. Then a follower gets space and submits a command. */
static void a_full_leader_rejects_commands(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		memory_disk_set_capacity(cluster_node(cluster, id)->disk, 0);
	for (unsigned k = 0; k < 400 && cluster_propose(cluster, 1, 4, 1000) != REPLICATOR_E_DISK_FULL; k++)
		cluster_run_ms(cluster, 5);
	cluster_run_ms(cluster, 1500);
	struct node *node = cluster_node(cluster, 2);
	memory_disk_set_capacity(node->disk, UINT64_MAX);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(cluster_propose(cluster, 1, 1, 10), REPLICATOR_E_DISK_FULL);
	uint64_t n = node->n_applied;
	replicator_set_submit_timeout(node->replica, 500);
	submit(cluster, 2);
	cluster_run_ms(cluster, 600);
	assert_int_equal(node->last_dropped, REPLICATOR_E_TIMEOUT);
	for (unsigned id = 1; id <= 3; id++)
		memory_disk_set_capacity(cluster_node(cluster, id)->disk, UINT64_MAX);
	cluster_run_ms(cluster, 2000);
	uint64_t ticket = submit(cluster, 2);
	cluster_run_ms(cluster, 400);
	assert_int_equal(node->last_ticket, ticket);
	expect_applied(cluster, n + 1);
	cluster_free(cluster);
}

static void requests_wait_for_the_feature_level(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	struct node *node = cluster_node(cluster, 2);
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		cluster_node(cluster, id)->level_max = RAFT_LEVEL_SERVED - 1;
	cluster_start_all(cluster);
	cluster_run_ms(cluster, 2000);
	for (unsigned id = 1; id <= 3; id++) {
		cluster_kill(cluster, id);
		cluster_node(cluster, id)->level_max = 0;
	}
	assert_int_equal(cluster_start(cluster, 1), 0);
	assert_int_equal(cluster_start(cluster, 2), 0);
	submit(cluster, 2);
	cluster_run_ms(cluster, 6000);
	assert_int_equal(node->last_dropped, REPLICATOR_E_TIMEOUT);
	assert_true(cluster_journal_has(cluster, 2, "submit-level"));
	uint64_t ticket = submit(cluster, 2);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 4000);
	assert_int_equal(node->last_ticket, ticket);
	expect_applied(cluster, 1);
	cluster_free(cluster);
}

static void what_waits_is_bounded(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct replicator *replica = cluster_node(cluster, 2)->replica;
	struct replicator_metrics metrics;
	unsigned n = 0;
	(void)state;
	assert_int_equal(submit_bytes(cluster, 2, REPLICATOR_SUBMIT_SIZE_MAX + 1), -EINVAL);
	while (n < 1000 && submit_bytes(cluster, 2, 10000) == 0)
		n++;
	assert_int_equal(submit_bytes(cluster, 2, 10000), REPLICATOR_E_BUSY);
	for (unsigned k = 0; k < 100000 && replicator_submit_read(replica, 1) == 0; k++)
		continue;
	replicator_get_metrics(replica, &metrics, sizeof metrics);
	assert_in_range(metrics.submitted_bytes, n * 10000, metrics.submitted_bytes_max);
	assert_int_equal(metrics.submitted_reads, metrics.submitted_reads_max);
	cluster_run_ms(cluster, 100);
	expect_applied(cluster, n);
	replicator_get_metrics(replica, &metrics, sizeof metrics);
	assert_int_equal(metrics.submitted_bytes + metrics.submitted_reads, 0);
	cluster_free(cluster);
}

static void the_log_shows_a_plain_command(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	struct raft_entry entry;
	uint32_t n = 0;
	(void)state;
	submit(cluster, 1);
	cluster_run_ms(cluster, 200);
	struct node *node = cluster_node(cluster, 3);
	assert_int_equal(replicator_read_log(node->replica, node->last_applied, &entry, 1, 1000, &n), 0);
	assert_int_equal(entry.type, RAFT_ENTRY_COMMAND);
	assert_int_equal(entry.size, 10);
	cluster_free(cluster);
}

static void the_program_is_notified_of_the_leader(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	const struct node *node = cluster_node(cluster, 2);
	(void)state;
	assert_int_equal(node->leader.id, 1);
	assert_string_equal(node->leader.peer, "test:1");
	unsigned n_told = node->n_leader_changes;
	cluster_write(cluster, 1, 3, 10);
	assert_int_equal(node->n_leader_changes, n_told);
	cluster_kill(cluster, 1);
	cluster_node(cluster, 3)->cut = true;
	cluster_run_ms(cluster, 2000);
	assert_int_equal(node->leader.id, 0);
	cluster_node(cluster, 3)->cut = false;
	unsigned next = cluster_elect(cluster);
	assert_int_equal(node->leader.id, next);
	assert_string_equal(node->leader.peer, next == 2 ? "test:2" : "test:3");
	cluster_free(cluster);
}

static void comparing_every_entry_names_the_first_difference(void **state)
{
	struct replica_cluster *cluster = bootstrapped();
	char text[64];
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(replicator_compare_every_entry(cluster_node(cluster, id)->replica), 0);
	for (unsigned k = 0; k < 1100; k++) { /* Propose enough entries to wrap the ring buffer of state hashes. */
		assert_int_equal(cluster_propose(cluster, 1, 64, 1), 0);
		cluster_run_ms(cluster, 2);
	}
	cluster_run_ms(cluster, 200);
	assert_false(cluster_journal_has(cluster, 1, "diverged"));
	cluster_node(cluster, 3)->hash++;
	(void)snprintf(text, sizeof text, "diverged the state after entry %llu has",
		       (unsigned long long)cluster_status(cluster, 1).last_index + 1);
	assert_int_equal(cluster_propose(cluster, 1, 50, 1), 0);
	cluster_run_ms(cluster, 200);
	assert_int_equal(cluster_node(cluster, 1)->result, REPLICATOR_E_DIVERGED);
	assert_true(cluster_journal_has(cluster, 1, text));
	assert_true(cluster_journal_has(cluster, 1, "on member 3"));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_follower_does_not_wait_for_a_heartbeat),
		cmocka_unit_test(a_read_outside_the_quorum_does_not_wait_for_a_heartbeat),
		cmocka_unit_test(a_command_outlives_its_leader_once),
		cmocka_unit_test(only_a_command_that_has_left_is_unknown),
		cmocka_unit_test(a_member_that_is_behind_sends_nothing_yet),
		cmocka_unit_test(old_frames_of_forgotten_runs_add_nothing),
		cmocka_unit_test(a_frame_for_an_earlier_term_adds_nothing),
		cmocka_unit_test(a_snapshot_says_which_commands_are_applied),
		cmocka_unit_test(a_snapshot_that_has_forgotten_the_run_repeats_nothing),
		cmocka_unit_test(a_busy_leader_rejects_what_it_has_not_appended),
		cmocka_unit_test(a_late_copy_of_a_rejected_frame_adds_nothing),
		cmocka_unit_test(a_full_leader_rejects_commands),
		cmocka_unit_test(requests_wait_for_the_feature_level),
		cmocka_unit_test(what_waits_is_bounded),
		cmocka_unit_test(the_log_shows_a_plain_command),
		cmocka_unit_test(the_program_is_notified_of_the_leader),
		cmocka_unit_test(comparing_every_entry_names_the_first_difference),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
