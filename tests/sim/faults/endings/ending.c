/* Implements the helpers that the tests at the end of a run share. */
#include "tests/sim/faults/endings/ending.h"

uint64_t ending_timeout_us(const struct sim *sim)
{
	return sim->plan.election_min_us + sim->plan.election_spread_us;
}

void ending_await(struct sim *sim, bool (*holds)(const struct sim *sim), unsigned n_timeouts, const char *what)
{
	for (unsigned k = 0; !holds(sim); k++) {
		if (k == n_timeouts)
			sim_fail(sim, "liveness: %s", what);
		sim_run_for(sim, ending_timeout_us(sim));
	}
}

const struct raft_status *ending_leader(const struct sim *sim)
{
	unsigned leader = sim_fault_leader(sim);
	return leader < sim_members(sim) ? &sim->members[leader].replica->status : NULL;
}

bool ending_is_committed(const struct sim *sim)
{
	const struct raft_status *status = ending_leader(sim);
	return status != NULL && status->commit == status->last_index && status->durable_index == status->last_index;
}

bool ending_is_settled(const struct sim *sim)
{
	return ending_is_committed(sim) && sim_members_behind(sim) == 0;
}

bool ending_can_begin(const struct sim *sim)
{
	const struct sim_plan *plan = &sim->plan;
	unsigned n_up = 0;
	for (unsigned k = 0; k < sim_members(sim); k++)
		n_up += sim->members[k].up && ((sim->committed.voters >> k) & 1) != 0;
	if (!ending_is_settled(sim) || n_up < (unsigned)__builtin_popcount(sim->committed.voters) / 2 + 2)
		return false;
	return (2 * plan->heartbeat_us) + (2 * plan->delay_spread_us) < plan->election_min_us;
}

void ending_report_connection(struct sim *sim, unsigned peer, bool is_up)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (k != peer && sim->members[k].up)
			sim_network_peer_event(sim, k, peer, is_up, sim_random_below(&sim->random_network, sim->plan.heartbeat_us) / 4);
}
