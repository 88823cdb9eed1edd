/*
 * Trials: after all other faults one stays for a while. The others must elect a leader, keep it and serve the clients all the
 * time; a cluster that is merely safe does not pass. Then that fault ends, too, and the calm follows.
 */
#include "tests/sim/faults/fault_steps.h"

#include "common/base/assert.h"

#include <inttypes.h>
#include <stdlib.h>

#define ELECTIONS_MAX 3u /* of members that nothing disturbs */
#define BACKLOG_US 1000000u
#define BURSTS 4u
#define BURST_COMMANDS 16u
#define BURST_SIZE 4096u
#define DRIP_COMMANDS 6u
#define TRANSFER_PAUSE_US 5000000u /* A leader that could not transfer leadership to any voter waits this long to retry. */

#define TIMEOUTS_OF_STEP 8u /* a step lasts so many election timeouts, the longest */

struct sim_trial {
	enum sim_trial_kind kind;
	unsigned leader, other; /* whom it is about */
	uint64_t elections, writes;
	uint64_t backlog_us; /* of what slow members had to apply when these were counted */
	uint64_t held, last; /* and so far the logs of most voters reached then, and the leader's; 0: nobody led */
};

static uint64_t election_max_us(const struct sim *sim)
{
	return sim->plan.election_min_us + sim->plan.election_spread_us;
}

static bool is_voter(const struct sim *sim, unsigned member)
{
	return ((sim->committed.voters >> member) & 1) != 0;
}

/* It is down, or has another directory than the one that is to vote: a leader with much to send first may not have said so yet. */
static bool is_away(const struct sim *sim, unsigned member)
{
	return !sim->members[member].up || sim->members[member].incarnation != sim->committed.incarnations[member];
}

/* With so many more voters away there is still a majority. */
static bool spares(const struct sim *sim, unsigned more)
{
	unsigned voters = 0, away = 0;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		voters += is_voter(sim, k);
		away += is_voter(sim, k) && is_away(sim, k);
	}
	return voters > 0 && away + more <= (voters - 1) / 2;
}

/* A leader that is heard in time is never deposed: heartbeats come before the shortest timeout, whatever the delays. */
static bool heartbeats_arrive(const struct sim *sim)
{
	const struct sim_plan *plan = &sim->plan;
	uint64_t late_us = 2 * (plan->delay_min_us + plan->delay_spread_us) + plan->sync_min_us + plan->sync_spread_us;
	return plan->heartbeat_us + plan->heartbeat_us / 2 + late_us < plan->election_min_us;
}

uint64_t sim_trial_begin(struct sim *sim)
{
	if (sim->plan.trial == SIM_TRIAL_NONE || sim->plan.members == 1)
		return 0;
	sim->trial = calloc(1, sizeof *sim->trial);
	raft_assert(sim->trial != NULL);
	sim->trial->kind = (enum sim_trial_kind)sim->plan.trial;
	sim_note(sim, "trial %u", (unsigned)sim->trial->kind);
	return 1000000 + TIMEOUTS_OF_STEP * election_max_us(sim);
}

/* Some other voter that is up. */
static unsigned neighbour(const struct sim *sim, unsigned member)
{
	for (unsigned k = 1; k < sim_members(sim); k++) {
		unsigned other = (member + k) % sim_members(sim);
		if (sim->members[other].up && is_voter(sim, other))
			return other;
	}
	return member;
}

static bool fills_slowly(const struct sim *sim)
{
	return sim->plan.trial_background == SIM_BACKGROUND_QUEUE;
}

/* As much as its leader takes before the first of it is committed. */
static void fill_log(struct sim *sim, unsigned leader)
{
	for (unsigned k = 0; k < BURSTS; k++)
		sim_client_burst(sim, leader, BURST_COMMANDS, BURST_SIZE);
}

static void all_together(struct sim *sim)
{
	sim->even = true;
	uint64_t killed = 0;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		sim_clock_set(sim, k, 0, 0);
		if (!sim->members[k].up)
			continue;
		killed |= (uint64_t)1 << k;
		sim_member_crash(sim, k, SIM_KILL);
	}
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (((killed >> k) & 1) != 0)
			sim_member_start(sim, k);
}

/* All of the disk; or all but the log, so that the log grows and no snapshot lets go of it. */
static void hang(struct sim *sim, unsigned leader)
{
	struct sim_disk_faults *faults = &sim->members[leader].disk_faults;
	uint64_t until_us = sim->now_us + 3600000000u;
	if (sim->plan.trial_background == 0) {
		faults->stall_until_us = until_us;
		return;
	}
	faults->background_until_us = until_us;
	if (!fills_slowly(sim))
		fill_log(sim, leader);
}

static void choose(struct sim *sim)
{
	sim->trial->leader = sim_fault_leader(sim);
	sim->trial->other = neighbour(sim, sim->trial->leader);
}

static void fill_disks(struct sim *sim)
{
	const struct sim_trial *trial = sim->trial;
	uint64_t until_us = sim->now_us + 3600000000u;
	choose(sim);
	sim->members[trial->leader].disk_faults.full_until_us = until_us;
	sim->members[trial->leader].full_term = 0; /* what it refused before does not count */
	if (spares(sim, 2))
		sim->members[trial->other].disk_faults.full_until_us = until_us;
}

static void impose(struct sim *sim)
{
	struct sim_trial *trial = sim->trial;
	choose(sim);
	uint64_t one = (uint64_t)1 << trial->leader;
	uint64_t other = (uint64_t)1 << trial->other;
	switch (trial->kind) {
	case SIM_TRIAL_DEAF:
		sim_network_cut(sim, sim_fault_between(sim, one, ~one, 1), true);
		return;
	case SIM_TRIAL_DOWN:
		sim_member_crash(sim, trial->leader, SIM_KILL);
		return;
	case SIM_TRIAL_HANGING:
		hang(sim, trial->leader);
		return;
	case SIM_TRIAL_APART:
		sim_network_cut(sim, sim_fault_between(sim, one, other, 2), true);
		return;
	case SIM_TRIAL_GONE:
		sim_network_cut(sim, sim_fault_between(sim, other, ~other, 2), true);
		return;
	case SIM_TRIAL_TOGETHER:
		all_together(sim);
		return;
	case SIM_TRIAL_FULL:
	case SIM_TRIAL_NONE:
	case SIM_TRIAL_QUIET:
		return;
	}
}

/* While leadership is handed over nobody leads for a moment, and the step may end in it. */
uint64_t sim_trial_patience_us(const struct sim *sim)
{
	return sim_fault_leader(sim) == sim_members(sim) ? election_max_us(sim) : 0;
}

static void expect_leader(const struct sim *sim)
{
	if (sim_fault_leader(sim) == sim_members(sim))
		sim_fail(sim, "liveness: nobody leads after %u election timeouts, trial %u", TIMEOUTS_OF_STEP,
			 (unsigned)sim->trial->kind);
}

/* A hand-over to somebody who does not answer ends by itself. */
static void hand_over(struct sim *sim)
{
	unsigned leader = sim_fault_leader(sim);
	if (leader < sim_members(sim) && leader != sim->trial->other)
		sim_member_transfer(sim, leader, sim->trial->other + 1);
}

static uint64_t last_index(const struct sim *sim, unsigned member)
{
	struct replicator_status status = {0};
	if (member < sim_members(sim) && sim->members[member].up)
		replicator_get_status(sim->members[member].replica, &status, sizeof status);
	return status.last_index;
}

/* So far the logs of most voters reach. */
static uint64_t held_by_most(const struct sim *sim)
{
	uint64_t held = 0;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		uint64_t last = last_index(sim, k);
		int n = 0;
		for (unsigned other = 0; other < sim_members(sim); other++)
			n += is_voter(sim, other) && last_index(sim, other) >= last;
		if (n > __builtin_popcount(sim->committed.voters) / 2 && last > held)
			held = last;
	}
	return held;
}

static void remember_writes(struct sim *sim)
{
	sim->trial->writes = sim->answered_writes;
	sim->trial->backlog_us = sim_members_apply_us(sim);
	sim->trial->held = held_by_most(sim);
	sim->trial->last = last_index(sim, sim_fault_leader(sim));
}

static void remember(struct sim *sim)
{
	sim->trial->elections = sim->counts.elections;
	remember_writes(sim);
}

static bool is_background(const struct sim *sim)
{
	return sim->trial->kind == SIM_TRIAL_HANGING && sim->plan.trial_background != 0;
}

static void fill_again(struct sim *sim)
{
	if (is_background(sim) && !fills_slowly(sim) && sim->members[sim->trial->leader].up)
		fill_log(sim, sim->trial->leader);
}

/* Where windows are small and the way is long, what a new leader finds in its log may take longer to reach the others than a step, and
 * nothing is committed before all of that is there. They have got on with it, and were not through with it in good time. */
static bool is_sending(const struct sim *sim)
{
	const struct sim_trial *trial = sim->trial;
	uint64_t held = held_by_most(sim);
	return held > trial->held && trial->held + (held - trial->held) / 4 * 3 < trial->last;
}

/* Behind thousands of entries that slow members have still to apply the first answer may take longer; the calm waits for it. A new
 * leader may have been behind as many at the beginning, and be through with them only now. */
static void expect_writes(const struct sim *sim)
{
	bool behind = sim->trial->backlog_us >= BACKLOG_US || sim_members_apply_us(sim) >= BACKLOG_US;
	if (sim->answered_writes == sim->trial->writes && !behind && !is_sending(sim))
		sim_fail(sim, "liveness: no write was answered in trial %u", (unsigned)sim->trial->kind);
}

/* It refuses writes. A leader that has refused none in its term may stay: its last segment takes all that it was asked to write, and it
 * hands over as soon as something does not fit. While clients are silent it is asked for nothing. */
static bool is_full(const struct sim *sim, unsigned member)
{
	struct storage_stats stats;
	struct raft_status status;
	storage_get_stats(sim->members[member].replica->storage, &stats);
	raft_get_own_status(sim->members[member].replica->core, &status);
	return stats.full && sim->members[member].full_term == status.hard_state.term;
}

static bool has_full_leader(const struct sim *sim)
{
	unsigned leader = sim_fault_leader(sim);
	return sim->trial->kind == SIM_TRIAL_FULL && leader < sim_members(sim) && is_full(sim, leader);
}

/* While all followers are far behind, every leadership transfer times out. The leader then pauses, possibly for longer than a step lasts,
 * so it gets the time for one pause and one more offer to each voter. The first two steps do not check the leader's disk. */
uint64_t sim_trial_transfer_wait_us(const struct sim *sim, unsigned step)
{
	if (step < 2 || !has_full_leader(sim))
		return 0;
	return TRANSFER_PAUSE_US + sim_members(sim) * election_max_us(sim);
}

/* Proposals that are larger than what is left in its last segment are refused for ever. */
static void expect_leader_with_room(const struct sim *sim)
{
	if (has_full_leader(sim))
		sim_fail(sim, "liveness: the disk of leader %u is full, and others have room", sim_fault_leader(sim) + 1);
}

static void expect_peace(const struct sim *sim, unsigned elections_max)
{
	const struct sim_trial *trial = sim->trial;
	uint64_t elections = sim->counts.elections - trial->elections;
	if (elections > elections_max && heartbeats_arrive(sim))
		sim_fail(sim, "liveness: %" PRIu64 " elections in trial %u, with a majority that nothing disturbs",
			 elections, (unsigned)trial->kind);
}

/* Only with equal logs could a member that hears no leader win the votes of those that do: so nobody writes meanwhile. */
static void step_apart(struct sim *sim, unsigned step)
{
	if (step == 0) {
		sim_clients_silence(sim);
	} else if (step == 1) {
		impose(sim);
		remember(sim);
	} else if (step == 2) {
		expect_peace(sim, 0);
		remember(sim);
		sim->silent = false;
		sim_clients_calm(sim);
	} else {
		expect_writes(sim);
	}
}

/* In half of the runs nobody but sim_trial_tend writes at first: what clients write would fill the room that is left. */
static void step_full(struct sim *sim, unsigned step)
{
	if (step == 0) {
		fill_disks(sim);
		if (sim->plan.trial_background != 0)
			sim_clients_silence(sim);
	} else if (step == 1) {
		remember(sim);
	} else if (step == 2) {
		/* A leader with a full disk must transfer leadership. A delay is tolerated here, and fails the test in step 3. */
		if (has_full_leader(sim))
			sim_miss(sim, "leader %u has a full disk, and is late in transferring leadership", sim_fault_leader(sim) + 1);
		sim->silent = false;
		sim_clients_calm(sim);
		remember_writes(sim);
	} else {
		expect_writes(sim);
		expect_leader_with_room(sim);
		expect_peace(sim, ELECTIONS_MAX);
	}
}

/* How many of the voters that are not away the trial disturbs. */
static unsigned disturbed(const struct sim *sim)
{
	const struct sim_trial *trial = sim->trial;
	unsigned one = is_voter(sim, trial->leader) && !is_away(sim, trial->leader);
	unsigned other = is_voter(sim, trial->other) && !is_away(sim, trial->other);
	switch (trial->kind) {
	case SIM_TRIAL_GONE:
		return other;
	case SIM_TRIAL_FULL:
		return one + (sim->members[trial->other].disk_faults.full_until_us != 0 ? other : 0);
	case SIM_TRIAL_DEAF:
	case SIM_TRIAL_DOWN:
	case SIM_TRIAL_HANGING:
	case SIM_TRIAL_APART:
		return one;
	case SIM_TRIAL_TOGETHER:
	case SIM_TRIAL_QUIET:
	case SIM_TRIAL_NONE:
		break;
	}
	return 0;
}

/* A member may stop during the trial, because it reads a place that its disk lost before. If no majority is left, the fault of the trial ends,
 * and the rest of the trial is quiet. */
static bool give_up(struct sim *sim)
{
	if (spares(sim, disturbed(sim)))
		return false;
	sim->trial->kind = SIM_TRIAL_QUIET;
	sim->silent = false;
	sim_faults_calm(sim);
	sim_clients_calm(sim);
	remember(sim);
	return true;
}

void sim_trial_step(struct sim *sim, unsigned step)
{
	struct sim_trial *trial = sim->trial;
	if (step > 0 && give_up(sim))
		return;
	expect_leader(sim);
	if (step == 0 && trial->kind != SIM_TRIAL_TOGETHER && !spares(sim, 1))
		trial->kind = SIM_TRIAL_QUIET;
	if (trial->kind == SIM_TRIAL_APART) {
		step_apart(sim, step);
		return;
	}
	if (trial->kind == SIM_TRIAL_FULL) {
		step_full(sim, step);
		return;
	}
	if (step == 0) {
		impose(sim);
	} else if (step == 1) {
		remember(sim);
		fill_again(sim);
	} else if (step == SIM_TRIAL_STEPS - 1) {
		expect_writes(sim);
		expect_peace(sim, ELECTIONS_MAX);
	}
	if (step == 2 && is_background(sim)) /* by now its log is as long as it may be */
		remember_writes(sim);
	if (trial->kind == SIM_TRIAL_GONE && step < SIM_TRIAL_STEPS - 1)
		hand_over(sim);
}

/* Never more than the others may still have to commit: nothing is refused before too much waits for the leader's own disk. */
void sim_trial_tend(struct sim *sim)
{
	const struct sim_member *leader = &sim->members[sim->trial->leader];
	if (sim->trial->kind == SIM_TRIAL_FULL && leader->up && leader->disk_faults.full_until_us > sim->now_us)
		sim_client_burst(sim, sim->trial->leader, BURST_COMMANDS, BURST_SIZE);
	if (is_background(sim) && fills_slowly(sim) && leader->up &&
	    leader->disk_faults.background_until_us > sim->now_us)
		sim_client_burst(sim, sim->trial->leader, DRIP_COMMANDS, BURST_SIZE);
}

void sim_trial_anew(struct sim *sim)
{
	remember(sim);
}

void sim_trial_end(struct sim *sim)
{
	if (sim->trial == NULL)
		return;
	free(sim->trial);
	sim->trial = NULL;
	sim->even = false;
	sim_faults_calm(sim);
}
