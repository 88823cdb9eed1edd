/*
 * Slow is not dead (invariants.md, rule 14). At the end of a run, all links or all disks become too slow for the election timeouts.
 * The leader must stay and commit writes. Then it is killed: the others must elect a leader that commits, and it must catch up when it
 * returns. Afterwards the timeouts must return to their configured values.
 *
 * The slowness is measured in election timeouts, in the same proportion as the product's limits have to its default timeouts:
 *
 *   bandwidth   an entry takes twice the longest timeout        1 MiB at 2 Mbit/s
 *   distance    the same, and a round trip takes 0.6 of the shortest timeout    600 ms
 *   disks       a sync takes 1.5 times the longest timeout      3 s
 */
#include "tests/sim/faults/endings/ending.h"

#include <inttypes.h>

#define ENTRY_SIZE 4096U
#define BACKOFF_TIMEOUTS 8U  /* the ratio of the product's limit to its default timeout */
#define WRITE_TIMEOUTS 20U   /* the time allowed for a write while there is a leader */
#define ELECT_TIMEOUTS 150U  /* the time allowed for an election and a write */
#define RETURN_TIMEOUTS 900U /* the time allowed for a small snapshot and the log after it */
#define DECAY_TIMEOUTS 120U

uint64_t sim_backoff_max_us(const struct sim *sim)
{
	return sim->plan.backoff != 0 || sim->plan.slowness != SIM_SLOWNESS_NONE ? BACKOFF_TIMEOUTS * ending_timeout_us(sim) : 0;
}

static bool has_usual_timeouts(const struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (sim->members[k].up && sim_member_belongs(sim, k) &&
		    sim->members[k].replica->status.election_timeout_min_us != sim->plan.election_min_us)
			return false;
	return true;
}

void sim_await_usual_timeouts(struct sim *sim)
{
	ending_await(sim, has_usual_timeouts, DECAY_TIMEOUTS, "the election timeouts stay extended");
}

static void slow_down(struct sim *sim)
{
	if (sim->plan.slowness == SIM_SLOWNESS_DISTANCE)
		sim_network_slow(sim, UINT64_MAX, (sim->plan.election_min_us * 3 / 10) - (sim->plan.delay_spread_us / 2));
	if (sim->plan.slowness != SIM_SLOWNESS_DISKS) {
		sim_network_limit(sim, ENTRY_SIZE * UINT64_C(1000000) / (2 * ending_timeout_us(sim)));
		return;
	}
	for (unsigned k = 0; k < sim_members(sim); k++) {
		sim->members[k].disk_faults.slow_us = ending_timeout_us(sim) * 3 / 2;
		sim->members[k].disk_faults.slow_until_us = UINT64_MAX / 2;
	}
}

static void speed_up(struct sim *sim)
{
	sim_network_heal(sim);
	sim_network_limit(sim, 0);
	for (unsigned k = 0; k < sim_members(sim); k++)
		sim->members[k].disk_faults.slow_until_us = sim->now_us;
}

static bool has_committed(const struct sim *sim, uint64_t index)
{
	const struct raft_status *leader = ending_leader(sim);
	return leader != NULL && leader->commit >= index && leader->durable_index >= index;
}

/* Writes two entries, and waits until they are committed. It does not wait for an idle log, because a leader whose clock drifts keeps
 * appending entries that correct the cluster time. */
static void write_entries(struct sim *sim, unsigned n_timeouts)
{
	sim_client_burst(sim, sim_fault_leader(sim), 2, ENTRY_SIZE);
	const uint64_t index = ending_leader(sim) != NULL ? ending_leader(sim)->last_index : UINT64_MAX;
	for (unsigned k = 0; !ending_is_committed(sim) && !has_committed(sim, index); k++) {
		if (k == n_timeouts)
			sim_fail(sim, "liveness: a write is not committed");
		sim_run_for(sim, ending_timeout_us(sim));
	}
}

static bool have_all_applied(const struct sim *sim, uint64_t index)
{
	struct replicator_status status;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		if (!sim->members[k].up || !sim_member_belongs(sim, k))
			continue;
		replicator_get_status(sim->members[k].replica, &status, sizeof status);
		if (status.applied < index)
			return false;
	}
	return true;
}

/* Starts a member, and waits until it has applied what was committed before. Later entries do not count, because slow disks may never
 * be done with the entries that correct the cluster time. */
static void start_and_catch_up(struct sim *sim, unsigned number)
{
	const uint64_t index = ending_leader(sim)->commit;
	struct storage_stats stats;
	storage_get_stats(sim->members[sim_fault_leader(sim)].replica->storage, &stats);
	/* The slow links need two timeouts for the size of an entry, so a store with large values needs more time. */
	const uint64_t n_timeouts = RETURN_TIMEOUTS + (2 * stats.snapshot_bytes / ENTRY_SIZE);
	sim_member_start(sim, number);
	for (unsigned k = 0; !have_all_applied(sim, index); k++) {
		if (k == n_timeouts)
			sim_fail(sim, "liveness: a member does not catch up");
		sim_run_for(sim, ending_timeout_us(sim));
	}
}

void sim_slowness(struct sim *sim)
{
	if (sim->plan.slowness == SIM_SLOWNESS_NONE || !ending_can_begin(sim))
		return;
	unsigned leader = sim_fault_leader(sim);
	uint64_t term = ending_leader(sim)->hard_state.term;
	sim_note(sim, "slowness %" PRIu64, sim->plan.slowness);
	sim->counts.slow_endings++;
	slow_down(sim);
	for (unsigned k = 0; k < 3; k++)
		write_entries(sim, WRITE_TIMEOUTS);
	if (ending_leader(sim)->hard_state.term != term)
		sim_fail(sim, "liveness: slowness %" PRIu64 " has deposed a working leader", sim->plan.slowness);

	sim_member_crash(sim, leader, SIM_KILL);
	ending_await(sim, ending_is_committed, ELECT_TIMEOUTS, "no leader lasts");
	/* Two snapshots let the leader compact its log, so that in half of the runs the member that returns needs one. */
	for (unsigned k = 0; k < 3; k++) {
		write_entries(sim, ELECT_TIMEOUTS);
		if (sim->plan.seed % 2 != 0)
			sim_member_snapshot(sim, sim_fault_leader(sim));
	}
	start_and_catch_up(sim, leader);

	speed_up(sim);
	sim_await_usual_timeouts(sim);
	ending_await(sim, ending_is_settled, ELECT_TIMEOUTS, "the cluster does not settle");
}
