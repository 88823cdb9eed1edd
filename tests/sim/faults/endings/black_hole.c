/*
 * At the end of a run, one host or one link drops large packets, as behind a tunnel with a wrong MTU (invariants.md, rule 14).
 * If that keeps the leader from committing, another member must take over. The leader must stay if it can still commit, or if the others
 * cannot replace it. All members must catch up when the fault ends.
 *
 * The times are in the same proportion to the longest election timeout as the product's are to its default of 2 s.
 */
#include "tests/sim/faults/endings/ending.h"

#define BLOCKED_TIMEOUTS 5U  /* TCP gives up after 10 s */
#define REPLACE_TIMEOUTS 13U /* this allows for a connection that was blocked before the write, and for split votes */
#define SETTLE_TIMEOUTS 100U
#define BULK_SIZE 4096U

uint64_t sim_blocked_us(const struct sim *sim)
{
	return BLOCKED_TIMEOUTS * ending_timeout_us(sim);
}

static uint64_t draw(struct sim *sim, uint64_t bound)
{
	return sim_random_below(&sim->random_network, bound);
}

static uint32_t running_followers(const struct sim *sim, unsigned leader)
{
	uint32_t running = 0;
	for (unsigned k = 0; k < sim_members(sim); k++)
		running |= (uint32_t)(k != leader && sim->members[k].up) << k;
	return running & sim->committed.voters;
}

static unsigned draw_follower(struct sim *sim, unsigned leader)
{
	return sim_fault_any_of(sim, running_followers(sim, leader), draw(sim, UINT32_MAX));
}

/* Heartbeats overtake only bulk data. After a smaller entry they are blocked as well, and the leader may win the election that follows. */
static void expect_successor(struct sim *sim, unsigned leader)
{
	sim_client_burst(sim, leader, 1, draw(sim, 2) == 0 ? BULK_SIZE : SIM_PACKET_BYTES);
	ending_await(sim, ending_is_committed, REPLACE_TIMEOUTS, "a leader that cannot replicate is not replaced");
	sim_client_burst(sim, sim_fault_leader(sim), 1, BULK_SIZE);
	ending_await(sim, ending_is_committed, BLOCKED_TIMEOUTS, "the successor of a stalled leader commits nothing");
}

static void expect_no_election(struct sim *sim, unsigned leader)
{
	uint64_t term = ending_leader(sim)->hard_state.term;
	sim_client_burst(sim, leader, 1, BULK_SIZE);
	sim_run_for(sim, REPLACE_TIMEOUTS * ending_timeout_us(sim));
	if (ending_leader(sim) == NULL || ending_leader(sim)->hard_state.term != term)
		sim_fail(sim, "liveness: lost packets have deposed a leader that no other member would improve on");
}

static void leave_bare_quorum(struct sim *sim, unsigned leader)
{
	uint32_t reachable = running_followers(sim, leader);
	while (__builtin_popcount(reachable) > __builtin_popcount(sim->committed.voters) / 2)
		reachable &= reachable - 1;
	reachable |= 1U << leader;
	sim_network_cut(sim, sim_fault_between(sim, reachable, ~reachable, 2), true);
}

void sim_black_hole(struct sim *sim)
{
	uint64_t kind = sim->plan.black_hole;
	if (kind == SIM_BLACK_HOLE_NONE || !ending_can_begin(sim))
		return;
	unsigned leader = sim_fault_leader(sim);
	uint64_t leader_bit = 1U << leader, follower_bit = 1U << draw_follower(sim, leader);
	sim_note(sim, "large packets get lost");
	sim->counts.black_holes++;
	if (kind == SIM_BLACK_HOLE_LEADER) {
		sim_network_drop_large(sim, sim_fault_between(sim, leader_bit, ~leader_bit, 2 * draw(sim, 2)));
		expect_successor(sim, leader);
	} else if (kind == SIM_BLACK_HOLE_NO_SPARE) {
		leave_bare_quorum(sim, leader);
		sim_network_drop_large(sim, sim_fault_between(sim, leader_bit, ~leader_bit, 0));
		expect_no_election(sim, leader);
	} else {
		uint64_t others = kind == SIM_BLACK_HOLE_LINK ? leader_bit : ~follower_bit;
		sim_network_drop_large(sim, sim_fault_between(sim, follower_bit, others, draw(sim, 3)));
		expect_no_election(sim, leader);
		ending_await(sim, ending_is_committed, 1, "a fault of one follower stops the writes");
	}
	sim_network_drop_large(sim, 0);
	sim_network_heal(sim);
	sim_run_for(sim, sim_blocked_us(sim));
	sim_await_usual_timeouts(sim);
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "a member does not catch up when large packets pass again");
}
