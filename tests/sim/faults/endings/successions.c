/*
 * A near member succeeds the leader, and does so within a client's timeout.
 *
 * In most trials one follower is made distant. The leader then hangs, is killed or hands over, while the cluster is idle, reads or writes.
 * In some trials the near voter whose turn comes first cannot take over. If only some members grant read leases, any member may win,
 * and the only limit is that of random timeouts.
 *
 * No seed draws this test, because it needs the product's default timeouts and a fast network.
 * replays/leadership/succession-*.replay have such parameters.
 */
#include "tests/sim/faults/endings/ending.h"

#include <inttypes.h>

#define MS UINT64_C(1000)
#define TICK_US (5 * MS)
#define NOTICE_US (20 * MS)	 /* A busy member notices a closed connection up to this late. */
#define MEASURING_HEARTBEATS 20U /* The leader needs two series of samples, because the first may mix old and new distances. */
#define SETTLE_TIMEOUTS 20U
#define RANDOM_TIMEOUTS 4U /* With random timeouts, split votes can cost several of them. */
#define FILLER_SIZE 4096U
#define FILLERS_MAX 400U
#define FILLERS_MISSED 4U
#define BACKLOG_BURSTS 200U
#define BURST_ENTRIES 16U

/* These are the limits for the election of a near member by near voters. */
#define AFTER_TIMEOUT_US (225 * MS) /* The bridge looks for a new leader 250 ms after the shortest election timeout. */
#define AT_ONCE_US (200 * MS)	    /* This allows for a split vote. */
/* This is the most that a voter which cannot take over may add. */
#define STEP_US (200 * MS)

enum leader_fault { LEADER_HANGS, LEADER_IS_KILLED, LEADER_HANDS_OVER, LEADER_FAULTS };
enum succession_load { LOAD_NONE, LOAD_READS, LOAD_WRITES, LOADS };
enum handicap {
	HANDICAP_NONE,
	HANDICAP_LAGS,
	HANDICAP_REPLAYS,
	HANDICAP_IS_FULL,
	HANDICAP_IS_DEAD,
	HANDICAP_IS_DEAF, /* All other followers are distant. They hear this member's campaign, but their replies are lost. */
	HANDICAPS,
};

struct succession_trial {
	enum leader_fault fault;
	enum succession_load load;
	enum handicap handicap;
	unsigned leader, distant, first; /* `first` is the near follower with the lowest id */
	unsigned n_voters;
	uint64_t one_way_us; /* to and from the distant member; with 0, all members are near */
	uint64_t term;
};

static uint64_t draw(struct sim *sim, uint64_t below)
{
	return sim_random_below(&sim->random_network, below);
}

static struct succession_trial draw_trial(struct sim *sim)
{
	static const uint64_t distances_us[] = {0, 30 * MS, 100 * MS};
	struct succession_trial trial = {.leader = sim_fault_leader(sim), .term = ending_leader(sim)->hard_state.term};
	const uint64_t followers = sim->committed.voters & ~(1U << trial.leader);

	trial.n_voters = (unsigned)__builtin_popcountll(sim->committed.voters);
	trial.distant = sim_fault_any_of(sim, followers, draw(sim, UINT32_MAX));
	trial.first = (unsigned)__builtin_ctzll(followers & ~(1U << trial.distant));
	trial.one_way_us = distances_us[draw(sim, sizeof distances_us / sizeof *distances_us)];
	trial.fault = (enum leader_fault)draw(sim, LEADER_FAULTS);
	trial.load = (enum succession_load)draw(sim, LOADS);
	/* Three voters have no quorum without two of them, and a full disk cannot store the new leader's first entry. */
	trial.handicap = (enum handicap)draw(sim, trial.n_voters >= 5 ? HANDICAPS : HANDICAP_IS_FULL);
	/* A deaf target collects the votes of its term, so the next election has a random timeout. */
	if (trial.fault == LEADER_HANDS_OVER && trial.handicap == HANDICAP_IS_DEAF)
		trial.handicap = HANDICAP_NONE;
	return trial;
}

/* Returns a bit for each distant member. */
static uint64_t distant_members(const struct succession_trial *trial)
{
	return trial->handicap == HANDICAP_IS_DEAF ? ~(1U << trial->leader | 1U << trial->first) : 1U << trial->distant;
}

static void run_load(struct sim *sim, const struct succession_trial *trial, uint64_t span_us)
{
	for (const uint64_t end_us = sim->now_us + span_us; sim->now_us < end_us; sim_run_for(sim, TICK_US)) {
		if (trial->load == LOAD_READS)
			sim_member_read(sim, trial->leader, sim_ticket_read(0, sim_ticket_number(sim_ticket_nobody()), 0));
		if (trial->load == LOAD_WRITES && draw(sim, 4) == 0)
			sim_client_burst(sim, trial->leader, 1, 8);
	}
}

/* A full disk accepts entries until its preallocated files are used up. */
static void fill_disk(struct sim *sim, const struct succession_trial *trial)
{
	struct sim_member *member = &sim->members[trial->first];

	member->disk_faults.full_until_us = UINT64_MAX / 2;
	for (unsigned k = 0; member->replica->status.last_index + FILLERS_MISSED > ending_leader(sim)->commit; k++) {
		if (k == FILLERS_MAX)
			sim_fail(sim, "liveness: a full disk keeps accepting entries");
		sim_client_burst(sim, trial->leader, 1, FILLER_SIZE);
		sim_run_for(sim, TICK_US);
	}
}

/* The member applies one entry in each event loop iteration, and gets enough entries for the rest of the trial. The other voters
 * apply them before the trial goes on. */
static void build_backlog(struct sim *sim, const struct succession_trial *trial)
{
	sim->members[trial->first].replica->options.apply_entries_max = 1;
	for (unsigned k = 0; k < BACKLOG_BURSTS; k++) {
		sim_client_burst(sim, trial->leader, BURST_ENTRIES, 1);
		sim_run_for(sim, TICK_US);
	}
	for (unsigned k = 0; k < sim_members(sim); k++)
		while (k != trial->first && sim->members[k].up && (sim->committed.voters >> k & 1) != 0 &&
		       sim->members[k].replica->applied < ending_leader(sim)->last_index)
			sim_run_for(sim, TICK_US);
}

static void apply_handicap(struct sim *sim, const struct succession_trial *trial)
{
	if (trial->handicap == HANDICAP_IS_FULL)
		fill_disk(sim, trial);
	if (trial->handicap == HANDICAP_REPLAYS)
		build_backlog(sim, trial);
	run_load(sim, trial, (2 * sim->plan.heartbeat_us) + draw(sim, sim->plan.heartbeat_us));
	if (trial->handicap == HANDICAP_IS_DEAD)
		sim_member_pause(sim, trial->first, false);
	if (trial->handicap == HANDICAP_IS_DEAF)
		sim_network_cut(sim,
				sim_fault_between(sim, ~(1U << trial->first), 1U << trial->first, 0) &
					~SIM_LINK_BIT(trial->leader, trial->first),
				true);
	if (trial->handicap == HANDICAP_LAGS) {
		sim_network_cut(sim, SIM_LINK_BIT(trial->leader, trial->first), true);
		sim_client_burst(sim, trial->leader, 1, 8);
		sim_run_for(sim, TICK_US);
	}
}

static void strike(struct sim *sim, const struct succession_trial *trial)
{
	if (trial->fault == LEADER_HANGS)
		sim_member_pause(sim, trial->leader, false);
	if (trial->fault == LEADER_HANDS_OVER)
		sim_member_transfer(sim, trial->leader, 0);
	if (trial->fault != LEADER_IS_KILLED)
		return;
	sim_member_crash(sim, trial->leader, SIM_KILL);
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (sim->members[k].up)
			sim_network_peer_event(sim, k, trial->leader, false,
					       draw(sim, NOTICE_US) + ((distant_members(trial) >> k & 1) * trial->one_way_us));
}

static uint64_t time_limit_us(const struct sim *sim, const struct succession_trial *trial)
{
	const bool waits_for_timeout = trial->fault == LEADER_HANGS || (trial->fault == LEADER_IS_KILLED && sim->plan.lease_drift_ppm != 0);
	const bool needs_distant_vote = trial->n_voters < 5 || trial->handicap >= HANDICAP_IS_FULL;

	/* A distant voter adds up to three round trips: a rejected pre-vote, a granted one, and the vote. Several near voters that all wait
	 * for it may also split their votes. */
	const uint64_t distance_us = (trial->n_voters > 3 ? 16 : 6) * trial->one_way_us;

	return (waits_for_timeout ? sim->plan.election_min_us + AFTER_TIMEOUT_US : AT_ONCE_US) + (needs_distant_vote ? distance_us : 0) +
	       (trial->handicap != HANDICAP_NONE ? STEP_US : 0);
}

static void await_successor(struct sim *sim, const struct succession_trial *trial, uint64_t limit_us)
{
	const uint64_t began_us = sim->now_us;

	for (; ending_leader(sim) == NULL || ending_leader(sim)->hard_state.term == trial->term; sim_run_for(sim, TICK_US))
		if (sim->now_us > began_us + limit_us)
			sim_fail(sim, "liveness: no successor within %" PRIu64 " ms (fault %d, load %d, handicap %d)", limit_us / MS,
				 trial->fault, trial->load, trial->handicap);
	sim_note(sim, "a successor after %" PRIu64 " ms", (sim->now_us - began_us) / MS);
}

static void heal(struct sim *sim, const struct succession_trial *trial)
{
	sim_network_heal(sim);
	sim->members[trial->first].disk_faults.full_until_us = sim->now_us;
	sim->members[trial->first].replica->options.apply_entries_max = 0;
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (sim->members[k].up && sim->members[k].paused)
			sim_member_resume(sim, k);
	if (!sim->members[trial->leader].up) {
		sim_member_start(sim, trial->leader);
		ending_report_connection(sim, trial->leader, true);
	}
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "the cluster does not settle after a succession");
	sim_await_usual_timeouts(sim);
}

static void run_trial(struct sim *sim)
{
	const struct succession_trial trial = draw_trial(sim);
	const bool is_mixed = sim->plan.lease_drift_ppm != 0 && sim->plan.lease_mixed != 0;

	sim_note(sim, "succession: fault %d, load %d, handicap %d of member %u; member %u is distant", trial.fault, trial.load,
		 trial.handicap, trial.first + 1, trial.distant + 1);
	sim_network_slow(sim, sim_fault_between(sim, distant_members(&trial), ~distant_members(&trial), 2), trial.one_way_us);
	run_load(sim, &trial, MEASURING_HEARTBEATS * sim->plan.heartbeat_us);
	apply_handicap(sim, &trial);
	strike(sim, &trial);
	await_successor(sim, &trial, is_mixed ? RANDOM_TIMEOUTS * ending_timeout_us(sim) : time_limit_us(sim, &trial));

	const bool has_fit_near_voter = trial.handicap == HANDICAP_NONE || (trial.n_voters > 3 && trial.handicap != HANDICAP_IS_DEAF);
	if (!is_mixed && trial.one_way_us > 0 && has_fit_near_voter && sim_fault_leader(sim) == trial.distant)
		sim_fail(sim, "the distant member has won (fault %d, load %d, handicap %d)", trial.fault, trial.load, trial.handicap);
	heal(sim, &trial);
}

void sim_successions(struct sim *sim)
{
	const uint64_t peer_silence = sim->plan.peer_silence, apply_entries = sim->plan.apply_entries;

	if (sim->plan.successions == 0)
		return;
	sim->plan.peer_silence = 1000000;  /* The network's own reports about connections may come seconds late. */
	sim->plan.apply_entries = 1000000; /* Any limit makes members pause between event loop iterations, so a backlog takes time. */
	for (uint64_t k = 0; k < sim->plan.successions && ending_can_begin(sim); k++)
		run_trial(sim);
	sim->plan.peer_silence = peer_silence;
	sim->plan.apply_entries = apply_entries;
}
