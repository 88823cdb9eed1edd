/* Scenarios in which something happens between two steps of sync's loop. The seeds hit these moments too seldom. */
#include "tests/unit/bridge/sync/scenario.h"

static struct site_host *begin_alone(const char *kind, bool is_rolling)
{
	struct site *site = begin(kind, 1);
	site->settings.is_rolling = is_rolling;
	return &site->hosts[0];
}

/* Stores the value, and returns when sync has made the call. It stays there until the test releases it. */
static void change_and_hold(struct site_host *host, uint64_t value, enum site_call call)
{
	host->held_call = call;
	change(host->site, value, 0);
	for (unsigned n = 0; n < 100 && !host->port.is_held; n++)
		site_run(host->site, SITE_STEP_MS);
	assert_true(host->port.is_held);
}

static void release(struct site_host *host)
{
	host->held_call = CALL_NONE;
	site_run(host->site, SETTLE_MS);
}

static void test_a_service_that_starts_during_the_check_needs_the_turn(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("crash", true);
	site_stop_service(host);
	change_and_hold(host, WRONG, CALL_STAGE);
	site_start_service(host);
	release(host);
	assert_ptr_equal(site_holder(host->site), host);
	end(host->site);
}

static void test_a_stopped_service_takes_only_the_state_that_has_waited(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("crash", true);
	site_stop_service(host);
	change(host->site, GOOD, 2000);
	host->lags_until_ms = UINT64_MAX;
	change(host->site, WRONG, 7000);
	assert_true(host->reported_hash == WRONG && host->files.value == 1);
	end(host->site);
}

static void test_the_holder_takes_a_new_state_at_once_and_the_old_one_gets_no_pass(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("crash", true);
	change(host->site, GOOD, 10000);
	change(host->site, WRONG, 2000);
	assert_int_equal(host->files.value, WRONG);
	site_run(host->site, SETTLE_MS);
	assert_true(site_holder(host->site) == host && host->site->pass.revision == 0);
	end(host->site);
}

static void test_a_change_waits_for_a_pending_stop(void **state)
{
	(void)state;
	for (int is_rolling = 0; is_rolling <= 1; is_rolling++) {
		struct site_host *host = begin_alone("required", is_rolling);
		site_stop_service(host);
		change(host->site, GOOD, 1500);
		assert_true(host->service.job == JOB_STOP && host->reported_hash == GOOD && !says(host, "tried again"));
		release(host);
		assert_true(says(host, "is stopped") && host->n_turns == 0);
		end(host->site);
	}
}

static void test_a_crash_that_is_reset_at_once_is_no_idle_end(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("socket", true);
	site_trigger(host);
	change_and_hold(host, WRONG, CALL_RESET);
	host->held_call = CALL_NONE;
	site_run(host->site, 500);
	host->wakes_ms += 2000;
	site_run(host->site, 1000);
	assert_true(host->service.phase == PHASE_FAILED && !says(host, "has failed"));
	site_reset_failed(host);
	release(host);
	assert_true(site_holder(host->site) == host && host->site->pass.revision == 0);
	end(host->site);
}

static void test_a_service_that_ends_before_its_restart_has_not_tried_the_files(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("socket", true);
	site_trigger(host);
	change_and_hold(host, WRONG, CALL_RESET);
	site_run(host->site, host->service.kind->life_ms);
	release(host);
	assert_true(site_holder(host->site) == host && host->service.phase == PHASE_FAILED);
	end(host->site);
}

static void test_an_automatic_restart_that_a_dependency_prevents_is_a_failure(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("migrated", false);
	host->service.has_wrong_files = host->service.is_sick = true;
	release(host);
	assert_true(host->service.phase == PHASE_DEAD && says(host, "has failed"));
	end(host->site);
}

static void test_a_stop_after_a_restart_that_never_began_is_respected(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("crash", false);
	host->rejects_restarts = true;
	change(host->site, GOOD, 10000);
	site_stop_service(host);
	host->rejects_restarts = false;
	release(host);
	assert_true(says(host, "is stopped"));
	end(host->site);
}

static void test_the_debt_is_stored_before_the_switch(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("exit", false);
	change_and_hold(host, WRONG, CALL_SWITCH);
	site_kill_sync(host);
	host->service.fails_ms = host->site->now_ms; /* The service has found the new files by itself. */
	release(host);
	assert_true(says(host, "has failed"));
	end(host->site);
}

static void test_the_own_reset_of_a_killed_sync_is_no_stop(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("required", false);
	change(host->site, WRONG, 26000);
	change_and_hold(host, GOOD, CALL_RESET);
	site_kill_sync(host);
	release(host);
	assert_true(host->service.phase == PHASE_RUNNING && host->service.dependent_runs);
	end(host->site);
}

static void test_a_stop_during_the_reset_is_respected(void **state)
{
	(void)state;
	static const char *const kinds[] = {"crash", "backoff"};
	for (size_t k = 0; k < sizeof kinds / sizeof kinds[0]; k++) {
		struct site_host *host = begin_alone(kinds[k], false);
		change(host->site, WRONG, 10000);
		change_and_hold(host, GOOD, CALL_RESET);
		const unsigned n_starts = host->service.n_starts;
		site_stop_service(host);
		release(host);
		assert_true(says(host, "is stopped") && host->service.n_starts == n_starts);
		end(host->site);
	}
}

static void test_a_stop_just_before_the_restart_holds(void **state)
{
	(void)state;
	for (const struct service_kind *kind = service_kinds; kind < service_kinds + n_service_kinds; kind++) {
		struct site_host *host = begin_alone(kind->name, false);
		host->site->settings.restarts = true;
		site_trigger(host);
		host->service.is_sick = true;
		site_run(host->site, 10000);
		change_and_hold(host, GOOD, CALL_START);
		site_stop_service(host);
		release(host);
		assert_true(service_is_inactive(&host->service) && site_lists_up_to_date(host));
		end(host->site);
	}
}

static void test_a_stop_just_before_the_start_of_a_dependent_holds(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("required", false);
	change(host->site, WRONG, 26000);
	change_and_hold(host, GOOD, CALL_START);
	host->held_call = CALL_NONE;
	site_run(host->site, SITE_STEP_MS);
	host->held_call = CALL_START;
	site_run(host->site, 3000);
	assert_true(host->port.is_held && host->service.phase == PHASE_RUNNING);
	site_stop_service(host);
	site_run(host->site, 3000);
	release(host);
	assert_true(says(host, "is stopped") && !host->service.dependent_runs);
	end(host->site);
}

static void test_a_reset_does_not_turn_a_crash_after_a_reload_into_a_pause(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("backoff", false);
	change(host->site, WRONG, 5000);
	site_reset_failed(host);
	site_run(host->site, 10000);
	assert_true(host->service.phase == PHASE_AUTO_RESTART && says(host, "has failed"));
	end(host->site);
}

static void test_a_dependent_that_a_crash_stops_between_two_reads_is_not_forgotten(void **state)
{
	(void)state;
	struct site_host *host = begin_alone("required", false);
	change(host->site, GOOD, 6000);
	host->held_call = CALL_READ_TARGET;
	site_run(host->site, 1000);
	assert_true(host->port.is_held && host->service.dependent_runs);
	host->service.fails_ms = host->site->now_ms;
	host->service.dependent_runs = false;
	release(host);
	change(host->site, GOOD + 2, SETTLE_MS);
	assert_true(host->service.dependent_runs);
	end(host->site);
}

static void test_the_switch_waits_until_systemd_replies(void **state)
{
	(void)state;
	for (int is_rolling = 0; is_rolling <= 1; is_rolling++) {
		struct site_host *host = begin_alone("exit", is_rolling);
		change_and_hold(host, GOOD, CALL_STAGE);
		host->rejects_queries = true;
		release(host);
		assert_true(host->files.value == 1 && says(host, "keeping the last files"));
		host->rejects_queries = false;
		site_run(host->site, SETTLE_MS);
		assert_true(site_lists_up_to_date(host));
		end(host->site);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_service_that_starts_during_the_check_needs_the_turn),
		cmocka_unit_test(test_a_stopped_service_takes_only_the_state_that_has_waited),
		cmocka_unit_test(test_the_holder_takes_a_new_state_at_once_and_the_old_one_gets_no_pass),
		cmocka_unit_test(test_a_change_waits_for_a_pending_stop),
		cmocka_unit_test(test_a_crash_that_is_reset_at_once_is_no_idle_end),
		cmocka_unit_test(test_a_service_that_ends_before_its_restart_has_not_tried_the_files),
		cmocka_unit_test(test_an_automatic_restart_that_a_dependency_prevents_is_a_failure),
		cmocka_unit_test(test_a_stop_after_a_restart_that_never_began_is_respected),
		cmocka_unit_test(test_a_stop_during_the_reset_is_respected),
		cmocka_unit_test(test_a_stop_just_before_the_restart_holds),
		cmocka_unit_test(test_a_stop_just_before_the_start_of_a_dependent_holds),
		cmocka_unit_test(test_a_reset_does_not_turn_a_crash_after_a_reload_into_a_pause),
		cmocka_unit_test(test_a_dependent_that_a_crash_stops_between_two_reads_is_not_forgotten),
		cmocka_unit_test(test_the_switch_waits_until_systemd_replies),
		cmocka_unit_test(test_the_debt_is_stored_before_the_switch),
		cmocka_unit_test(test_the_own_reset_of_a_killed_sync_is_no_stop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
