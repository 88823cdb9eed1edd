/* One run: the world begins, events and faults happen in the order of their times, a calm follows, the world ends. */
#include "tests/sim/checks/check.h"
#include "tests/sim/faults/fault_steps.h"
#include "tests/sim/model/history.h"
#include "tests/sim/clients/hosts.h"
#include "tests/sim/members/keys.h"
#include "tests/sim/faults/rogue.h"
#include "tests/sim/sim.h"
#include "tests/sim/clients/submitters.h"
#include "tests/sim/clients/transactions.h"
#include "tests/sim/clients/watchers.h"

#include "common/base/assert.h"
#include "kv/protocol/admin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Each write that is repeated is an entry more: where the window is small and the way long, hasty clients keep a cluster busy for
 * a while after they have asked for the last time. */
#define TIME_US 11000000u /* the leader has asked for the clocks again, and older answers count no more */
#define TIME_TRIES 5u
#define TIME_DELAY_MS 1000 /* a clock reading is uncertain by its round trip */
#define DEADLINES_US 1000000u
#define DEADLINES_MORE 900u /* each request to extend a deadline adds some seconds */
#define CALM_MORE 3u
#define APPLIED_POLL_US 10000u
#define EVENTS_AT_ONCE_MAX 200000u
#define TRIAL_PARTS 16u /* of a step */
/* Comparing states: a leader waits five seconds for answers, by a clock that drifts by a hundredth at most in the calm. */
#define COMPARE_US 5100000u

/* After the faults: long enough for many elections. */
static uint64_t calm_span_us(const struct sim_plan *plan)
{
	return 5000000 + 10 * (plan->election_min_us + plan->election_spread_us);
}

/* When nobody asks for anything any more: what was answered last still has to reach every member. A heartbeat tells that it is
 * committed, and each of these timeouts has some. */
static uint64_t quiet_span_us(const struct sim_plan *plan)
{
	return 4 * (plan->election_min_us + plan->election_spread_us);
}

static void handle(struct sim *sim, struct sim_event *event)
{
	struct sim_member *member = event->member < SIM_MEMBERS_MAX ? &sim->members[event->member] : NULL;
	switch (event->type) {
	case SIM_FRAME:
	case SIM_LINK:
		sim_network_event(sim, event);
		return;
	case SIM_DISK:
		if (!member->up || member->life != event->life)
			return;
		sim_disk_event(member->disk_files, event->number);
		sim_member_turn(sim, event->member);
		return;
	case SIM_WAKE:
		if (!member->up || member->life != event->life || member->wake_us != event->number)
			return;
		member->wake_us = 0;
		sim_member_turn(sim, event->member);
		return;
	case SIM_CLIENT:
		if (event->member >= SIM_HOST_CLIENT)
			sim_hosts_event(sim, event->member);
		else
			sim_client_event(sim, event->member);
		return;
	case SIM_ANSWER:
		sim_protocol_answered(sim, event);
		free(event->data);
		return;
	case SIM_FAULT:
		sim_fault_event(sim, event);
		return;
	}
}

static void world_begin(struct sim *sim)
{
	sim_network_new(sim);
	sim_checks_new(sim);
	sim_progress_new(sim);
	sim_reads_new(sim);
	sim_leases_new(sim);
	sim_snapshots_new(sim);
	sim_stale_new(sim);
	sim_operator_new(sim);
	sim_rogue_new(sim);
	sim_hosts_new(sim);
	sim_watchers_new(sim);
	sim_submitters_new(sim);
	sim_keys_new(sim);
	sim_members_new(sim);
	sim_clients_begin(sim);
}

static void world_end(struct sim *sim)
{
	sim_hosts_free(sim);
	sim_members_free(sim);
	sim_network_free(sim);
	for (size_t k = 0; k < sim->heap_len; k++)
		free(sim->heap[k].data);
	free(sim->heap);
	sim_history_free(sim);
	sim_clients_end(sim);
	sim_checks_free(sim);
	sim_progress_free(sim);
	sim_reads_free(sim);
	sim_leases_free(sim);
	sim_snapshots_free(sim);
	sim_stale_free(sim);
	sim_operator_free(sim);
	sim_keys_free(sim);
	sim_rogue_free(sim);
	sim_watchers_free(sim);
	sim_submitters_free(sim);
	(void)XXH3_freeState(sim->history);
	free(sim);
}

static void run_fault(struct sim *sim, const struct sim_fault *fault)
{
	if (sim_fault_run(sim, fault) > 0)
		sim->counts.faults[fault->kind]++;
}

static void check_reached(struct sim *sim)
{
	for (unsigned k = 0; k < SIM_COUNTS; k++)
		if (*sim_count(&sim->counts, k) < *sim_count(&sim->plan.reach, k))
			return;
	sim_fail(sim, "reached: what was asked for");
}

/* Whoever watches from another process sees how far the run is. */
static void tell_time(struct sim *sim)
{
	__atomic_store_n(&sim->result->now_us, sim->now_us, __ATOMIC_RELAXED);
}

/* Everything that happens until the given time. Of a fault and an event at the same time the fault is first. */
static void run_until(struct sim *sim, uint64_t end_us, size_t *fault)
{
	uint64_t n_at_once = 0;
	while (true) {
		uint64_t event_us = sim_next_us(sim);
		uint64_t fault_us =
			*fault < sim->plan.n_faults ? SIM_BEGIN_US + sim->plan.faults[*fault].time_us : UINT64_MAX;
		if ((event_us < fault_us ? event_us : fault_us) >= end_us)
			break;
		if (fault_us <= event_us) {
			sim->now_us = fault_us;
			tell_time(sim);
			run_fault(sim, &sim->plan.faults[(*fault)++]);
		} else {
			struct sim_event event;
			n_at_once = event_us == sim->now_us ? n_at_once + 1 : 0;
			if (n_at_once == EVENTS_AT_ONCE_MAX)
				sim_fail(sim, "liveness: a member always has work at once, and no time passes");
			sim_next(sim, &event);
			sim->counts.events++;
			tell_time(sim);
			sim_trace_event(sim, &event);
			handle(sim, &event);
		}
		if (sim->plan.reaching)
			check_reached(sim);
	}
	sim->now_us = end_us;
	tell_time(sim);
}

void sim_run_for(struct sim *sim, uint64_t span_us)
{
	size_t fault = sim->plan.n_faults;
	run_until(sim, sim->now_us + span_us, &fault);
}

/* Where windows are small and the way is long, what hasty clients have repeated may fill a leader's log for longer than all of this.
 * As long as it goes on, that is waited for: nobody asks for anything new, so it ends. Then who has caught up becomes a voter, and the
 * feature level may rise. */
static void run_behind(struct sim *sim, size_t *fault)
{
	uint64_t before, behind = sim_members_behind(sim);
	if (behind == 0)
		return;
	do {
		before = behind;
		run_until(sim, sim->now_us + quiet_span_us(&sim->plan), fault);
		behind = sim_members_behind(sim);
	} while (behind > 0 && behind < before);
	run_until(sim, sim->now_us + calm_span_us(&sim->plan), fault);
}

/* When a leader has to remove keys next: the earliest deadline, or while there is a lease the next second. UINT64_MAX: it need not. */
static uint64_t next_deadline(const struct sim *sim)
{
	uint64_t next = UINT64_MAX;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		const struct kv_store *store = sim->members[k].store;
		if (!sim->members[k].up || !sim_member_belongs(sim, k))
			continue;
		if (kv_store_next_deadline(store) < next)
			next = kv_store_next_deadline(store);
		if (kv_store_lease_due(store) < next)
			next = kv_store_lease_due(store);
	}
	return next < SIM_DEADLINE_NEVER / 2 ? next : UINT64_MAX;
}

/* True if the voters that run are a quorum of the clocks that count, whichever joining members the leader's configuration file lists. The
 * clocks of learners never count. */
static bool is_majority_of_any_file(const struct sim *sim, unsigned leader)
{
	const struct raft_config *config = replica_config_or_file(sim->members[leader].replica);
	unsigned n_running = 0, n_missing = 0;
	for (const struct raft_config_member *member = config->members; member < config->members + config->n_members; member++) {
		bool runs = sim->members[member->id - 1].up && sim_member_belongs(sim, (unsigned)member->id - 1);
		n_running += runs && member->role == RAFT_MEMBER_VOTER;
		n_missing += !runs && (member->role == RAFT_MEMBER_VOTER || member->role == RAFT_MEMBER_JOINING);
	}
	return n_running > n_missing;
}

/* The leader must correct its time by itself, unless the difference raises the alarm. This then corrects it as an operator would. */
static void run_time(struct sim *sim, size_t *fault)
{
	struct replicator_status status;
	for (unsigned tries = 0; tries < TIME_TRIES; tries++) {
		unsigned leader = sim_fault_leader(sim);
		if (leader == sim_members(sim))
			return; /* other checks say so */
		replicator_get_status(sim->members[leader].replica, &status, sizeof status);
		if (!status.majority_heard && !is_majority_of_any_file(sim, leader))
			return;
		if (status.majority_heard &&
		    llabs((int64_t)(status.time_ms - sim_clock_true_ms(sim))) <= KV_TIME_TOLERANCE_MS + TIME_DELAY_MS)
			return;
		if (tries > 0)
			sim_check_time_calm(sim, &status);
		if (tries > 0 && llabs(status.majority_ahead_ms) > KV_TIME_ALARM_MS && sim_member_listens(sim, leader))
			(void)sim_member_step_time(sim, leader, status.majority_ahead_ms,
						   true); /* or at the next try */
		run_until(sim, sim->now_us + TIME_US, fault);
	}
	sim_fail(sim, "liveness: the cluster's time stays at %llu", (unsigned long long)status.time_ms);
}

/* Nobody writes any more. All keys whose deadline passes must go, and all leases with theirs: the leader sees to it, and writes nothing after that. */
static void run_deadlines(struct sim *sim, size_t *fault)
{
	for (unsigned more = 0; more < DEADLINES_MORE && next_deadline(sim) != UINT64_MAX; more++)
		run_until(sim, sim->now_us + DEADLINES_US, fault);
	if (next_deadline(sim) != UINT64_MAX)
		sim_fail(sim, "liveness: a key or a lease is still there, and was to go at %llu",
			 (unsigned long long)next_deadline(sim));
}

/* While voters are missing, a leader waits five seconds for them before it says that states differ, and stops itself: that may
 * be at the very end. Those that stopped are started again, and get as long a calm as the others had. What somebody did not hear
 * of it the next leader says once more. */
static void run_diverged(struct sim *sim, size_t *fault)
{
	uint64_t span_us = calm_span_us(&sim->plan);
	for (unsigned more = 0; more < CALM_MORE && sim->now_us < sim->diverged_us + span_us; more++) {
		run_until(sim, sim->diverged_us + span_us, fault);
		run_until(sim, sim->now_us + sim_members_apply_us(sim) + quiet_span_us(&sim->plan), fault);
	}
}

/* Who has no hash of the entry that a leader asks about, because it started or installed a snapshot behind it, does not answer: the
 * round takes all its time however many checkpoints pass meanwhile, and so may the next one, about the newest, before two that
 * differ count as undecided. */
static void run_wrong(struct sim *sim, size_t *fault)
{
	if (sim_members_wrong(sim) == SIM_MEMBERS_MAX)
		return;
	sim_note(sim, "a wrong state has not been found out: two more rounds");
	run_until(sim, sim->now_us + 2 * COMPARE_US + quiet_span_us(&sim->plan), fault);
	run_diverged(sim, fault);
}

/* A leader whose clock drifts keeps correcting the cluster's time, so an entry can be on its way at any moment. This waits a limited
 * time for a moment at which all members have applied the whole log. */
static void run_until_applied(struct sim *sim, size_t *fault)
{
	uint64_t end_us = sim->now_us + quiet_span_us(&sim->plan);
	while (sim_members_behind(sim) > 0 && sim->now_us < end_us)
		run_until(sim, sim->now_us + APPLIED_POLL_US, fault);
}

/* A step of the trial, and then what it asks for. */
static uint64_t run_step(struct sim *sim, uint64_t now_us, uint64_t step_us, size_t *fault)
{
	for (unsigned part = 1; part < TRIAL_PARTS; part++) {
		run_until(sim, now_us + step_us / TRIAL_PARTS * part, fault);
		sim_trial_tend(sim);
	}
	run_until(sim, now_us + step_us, fault);
	return now_us + step_us;
}

/* Returns the time at which the trial, if there is one, is over. A leader may stop itself for what a wrong state, which is gone, has
 * said: while voters are missing that takes five seconds. What the step asks for is counted anew from then on, and has as long. */
static uint64_t run_trial(struct sim *sim, uint64_t now_us, size_t *fault)
{
	uint64_t step_us = sim_trial_begin(sim);
	for (unsigned step = 0; step_us > 0 && step < SIM_TRIAL_STEPS; step++) {
		uint64_t began_us = now_us;
		now_us = run_step(sim, now_us, step_us, fault);
		for (unsigned more = 0; more < CALM_MORE && sim->diverged_us >= began_us; more++) {
			sim_trial_anew(sim);
			began_us = now_us;
			now_us = run_step(sim, now_us, step_us, fault);
		}
		now_us += sim_trial_transfer_wait_us(sim, step);
		run_until(sim, now_us, fault);
		now_us += sim_trial_patience_us(sim);
		run_until(sim, now_us, fault);
		sim_trial_step(sim, step);
	}
	sim_trial_end(sim);
	return now_us;
}

/* Runs the tests that give a healthy cluster a single fault. They are skipped while a member has an injected wrong state that no
 * checkpoint has revealed yet, because that member would stop in the middle of a test. */
static void run_endings(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (sim->members[k].up && sim->members[k].wrong_state)
			return;
	sim_busy_neighbour(sim);
	sim_failovers(sim);
	sim_successions(sim);
	sim_disruptions(sim);
	sim_black_hole(sim);
	sim_slowness(sim);
	sim_sick_disks(sim);
	sim_full_cache(sim);
}

static struct sim_random generator(const struct sim_plan *plan, const char *name)
{
	return (struct sim_random){XXH3_64bits_withSeed(name, strlen(name), ~plan->seed)};
}

static struct sim *sim_new(const struct sim_plan *plan, struct sim_result *result, bool trace)
{
	struct sim *sim = calloc(1, sizeof *sim);
	raft_assert(sim != NULL);
	sim->plan = *plan;
	sim->result = result;
	sim->trace = trace;
	sim->now_us = SIM_BEGIN_US;
	sim->random_network = generator(plan, "network");
	sim->random_disk = generator(plan, "disk");
	sim->random_client = generator(plan, "client");
	sim->random_member = generator(plan, "member");
	sim->history = XXH3_createState();
	raft_assert(sim->history != NULL);
	(void)XXH3_64bits_reset(sim->history);
	return sim;
}

void sim_run(const struct sim_plan *plan, struct sim_result *result, bool trace)
{
	struct sim *sim = sim_new(plan, result, trace);
	uint64_t calm_us = SIM_BEGIN_US + plan->span_us;
	size_t fault = 0;
	world_begin(sim);
	run_until(sim, calm_us, &fault);
	uint64_t operations = sim->counts.operations;
	sim->calm = true;
	sim_note(sim, "calm");
	sim_keys_calm(sim);
	sim_faults_calm(sim);
	sim->silent = false;
	sim_clients_calm(sim);
	fault = plan->n_faults;
	calm_us += sim_members_apply_us(sim); /* before that nobody could be answered */
	run_until(sim, calm_us, &fault);
	if (sim->suspended_until_us > sim->now_us)
		run_until(sim, sim->suspended_until_us, &fault);
	sim_await_usual_timeouts(sim);
	calm_us = run_trial(sim, sim->now_us, &fault);
	run_until(sim, calm_us + calm_span_us(plan) / 2, &fault);
	sim_clients_silence(sim);
	calm_us += calm_span_us(plan);
	run_until(sim, calm_us, &fault);
	for (unsigned more = 0; more < CALM_MORE && (sim_clients_wait(sim) || sim_hosts_wait(sim)); more++)
		run_until(sim, calm_us += calm_span_us(plan), &fault);
	run_time(sim, &fault);
	run_deadlines(sim, &fault);
	if (calm_us < sim->now_us)
		calm_us = sim->now_us;
	calm_us += sim_members_apply_us(sim); /* thousands of entries may have been committed in the last moments */
	run_until(sim, calm_us + quiet_span_us(plan), &fault);
	run_behind(sim, &fault);
	run_diverged(sim, &fault);
	run_wrong(sim, &fault);
	run_until_applied(sim, &fault);
	sim_clients_check_calm(sim);
	sim_hosts_check_calm(sim);
	sim_check_calm(sim);
	sim_members_check_calm(sim);
	sim_keys_check_calm(sim);
	sim_watchers_check_calm(sim);
	sim_submitters_check_calm(sim);
	run_endings(sim);
	sim_history_check(sim);
	sim_epilogue(sim);
	if (sim->counts.operations <= operations)
		sim_fail(sim, "liveness: no client was answered after the calm");
	result->counts = sim->counts;
	result->history = XXH3_64bits_digest(sim->history);
	result->done = true;
	world_end(sim);
}
