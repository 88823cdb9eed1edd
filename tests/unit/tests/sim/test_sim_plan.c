/* Tests that a simulator plan survives writing and reading, because failures are reproduced from the plan's file. */
#include "tests/sim/plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SEEDS 3000u /* this many seeds generate every kind of simulation plan many times */
#define SPAN_US 20000000u

static void write_plan(const struct sim_plan *plan, const char *path)
{
	FILE *file = fopen(path, "we");
	assert_non_null(file);
	sim_plan_write(plan, file);
	assert_int_equal(fclose(file), 0);
}

static void assert_equal_plans(struct sim_plan *plan, struct sim_plan *again)
{
	assert_int_equal(again->seed, plan->seed);
	assert_int_equal(again->span_us, plan->span_us);
	assert_int_equal(again->members, plan->members);
	for (unsigned k = 0; k < SIM_PARAMETER_COUNT; k++)
		if (*sim_plan_parameter(again, k) != *sim_plan_parameter(plan, k))
			fail_msg("seed %llu: %s differs", (unsigned long long)plan->seed, sim_parameters[k].name);
	assert_int_equal(again->n_faults, plan->n_faults);
	for (size_t k = 0; k < plan->n_faults; k++) {
		const struct sim_fault *fault = &plan->faults[k], *read = &again->faults[k];
		assert_int_equal(read->time_us, fault->time_us);
		assert_int_equal(read->kind, fault->kind);
		assert_true(read->a == fault->a && read->b == fault->b && read->c == fault->c);
	}
}

static void every_drawn_plan_is_read_back_equal(void **state)
{
	char path[] = "/tmp/test_sim_plan.XXXXXX";
	char message[SIM_PLAN_MESSAGE_MAX] = "";
	int fd = mkstemp(path);
	(void)state;
	assert_true(fd >= 0);
	(void)close(fd);
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct sim_plan plan, again;
		sim_plan_draw(&plan, seed, SPAN_US);
		write_plan(&plan, path);
		if (sim_plan_read(&again, path, message) != 0)
			fail_msg("seed %llu: %s", (unsigned long long)seed, message);
		assert_equal_plans(&plan, &again);
		sim_plan_fini(&plan);
		sim_plan_fini(&again);
	}
	(void)unlink(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(every_drawn_plan_is_read_back_equal)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
