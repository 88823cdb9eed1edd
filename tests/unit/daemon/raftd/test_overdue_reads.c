/* Tests how the leader lets reads wait for the removal of overdue keys. The test mocks the replicator, the clock and the replies. */
#include "common/base/clock.h"

static uint64_t now_us_of_test;
#define clock_us(clock) now_us_of_test
#define replicator_propose record_proposal
#define replicator_step_time accept_step
#define replicator_read accept_read
#define client_answer record_reply
#include "daemon/raftd/requests/reads.c"
#include "daemon/raftd/requests/writes.c"

#include "tests/unit/kv/store/kv_steps.h"

#define TTL_MS 100U
#define LARGE_SIZE 10000U

static struct {
	struct config config;
	struct bench bench;
	struct member member;
	struct clients clients;
	struct writes writes;
	struct reads reads;
	int proposal_result;
	unsigned n_proposals, n_replies[KV_ANSWERS];
	uint64_t delay_ms; /* what the last rejection has reported */
	struct replicator_command proposal;
} leader;

int record_proposal(struct replicator *replicator, const struct replicator_command *commands, uint32_t n, uint64_t first_ticket)
{
	(void)replicator;
	(void)first_ticket;
	leader.n_proposals += leader.proposal_result == 0 ? n : 0;
	leader.proposal = commands[0];
	return leader.proposal_result;
}

int accept_step(struct replicator *replicator, int64_t step_ms, const struct replicator_command *command, uint64_t ticket)
{
	(void)replicator;
	(void)command;
	(void)ticket;
	leader.member.status.time_ms += (uint64_t)step_ms;
	return 0;
}

int accept_read(struct replicator *replicator, uint64_t ticket)
{
	(void)replicator;
	(void)ticket;
	return 0;
}

void record_reply(struct client *client, uint64_t id, struct kv_answer_body answer)
{
	(void)client;
	(void)id;
	leader.n_replies[answer.answer]++;
	if (answer.size == KV_OVERDUE_DATA_SIZE)
		leader.delay_ms = get_le64(answer.data);
}

/* The keys x and y have just expired, and the key l is live. */
static int start(void **state)
{
	(void)state;
	memset(&leader, 0, sizeof leader);
	leader.bench = bench_new();
	(void)run(&leader.bench, STEP(KV_STEP_PUT, "x", .deadline = KV_DEADLINE_AFTER, .time = TTL_MS));
	(void)run(&leader.bench, STEP(KV_STEP_PUT, "y", .deadline = KV_DEADLINE_AFTER, .time = TTL_MS));
	(void)run(&leader.bench, STEP(KV_STEP_PUT, "l", .deadline = KV_DEADLINE_AFTER, .time = TTL_MS + 1));
	leader.member = (struct member){.config = &leader.config,
					.store = leader.bench.store,
					.status = {.role = RAFT_LEADER, .level = KV_COMMAND_LEVEL_STRICT, .time_ms = NOW + TTL_MS}};
	clients_init(&leader.clients, &leader.member, 0);
	reads_init(&leader.reads, &leader.member, &leader.clients, &leader.writes);
	return writes_init(&leader.writes, &leader.member, NULL, NULL) ? 0 : -1;
}

static int stop(void **state)
{
	(void)state;
	assert_int_equal(leader.reads.waiting + leader.reads.parked_bytes + leader.clients.account.used, 0);
	reads_fini(&leader.reads);
	writes_fini(&leader.writes);
	clients_fini(&leader.clients);
	bench_free(&leader.bench);
	return 0;
}

static void iterate(void)
{
	do {
		reads_tick(&leader.reads);
		(void)writes_remove_overdue(&leader.writes);
	} while (reads_wait_us(&leader.reads) == 0);
}

/* Delivers a batch of gets to the leader. Each letter of `keys` is one key, and the batch may return 2 * LARGE_SIZE bytes of values. */
static void receive_gets(const char *keys)
{
	struct client *client = clients_find(&leader.clients, 1);
	struct kv_frame frame = {0};
	struct kv_frame_reader first;
	struct kv_frame_item item;

	put_le64(kv_frame_add(&frame, 0, KV_REQUEST_REPLY_LIMIT, KV_REPLY_LIMIT_BODY_SIZE), UINT64_C(2) * LARGE_SIZE);
	for (; *keys != '\0'; keys++)
		kv_get_encode(kv_frame_add(&frame, 1, KV_REQUEST_GET, KV_GET_BODY_SIZE(1)), 0, (const uint8_t *)keys, 1);
	kv_frame_finish(&frame, KV_FRAME_REQUESTS, 1);
	assert_int_equal(kv_frame_read(frame.buf, frame.len, KV_FRAME_REQUESTS, 1, &first), KV_FRAME_OK);
	for (struct kv_frame_reader reader = first; kv_frame_next(&reader, &item);)
		reads_receive(&leader.reads, client, "10.0.0.9", &item);
	reads_end_frame(&leader.reads, client, &first);
	kv_frame_free(&frame);
}

static void send_gets(const char *keys)
{
	receive_gets(keys);
	reads_confirmed(&leader.reads, leader.reads.next_ticket - 1, 0);
	iterate();
}

static void commit_removal(void)
{
	const struct kv_reply reply =
		kv_store_apply(leader.bench.store, ++leader.bench.index, NOW + TTL_MS, leader.proposal.data, leader.proposal.size);

	assert_int_equal(reply.status, KV_OK);
	writes_applied(&leader.writes, leader.writes.first_ticket, &reply, 0);
	iterate();
}

static void expect_replies(unsigned n_values, unsigned n_missing, unsigned n_busy)
{
	assert_int_equal(leader.n_replies[KV_ANSWER_OK], n_values);
	assert_int_equal(leader.n_replies[KV_ANSWER_NOT_FOUND], n_missing);
	assert_int_equal(leader.n_replies[KV_ANSWER_BUSY], n_busy);
}

static void only_reads_of_overdue_keys_wait(void **state)
{
	(void)state;
	send_gets("lxlxl");
	send_gets("yl");
	expect_replies(4, 0, 0);
	assert_int_equal(leader.n_proposals, 1);
	assert_int_equal(leader.proposal.size, KV_COMMAND_HEADER_SIZE + sizeof "\1\0x" - 1);
	commit_removal();
	expect_replies(4, 2, 0);
	commit_removal();
	expect_replies(4, 3, 0);
	assert_int_equal(leader.n_proposals, 2);
}

static void a_stall_rejects_them_and_adds_no_entries(void **state)
{
	(void)state;
	send_gets("x");
	now_us_of_test += OVERDUE_WAIT_MAX_US;
	iterate();
	expect_replies(0, 0, 1);
	send_gets("xyl");
	expect_replies(1, 0, 3);
	assert_int_equal(leader.delay_ms, OVERDUE_WAIT_MAX_US / 1000);
	assert_int_equal(leader.n_proposals, 1);
	commit_removal();
	commit_removal(); /* The rejected read of y has asked for this one, so its retry succeeds even on slow disks. */
	send_gets("xy");
	expect_replies(1, 2, 3);
}

static void waiting_reads_are_bounded_in_memory(void **state)
{
	unsigned n = 0;

	(void)state;
	for (; leader.n_replies[KV_ANSWER_BUSY] == 0; n++) {
		send_gets("xl");
		assert_true(leader.clients.account.used <= leader.clients.account.max / PARKED_BUDGET_PARTS);
	}
	commit_removal();
	expect_replies(n, n - 1, 1);
}

/* In 1.0, a client's memory budget holds 980,000 queued gets of a short key. This test fails if struct read_item grows. */
static void a_client_may_queue_as_many_reads_as_in_1_0(void **state)
{
	enum { N_FRAMES = 980, N_GETS = 1000 };
	static char keys[N_GETS + 1];
	uint64_t ticket = leader.reads.next_ticket;

	(void)state;
	memset(keys, 'l', N_GETS);
	leader.clients.account.max = BUDGET_MAX;
	for (unsigned k = 1; k <= N_FRAMES; k++) {
		receive_gets(keys);
		assert_int_equal(leader.reads.waiting, k * N_GETS);
	}
	for (; ticket < leader.reads.next_ticket; ticket++)
		reads_confirmed(&leader.reads, ticket, 0);
	iterate();
	expect_replies(N_FRAMES * N_GETS, 0, 0);
}

static void waiting_reads_share_the_reply_limit_of_their_frame(void **state)
{
	static const uint8_t large[LARGE_SIZE];

	(void)state;
	(void)run(&leader.bench, STEP(KV_STEP_PUT, "l", .argument = large, .argument_size = sizeof large));
	send_gets("xxxl");
	(void)run(&leader.bench, STEP(KV_STEP_COPY, "x", ARGUMENT("l")));
	commit_removal();
	expect_replies(2, 0, 2);
}

static void a_key_that_expires_during_the_wait_does_not_prolong_it(void **state)
{
	(void)state;
	send_gets("x");
	(void)run(&leader.bench, STEP(KV_STEP_COPY, "x", ARGUMENT("l")));
	leader.member.status.time_ms++;
	commit_removal();
	expect_replies(1, 0, 0);
}

static void every_ttl_counts_as_overdue_until_the_time_is_known(void **state)
{
	(void)state;
	leader.member.status.time_ms = 0;
	leader.proposal_result = REPLICATOR_E_BUSY;
	send_gets("xl");
	expect_replies(0, 0, 0);
	leader.member.status.time_ms = NOW + TTL_MS;
	leader.proposal_result = 0;
	iterate();
	commit_removal();
	expect_replies(1, 1, 0);
}

static void a_step_back_in_flight_revives_no_key(void **state)
{
	const struct kv_time_step step = {.step_ms = -5000, .moves_deadlines = true};

	(void)state;
	assert_int_equal(propose_expiry(&leader.writes, &(struct proposal){.client = NULL}, step), 0);
	send_gets("xl");
	expect_replies(1, 0, 0);
	(void)bench_apply(&leader.bench, &(struct kv_command){.operation = KV_MOVE_DEADLINES, .expected = (uint64_t)step.step_ms});
	writes_applied(&leader.writes, leader.writes.first_ticket, &leader.bench.reply, 0);
	send_gets("l");
	commit_removal();
	expect_replies(2, 1, 0);
}

static void a_read_keeps_no_time_from_before_a_step(void **state)
{
	(void)state;
	send_gets("x");
	leader.member.status.time_steps++;
	leader.member.status.time_ms += 5000;
	(void)bench_apply(&leader.bench, &(struct kv_command){.operation = KV_MOVE_DEADLINES, .expected = 5000});
	now_us_of_test += OVERDUE_WAIT_MAX_US;
	iterate();
	expect_replies(0, 0, 1);
}

static void a_full_disk_and_a_lost_leadership_end_the_wait(void **state)
{
	(void)state;
	leader.proposal_result = REPLICATOR_E_DISK_FULL;
	send_gets("x");
	iterate();
	assert_int_equal(leader.n_replies[KV_ANSWER_DISK_FULL], 1);
	leader.proposal_result = 0;
	now_us_of_test += REMOVAL_RETRY_US;
	iterate();
	send_gets("x");
	leader.member.status.role = RAFT_FOLLOWER;
	iterate();
	assert_int_equal(leader.n_replies[KV_ANSWER_LOST], 1);
}

static void count_old_clients(void *arg, int level, const char *event, const struct service_fields *fields, const char *text)
{
	(void)level;
	(void)fields;
	*(unsigned *)arg += strcmp(event, "client-too-old") == 0 && strstr(text, "10.0.0.1") != NULL;
}

static void only_a_plain_read_without_a_cutoff_is_logged_as_too_old(void **state)
{
	const uint8_t present_flags[] = {KV_GET_TIMED, KV_GET_ORDERED, KV_GET_STALE};
	uint8_t body[KV_GET_BODY_SIZE(1)];
	const struct kv_frame_item item = {.type = KV_REQUEST_GET, .body = body, .size = sizeof body};
	struct client *client = clients_find(&leader.clients, 1);
	unsigned n_lines = 0;

	(void)state;
	service_set_observer(count_old_clients, &n_lines);
	for (size_t k = 0; k < sizeof present_flags; k++) {
		kv_get_encode(body, present_flags[k] & (uint8_t)~KV_GET_TIMED, (const uint8_t *)"l", 1);
		if (present_flags[k] == KV_GET_TIMED)
			kv_get_set_time(body, 0);
		reads_receive(&leader.reads, client, "10.0.0.1", &item);
	}
	assert_int_equal(n_lines, 0);
	kv_get_encode(body, 0, (const uint8_t *)"l", 1);
	reads_receive(&leader.reads, client, "10.0.0.1", &item);
	service_set_observer(NULL, NULL);
	assert_int_equal(n_lines, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(only_reads_of_overdue_keys_wait, start, stop),
		cmocka_unit_test_setup_teardown(a_stall_rejects_them_and_adds_no_entries, start, stop),
		cmocka_unit_test_setup_teardown(waiting_reads_are_bounded_in_memory, start, stop),
		cmocka_unit_test_setup_teardown(a_client_may_queue_as_many_reads_as_in_1_0, start, stop),
		cmocka_unit_test_setup_teardown(waiting_reads_share_the_reply_limit_of_their_frame, start, stop),
		cmocka_unit_test_setup_teardown(a_key_that_expires_during_the_wait_does_not_prolong_it, start, stop),
		cmocka_unit_test_setup_teardown(every_ttl_counts_as_overdue_until_the_time_is_known, start, stop),
		cmocka_unit_test_setup_teardown(a_step_back_in_flight_revives_no_key, start, stop),
		cmocka_unit_test_setup_teardown(a_read_keeps_no_time_from_before_a_step, start, stop),
		cmocka_unit_test_setup_teardown(a_full_disk_and_a_lost_leadership_end_the_wait, start, stop),
		cmocka_unit_test_setup_teardown(only_a_plain_read_without_a_cutoff_is_logged_as_too_old, start, stop),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
