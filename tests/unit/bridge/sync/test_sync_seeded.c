/*
 * Runs sync's loop on simulated hosts, with seeded changes, faults and operators. simulated_site.c checks the promises that hold at every
 * moment, and this file checks that a good value arrives in the end. `test_sync_seeded FIRST COUNT` runs other seeds, and
 * traces a single one.
 */
#include "tests/unit/bridge/sync/service_kinds.h"
#include "tests/unit/bridge/sync/simulated_site.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define N_HOSTS 4U
#define FAULTY_S 500U
#define CALM_MS 240000U

static unsigned first_seed, n_seeds = 80;

static bool one_in(struct site *site, unsigned n)
{
	return site_random(site, n) == 0;
}

static void disturb(struct site_host *host)
{
	struct site *site = host->site;
	if (one_in(site, 60))
		site_kill_sync(host);
	if (one_in(site, 400))
		site_reboot(host);
	if (one_in(site, host->is_cut_off ? 10 : 300))
		host->is_cut_off = !host->is_cut_off;
	if (one_in(site, 60))
		host->lags_until_ms = site->now_ms + site_random(site, 60000);
	if (one_in(site, host->service.is_sick ? 60 : 600))
		host->service.is_sick = !host->service.is_sick;
}

static void operate(struct site_host *host)
{
	struct site *site = host->site;
	if (one_in(site, 150))
		site_stop_service(host);
	else if (one_in(site, host->is_stopped ? 60 : 300))
		site_start_service(host);
	else if (one_in(site, 200))
		site_reset_failed(host);
	else if (one_in(site, 25))
		site_trigger(host);
}

/* An odd value is wrong. Values come back, as they do when a change is reverted. */
static void run_faults(struct site *site, unsigned seconds_per_change)
{
	site->has_faults = true;
	for (unsigned n = 0; n < FAULTY_S; n++) {
		if (one_in(site, seconds_per_change)) {
			const uint64_t value = 2 + site_random(site, 6);
			site_put(site, value, value % 2 == 1);
		}
		for (unsigned k = 0; k < N_HOSTS; k++) {
			disturb(&site->hosts[k]);
			operate(&site->hosts[k]);
		}
		site_run(site, 1000);
	}
	site->has_faults = false;
	for (unsigned k = 0; k < N_HOSTS; k++)
		site->hosts[k].is_cut_off = false;
}

static bool says(const struct site_host *host, const char *text)
{
	return !site_lists_up_to_date(host) && strstr(host->status.text, text) != NULL;
}

/* A change may wait for a holder that is stopped or sick, or for any start of a service that is idle on all hosts. */
static void check_arrival(struct site *site)
{
	const struct site_host *holder = site_holder(site);
	if (holder != NULL) {
		const bool is_stopped = (holder->is_stopped || holder->service.kind->has_trigger) && says(holder, "Start it");
		if (!is_stopped && !(holder->service.is_sick && says(holder, "fail")))
			site_violate(holder, holder->status.text);
		return;
	}
	for (const struct site_host *host = site->hosts; host < site->hosts + N_HOSTS; host++) {
		const bool may_be_down = host->is_stopped || host->service.is_sick || host->service.kind->life_ms != 0;
		const bool is_idle = host->service.kind->has_trigger && says(host, "Start it");
		const bool has_files = host->files.value == site->state.value;
		if (!is_idle && !(has_files && (may_be_down || site_lists_up_to_date(host))))
			site_violate(host, host->status.text);
	}
}

static void check_recovery(struct site *site)
{
	for (unsigned k = 0; k < N_HOSTS; k++) {
		site->hosts[k].service.is_sick = false;
		site_run(site, 4000);
		site_start_service(&site->hosts[k]);
	}
	site_run(site, CALM_MS);
	for (const struct site_host *host = site->hosts; host < site->hosts + N_HOSTS; host++)
		if (!site_lists_up_to_date(host) || strstr(host->marker.text, "owed 1") != NULL || site_holder(site) != NULL)
			site_violate(host, host->status.text);
}

static unsigned run_seed(unsigned seed)
{
	const struct service_kind *kind = &service_kinds[seed % n_service_kinds];
	struct site *site = site_create(kind, N_HOSTS, seed);
	site->settings.is_rolling = seed / n_service_kinds % 4 != 0;
	site->traces = n_seeds == 1;
	run_faults(site, 5 + site_random(site, 100));
	site_put(site, 100, false);
	site_run(site, CALM_MS);
	check_arrival(site);
	check_recovery(site);
	if (site->violation[0] != '\0')
		print_error("seed %u, kind %s, %s\n", seed, kind->name, site->violation);
	const unsigned n_hurt = site->violation[0] == '\0' ? site->n_hurt : UINT_MAX;
	site_destroy(site);
	return n_hurt;
}

static void test_the_promises_hold_for_each_kind_of_service(void **state)
{
	(void)state;
	unsigned n_hurt = 0, n_failed = 0;
	for (unsigned seed = first_seed; seed < first_seed + n_seeds; seed++) {
		const unsigned result = run_seed(seed);
		n_failed += result == UINT_MAX;
		n_hurt += result == UINT_MAX ? 0 : result;
	}
	assert_int_equal(n_failed, 0);
	assert_true(n_hurt >= n_seeds / 2); /* Otherwise the seeds have hardly tried a wrong value. */
}

int main(int argc, char **argv)
{
	if (argc == 3) {
		first_seed = (unsigned)strtoul(argv[1], NULL, 10);
		n_seeds = (unsigned)strtoul(argv[2], NULL, 10);
	}
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_promises_hold_for_each_kind_of_service)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
