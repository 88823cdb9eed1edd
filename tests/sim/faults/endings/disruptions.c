/*
 * Writes resume before a Redis client's request times out, also after the faults that take more than a plain succession (successions.c).
 *
 * No seed draws this test, because it needs the product's default timeouts, a fast network, and log segments that seldom fill up.
 * replays/leadership/disruptions-*.replay have such parameters.
 */
#include "tests/sim/faults/endings/ending.h"

#include "daemon/raftd/operations/handover.h"
#include "daemon/storage/format.h"
#include "tests/sim/checks/check.h"

#include <inttypes.h>

#define MS UINT64_C(1000)
#define TICK_US MS
#define MEASURING_HEARTBEATS 20U /* The leader needs two series of samples, because the first may mix old and new distances. */
#define SETTLE_TIMEOUTS 20U
#define N_SITES 3U
#define SITE_ONE_WAY_US (20 * MS)
#define SLOW_SYNC_US (200 * MS)
#define QUEUED_US (30 * MS)
#define HANDOVER_PAGES 7U /* A handover writes at most this much to each member's log. */

/* A request times out after 1.5 s. The bridge needs up to 190 ms of them to find a leader at another site, and to write there. */
#define SITE_ELECTION_US (1310 * MS)
/* This leaves time for two more syncs: one that is under way, and that of the client's write. */
#define SLOW_HANDOVER_US (1050 * MS)
#define AT_ONCE_US (300 * MS) /* This allows for a split vote, and for a voter that gives way in vain. */

struct disruption {
	const char *name;
	unsigned leader;
	uint64_t voters, term;
	uint64_t began_us;
};

static uint64_t draw(struct sim *sim, uint64_t below)
{
	return sim_random_below(&sim->random_network, below);
}

static unsigned any_of(struct sim *sim, uint64_t members)
{
	return sim_fault_any_of(sim, members, draw(sim, UINT32_MAX));
}

static bool has(uint64_t members, unsigned k)
{
	return (members >> k & 1) != 0;
}

static uint64_t followers_of(const struct disruption *trial)
{
	return trial->voters & ~(1U << trial->leader);
}

/* Runs the world for one tick, unless the trial has lasted too long. */
static void tick(struct sim *sim, const struct disruption *trial, uint64_t limit_us)
{
	if (sim->now_us > trial->began_us + limit_us)
		sim_fail(sim, "liveness: writes do not resume within %" PRIu64 " ms after %s", limit_us / MS, trial->name);
	sim_run_for(sim, TICK_US);
}

static bool has_successor(const struct sim *sim, const struct disruption *trial)
{
	return ending_leader(sim) != NULL && ending_leader(sim)->hard_state.term > trial->term;
}

static bool commits(const struct sim *sim)
{
	return ending_leader(sim) != NULL && ending_leader(sim)->term_committed;
}

/* Voters that have granted a read lease help no candidate until it ends. */
static uint64_t at_once_us(const struct sim *sim)
{
	return AT_ONCE_US + (sim->plan.lease_drift_ppm != 0 ? sim->plan.election_min_us : 0);
}

static void end_process(struct sim *sim, unsigned member)
{
	sim_member_crash(sim, member, SIM_KILL);
	ending_report_connection(sim, member, false);
}

/* The trials -------------------------------------------------------------------------------------------- */

/* The voters are spread evenly and at random over the sites, and the hosts of the leader's site hang together. */
static void lose_site(struct sim *sim, struct disruption *trial)
{
	uint64_t sites[N_SITES] = {0}, lost = 0;
	unsigned n_placed = 0;

	for (uint64_t left = trial->voters, member; left != 0; left &= ~member) {
		member = UINT64_C(1) << any_of(sim, left);
		sites[n_placed++ % N_SITES] |= member;
	}
	for (unsigned k = 0; k < N_SITES; k++) {
		sim_network_slow(sim, sim_fault_between(sim, sites[k], ~sites[k], 2), SITE_ONE_WAY_US);
		lost |= has(sites[k], trial->leader) ? sites[k] : 0;
	}
	if (2 * __builtin_popcountll(lost) >= __builtin_popcountll(trial->voters))
		return;
	sim_run_for(sim, (MEASURING_HEARTBEATS * sim->plan.heartbeat_us) + draw(sim, sim->plan.heartbeat_us));
	sim_client_burst(sim, trial->leader, 1, 8);
	sim_run_for(sim, draw(sim, 2 * SITE_ONE_WAY_US));
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (has(lost, k))
			sim_member_pause(sim, k, false);
	for (trial->began_us = sim->now_us; !has_successor(sim, trial);)
		tick(sim, trial, SITE_ELECTION_US);
}

static void set_slow_disks(struct sim *sim, uint64_t until_us)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		sim->members[k].disk_faults.slow_us = SLOW_SYNC_US;
		sim->members[k].disk_faults.slow_until_us = until_us;
	}
}

/* A new segment takes three more syncs. The product's segments are so large that a handover seldom needs one. */
static bool have_room_in_segments(const struct sim *sim, const struct disruption *trial)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (has(trial->voters, k) &&
		    (sim->checks->members[k].shadow.offset / FORMAT_PAGE) + HANDOVER_PAGES >= sim->plan.segment_pages)
			return false;
	return true;
}

static bool may_exit(const struct sim *sim, const struct disruption *trial)
{
	struct replicator_status status;

	replicator_get_status(sim->members[trial->leader].replica, &status, sizeof status);
	return handover_is_over(&status, trial->term);
}

/* The leader has begun a transfer, and exits when raftd would. */
static void exit_after_handover(struct sim *sim, const struct disruption *trial, uint64_t limit_us)
{
	while (!may_exit(sim, trial))
		tick(sim, trial, limit_us);
	sim_run_for(sim, HANDOVER_LINGER_US);
	end_process(sim, trial->leader);
}

/* The leader stops. Another voter's host may have failed just before. If the rest are then no quorum, they cannot commit,
 * but they must have a leader with which the member can go on after its restart. */
static void stop_on_slow_disks(struct sim *sim, struct disruption *trial)
{
	if (!have_room_in_segments(sim, trial))
		return;
	const bool has_dead_host = draw(sim, 2) == 0;
	const bool keeps_quorum = !has_dead_host || __builtin_popcountll(trial->voters) >= 5;

	set_slow_disks(sim, UINT64_MAX / 2);
	sim_client_burst(sim, trial->leader, 1, 8);
	sim_run_for(sim, draw(sim, 3 * SLOW_SYNC_US));
	if (has_dead_host)
		sim_member_pause(sim, any_of(sim, followers_of(trial)), false);
	trial->began_us = sim->now_us;
	sim_member_transfer(sim, trial->leader, 0);
	exit_after_handover(sim, trial, SLOW_HANDOVER_US);
	while (keeps_quorum ? !commits(sim) : !has_successor(sim, trial))
		tick(sim, trial, SLOW_HANDOVER_US);
}

/* All voters are paused during a write, and their disks' threads with them. They resume in any order. */
static void pause_all(struct sim *sim, struct disruption *trial)
{
	const uint64_t span_us = sim->plan.election_min_us * (110 + draw(sim, 31)) / 100;

	for (unsigned k = 0; k < sim_members(sim); k++)
		if (has(trial->voters, k))
			sim->members[k].disk_faults.stall_until_us = sim->now_us + (2 * span_us);
	sim_client_burst(sim, trial->leader, 1, 8);
	sim_run_for(sim, draw(sim, 2) * MS);
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (has(trial->voters, k))
			sim_member_pause(sim, k, false);
	sim_run_for(sim, span_us);
	for (uint64_t left = trial->voters; left != 0; sim_run_for(sim, draw(sim, 4 * MS))) {
		const unsigned member = any_of(sim, left);

		sim->members[member].disk_faults.stall_until_us = 0;
		sim_platter_calm(sim->members[member].disk_files);
		sim_member_resume(sim, member);
		sim_client_burst(sim, member, 1, 8);
		left &= ~(1U << member);
	}
	for (trial->began_us = sim->now_us; sim->now_us < trial->began_us + (AT_ONCE_US / 2) || !ending_is_committed(sim);)
		tick(sim, trial, at_once_us(sim));
	/* With read leases an election can fail, which also extends the timeouts. */
	for (unsigned k = 0; k < sim_members(sim) && sim->plan.lease_drift_ppm == 0; k++)
		if (has(trial->voters, k) && sim->members[k].replica->status.election_timeout_min_us > sim->plan.election_min_us)
			sim_fail(sim, "member %u takes a pause for a slow disk, and extends its election timeouts", k + 1);
}

static unsigned find_candidate(const struct sim *sim)
{
	unsigned k = 0;

	while (k < sim_members(sim) && !(sim->members[k].up && sim->members[k].replica->status.role == RAFT_CANDIDATE))
		k++;
	return k;
}

/* The target of a transfer is stopped during its campaign, before or after it has asked for votes. Its requests may arrive only after
 * its connections have closed. The old leader may be stopping too. If the transfer has named its target, the leader tries no other one, so
 * it either stays or is deposed by those late requests. */
static void stop_successor(struct sim *sim, struct disruption *trial)
{
	const uint64_t step_us = TICK_US / 10;
	const bool is_named = draw(sim, 2) == 0;

	sim_member_transfer(sim, trial->leader, is_named ? any_of(sim, followers_of(trial)) + 1 : 0);
	for (trial->began_us = sim->now_us; find_candidate(sim) == sim_members(sim); sim_run_for(sim, step_us))
		if (sim->now_us > trial->began_us + AT_ONCE_US)
			return;
	const unsigned candidate = find_candidate(sim);

	sim_network_slow(sim, sim_fault_between(sim, 1U << candidate, trial->voters, 0), draw(sim, 2) * QUEUED_US);
	for (uint64_t n = draw(sim, 2 * (sim->plan.sync_min_us + sim->plan.sync_spread_us) / step_us); n > 0; n--)
		if (find_candidate(sim) == candidate)
			sim_run_for(sim, step_us);
	end_process(sim, candidate);
	trial->began_us = sim->now_us;
	if (is_named) {
		sim_run_for(sim, 2 * QUEUED_US);
	} else if (__builtin_popcountll(trial->voters) >= 5 && draw(sim, 2) == 0) {
		exit_after_handover(sim, trial, at_once_us(sim));
		trial->began_us = sim->now_us;
	}
	while (!commits(sim) || !(is_named || has_successor(sim, trial)))
		tick(sim, trial, at_once_us(sim));
}

static void heal(struct sim *sim)
{
	sim_network_heal(sim);
	set_slow_disks(sim, sim->now_us);
	for (unsigned k = 0; k < sim_members(sim); k++) {
		if (sim->members[k].up && sim->members[k].paused)
			sim_member_resume(sim, k);
		if (!sim->members[k].up && has(sim->committed.voters, k)) {
			sim_member_start(sim, k);
			ending_report_connection(sim, k, true);
		}
	}
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "the cluster does not settle after a disruption");
	sim_await_usual_timeouts(sim);
	sim_run_for(sim, ending_timeout_us(sim) + draw(sim, sim->plan.heartbeat_us));
}

void sim_disruptions(struct sim *sim)
{
	static const struct {
		const char *name;
		void (*run)(struct sim *sim, struct disruption *trial);
	} kinds[] = {
		{"the loss of the leader's site", lose_site},
		{"a stop of the leader on slow disks", stop_on_slow_disks},
		{"a pause of all members", pause_all},
		{"a stop of the successor", stop_successor},
	};
	const uint64_t peer_silence = sim->plan.peer_silence;
	/* Members that disagree about read leases take no turns in an election. */
	if (sim->plan.disruptions == 0 || (sim->plan.lease_drift_ppm != 0 && sim->plan.lease_mixed != 0))
		return;
	sim->plan.peer_silence = 1000000; /* The network's own reports about connections may come seconds late. */
	heal(sim);
	for (uint64_t k = 0; k < sim->plan.disruptions && ending_can_begin(sim); k++) {
		const uint64_t kind = draw(sim, sizeof kinds / sizeof *kinds);
		struct disruption trial = {.name = kinds[kind].name,
					   .leader = sim_fault_leader(sim),
					   .voters = sim->committed.voters,
					   .term = ending_leader(sim)->hard_state.term,
					   .began_us = sim->now_us};

		sim_note(sim, "disruption: %s", trial.name);
		kinds[kind].run(sim, &trial);
		sim_note(sim, "%s has lasted %" PRIu64 " ms", trial.name, (sim->now_us - trial.began_us) / MS);
		heal(sim);
	}
	sim->plan.peer_silence = peer_silence;
}
