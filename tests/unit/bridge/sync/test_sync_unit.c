/* What sync concludes from the properties of a unit. These cases are those that the simulated systemd does not produce. */
#include "bridge/sync/service/pace.h"
#include "bridge/sync/service/verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define UNIT(...) (&(const struct systemd_unit){__VA_ARGS__})
#define TARGET .load_state = "loaded", .wanted_by = {"shop.service"}
#define FAILED .active_state = "failed"
#define INACTIVE .active_state = "inactive"

static enum sync_verdict judge(const struct systemd_unit *properties, bool is_wanted)
{
	struct sync_service service = {.canary_ms = 30000};
	struct sync_unit unit =
		sync_unit_interpret(properties, is_wanted ? UNIT(TARGET, .active_state = "active") : UNIT(TARGET, INACTIVE));
	unit.invocation.id[0] = 'a';
	sync_service_observe(&service, &unit, 60000);
	return service.verdict;
}

static void test_each_kind_of_unit_gets_its_verdict(void **state)
{
	(void)state;
	const struct {
		const struct systemd_unit *unit;
		enum sync_verdict unwanted, wanted;
	} cases[] = {
		{UNIT(.load_state = "not-found", INACTIVE), SYNC_MISSING, SYNC_MISSING},
		{UNIT(.type = "oneshot", FAILED), SYNC_JOB, SYNC_JOB},
		{UNIT(.type = "oneshot", .remain_after_exit = true, .active_state = "active", .sub_state = "exited"), SYNC_STEADY,
		 SYNC_STEADY},
		{UNIT(.type = "forking", .remain_after_exit = true, .active_state = "active", .sub_state = "exited"), SYNC_STEADY,
		 SYNC_STEADY},
		{UNIT(.active_state = "reloading"), SYNC_STEADY, SYNC_STEADY},
		{UNIT(.active_state = "activating", .sub_state = "start"), SYNC_UNSETTLED, SYNC_UNSETTLED},
		{UNIT(.active_state = "activating", .sub_state = "auto-restart-queued"), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED, .has_job = true), SYNC_UNSETTLED, SYNC_UNSETTLED},
		/* An automatic restart counts only while it is recent. */
		{UNIT(.active_state = "active", .n_restarts = 1, .active_enter_us = 20000000), SYNC_STEADY, SYNC_STEADY},
		{UNIT(.active_state = "active", .n_restarts = 1, .active_enter_us = 40000000), SYNC_FAILING, SYNC_FAILING},
		{UNIT(INACTIVE, .result = "success"), SYNC_STOPPED, SYNC_ENDED},
		{UNIT(INACTIVE, .result = "exec-condition"), SYNC_STOPPED, SYNC_ENDED},
		{UNIT(INACTIVE, .result = "exit-code"), SYNC_STOPPED, SYNC_FAILING},
		{UNIT(FAILED), SYNC_STOPPED, SYNC_FAILING},
		{UNIT(FAILED, .load_state = "masked"), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(INACTIVE, .triggered_by = {"a.socket"}), SYNC_IDLE, SYNC_IDLE},
		{UNIT(FAILED, .triggered_by = {"a.socket"}), SYNC_IDLE, SYNC_FAILING},
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++)
		if (judge(cases[k].unit, false) != cases[k].unwanted || judge(cases[k].unit, true) != cases[k].wanted)
			fail_msg("the verdicts are %d and %d in case %zu", judge(cases[k].unit, false), judge(cases[k].unit, true), k);
}

/* The unit became active at time 2, and left that state at time 4. */
#define HAS_RUN FAILED, .inactive_exit_us = 1, .active_enter_us = 2, .active_exit_us = 4

static void test_without_a_target_the_timestamps_tell_a_stop_from_a_failure(void **state)
{
	(void)state;
	const struct {
		const struct systemd_unit *unit;
		bool is_wanted;
	} cases[] = {
		{UNIT(INACTIVE), false},
		{UNIT(HAS_RUN, .result = "exit-code", .exec_main_exit_us = 5), false},
		{UNIT(HAS_RUN, .result = "exit-code", .exec_main_exit_us = 5, .type = "notify"), false},
		{UNIT(HAS_RUN, .result = "timeout", .exec_main_exit_us = 5), false},
		/* ExecStop= has failed in a unit that has no main process. */
		{UNIT(HAS_RUN, .result = "exit-code", .exec_main_exit_us = 2, .type = "oneshot", .remain_after_exit = true), false},
		{UNIT(HAS_RUN, .result = "exit-code", .type = "forking", .remain_after_exit = true), false},
		{UNIT(HAS_RUN, .result = "exit-code", .type = "forking"), true},
		{UNIT(HAS_RUN, .result = "exit-code", .exec_main_exit_us = 3), true},
		/* systemd ends the active state first in these cases, as it does at a stop. */
		{UNIT(HAS_RUN, .result = "watchdog", .exec_main_exit_us = 5), true},
		{UNIT(HAS_RUN, .result = "oom-kill", .exec_main_exit_us = 5), true},
		{UNIT(HAS_RUN, .result = "start-limit-hit", .exec_main_exit_us = 5), true},
		/* The start after a stop has failed. */
		{UNIT(FAILED, .result = "exit-code", .active_exit_us = 4, .inactive_exit_us = 6, .exec_main_exit_us = 7), true},
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		const struct sync_unit unit = sync_unit_interpret(cases[k].unit, UNIT(.load_state = "loaded", INACTIVE));
		if (sync_unit_is_wanted(&unit) != cases[k].is_wanted)
			fail_msg("case %zu is judged wrongly", k);
	}
}

static void test_a_full_marker_is_read_back(void **state)
{
	(void)state;
	struct sync_debt debt = {.has_failed = true, .had_process = true};
	memset(debt.served.id, 'b', sizeof debt.served.id - 1);
	unsigned n = 0;
	while (sync_debt_add_dependent(&debt, string_format("worker@%u.service", n).text))
		assert_true(sync_debt_add_dependent(&debt, string_format("worker@%u.service", n++).text));
	assert_in_range(n, 200, 210);
	const struct sync_debt read = sync_debt_decode(sync_debt_encode(&debt).text);
	assert_memory_equal(&read, &debt, sizeof debt);
}

static void test_the_empty_marker_of_an_earlier_release_is_a_debt(void **state)
{
	(void)state;
	assert_true(sync_debt_decode("").is_owed);
	assert_string_equal(sync_debt_encode(&(struct sync_debt){0}).text, "");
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
		cmocka_unit_test(test_each_kind_of_unit_gets_its_verdict),
		cmocka_unit_test(test_without_a_target_the_timestamps_tell_a_stop_from_a_failure),
		cmocka_unit_test(test_a_full_marker_is_read_back),
		cmocka_unit_test(test_the_empty_marker_of_an_earlier_release_is_a_debt),
		cmocka_unit_test(test_restarts_are_paced_after_a_burst),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
