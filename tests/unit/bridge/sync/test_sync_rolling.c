/* Single courses of a change, with sync's real loop on simulated hosts. */
#include "common/base/entry.h"
#include "tests/unit/bridge/sync/scenario.h"

static uint64_t time_change(struct site *site, uint64_t value)
{
	const uint64_t began_ms = site->now_ms;
	site_put(site, value, false);
	while (count_up_to_date(site) < site->n_hosts && site->now_ms < began_ms + 10 * SETTLE_MS)
		site_run(site, SITE_STEP_MS);
	return site->now_ms - began_ms;
}

static void test_a_wrong_value_stops_at_one_host_and_its_correction_repairs_that(void **state)
{
	(void)state;
	for (const struct service_kind *kind = service_kinds; kind < service_kinds + n_service_kinds; kind++) {
		struct site *site = site_create(kind, 3, 1);
		site_trigger(&site->hosts[0]);
		change(site, WRONG, 2 * SETTLE_MS);
		const struct site_host *holder = &site->hosts[site->turn.value];
		const bool says_why =
			says(holder, "fail") || says(holder, "is still starting") || (kind->has_trigger && says(holder, "does not run"));
		if (count_files(site, WRONG) != 1 || count_up_to_date(site) != 0 || site_holder(site) == NULL || !says_why)
			fail_msg("the wrong value has not stopped at one service of the kind %s", kind->name);
		(void)time_change(site, GOOD);
		site_run(site, kind->life_ms == 0 ? SETTLE_MS : 0);
		if (count_up_to_date(site) != 3 || holder->service.dependent_runs != kind->has_dependent)
			fail_msg("the correction has not repaired the service of the kind %s: %s", kind->name, holder->status.text);
		end(site);
	}
}

static void test_edited_files_are_repaired_but_not_for_ever(void **state)
{
	(void)state;
	struct site *site = begin("crash", 2);
	struct site_host *host = &site->hosts[0];
	change(site, GOOD, SETTLE_MS);
	for (unsigned n_edits = 1; n_edits <= 4; n_edits++) {
		host->files.value = GOOD + 10;
		site_run(site, SETTLE_MS);
		assert_int_equal(count_files(site, GOOD), n_edits <= 3 ? 2 : 1);
		assert_int_equal(count_up_to_date(site), n_edits <= 3 ? 2 : 1);
	}
	assert_true(says(host, "edited again"));
	change(site, GOOD + 1, SETTLE_MS);
	host->files.value = GOOD;
	site_run(site, SETTLE_MS);
	assert_int_equal(count_files(site, GOOD + 1), 2);
	assert_int_equal(count_up_to_date(site), 2);
	end(site);
}

static void test_only_the_first_host_is_a_canary(void **state)
{
	(void)state;
	struct site *site = begin("crash", 3);
	assert_in_range(time_change(site, GOOD), 40000, 46000);
	site->settings.trial_ms = 60000;
	for (unsigned k = 0; k < site->n_hosts; k++)
		site_kill_sync(&site->hosts[k]);
	assert_in_range(time_change(site, GOOD + 2), 70000, 77000);
	end(site);
}

static void test_writes_grow_in_proportion_to_the_hosts(void **state)
{
	(void)state;
	for (unsigned n_hosts = 4; n_hosts <= SITE_HOSTS_MAX; n_hosts *= 2) {
		struct site *site = begin("crash", n_hosts);
		site->n_writes = 0;
		(void)time_change(site, GOOD);
		assert_in_range(site->n_writes, 4 * n_hosts, 8 * n_hosts);
		end(site);
	}
}

static void test_a_host_reads_the_prefix_again_after_taking_the_turn(void **state)
{
	(void)state;
	struct site *site = begin("crash", 2);
	change(site, WRONG, 10000);
	for (unsigned k = 0; k < site->n_hosts; k++)
		site->hosts[k].lags_until_ms = site_holder(site) == &site->hosts[k] ? 0 : UINT64_MAX;
	change(site, GOOD, SETTLE_MS);
	assert_int_equal(count_files(site, GOOD), 2);
	end(site);
}

static void test_a_sick_host_does_not_take_the_turn(void **state)
{
	(void)state;
	struct site *site = begin("loop", 3);
	struct site_host *sick = &site->hosts[2];
	sick->service.is_sick = true;
	site_run(site, 10000);
	change(site, GOOD, 37000);
	assert_int_equal(sick->files.value, GOOD);
	site_run(site, SETTLE_MS);
	assert_int_equal(count_up_to_date(site), 2);
	assert_int_equal(sick->n_turns, 0);
	end(site);
}

static void test_a_service_that_recovers_needs_the_turn(void **state)
{
	(void)state;
	struct site *site = begin("loop", 1);
	site->hosts[0].service.is_sick = true;
	site_run(site, 12000);
	site->hosts[0].service.is_sick = false;
	site_run(site, 5000);
	change(site, WRONG, 3000);
	assert_true(count_files(site, WRONG) == 0 && says(&site->hosts[0], "has failed, so other hosts go first"));
	site_run(site, SETTLE_MS);
	assert_non_null(site_holder(site));
	end(site);
}

static void test_a_crash_loop_is_never_up_to_date(void **state)
{
	(void)state;
	struct site *site = begin("loop", 1);
	site->settings.is_rolling = false;
	change(site, WRONG, 20000);
	for (unsigned n = 0; n < 100; n++) {
		if (n % 17 == 0)
			site_kill_sync(&site->hosts[0]);
		site_run(site, 1000);
		assert_int_equal(count_up_to_date(site), 0);
	}
	end(site);
}

static void test_a_worker_that_pauses_is_idle(void **state)
{
	(void)state;
	const struct service_kind kind = {"poller", "simple", FAILURE_EXITS_WITH_ERROR, .life_ms = 10000, .restart_ms = 300000};
	struct site *site = site_create(&kind, 1, 1);
	site->settings.is_rolling = false;
	change(site, GOOD, 2000);
	assert_int_equal(site->hosts[0].service.n_starts, 1);
	for (unsigned n = 0; n < 1000; n++) {
		site_run(site, 1000);
		assert_int_equal(count_up_to_date(site), 1);
	}
	end(site);
}

static void test_a_pass_does_not_outlast_another_state_or_a_restore(void **state)
{
	(void)state;
	struct site *site = begin("socket", 2);
	site_trigger(&site->hosts[0]);
	change(site, GOOD, SETTLE_MS);
	assert_int_equal(site->pass.value, GOOD);
	site_trigger(&site->hosts[0]);
	change(site, WRONG, 10000);
	assert_int_equal(site->pass.revision, 0);
	end(site);

	site = begin("socket", 2);
	site->pass = (struct site_key){.value = GOOD, .revision = site->revision};
	site->revision += RAFT_RECOVERY_GAP;
	change(site, GOOD, SETTLE_MS);
	assert_int_equal(count_files(site, GOOD), 0);
	assert_true(says(&site->hosts[0], "no host has tried the change yet"));
	end(site);
}

static void test_a_stream_of_changes_reaches_all_hosts(void **state)
{
	(void)state;
	for (uint64_t pause_ms = 1000; pause_ms < 30000; pause_ms += 7000) {
		struct site *site = begin("crash", 4);
		const uint64_t began_ms = site->now_ms;
		for (uint64_t value = GOOD; count_files(site, 1) > 0 && site->now_ms < began_ms + 10 * SETTLE_MS; value++)
			change(site, value, pause_ms);
		assert_in_range(site->now_ms - began_ms, 0, 3 * SETTLE_MS);
		site_run(site, 2 * SETTLE_MS);
		assert_int_equal(count_up_to_date(site), 4);
		end(site);
	}
}

static void test_a_revert_reaches_the_canary_at_once_also_after_several_writes(void **state)
{
	(void)state;
	struct site *site = begin("crash", 2);
	site->settings.trial_ms = 300000;
	for (unsigned k = 0; k < site->n_hosts; k++)
		site_kill_sync(&site->hosts[k]);
	for (uint64_t value = GOOD; value < GOOD + 3; value++)
		change(site, value, 3000);
	site_run(site, 60000);
	change(site, 1, 2000);
	assert_int_equal(count_files(site, 1), 2);
	end(site);
}

static void test_a_service_that_ends_well_is_left_alone_except_during_its_trial(void **state)
{
	(void)state;
	for (unsigned n = 0; n < 4; n++) {
		const bool is_on_trial = n % 2 == 1;
		struct site *site = begin("exit", 1);
		struct site_host *host = &site->hosts[0];
		site->settings.is_rolling = false;
		change(site, GOOD, is_on_trial ? 2000 : 8000);
		if (n >= 2)
			site_kill_sync(host);
		host->service.fails_ms = site->now_ms;
		site_run(site, 10000);
		assert_int_equal(count_up_to_date(site), !is_on_trial);
		assert_true(says(host, is_on_trial ? "has ended during its trial" : "has ended, and reads"));
		change(site, GOOD + 2, SETTLE_MS);
		assert_true(count_up_to_date(site) == 1 && (host->service.phase == PHASE_RUNNING) == is_on_trial);
		end(site);
	}
}

static void test_a_batch_that_a_change_has_restarted_may_end(void **state)
{
	(void)state;
	const struct service_kind kind = {"batch", "simple", FAILURE_EXITS_WITH_ERROR, .life_ms = 20000};
	struct site *site = site_create(&kind, 1, 1);
	site->settings.is_rolling = false;
	site_start_service(&site->hosts[0]);
	change(site, GOOD, SETTLE_MS);
	change(site, GOOD + 2, SETTLE_MS);
	assert_true(count_up_to_date(site) == 1 && site->hosts[0].service.n_starts == 3);
	end(site);
}

static void test_a_stop_keeps_a_failed_service_down_and_a_reset_does_not(void **state)
{
	(void)state;
	for (unsigned n = 0; n < 4; n++) {
		const bool stops = n >= 2;
		struct site *site = begin("required", 1);
		site->settings.is_rolling = n % 2 == 1;
		change(site, WRONG, 10000);
		site_kill_sync(&site->hosts[0]);
		(stops ? site_stop_service : site_reset_failed)(&site->hosts[0]);
		change(site, GOOD, SETTLE_MS);
		assert_int_equal(site->hosts[0].service.phase == PHASE_RUNNING, !stops);
		end(site);
	}
}

static void test_a_restart_is_repeated_until_a_dependency_is_back(void **state)
{
	(void)state;
	struct site *site = begin("migrated", 2);
	change(site, WRONG, SETTLE_MS);
	site_holder(site)->service.has_wrong_files = false;
	const struct site_host *holder = site_holder(site);
	site_run(site, 62000);
	assert_true(holder->service.phase == PHASE_RUNNING && holder->service.dependent_runs);
	site_destroy(site);
}

static void test_without_a_target_a_failed_service_is_started_and_an_inactive_one_is_not(void **state)
{
	(void)state;
	struct site *site = begin("required", 1);
	struct site_host *host = &site->hosts[0];
	host->service.lacks_target = true;
	host->service.is_wanted = false;
	change(site, WRONG, SETTLE_MS);
	assert_int_equal(count_up_to_date(site), 0);
	change(site, GOOD, 20000);
	assert_true(host->service.phase == PHASE_RUNNING && host->service.dependent_runs);
	site_stop_service(host);
	change(site, GOOD + 2, SETTLE_MS);
	assert_int_equal(host->service.phase, PHASE_DEAD);
	end(site);
}

static void test_only_a_change_stops_the_unit_that_replaces_a_failed_service(void **state)
{
	(void)state;
	const struct service_kind kind = {"replaced", "notify", FAILURE_NEVER_GETS_READY, .fails_after_ms = 500, .has_rival = true};
	struct site *site = site_create(&kind, 1, 1);
	struct site_host *host = &site->hosts[0];
	change(site, WRONG, SETTLE_MS);
	assert_true(host->service.n_starts == 2 && says(host, "conflicts with"));
	change(site, GOOD, SETTLE_MS);
	assert_true(site_lists_up_to_date(host) && !host->service.rival_runs);
	end(site);
}

static void test_a_crash_gets_no_advice_to_shorten_the_trial(void **state)
{
	(void)state;
	struct site *site = begin("backoff", 1);
	change(site, WRONG, 10000);
	assert_true(says(&site->hosts[0], "Correct the keys") && !says(&site->hosts[0], "--trial"));
	end(site);
}

static void test_a_pausing_worker_recovers_without_a_long_trial(void **state)
{
	(void)state;
	const struct service_kind kind = {"poller", "simple", FAILURE_EXITS_WITH_ERROR, .life_ms = 10000, .restart_ms = 60000};
	struct site *site = site_create(&kind, 1, 1);
	site->settings.is_rolling = false;
	change(site, WRONG, SETTLE_MS);
	assert_true(says(&site->hosts[0], "has failed"));
	change(site, GOOD, 15000);
	assert_true(count_up_to_date(site) == 1 && says(&site->hosts[0], "is idle"));
	end(site);
}

static void test_a_start_that_hangs_is_behind_and_gets_the_correction(void **state)
{
	(void)state;
	for (unsigned n_hosts = 1; n_hosts <= 2; n_hosts++) {
		struct site *site = begin("hanging", n_hosts);
		struct site_host *host = &site->hosts[0];
		host->service.has_wrong_files = true;
		service_enqueue(&host->service, JOB_RESTART, site->now_ms);
		site_run(site, 10000);
		assert_true(!site_lists_up_to_date(host) && says(host, "is still starting"));
		change(site, GOOD, SETTLE_MS);
		assert_int_equal(count_up_to_date(site), n_hosts);
		end(site);
	}
}

static void test_a_stopped_holder_stays_stopped_and_says_so(void **state)
{
	(void)state;
	struct site *site = begin("required", 2);
	change(site, GOOD, 10000);
	struct site_host *holder = site_holder(site);
	site_stop_service(holder);
	change(site, GOOD + 2, 10000);
	site_kill_sync(holder);
	site_run(site, SETTLE_MS);
	assert_true(holder->service.phase == PHASE_DEAD && says(holder, "Start it"));
	site_start_service(holder);
	site_run(site, SETTLE_MS);
	assert_int_equal(count_up_to_date(site), 2);
	end(site);
}

static void test_a_stop_during_the_restart_is_respected(void **state)
{
	(void)state;
	struct site *site = begin("late", 1);
	site->settings.is_rolling = false;
	change(site, GOOD, 2000);
	assert_int_equal(site->hosts[0].service.job, JOB_RESTART);
	site_stop_service(&site->hosts[0]);
	change(site, GOOD + 2, SETTLE_MS);
	assert_true(says(&site->hosts[0], "is stopped"));
	end(site);
}

static void test_a_dependent_that_was_stopped_stays_stopped(void **state)
{
	(void)state;
	struct site *site = begin("required", 1);
	site->settings.is_rolling = false;
	change(site, GOOD, 7000);
	assert_true(says(&site->hosts[0], "waiting until") && site->hosts[0].service.dependent_runs);
	site->hosts[0].service.dependent_runs = false;
	site_run(site, 1000);
	service_enqueue(&site->hosts[0].service, JOB_RESTART, site->now_ms);
	site_run(site, 4000);
	change(site, GOOD + 2, 15000);
	assert_false(site->hosts[0].service.dependent_runs);
	end(site);
}

static void test_a_host_whose_turn_was_freed_gets_the_correction(void **state)
{
	(void)state;
	struct site *site = begin("reload", 2);
	change(site, WRONG, 10000);
	site->turn = (struct site_key){0};
	change(site, GOOD, SETTLE_MS);
	assert_int_equal(count_up_to_date(site), 2);
	end(site);
}

static void test_a_command_is_responsible_for_the_start(void **state)
{
	(void)state;
	static char *const command[] = {NULL};
	struct site *site = begin("migrated", 1);
	site->settings.command = command;
	change(site, WRONG, 20000);
	change(site, GOOD, SETTLE_MS);
	assert_true(service_is_inactive(&site->hosts[0].service) && says(&site->hosts[0], "has failed"));
	end(site);
}

static void test_a_unit_without_its_drop_in_is_behind_and_not_restarted(void **state)
{
	(void)state;
	for (int is_rolling = 0; is_rolling <= 1; is_rolling++) {
		struct site *site = begin("crash", 2);
		struct site_host *host = &site->hosts[0];
		site->settings.is_rolling = is_rolling;
		host->service.is_reverted = true;
		change(site, GOOD, SETTLE_MS);
		assert_true(count_up_to_date(site) == 1 && says(host, "has lost its drop-in") && host->service.n_starts == 1);
		host->service.is_reverted = false;
		site_run(site, SETTLE_MS);
		assert_int_equal(count_up_to_date(site), 2);
		end(site);
	}
}

static void test_workers_that_replace_themselves_take_turns(void **state)
{
	(void)state;
	const struct service_kind kind = {"recycled",	    "simple",	      FAILURE_EXITS_WITH_ERROR, .fails_after_ms = 100,
					  .life_ms = 11900, .restart_ms = 100};
	struct site *site = site_create(&kind, 3, 1);
	assert_true(says(&site->hosts[0], "shorten --trial"));
	change(site, WRONG, SETTLE_MS);
	assert_int_equal(count_files(site, WRONG), 1);
	site->settings.trial_ms = 5000;
	for (unsigned k = 0; k < site->n_hosts; k++)
		site_kill_sync(&site->hosts[k]);
	change(site, GOOD, SETTLE_MS);
	assert_int_equal(count_files(site, GOOD), 3);
	end(site);
}

static void test_a_masked_service_that_still_runs_is_no_canary(void **state)
{
	(void)state;
	struct site *site = begin("crash", 1);
	site->hosts[0].service.is_masked = true;
	change(site, WRONG, SETTLE_MS);
	assert_true(site->hosts[0].n_turns == 0 && says(&site->hosts[0], "is masked"));
	end(site);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_workers_that_replace_themselves_take_turns),
		cmocka_unit_test(test_a_masked_service_that_still_runs_is_no_canary),
		cmocka_unit_test(test_without_a_target_a_failed_service_is_started_and_an_inactive_one_is_not),
		cmocka_unit_test(test_only_a_change_stops_the_unit_that_replaces_a_failed_service),
		cmocka_unit_test(test_a_crash_gets_no_advice_to_shorten_the_trial),
		cmocka_unit_test(test_a_pausing_worker_recovers_without_a_long_trial),
		cmocka_unit_test(test_a_start_that_hangs_is_behind_and_gets_the_correction),
		cmocka_unit_test(test_a_wrong_value_stops_at_one_host_and_its_correction_repairs_that),
		cmocka_unit_test(test_edited_files_are_repaired_but_not_for_ever),
		cmocka_unit_test(test_only_the_first_host_is_a_canary),
		cmocka_unit_test(test_writes_grow_in_proportion_to_the_hosts),
		cmocka_unit_test(test_a_host_reads_the_prefix_again_after_taking_the_turn),
		cmocka_unit_test(test_a_sick_host_does_not_take_the_turn),
		cmocka_unit_test(test_a_service_that_recovers_needs_the_turn),
		cmocka_unit_test(test_a_crash_loop_is_never_up_to_date),
		cmocka_unit_test(test_a_worker_that_pauses_is_idle),
		cmocka_unit_test(test_a_pass_does_not_outlast_another_state_or_a_restore),
		cmocka_unit_test(test_a_stream_of_changes_reaches_all_hosts),
		cmocka_unit_test(test_a_revert_reaches_the_canary_at_once_also_after_several_writes),
		cmocka_unit_test(test_a_service_that_ends_well_is_left_alone_except_during_its_trial),
		cmocka_unit_test(test_a_batch_that_a_change_has_restarted_may_end),
		cmocka_unit_test(test_a_stop_keeps_a_failed_service_down_and_a_reset_does_not),
		cmocka_unit_test(test_a_restart_is_repeated_until_a_dependency_is_back),
		cmocka_unit_test(test_a_stopped_holder_stays_stopped_and_says_so),
		cmocka_unit_test(test_a_stop_during_the_restart_is_respected),
		cmocka_unit_test(test_a_dependent_that_was_stopped_stays_stopped),
		cmocka_unit_test(test_a_host_whose_turn_was_freed_gets_the_correction),
		cmocka_unit_test(test_a_command_is_responsible_for_the_start),
		cmocka_unit_test(test_a_unit_without_its_drop_in_is_behind_and_not_restarted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
