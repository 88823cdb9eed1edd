/* Runs the rules of --rolling on simulated hosts, with seeded changes and faults. */
#include "daemon/raftctl/sync/service/turn.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define N_HOSTS 4
#define N_SEEDS 300U
#define NOBODY (-1)
#define TICK_MS 1000U
#define FAULTY_TICKS 400U
#define CALM_TICKS 60U

/* A state of the prefix is a number. An odd one makes the service fail within four seconds. */
static bool is_wrong(uint64_t state)
{
	return state % 2 == 1;
}

struct host {
	uint64_t files;
	bool needs_reload;

	/* These fields are systemd's. */
	struct sync_unit unit;
	unsigned n_starts;
	uint64_t fails_ms, boots_ms; /* 0 means never. */

	/* A killed sync loses these fields. */
	struct sync_trial trial;
	struct sync_turn turn;
};

struct world {
	unsigned short random[3];
	uint64_t now_ms, prefix;
	int holder;
	uint64_t turn_revision, late_revision; /* A request to give back the turn with late_revision is still under way. */
	bool has_faults;
	struct host hosts[N_HOSTS];
};

static bool one_in(struct world *world, unsigned n)
{
	return nrand48(world->random) % n == 0;
}

static bool fault(struct world *world, unsigned one_in_n)
{
	return world->has_faults && one_in(world, one_in_n);
}

static void load_files(struct world *world, struct host *host)
{
	host->fails_ms = is_wrong(host->files) ? world->now_ms + 1 + (uint64_t)nrand48(world->random) % 4000 : 0;
}

static void start(struct world *world, struct host *host)
{
	host->unit.state = SYNC_UNIT_RUNNING;
	host->boots_ms = 0;
	(void)snprintf(host->unit.invocation.id, sizeof host->unit.invocation.id, "%u", ++host->n_starts);
	load_files(world, host);
}

static void run_systemd(struct world *world, struct host *host)
{
	if (host->unit.state == SYNC_UNIT_QUEUED && world->now_ms >= host->boots_ms)
		start(world, host);
	if (host->unit.state != SYNC_UNIT_RUNNING || host->fails_ms == 0 || world->now_ms < host->fails_ms)
		return;
	if (one_in(world, 2))
		host->unit.state = SYNC_UNIT_FAILED;
	else
		start(world, host); /* Sync does not see this crash, only its new invocation. */
}

static void set_holder(struct world *world, int holder)
{
	world->holder = holder;
	world->turn_revision++;
}

static void switch_files(struct world *world, struct host *host)
{
	host->needs_reload |= host->files != world->prefix;
	host->files = world->prefix;
}

static void reload(struct world *world, struct host *host)
{
	host->needs_reload = false;
	if (host->unit.state == SYNC_UNIT_STOPPED)
		return;
	if (host->unit.state == SYNC_UNIT_RUNNING && one_in(world, 2))
		load_files(world, host);
	else if (host->unit.state != SYNC_UNIT_QUEUED)
		start(world, host);
	sync_trial_open(&host->trial);
	sync_trial_observe(&host->trial, host->unit, world->now_ms);
}

static enum sync_holder read_holder(struct world *world, int k)
{
	if (k != 0 && fault(world, 10))
		return SYNC_HOLDER_UNKNOWN;
	return world->holder == NOBODY ? SYNC_HOLDER_NONE : world->holder == k ? SYNC_HOLDER_SELF : SYNC_HOLDER_OTHER;
}

static void run_sync(struct world *world, int k)
{
	struct host *host = &world->hosts[k];
	sync_trial_observe(&host->trial, host->unit, world->now_ms);
	const struct sync_turn_facts facts = {.now_ms = world->now_ms,
					      .holder = read_holder(world, k),
					      .has_change = host->files != world->prefix,
					      .change_hash = world->prefix,
					      .needs_reload = host->needs_reload,
					      .trial = &host->trial};
	const enum sync_turn_action action = sync_turn_decide(&host->turn, &facts);
	const bool times_out = fault(world, 5);
	if (action == SYNC_TURN_CLAIM) {
		assert_true(world->holder == NOBODY || world->holder == k);
		set_holder(world, k);
	}
	if (action == SYNC_TURN_SWITCH || (action == SYNC_TURN_CLAIM && !times_out))
		switch_files(world, host);
	if (action == SYNC_TURN_GIVE_BACK && times_out)
		world->late_revision = world->turn_revision;
	else if (action == SYNC_TURN_GIVE_BACK)
		set_holder(world, NOBODY);
	if (host->needs_reload && !fault(world, 4))
		reload(world, host);
}

/* Host 0 always has a quorum, and is neither stopped nor rebooted, so that there is a host to try each state. */
static void disturb(struct world *world, int k)
{
	struct host *host = &world->hosts[k];
	const bool reboots = k != 0 && fault(world, 60);
	if (reboots || fault(world, 30)) {
		host->trial = (struct sync_trial){0};
		host->turn = (struct sync_turn){0};
	}
	if (reboots) {
		host->unit.state = SYNC_UNIT_QUEUED;
		host->boots_ms = world->now_ms + (uint64_t)nrand48(world->random) % 15000;
	}
	if (k != 0 && fault(world, 60))
		host->unit.state = SYNC_UNIT_STOPPED;
	else if (host->unit.state == SYNC_UNIT_STOPPED && (!world->has_faults || one_in(world, 20)))
		start(world, host);
}

static void tick(struct world *world)
{
	world->now_ms += TICK_MS;
	if (world->late_revision == world->turn_revision && one_in(world, 4))
		set_holder(world, NOBODY);
	const int first = (int)(nrand48(world->random) % N_HOSTS);
	for (int n = 0; n < N_HOSTS; n++) {
		const int k = (first + n) % N_HOSTS;
		disturb(world, k);
		run_systemd(world, &world->hosts[k]);
		run_sync(world, k);
	}
}

static void begin(struct world *world, unsigned seed)
{
	*world = (struct world){.random = {1, (unsigned short)seed, 2}, .now_ms = TICK_MS, .holder = NOBODY, .turn_revision = 1};
	for (int k = 0; k < N_HOSTS; k++)
		start(world, &world->hosts[k]);
}

static void change(struct world *world, bool to_wrong)
{
	world->prefix += is_wrong(world->prefix) == to_wrong ? 2 : 1;
}

static unsigned count_hosts_with_wrong_files(const struct world *world)
{
	unsigned n = 0;
	for (int k = 0; k < N_HOSTS; k++)
		n += is_wrong(world->hosts[k].files);
	return n;
}

static void test_a_wrong_state_reaches_one_host_and_its_correction_all(void **state)
{
	(void)state;
	unsigned n_ticks_with_a_wrong_host = 0;
	for (unsigned seed = 0; seed < N_SEEDS; seed++) {
		struct world world;
		begin(&world, seed);
		world.has_faults = true;
		for (unsigned n = 0; n < FAULTY_TICKS; n++) {
			if (one_in(&world, 5 + seed % 40))
				change(&world, one_in(&world, 2));
			tick(&world);
			if (count_hosts_with_wrong_files(&world) > 1)
				fail_msg("seed %u: two hosts have wrong files after %u ticks", seed, n);
			n_ticks_with_a_wrong_host += count_hosts_with_wrong_files(&world);
		}
		world.has_faults = false;
		change(&world, false);
		for (unsigned n = 0; n < CALM_TICKS; n++)
			tick(&world);
		for (int k = 0; k < N_HOSTS; k++)
			if (world.hosts[k].files != world.prefix || !world.hosts[k].trial.is_steady || world.holder != NOBODY)
				fail_msg("seed %u: the correction has not settled on host %d", seed, k);
	}
	assert_true(n_ticks_with_a_wrong_host > N_SEEDS * FAULTY_TICKS / 4);
}

static void test_a_stream_of_changes_reaches_other_hosts(void **state)
{
	(void)state;
	struct world world;
	begin(&world, 1);
	for (unsigned n = 0; n < 200; n++) {
		change(&world, false);
		tick(&world);
	}
	for (int k = 0; k < N_HOSTS; k++)
		assert_true(world.hosts[k].files > 0);
}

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
		cmocka_unit_test(test_a_wrong_state_reaches_one_host_and_its_correction_all),
		cmocka_unit_test(test_a_stream_of_changes_reaches_other_hosts),
		cmocka_unit_test(test_the_holder_leaves_a_crash_loop_at_once_and_yields_after_a_success),
		cmocka_unit_test(test_hosts_without_a_running_service_get_changes),
		cmocka_unit_test(test_a_failure_during_the_wait_does_not_bypass_the_turn),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
