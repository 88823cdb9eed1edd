/* Tests the margin that docs/reference/leases.md states: an outage of any length costs a lease at most three seconds. */
#include "tests/unit/kv/store/client_leases.h"

#include "daemon/raftd/requests/stall.h"

#define TTL_MS 60000U
#define OUTAGE_MS 30000U
#define OUTAGE_COST_MS 3000U

struct leader {
	struct bench bench;
	struct stall stall;
	struct replicator_status status;
};

/* The entry is applied at once, because its effect on the leases does not depend on the time of its commit. */
static void propose_after(struct leader *leader, uint64_t pause_ms)
{
	leader->bench.time_ms += pause_ms;
	bool is_stalled = stall_check(&leader->stall, &leader->status, leader->bench.time_ms * 1000);

	(void)bench_apply(&leader->bench, &(struct kv_command){.operation = KV_EXPIRE, .is_marked = is_stalled, .is_stalled = is_stalled});
	leader->status.last_index++;
}

/* Returns by how much an outage ages a lease, if a write reaches the leader every `interval_ms`. */
static uint64_t outage_cost_ms(uint64_t interval_ms)
{
	struct leader leader = {.bench = bench_new()};

	succeed(&leader.bench, GRANT("l", TTL_MS, 0));
	propose_after(&leader, OUTAGE_MS);
	for (uint64_t passed_ms = 0; passed_ms < OUTAGE_MS; passed_ms += interval_ms)
		propose_after(&leader, interval_ms);
	leader.status.commit = leader.status.last_index;
	propose_after(&leader, OUTAGE_MS);
	uint64_t left_ms = inspect(&leader.bench, "l").details.lease_left_ms;

	bench_free(&leader.bench);
	return TTL_MS - left_ms;
}

static void an_outage_costs_a_lease_at_most_three_seconds(void **state)
{
	uint64_t highest_ms = 0;

	(void)state;
	for (uint64_t interval_ms = 50; interval_ms <= 5000; interval_ms += 50) {
		uint64_t cost_ms = outage_cost_ms(interval_ms);

		if (cost_ms > highest_ms)
			highest_ms = cost_ms;
	}
	assert_int_equal(highest_ms, OUTAGE_COST_MS);
}

/* A write arrives every 100 ms for three minutes, and each commits 18 s later. So the commit index moves all the time. */
static void leases_age_slowly_but_steadily_behind_a_backlog(void **state)
{
	const uint64_t interval_ms = 100, backlog = 180, n_round_trips = 10;
	struct leader leader = {.bench = bench_new()};

	(void)state;
	succeed(&leader.bench, GRANT("l", TTL_MS, 0));
	for (uint64_t k = 0; k < n_round_trips * backlog; k++) {
		leader.status.commit = k > backlog ? k - backlog : 0;
		propose_after(&leader, interval_ms);
	}
	assert_in_range(TTL_MS - inspect(&leader.bench, "l").details.lease_left_ms, n_round_trips * 1000, n_round_trips * 2000);
	bench_free(&leader.bench);
}

/* A restored cluster continues from its backup's time, and jumps to the clocks when a quorum of its members runs. */
static void the_jump_from_a_provisional_time_ages_no_lease(void **state)
{
	struct leader leader = {.bench = bench_new(), .status = {.commit = UINT64_MAX, .time_provisional = true}};

	(void)state;
	succeed(&leader.bench, GRANT("l", TTL_MS, 0));
	propose_after(&leader, 100);
	leader.status.time_provisional = false;
	propose_after(&leader, 3600000);
	assert_int_equal(inspect(&leader.bench, "l").details.lease_left_ms, TTL_MS - 100);
	propose_after(&leader, 1000);
	assert_int_equal(inspect(&leader.bench, "l").details.lease_left_ms, TTL_MS - 1100);
	bench_free(&leader.bench);
}

/* The entry that was being timed is lost, and the log of the member's next term is shorter. */
static void a_stall_ends_with_its_term(void **state)
{
	struct stall stall = {0};

	(void)state;
	assert_false(stall_check(&stall, &(struct replicator_status){.term = 1, .commit = 5, .last_index = 900}, 0));
	assert_true(stall_check(&stall, &(struct replicator_status){.term = 1, .commit = 6, .last_index = 901}, 2000000));
	assert_false(stall_check(&stall, &(struct replicator_status){.term = 3, .commit = 6, .last_index = 7}, 4000000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_outage_costs_a_lease_at_most_three_seconds),
		cmocka_unit_test(leases_age_slowly_but_steadily_behind_a_backlog),
		cmocka_unit_test(the_jump_from_a_provisional_time_ages_no_lease),
		cmocka_unit_test(a_stall_ends_with_its_term),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
