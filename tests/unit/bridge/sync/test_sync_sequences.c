/*
 * Runs every sequence of two events on two simulated hosts, for each kind of service, with and without --rolling. A sequence begins with a
 * change of the keys, and a short or a long pause follows each event. simulated_site.c checks the promises that hold at every moment.
 * `test_sync_sequences LENGTH` runs longer sequences, and `test_sync_sequences LENGTH NUMBER` traces one.
 */
#include "tests/unit/bridge/sync/scenario.h"

#include <stdlib.h>

#define N_HOSTS 2U
#define CORRECTION_S 300U

enum event { PUT_WRONG, PUT_GOOD, STOP, START, RESET, CRASH, KILL_SYNC, REBOOT, N_EVENTS };
#define N_FIRST_EVENTS 2U

static const uint64_t pauses_ms[] = {1500, 40000};
#define N_PAUSES (sizeof pauses_ms / sizeof pauses_ms[0])

static unsigned length = 2;

/* The operator acts on the host that has the turn, if there is one. */
static void apply(struct site *site, enum event event)
{
	struct site_host *host = site_holder(site) != NULL ? site_holder(site) : &site->hosts[0];
	if (event == PUT_WRONG || event == PUT_GOOD)
		site_put(site, site->revision + 10, event == PUT_WRONG);
	else if (event == STOP)
		site_stop_service(host);
	else if (event == START)
		site_start_service(host);
	else if (event == RESET)
		site_reset_failed(host);
	else if (event == CRASH && host->service.phase == PHASE_RUNNING)
		host->service.fails_ms = site->now_ms;
	else if (event == KILL_SYNC)
		site_kill_sync(host);
	else if (event == REBOOT)
		site_reboot(host);
}

/* A good value alone must repair each service that nobody has stopped. Only a holder that is stopped, or idle hosts, may hold it up. */
static void check_correction(struct site *site)
{
	site_put(site, GOOD, false);
	for (unsigned n = 0; n < CORRECTION_S && count_up_to_date(site) < N_HOSTS; n++)
		site_run(site, 1000);
	for (const struct site_host *host = site->hosts; host < site->hosts + N_HOSTS; host++) {
		const struct site_host *awaited = site_holder(site) != NULL ? site_holder(site) : host;
		const bool may_wait = (awaited->is_stopped || awaited->service.kind->has_trigger) && says(awaited, "Start it");
		if (!site_lists_up_to_date(host) && !may_wait)
			site_violate(host, host->status.text);
	}
	site_run(site, 20000); /* The site reports a wrong status only after it has lasted for some seconds. */
}

/* A sequence is encoded as a mixed-radix number. This function removes the lowest digit, and returns it. */
static size_t choose(size_t *number, size_t n_choices)
{
	const size_t choice = *number % n_choices;
	*number /= n_choices;
	return choice;
}

static bool run_sequence(size_t number, bool traces)
{
	size_t rest = number;
	const struct service_kind *kind = &service_kinds[choose(&rest, n_service_kinds)];
	struct site *site = site_create(kind, N_HOSTS, 1);
	site->settings.is_rolling = choose(&rest, 2) == 1;
	site->traces = traces;
	site_trigger(&site->hosts[0]);
	for (unsigned n = 0; n < length; n++) {
		apply(site, (enum event)choose(&rest, n == 0 ? N_FIRST_EVENTS : N_EVENTS));
		site_run(site, pauses_ms[choose(&rest, N_PAUSES)]);
	}
	check_correction(site);
	const bool has_passed = site->violation[0] == '\0';
	if (!has_passed)
		print_error("sequence %zu, kind %s, %s\n", number, kind->name, site->violation);
	site_destroy(site);
	return has_passed;
}

static void test_the_promises_hold_for_each_short_sequence(void **state)
{
	(void)state;
	size_t n_sequences = 2 * n_service_kinds, n_failed = 0;
	for (unsigned n = 0; n < length; n++)
		n_sequences *= (n == 0 ? N_FIRST_EVENTS : N_EVENTS) * N_PAUSES;
	for (size_t number = 0; number < n_sequences; number++)
		n_failed += !run_sequence(number, false);
	print_message("%zu of %zu sequences have failed\n", n_failed, n_sequences);
	assert_int_equal(n_failed, 0);
}

int main(int argc, char **argv)
{
	if (argc > 1)
		length = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		return run_sequence(strtoul(argv[2], NULL, 10), true) ? EXIT_SUCCESS : EXIT_FAILURE;
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_promises_hold_for_each_short_sequence)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
