/* What sync concludes from the properties of a unit, at one moment and over time. */
#include "daemon/raftctl/sync/service/pace.h"
#include "daemon/raftctl/sync/service/trial.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define TIMES(started, deactivated, exited)                                                                                                \
	"InactiveExitTimestampMonotonic=" #started "\nActiveExitTimestampMonotonic=" #deactivated                                          \
	"\nExecMainExitTimestampMonotonic=" #exited "\n"
#define FAILED "ActiveState=failed\nJob=\n"
#define EXITED "ActiveState=inactive\nJob=\nResult=success\n"

static void test_each_kind_of_unit_gets_its_state(void **state)
{
	(void)state;
	static const struct {
		const char *text;
		enum sync_unit_state state;
	} cases[] = {
		{"LoadState=not-found\nActiveState=inactive\n", SYNC_UNIT_MISSING},
		{"Type=oneshot\nRemainAfterExit=no\n" FAILED, SYNC_UNIT_JOB},
		{"Type=oneshot\nRemainAfterExit=no\nActiveState=activating\n", SYNC_UNIT_JOB},
		{"Type=oneshot\nRemainAfterExit=yes\nActiveState=active\n", SYNC_UNIT_RUNNING},
		{"ActiveState=reloading\n", SYNC_UNIT_RUNNING},
		{"ActiveState=activating\nSubState=start\n", SYNC_UNIT_STARTING},
		{"ActiveState=activating\nSubState=auto-restart\n", SYNC_UNIT_FAILED},
		{"ActiveState=deactivating\n", SYNC_UNIT_STOPPING},
		{"ActiveState=inactive\nJob=\nNRestarts=7\n", SYNC_UNIT_STOPPED},
		{"ActiveState=inactive\nJob=17\n", SYNC_UNIT_QUEUED},
		{"ActiveState=failed\nJob=17\n", SYNC_UNIT_QUEUED},
		{FAILED "Result=exit-code\n" TIMES(1, 2, 3), SYNC_UNIT_STOPPED}, /* It has exited with 143 after a stop. */
		{FAILED "Result=timeout\n" TIMES(1, 2, 3), SYNC_UNIT_STOPPED},	 /* It was killed after a stop. */
		{FAILED "Result=exit-code\n" TIMES(1, 3, 2), SYNC_UNIT_FAILED},	 /* It has crashed. */
		{FAILED "Result=exit-code\n" TIMES(4, 2, 5), SYNC_UNIT_FAILED},	 /* It has failed to start after a stop. */
		{FAILED "Result=exit-code\n" TIMES(1, 0, 2), SYNC_UNIT_FAILED},	 /* It has never started. */
		{FAILED "Result=watchdog\n" TIMES(1, 2, 3), SYNC_UNIT_FAILED},
		{FAILED "Result=oom-kill\n" TIMES(1, 2, 3), SYNC_UNIT_FAILED},
		{FAILED "Result=start-limit-hit\n" TIMES(1, 2, 3), SYNC_UNIT_FAILED},
		{FAILED "Type=oneshot\nRemainAfterExit=yes\n" TIMES(1, 3, 2), SYNC_UNIT_STOPPED}, /* Its ExecStop= has failed. */
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++)
		if (sync_unit_parse(cases[k].text).state != cases[k].state)
			fail_msg("the state is %d for:\n%s", sync_unit_parse(cases[k].text).state, cases[k].text);
}

static void test_only_a_successful_exit_without_a_request_counts_as_one(void **state)
{
	(void)state;
	assert_true(sync_unit_parse(EXITED TIMES(1, 3, 2)).has_exited);
	assert_true(sync_unit_parse(EXITED TIMES(4, 2, 5)).has_exited); /* It has ended before systemd could call it active. */
	assert_false(sync_unit_parse(EXITED TIMES(1, 2, 3)).has_exited);
	assert_false(sync_unit_parse(EXITED "RemainAfterExit=yes\n" TIMES(1, 3, 2)).has_exited);
	assert_false(sync_unit_parse(EXITED "Restart=always\n" TIMES(1, 3, 2)).has_exited);
	assert_false(sync_unit_parse(EXITED "TriggeredBy=a.timer\n" TIMES(1, 3, 2)).has_exited);
	assert_false(sync_unit_parse(EXITED TIMES(0, 0, 0)).has_exited);
}

static void observe(struct sync_trial *trial, const char *text, uint64_t now_ms)
{
	sync_trial_observe(trial, sync_unit_parse(text), now_ms);
}

static void test_a_crash_loop_never_becomes_steady(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, "ActiveState=active\nInvocationID=a\nNRestarts=1\n", 1000);
	assert_false(sync_trial_is_failing(&trial)); /* That restart may be long ago. */
	observe(&trial, "ActiveState=active\nInvocationID=b\nNRestarts=2\n", 7000);
	assert_true(sync_trial_is_failing(&trial));
	observe(&trial, "ActiveState=active\nInvocationID=b\nNRestarts=2\n", 6999 + SYNC_TRIAL_MS);
	assert_true(sync_trial_is_failing(&trial) && !trial.is_steady);
	observe(&trial, "ActiveState=active\nInvocationID=b\nNRestarts=2\n", 7000 + SYNC_TRIAL_MS);
	assert_true(trial.is_steady && !sync_trial_is_failing(&trial));
}

static void test_a_reload_starts_the_time_again(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, "ActiveState=active\nInvocationID=a\n", 1000);
	sync_trial_open(&trial);
	observe(&trial, "ActiveState=active\nInvocationID=a\n", 9000);
	assert_true(trial.is_open && !trial.is_steady);
	observe(&trial, "ActiveState=active\nInvocationID=a\n", 9000 + SYNC_TRIAL_MS);
	assert_true(trial.is_steady && !trial.is_open);
}

static void test_an_exit_is_a_failure_only_during_a_trial(void **state)
{
	(void)state;
	struct sync_trial trial = {0};
	observe(&trial, EXITED TIMES(1, 3, 2), 1000);
	assert_false(sync_trial_is_failing(&trial));
	sync_trial_open(&trial);
	observe(&trial, EXITED TIMES(1, 3, 2), 2000);
	observe(&trial, EXITED TIMES(1, 3, 2), 60000);
	assert_true(sync_trial_is_failing(&trial));
}

static void test_a_reset_is_no_exit(void **state)
{
	(void)state;
	struct sync_trial trial = {.is_open = true};
	observe(&trial, FAILED TIMES(1, 3, 2), 1000);
	observe(&trial, EXITED TIMES(1, 3, 2), 2000);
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
