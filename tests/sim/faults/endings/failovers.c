/*
 * A leader whose connections close is replaced before an election timeout has passed, whatever the survivors are busy with.
 *
 * The leader is killed under load, again and again. One follower is paused at that moment. It receives the last entries only after it has
 * seen the connection close, as a real member does that has a backlog in its sockets, so the longest log changes during the election.
 *
 * No seed draws this test, because it needs an election timeout far above the heartbeat interval and the delays, and no read leases.
 * replays/leadership/failover-with-a-backlog.replay has such parameters.
 */
#include "tests/sim/faults/endings/ending.h"

#define WRITES 8U
#define ENTRY_SIZE 64U
#define SETTLE_TIMEOUTS 20U

static uint64_t draw_us(struct sim *sim, unsigned n_heartbeats)
{
	return sim_random_below(&sim->random_network, n_heartbeats * sim->plan.heartbeat_us);
}

/* The other followers may miss the last writes, which were still in the leader's memory when it died. */
static void build_backlog(struct sim *sim, unsigned leader, unsigned late)
{
	uint64_t n_sent_to_all = sim_random_below(&sim->random_network, WRITES + 1);
	uint64_t gap_us = draw_us(sim, 4) / WRITES;
	for (unsigned k = 0; k < WRITES; k++) {
		if (k == n_sent_to_all)
			sim_network_cut(sim, sim_fault_between(sim, 1U << leader, ~(1U << leader | 1U << late), 0), true);
		sim_network_slow(sim, SIM_LINK_BIT(leader, late), k * gap_us);
		sim_client_burst(sim, leader, 1, ENTRY_SIZE);
		sim_run_for(sim, sim->plan.heartbeat_us / WRITES);
	}
}

static void fail_over(struct sim *sim)
{
	unsigned leader = sim_fault_leader(sim);
	unsigned late = sim_fault_any_of(sim, sim->committed.voters & ~(1U << leader), sim_random_u64(&sim->random_network));
	if (!sim->members[late].up)
		return;
	sim_member_pause(sim, late, false);
	build_backlog(sim, leader, late);
	sim_member_crash(sim, leader, SIM_KILL);
	ending_report_connection(sim, leader, false);
	sim_run_for(sim, draw_us(sim, 2));
	sim_member_resume(sim, late);
	sim_run_for(sim, sim->plan.election_min_us * 3 / 4);
	if (!ending_is_committed(sim))
		sim_miss(sim, "an election waits for its timeout although the leader's connections have closed");

	sim_network_heal(sim);
	sim_member_start(sim, leader);
	ending_report_connection(sim, leader, true);
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "the former leader does not catch up");
}

void sim_failovers(struct sim *sim)
{
	uint64_t peer_silence = sim->plan.peer_silence;
	sim->plan.peer_silence = 1000000; /* the network's own reports about connections may come seconds late */
	for (uint64_t k = 0; k < sim->plan.failovers && ending_can_begin(sim); k++)
		fail_over(sim);
	sim->plan.peer_silence = peer_silence;
}
