/*
 * Tests where the simulator's checks of the cluster time draw the line between a missed expectation and a broken promise. A correct
 * product never gets there, so these tests play a single member whose time is wrong by a chosen amount.
 */
#define replicator_get_status get_played_status
#include "tests/sim/checks/check_ttls.c"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>
#include <string.h>

#define EPOCH_MS UINT64_C(1700000000000)
#define TERM 1

enum verdict { VERDICT_FINE, VERDICT_MISSED, VERDICT_BROKEN };

static struct {
	struct sim sim;
	struct sim_checks checks;
	struct replicator replica;
	struct sim_entry last; /* the newest entry of the log */
	uint64_t lag_ms;
	enum verdict verdict;
	jmp_buf end_of_run;
} run;

/* The rest of the simulator, as in a run with --count-misses ------------------------------------------- */

void sim_fail(const struct sim *sim, const char *format, ...)
{
	(void)sim;
	(void)format;
	run.verdict = VERDICT_BROKEN;
	longjmp(run.end_of_run, 1);
}

void sim_miss(const struct sim *sim, const char *format, ...)
{
	(void)sim;
	(void)format;
	run.verdict = VERDICT_MISSED;
}

unsigned sim_members(const struct sim *sim)
{
	(void)sim;
	return 1;
}

unsigned sim_fewest_clocks(const struct sim *sim)
{
	return sim_members(sim);
}

uint64_t sim_clock_us(const struct sim *sim, unsigned member)
{
	(void)member;
	return sim->now_us;
}

uint64_t sim_clock_true_ms(const struct sim *sim)
{
	return EPOCH_MS + (sim->now_us / 1000);
}

void get_played_status(const struct replicator *replica, struct replicator_status *ret_status, size_t size)
{
	(void)replica;
	(void)size;
	*ret_status = (struct replicator_status){.term = TERM, .time_ms = sim_clock_true_ms(&run.sim) - run.lag_ms};
}

/* Errors of the time ----------------------------------------------------------------------------------- */

/* Starts a run whose last entry is `behind_ms` behind the true time. */
static void start_run(uint64_t behind_ms)
{
	memset(&run, 0, sizeof run);
	run.sim.checks = &run.checks;
	run.sim.members[0].replica = &run.replica;
	run.sim.members[0].time.exact_term = TERM;
	run.last.time_ms = EPOCH_MS - behind_ms;
}

/* Appends an entry that advances the cluster time, although no time has passed. A step moves the expiry times of the keys along. */
static enum verdict append(uint64_t advance_ms, bool is_step, bool is_stalled)
{
	const struct kv_command command = {.operation = KV_MOVE_DEADLINES, .expected = advance_ms};
	uint8_t data[128];
	assert_true(kv_command_size(&command) <= sizeof data);
	kv_command_encode(&command, data);
	kv_command_mark(data, RAFT_LEVEL_MAX, is_stalled);
	const struct raft_entry entry = {.type = RAFT_ENTRY_COMMAND,
					 .term = TERM,
					 .time_ms = run.last.time_ms + advance_ms,
					 .data = data,
					 .size = (uint32_t)kv_command_size(&command)};
	const struct sim_timed_entry timed = {.previous = &run.last, .entry = &entry, .leader = 1, .is_step = is_step};
	if (setjmp(run.end_of_run) == 0) {
		run.last.aging = sim_check_ttls_entry(&run.sim, "test", &timed);
		run.last.time_ms = entry.time_ms;
	}
	return run.verdict;
}

static enum verdict step_ahead(uint64_t error_ms)
{
	return append(error_ms, true, true);
}

static enum verdict age_leases(uint64_t error_ms)
{
	return append(error_ms, true, false);
}

static enum verdict age_keys(uint64_t error_ms)
{
	return append(error_ms, false, true);
}

static enum verdict write_with_lag(uint64_t lag_ms)
{
	run.lag_ms = lag_ms;
	if (setjmp(run.end_of_run) == 0)
		sim_check_ttls_write(&run.sim, 0);
	return run.verdict;
}

/* Returns how long before its end the simulated clients accept that a TTL has expired. */
static uint64_t tolerated_ms(void)
{
	uint64_t early_ms = 0;
	while (sim_ttl_may_have_ended(&run.sim, run.sim.now_us + ((early_ms + 1) * 1000)))
		early_ms++;
	return early_ms;
}

/* Tests ------------------------------------------------------------------------------------------------ */

static void assert_bounds(enum verdict (*provoke)(uint64_t error_ms), uint64_t behind_ms)
{
	start_run(behind_ms);
	assert_int_equal(provoke(2), VERDICT_FINE);
	assert_int_equal(tolerated_ms(), 6);
	start_run(behind_ms);
	assert_int_equal(provoke(100), VERDICT_MISSED);
	assert_int_equal(tolerated_ms(), 100);
	start_run(behind_ms);
	assert_int_equal(provoke(101), VERDICT_BROKEN);
}

static void assert_errors_add_up(enum verdict (*provoke)(uint64_t error_ms), uint64_t behind_ms)
{
	start_run(behind_ms);
	assert_int_equal(provoke(60), VERDICT_MISSED);
	assert_int_equal(provoke(60), VERDICT_BROKEN);
}

static void a_time_that_is_over_100_ms_ahead_breaks_a_promise(void **state)
{
	(void)state;
	assert_bounds(step_ahead, 0);
	assert_errors_add_up(step_ahead, 0);
}

static void a_lease_that_ages_by_over_100_ms_breaks_a_promise(void **state)
{
	(void)state;
	assert_bounds(age_leases, 5000);
	assert_errors_add_up(age_leases, 5000);
}

static void a_ttl_that_is_shortened_by_over_100_ms_breaks_a_promise(void **state)
{
	(void)state;
	assert_bounds(age_keys, 5000);
	assert_errors_add_up(age_keys, 5000);
}

static void a_write_that_lags_by_over_100_ms_breaks_a_promise(void **state)
{
	(void)state;
	assert_bounds(write_with_lag, 0);
}

/* A new leader has believed its own clock, as the manual allows. */
static void only_the_unexcused_part_of_a_time_that_is_ahead_counts(void **state)
{
	(void)state;
	start_run(0);
	run.checks.believed_ahead_ms = 300;
	assert_int_equal(step_ahead(300), VERDICT_FINE);
	assert_int_equal(step_ahead(100), VERDICT_MISSED);
	assert_int_equal(step_ahead(1), VERDICT_BROKEN);
}

/* The leader's time slews by 0.1 % while it is paused between measuring a lag and stepping by it. */
static void a_paused_leader_may_step_too_far_by_its_slew(void **state)
{
	(void)state;
	start_run(0);
	run.sim.now_us = 20000000;
	run.last.time_ms = sim_clock_true_ms(&run.sim);
	sim_check_step_measured(&run.sim, 0, 50);
	assert_int_equal(step_ahead(20), VERDICT_FINE);
	assert_int_equal(step_ahead(10), VERDICT_MISSED);
}

/* The manual allows a lag while the leader cannot compare its time with a quorum's clocks. */
static void clients_tolerate_an_allowed_lag_but_not_a_missed_one(void **state)
{
	(void)state;
	start_run(0);
	run.sim.members[0].time.exact_term = 0;
	assert_int_equal(write_with_lag(30), VERDICT_FINE);
	assert_int_equal(tolerated_ms(), 30 + 6);
	run.sim.members[0].time.exact_term = TERM;
	assert_int_equal(write_with_lag(90), VERDICT_MISSED);
	assert_int_equal(tolerated_ms(), 30 + 100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_time_that_is_over_100_ms_ahead_breaks_a_promise),
		cmocka_unit_test(a_lease_that_ages_by_over_100_ms_breaks_a_promise),
		cmocka_unit_test(a_ttl_that_is_shortened_by_over_100_ms_breaks_a_promise),
		cmocka_unit_test(a_write_that_lags_by_over_100_ms_breaks_a_promise),
		cmocka_unit_test(only_the_unexcused_part_of_a_time_that_is_ahead_counts),
		cmocka_unit_test(a_paused_leader_may_step_too_far_by_its_slew),
		cmocka_unit_test(clients_tolerate_an_allowed_lag_but_not_a_missed_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
