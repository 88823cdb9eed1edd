/* Runs sync's loop on simulated hosts, with seeded changes and faults. */
#include "tests/unit/daemon/raftctl/sync/simulated_site.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define N_HOSTS 4U
#define N_SEEDS 60U
#define FAULTY_S 400U
#define CALM_MS 120000U

static const struct service_kind kinds[] = {
	{"crash", "simple", EXITS_WITH_ERROR, .fails_after_ms = 2000},
	{"loop", "simple", EXITS_WITH_ERROR, .fails_after_ms = 2000, .restart_ms = 100, .can_reload = true},
	{"start", "notify", NEVER_GETS_READY, .fails_after_ms = 3000, .start_ms = 1000},
};

static bool one_in(struct site *site, unsigned n)
{
	return site_random(site, n) == 0;
}

static void disturb(struct site_host *host)
{
	struct site *site = host->site;
	if (one_in(site, 30))
		site_kill_sync(host);
	if (one_in(site, 200))
		site_reboot(host);
	if (one_in(site, host->is_cut_off ? 10 : 200))
		host->is_cut_off = !host->is_cut_off;
	if (one_in(site, 40))
		host->lags_until_ms = site->now_ms + site_random(site, 60000);
}

static unsigned run_seed(unsigned seed)
{
	struct site *site = site_create(&kinds[seed % (sizeof kinds / sizeof kinds[0])], N_HOSTS, seed);
	site->has_faults = true;
	for (unsigned n = 0; n < FAULTY_S; n++) {
		if (one_in(site, 5 + seed % 40))
			site_put(site, site->state.value + 1, one_in(site, 2));
		for (unsigned k = 0; k < N_HOSTS; k++)
			disturb(&site->hosts[k]);
		site_run(site, 1000);
	}
	site->has_faults = false;
	site_put(site, site->state.value + 1, false);
	for (unsigned k = 0; k < N_HOSTS; k++)
		site->hosts[k].is_cut_off = false;
	site_run(site, CALM_MS);
	for (unsigned k = 0; k < N_HOSTS; k++)
		if (!site_lists_up_to_date(&site->hosts[k]) || site->hosts[k].service.phase != PHASE_RUNNING)
			site_violate(&site->hosts[k], site->hosts[k].status.text);
	if (site->violation[0] != '\0')
		fail_msg("seed %u, %s", seed, site->violation);
	const unsigned n_hurt = site->n_hurt;
	site_destroy(site);
	return n_hurt;
}

static void test_a_wrong_value_reaches_one_host_and_its_correction_all(void **state)
{
	(void)state;
	unsigned n_hurt = 0;
	for (unsigned seed = 0; seed < N_SEEDS; seed++)
		n_hurt += run_seed(seed);
	assert_true(n_hurt > N_SEEDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_wrong_value_reaches_one_host_and_its_correction_all)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
