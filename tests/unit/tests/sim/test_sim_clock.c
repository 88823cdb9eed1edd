/* Rare but legal histories that the simulator's check of the cluster time must accept. Few seeds reach them. */
#include "tests/sim/checks/check_clock.c"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>
#include <string.h>

#define EPOCH_MS UINT64_C(1800000000000)
#define HOUR_MS 3600000u

static struct {
	struct sim sim;
	struct sim_checks checks;
	jmp_buf end_of_run;
} run;

/* The rest of the simulator ---------------------------------------------------------------------------- */

void sim_fail(const struct sim *sim, const char *format, ...)
{
	(void)sim;
	(void)format;
	longjmp(run.end_of_run, 1);
}

void sim_miss(const struct sim *sim, const char *format, ...)
{
	sim_fail(sim, "%s", format);
}

unsigned sim_members(const struct sim *sim)
{
	(void)sim;
	return 3;
}

uint64_t sim_clock_us(const struct sim *sim, unsigned member)
{
	(void)member;
	return sim->now_us;
}

uint64_t sim_clock_unslewed_us(const struct sim *sim, unsigned member)
{
	return sim_clock_us(sim, member);
}

uint64_t sim_clock_true_ms(const struct sim *sim)
{
	return EPOCH_MS + (sim->now_us / 1000);
}

uint32_t sim_log_at(const struct sim_checks *checks, const struct sim_log *log, uint64_t index)
{
	(void)checks;
	(void)log;
	(void)index;
	return 0;
}

void sim_check_ttls_leader(struct sim *sim, unsigned number)
{
	(void)sim;
	(void)number;
}

/* Tests ------------------------------------------------------------------------------------------------ */

static int start_run(void **state)
{
	(void)state;
	memset(&run, 0, sizeof run);
	run.sim.checks = &run.checks;
	return 0;
}

static void a_deposed_leaders_write_at_the_time_of_a_step_is_no_step(void **state)
{
	const struct sim_entry previous = {.index = 5, .time_ms = EPOCH_MS};
	const struct raft_entry step = {.type = RAFT_ENTRY_COMMAND, .term = 3, .time_ms = EPOCH_MS + 10};
	const struct raft_entry write = {.type = RAFT_ENTRY_COMMAND, .term = 2, .time_ms = step.time_ms};
	(void)state;
	run.checks.steps[0] = (struct sim_time_step){.term = step.term, .time_ms = step.time_ms};
	assert_true(is_time_step(&run.checks, &previous, &step));
	assert_false(is_time_step(&run.checks, &previous, &write));
}

static void a_deposed_leader_sets_no_pace(void **state)
{
	const struct sim_entry previous = {.index = 5, .time_ms = EPOCH_MS};
	(void)state;
	run.checks.terms_last = 3;
	check_pace(&run.sim, "test", &previous, &(struct raft_entry){.term = 3, .time_ms = EPOCH_MS});
	check_pace(&run.sim, "test", &previous, &(struct raft_entry){.term = 2, .time_ms = EPOCH_MS + HOUR_MS});
	assert_int_equal(run.checks.pace.ms, EPOCH_MS);
}

/* Member 1 receives a heartbeat of member 2 in `heard_term`, and then follows that member in `term`. */
static void follow(uint64_t heard_term, uint64_t term, uint64_t time_ms)
{
	struct wire_message append = {.type = WIRE_APPEND, .from = 2, .term = heard_term};
	const struct raft_status before = {.role = RAFT_FOLLOWER}, after = {.role = RAFT_FOLLOWER, .leader = 2, .hard_state.term = term};
	append.append.time_ms = time_ms;
	sim_check_time_heard(&run.sim, 0, &append);
	sim_check_time_turn(&run.sim, 0, &before, &after);
}

static void a_time_from_an_earlier_term_of_the_same_leader_is_not_known(void **state)
{
	(void)state;
	follow(1, 2, EPOCH_MS);
	assert_false(run.sim.members[0].time.is_known);
	follow(2, 2, EPOCH_MS);
	assert_true(run.sim.members[0].time.is_known);
}

static bool is_jump(uint64_t time_ms)
{
	const struct sim_entry previous = {.index = 5, .time_ms = EPOCH_MS};
	if (setjmp(run.end_of_run) != 0)
		return true;
	check_jump(&run.sim, "test", &previous, &(struct raft_entry){.term = 2, .time_ms = time_ms}, 1);
	return false;
}

static void a_leader_may_continue_from_a_time_whose_entry_it_lacks(void **state)
{
	(void)state;
	follow(1, 1, EPOCH_MS + HOUR_MS);
	assert_false(is_jump(EPOCH_MS + HOUR_MS));
	assert_true(is_jump(EPOCH_MS + HOUR_MS + HOUR_MS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_deposed_leaders_write_at_the_time_of_a_step_is_no_step, start_run),
		cmocka_unit_test_setup(a_deposed_leader_sets_no_pace, start_run),
		cmocka_unit_test_setup(a_time_from_an_earlier_term_of_the_same_leader_is_not_known, start_run),
		cmocka_unit_test_setup(a_leader_may_continue_from_a_time_whose_entry_it_lacks, start_run),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
