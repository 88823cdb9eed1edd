/* Single decisions of the rules of --rolling. */
#include "daemon/raftctl/sync/service/turn.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define TICK_MS 1000U

static void test_hosts_without_a_running_service_get_changes(void **state)
{
	(void)state;
	struct sync_trial trial = {.unit.state = SYNC_UNIT_FAILED};
	struct sync_turn_facts facts = {.now_ms = 1000, .holder = SYNC_HOLDER_OTHER, .trial = &trial};
	struct sync_turn turn = {0};
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
	facts.has_change = true;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_SWITCH);
	assert_int_equal(sync_turn_decide(&(struct sync_turn){0}, &facts), SYNC_TURN_WAIT); /* After a boot, the failure may be younger. */
	trial.unit.state = SYNC_UNIT_STOPPED;
	facts.holder = SYNC_HOLDER_NONE;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
	facts.now_ms += 5000;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_SWITCH);
	trial.unit.state = SYNC_UNIT_QUEUED;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
}

static void test_a_failure_during_the_wait_does_not_bypass_the_turn(void **state)
{
	(void)state;
	const struct sync_unit failures[] = {{.state = SYNC_UNIT_FAILED}, {.state = SYNC_UNIT_STARTING, .was_restarted = true}};
	for (size_t k = 0; k < sizeof failures / sizeof failures[0]; k++) {
		struct sync_trial trial = {.unit.state = SYNC_UNIT_QUEUED};
		struct sync_turn_facts facts = {.now_ms = 1000, .holder = SYNC_HOLDER_OTHER, .has_change = true, .trial = &trial};
		struct sync_turn turn = {.was_idle = true};
		assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
		trial.unit = failures[k];
		facts.change_hash++;
		assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
		facts.holder = SYNC_HOLDER_NONE;
		assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
		facts.now_ms += 5000;
		assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_SWITCH);
	}
}

static void test_the_holder_leaves_a_crash_loop_at_once_and_yields_after_a_success(void **state)
{
	(void)state;
	struct sync_trial trial = {.unit.state = SYNC_UNIT_RUNNING, .was_interrupted = true};
	struct sync_turn_facts facts = {.now_ms = 1000, .holder = SYNC_HOLDER_SELF, .has_change = true, .trial = &trial};
	struct sync_turn turn = {0};
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_CLAIM);
	trial.is_steady = true;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_GIVE_BACK);
	facts.holder = SYNC_HOLDER_NONE;
	facts.now_ms += TICK_MS;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_WAIT);
	facts.now_ms += TICK_MS;
	assert_int_equal(sync_turn_decide(&turn, &facts), SYNC_TURN_CLAIM);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_holder_leaves_a_crash_loop_at_once_and_yields_after_a_success),
		cmocka_unit_test(test_hosts_without_a_running_service_get_changes),
		cmocka_unit_test(test_a_failure_during_the_wait_does_not_bypass_the_turn),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
