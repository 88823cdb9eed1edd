/*
 * Tests how raftd proposes the leader's own commands (daemon/writes.h), with a replicator that refuses them.
 */
#define replicator_propose refuse_proposal
#define replicator_time_ms read_time_ms
#include "daemon/writes.c"

#include "tests/unit/kv_steps.h"

static unsigned n_proposals;
static uint64_t cluster_time_ms;

int refuse_proposal(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		    uint64_t first_ticket)
{
	(void)replicator;
	(void)commands;
	(void)n;
	(void)first_ticket;
	assert_true(++n_proposals < 100); /* ends an endless loop */
	return REPLICATOR_E_BUSY;
}

uint64_t read_time_ms(struct replicator *replicator)
{
	(void)replicator;
	return cluster_time_ms;
}

/* The process was stopped for a minute after it had read its status. To that old status, the pause after a refusal looks like a step
 * back of the time, and does not count. */
static void a_refusal_ends_the_turn_even_if_the_status_is_old(void **state)
{
	static struct writes writes;
	static struct config config;
	struct bench bench = bench_new();
	struct member member = {
		.config = &config, .store = bench.store, .status = {.role = RAFT_LEADER, .level = 5, .time_ms = NOW}};

	(void)state;
	(void)run(&bench, STEP(KV_STEP_PUT, "key", .deadline = KV_DEADLINE_AFTER, .time = 50));
	assert_true(writes_init(&writes, &member, NULL));
	cluster_time_ms = NOW + 60000;
	assert_int_equal(writes_tend(&writes), 0);
	assert_int_equal(n_proposals, 1);

	member.status.time_ms = cluster_time_ms;
	uint64_t wait_us = writes_tend(&writes);
	assert_in_range(wait_us, 1, 1000000);
	assert_int_equal(n_proposals, 1);
	cluster_time_ms += wait_us / 1000;
	assert_int_equal(writes_tend(&writes), 0);
	assert_int_equal(n_proposals, 2);
	writes_fini(&writes);
	bench_free(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(a_refusal_ends_the_turn_even_if_the_status_is_old)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
