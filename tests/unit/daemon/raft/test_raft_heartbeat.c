/* Heartbeats and loss checks while bulk data is on its way: daemon/raft/heartbeat.c. */
#include "tests/unit/daemon/raft/raft_cluster.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct rc_cluster c;

/* Member 1 leads, and has sent entry 2, which is large and does not arrive. */
static void begin(void)
{
	rc_init(&c, &(struct rc_options){.n_nodes = 3, .seed = 1, .bulk_bytes = 200});
	rc_elect(&c, 1);
	assert_int_equal(rc_propose(&c, 1, 1, 1000), RAFT_OK);
	rc_lose(&c, 1, 0, 0);
}

static int end(void **state)
{
	(void)state;
	rc_fini(&c);
	return 0;
}

static void expect_empty_append(uint64_t prev_index, bool overtakes)
{
	struct raft_message message;
	assert_true(rc_take(&c, 1, 2, RAFT_MESSAGE_APPEND, &message));
	assert_int_equal(message.append.n_entries, 0);
	assert_int_equal(message.append.prev_index, prev_index);
	assert_int_equal(message.overtakes, overtakes);
}

static void test_one_loss_check_follows_bulk_data_in_each_election_timeout(void **state)
{
	(void)state;
	begin();
	for (unsigned beat = 1; beat <= 5; beat++) {
		assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
		if (beat * RC_HEARTBEAT_US == RC_TIMEOUT_MIN_US)
			expect_empty_append(2, false);
		expect_empty_append(1, true);
		assert_int_equal(rc_count(&c, 1, 2, 0), 0);
	}
}

static void test_a_reconnect_brings_the_loss_check_forward(void **state)
{
	(void)state;
	begin();
	assert_int_equal(rc_step(&c, 1, &(struct raft_event){.type = RAFT_EVENT_PEER_UP, .peer = 2}), RAFT_OK);
	assert_int_equal(rc_timeout(&c, 1), RAFT_OK);
	expect_empty_append(2, false);
}

/* Member 2 has an empty log, so it rejects an AppendEntries with prevLogIndex 1. The reply must wait until the new term is synced. */
static void reject_while_the_term_is_synced(void)
{
	rc_init(&c, &(struct rc_options){.n_nodes = 3, .seed = 1});
	c.scripted = true;
	rc_start(&c, 2);
	struct raft_message probe = {
		.type = RAFT_MESSAGE_APPEND, .from = 1, .to = 2, .term = 2, .append = {.prev_index = 1, .prev_term = 1}};
	assert_int_equal(rc_message(&c, &probe), RAFT_OK);
	assert_int_equal(rc_count(&c, 2, 1, 0), 0);
}

static struct raft_message reply_after_the_sync(void)
{
	struct raft_message reply;

	rc_persist(&c, 2);
	assert_true(rc_take(&c, 2, 1, RAFT_MESSAGE_APPEND_REPLY, &reply));
	return reply;
}

/* Without the rejection, the leader would not learn that entries are missing until it probes again, an election timeout later. */
static void test_a_heartbeat_does_not_replace_a_rejection_that_waits_for_the_disk(void **state)
{
	(void)state;
	reject_while_the_term_is_synced();
	struct raft_message heartbeat = {.type = RAFT_MESSAGE_APPEND, .from = 1, .to = 2, .term = 2, .append = {.round = 1}};
	assert_int_equal(rc_message(&c, &heartbeat), RAFT_OK);

	struct raft_message reply = reply_after_the_sync();
	assert_true(reply.append_reply.rejected);
	assert_int_equal(reply.append_reply.prev_index, 1);
	assert_int_equal(reply.append_reply.round, 1);
}

static void test_the_missing_entry_replaces_a_rejection_that_waits_for_the_disk(void **state)
{
	(void)state;
	reject_while_the_term_is_synced();
	const uint64_t value = 1;
	struct raft_entry entry = {.term = 1, .type = RAFT_ENTRY_COMMAND, .size = sizeof value, .data = (const void *)&value};
	struct raft_message append = {.type = RAFT_MESSAGE_APPEND, .from = 1, .to = 2, .term = 2};
	append.append.entries = &entry;
	append.append.n_entries = 1;
	assert_int_equal(rc_message(&c, &append), RAFT_OK);

	assert_false(reply_after_the_sync().append_reply.rejected);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_one_loss_check_follows_bulk_data_in_each_election_timeout, end),
		cmocka_unit_test_teardown(test_a_reconnect_brings_the_loss_check_forward, end),
		cmocka_unit_test_teardown(test_a_heartbeat_does_not_replace_a_rejection_that_waits_for_the_disk, end),
		cmocka_unit_test_teardown(test_the_missing_entry_replaces_a_rejection_that_waits_for_the_disk, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
