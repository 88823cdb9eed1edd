/* What sync concludes from the properties of a unit, at one moment and over time. */
#include "daemon/raftctl/sync/service/pace.h"
#include "daemon/raftctl/sync/service/trial.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define UNIT(...) (&(const struct systemd_unit){__VA_ARGS__})
#define TIMES(started, deactivated, exited) .inactive_exit_us = (started), .active_exit_us = (deactivated), .exec_main_exit_us = (exited)
#define FAILED .active_state = "failed"
#define EXITED .active_state = "inactive", .result = "success"

static void test_each_kind_of_unit_gets_its_state(void **state)
{
	(void)state;
	const struct {
		const struct systemd_unit *unit;
		enum sync_unit_state state;
	} cases[] = {
		{UNIT(.load_state = "not-found", .active_state = "inactive"), SYNC_UNIT_MISSING},
		{UNIT(.type = "oneshot", .remain_after_exit = false, FAILED), SYNC_UNIT_JOB},
		{UNIT(.type = "oneshot", .remain_after_exit = false, .active_state = "activating"), SYNC_UNIT_JOB},
		{UNIT(.type = "oneshot", .remain_after_exit = true, .active_state = "active"), SYNC_UNIT_RUNNING},
		{UNIT(.active_state = "reloading"), SYNC_UNIT_RUNNING},
		{UNIT(.active_state = "activating", .sub_state = "start"), SYNC_UNIT_STARTING},
		{UNIT(.active_state = "activating", .sub_state = "auto-restart"), SYNC_UNIT_FAILED},
		{UNIT(.active_state = "deactivating"), SYNC_UNIT_STOPPING},
		{UNIT(.active_state = "inactive", .n_restarts = 7), SYNC_UNIT_STOPPED},
		{UNIT(.active_state = "inactive", .has_job = true), SYNC_UNIT_QUEUED},
		{UNIT(.active_state = "failed", .has_job = true), SYNC_UNIT_QUEUED},
		{UNIT(FAILED, .result = "exit-code", TIMES(1, 2, 3)), SYNC_UNIT_STOPPED}, /* It has exited with 143 after a stop. */
		{UNIT(FAILED, .result = "timeout", TIMES(1, 2, 3)), SYNC_UNIT_STOPPED},	  /* It was killed after a stop. */
		{UNIT(FAILED, .result = "exit-code", TIMES(1, 3, 2)), SYNC_UNIT_FAILED},  /* It has crashed. */
		{UNIT(FAILED, .result = "exit-code", TIMES(4, 2, 5)), SYNC_UNIT_FAILED},  /* It has failed to start after a stop. */
		{UNIT(FAILED, .result = "exit-code", TIMES(1, 0, 2)), SYNC_UNIT_FAILED},  /* It has never started. */
		{UNIT(FAILED, .result = "watchdog", TIMES(1, 2, 3)), SYNC_UNIT_FAILED},
		{UNIT(FAILED, .result = "oom-kill", TIMES(1, 2, 3)), SYNC_UNIT_FAILED},
		{UNIT(FAILED, .result = "start-limit-hit", TIMES(1, 2, 3)), SYNC_UNIT_FAILED},
		{UNIT(FAILED, .type = "oneshot", .remain_after_exit = true, TIMES(1, 3, 2)),
		 SYNC_UNIT_STOPPED}, /* Its ExecStop= has failed. */
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++)
		if (sync_unit_interpret(cases[k].unit).state != cases[k].state)
			fail_msg("the state is %d in case %zu", sync_unit_interpret(cases[k].unit).state, k);
}

static void test_only_a_successful_exit_without_a_request_counts_as_one(void **state)
{
	(void)state;
	assert_true(sync_unit_interpret(UNIT(EXITED, TIMES(1, 3, 2))).has_exited);
	assert_true(sync_unit_interpret(UNIT(EXITED, TIMES(4, 2, 5))).has_exited); /* It has ended before systemd could call it active. */
	assert_false(sync_unit_interpret(UNIT(EXITED, TIMES(1, 2, 3))).has_exited);
	assert_false(sync_unit_interpret(UNIT(EXITED, .remain_after_exit = true, TIMES(1, 3, 2))).has_exited);
	assert_false(sync_unit_interpret(UNIT(EXITED, .restart = "always", TIMES(1, 3, 2))).has_exited);
	assert_false(sync_unit_interpret(UNIT(EXITED, .triggered_by = {"a.timer"}, TIMES(1, 3, 2))).has_exited);
	assert_false(sync_unit_interpret(UNIT(EXITED, TIMES(0, 0, 0))).has_exited);
}

static void observe(struct sync_trial *trial, const struct systemd_unit *unit, uint64_t now_ms)
{
	sync_trial_observe(trial, sync_unit_interpret(unit), now_ms);
}

static void test_a_crash_loop_never_becomes_steady(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "a", .n_restarts = 1), 1000);
	assert_false(sync_trial_is_failing(&trial)); /* That restart may be long ago. */
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "b", .n_restarts = 2), 7000);
	assert_true(sync_trial_is_failing(&trial));
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "b", .n_restarts = 2), 6999 + SYNC_TRIAL_MS);
	assert_true(sync_trial_is_failing(&trial) && !trial.is_steady);
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "b", .n_restarts = 2), 7000 + SYNC_TRIAL_MS);
	assert_true(trial.is_steady && !sync_trial_is_failing(&trial));
}

static void test_a_reload_starts_the_time_again(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "a"), 1000);
	sync_trial_open(&trial);
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "a"), 9000);
	assert_true(trial.is_open && !trial.is_steady);
	observe(&trial, UNIT(.active_state = "active", .invocation_id = "a"), 9000 + SYNC_TRIAL_MS);
	assert_true(trial.is_steady && !trial.is_open);
}

static void test_an_exit_is_a_failure_only_during_a_trial(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, UNIT(EXITED, TIMES(1, 3, 2)), 1000);
	assert_false(sync_trial_is_failing(&trial));
	sync_trial_open(&trial);
	observe(&trial, UNIT(EXITED, TIMES(1, 3, 2)), 2000);
	observe(&trial, UNIT(EXITED, TIMES(1, 3, 2)), 60000);
	assert_true(sync_trial_is_failing(&trial));
}

static void test_a_reset_is_no_exit(void **state)
{
	(void)state;
	struct sync_trial trial = {.is_open = true};
	observe(&trial, UNIT(FAILED, TIMES(1, 3, 2)), 1000);
	observe(&trial, UNIT(EXITED, TIMES(1, 3, 2)), 2000);
	assert_int_equal(trial.unit.state, SYNC_UNIT_STOPPED);
}

static void test_restarts_are_paced_after_a_burst(void **state)
{
	(void)state;
	struct sync_pace pace = {0};
	unsigned n_restarts = 0;
	for (uint64_t now_ms = 1000; now_ms < 61000; now_ms += 10) {
		if (!sync_pace_allows(&pace, now_ms))
			continue;
		sync_pace_record_restart(&pace, now_ms);
		n_restarts++;
		assert_true(n_restarts > SYNC_PACE_BURST || now_ms < 1100);
	}
	assert_int_equal(n_restarts, SYNC_PACE_BURST + 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_each_kind_of_unit_gets_its_state),
		cmocka_unit_test(test_only_a_successful_exit_without_a_request_counts_as_one),
		cmocka_unit_test(test_a_crash_loop_never_becomes_steady),
		cmocka_unit_test(test_a_reload_starts_the_time_again),
		cmocka_unit_test(test_an_exit_is_a_failure_only_during_a_trial),
		cmocka_unit_test(test_a_reset_is_no_exit),
		cmocka_unit_test(test_restarts_are_paced_after_a_burst),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
