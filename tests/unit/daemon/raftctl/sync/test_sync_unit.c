/* What sync concludes from the properties of a unit. These cases are those that the simulated systemd does not produce. */
#include "daemon/raftctl/sync/service/pace.h"
#include "daemon/raftctl/sync/service/verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define UNIT(...) (&(const struct systemd_unit){__VA_ARGS__})
#define TIMES(started, deactivated, exited) .inactive_exit_us = (started), .active_exit_us = (deactivated), .exec_main_exit_us = (exited)
#define FAILED(why) .active_state = "failed", .result = why
#define EXITED .active_state = "inactive", .result = "success"
#define NOTIFY .type = "notify", .notify_access = "main"

static enum sync_verdict judge(const struct systemd_unit *properties, bool is_owed)
{
	struct sync_service service = {.canary_ms = 30000, .debt.is_owed = is_owed};
	struct sync_unit unit = sync_unit_interpret(properties);
	unit.invocation.id[0] = 'a';
	sync_service_observe(&service, &unit, 60000);
	return service.verdict;
}

static void test_each_kind_of_unit_gets_its_verdict(void **state)
{
	(void)state;
	const struct {
		const struct systemd_unit *unit;
		enum sync_verdict without_debt, with_debt;
	} cases[] = {
		{UNIT(.load_state = "not-found", .active_state = "inactive"), SYNC_MISSING, SYNC_MISSING},
		{UNIT(.type = "oneshot", FAILED("exit-code")), SYNC_JOB, SYNC_JOB},
		{UNIT(.type = "oneshot", .remain_after_exit = true, .active_state = "active", .sub_state = "exited"), SYNC_STEADY,
		 SYNC_STEADY},
		{UNIT(.type = "forking", .remain_after_exit = true, .active_state = "active", .sub_state = "exited"), SYNC_STEADY,
		 SYNC_STEADY},
		{UNIT(.active_state = "reloading"), SYNC_STEADY, SYNC_STEADY},
		{UNIT(.active_state = "activating", .sub_state = "start"), SYNC_UNSETTLED, SYNC_UNSETTLED},
		{UNIT(.active_state = "activating", .sub_state = "auto-restart-queued"), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("exit-code"), .has_job = true), SYNC_UNSETTLED, SYNC_UNSETTLED},
		/* An automatic restart counts only while it is recent. */
		{UNIT(.active_state = "active", .invocation_id = "a", .n_restarts = 1, .active_enter_us = 20000000), SYNC_STEADY,
		 SYNC_STEADY},
		{UNIT(.active_state = "active", .invocation_id = "a", .n_restarts = 1, .active_enter_us = 40000000), SYNC_FAILING,
		 SYNC_FAILING},
		/* These units were stopped on request, however they have ended. */
		{UNIT(EXITED, TIMES(1, 2, 3)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("exit-code"), .exec_main_status = 1, TIMES(1, 2, 3)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("exit-code"), NOTIFY, .exec_main_status = 143, TIMES(1, 2, 3)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("exit-code"), NOTIFY, .exec_main_status = 143, TIMES(4, 2, 5)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("timeout"), NOTIFY, TIMES(1, 2, 3)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("exit-code"), .type = "oneshot", .remain_after_exit = true, TIMES(1, 3, 2)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(EXITED, .restart = "always", TIMES(1, 3, 2)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(EXITED, NOTIFY, TIMES(4, 2, 5)), SYNC_STOPPED, SYNC_STOPPED},
		{UNIT(FAILED("exit-code"), .load_state = "masked", TIMES(1, 3, 2)), SYNC_STOPPED, SYNC_STOPPED},
		/* These units have failed. */
		{UNIT(FAILED("exit-code"), TIMES(1, 3, 2)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("exit-code"), TIMES(4, 2, 5)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("exit-code"), TIMES(1, 2, 5), .exec_main_start_us = 4), SYNC_FAILING, SYNC_FAILING}, /* RestartMode=direct */
		{UNIT(FAILED("exit-code"), NOTIFY, .exec_main_status = 1, TIMES(1, 2, 3)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("exit-code"), .type = "dbus", .exec_main_status = 1, TIMES(1, 2, 3)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("watchdog"), TIMES(1, 2, 3)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("oom-kill"), TIMES(1, 2, 3)), SYNC_FAILING, SYNC_FAILING},
		{UNIT(FAILED("start-limit-hit"), TIMES(1, 2, 3)), SYNC_FAILING, SYNC_FAILING},
		/* Only the debt tells whether these units should run. */
		{UNIT(EXITED), SYNC_STOPPED, SYNC_FAILING},
		{UNIT(EXITED, TIMES(1, 3, 2)), SYNC_STOPPED, SYNC_FAILING},
		{UNIT(EXITED, .type = "forking", TIMES(1, 2, 0)), SYNC_STOPPED, SYNC_FAILING},
		{UNIT(EXITED, .triggered_by = {"a.socket"}), SYNC_IDLE, SYNC_FAILING},
		{UNIT(EXITED, NOTIFY, .triggered_by = {"a.socket"}, TIMES(1, 2, 3)), SYNC_IDLE, SYNC_IDLE},
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++)
		if (judge(cases[k].unit, false) != cases[k].without_debt || judge(cases[k].unit, true) != cases[k].with_debt)
			fail_msg("the verdicts are %d and %d in case %zu", judge(cases[k].unit, false), judge(cases[k].unit, true), k);
}

static enum sync_verdict judge_forgotten(struct sync_service service, const struct systemd_unit *before)
{
	const struct sync_unit first = sync_unit_interpret(before), forgotten = sync_unit_interpret(UNIT(EXITED));
	service.debt.is_owed = true;
	sync_service_observe(&service, &first, 1);
	sync_service_observe(&service, &forgotten, 2);
	return service.verdict;
}

static void test_a_unit_that_systemd_has_forgotten_is_stopped_unless_its_start_was_due(void **state)
{
	(void)state;
	const struct sync_service other = {.canary_ms = 30000}, holder = {.canary_ms = 30000, .debt.has_turn = true};
	assert_int_equal(judge_forgotten(other, UNIT(EXITED)), SYNC_STOPPED);
	assert_int_equal(judge_forgotten(holder, UNIT(EXITED)), SYNC_FAILING);
	assert_int_equal(judge_forgotten(holder, UNIT(.active_state = "active", .invocation_id = "a")), SYNC_STOPPED);
	assert_int_equal(judge_forgotten(other, UNIT(EXITED, .invocation_id = "a", TIMES(1, 3, 2))), SYNC_FAILING);
	assert_int_equal(judge_forgotten(other, UNIT(EXITED, .has_job = true)), SYNC_FAILING);
}

static void test_a_full_marker_is_read_back(void **state)
{
	(void)state;
	struct sync_debt debt = {.has_failed = true, .had_process = true, .has_turn = true, .awaits_start = true};
	memset(debt.failed.id, 'c', sizeof debt.failed.id - 1);
	memset(debt.stopped.id, 'a', sizeof debt.stopped.id - 1);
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
	assert_string_equal(sync_debt_encode(&(struct sync_debt){.has_turn = true}).text, "");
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
		cmocka_unit_test(test_a_unit_that_systemd_has_forgotten_is_stopped_unless_its_start_was_due),
		cmocka_unit_test(test_a_full_marker_is_read_back),
		cmocka_unit_test(test_the_empty_marker_of_an_earlier_release_is_a_debt),
		cmocka_unit_test(test_restarts_are_paced_after_a_burst),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
