/*
 * At the end of a run, a neighbour writes steadily while quiet tenants watch other keys (clients/host_tenants.c). It writes several pages
 * of changes a second, as a busy site does. Meanwhile a bridge restarts, so that its watches resume together, the leader is killed, or the
 * neighbour goes to full speed (full_speed.c).
 */
#include "tests/sim/faults/endings/ending.h"

#include "tests/sim/clients/hosts.h"

#define PAGE_ENTRIES 32U
#define BURST_ENTRIES 16U
#define BURST_US 200000U
#define ENTRY_SIZE 16U
#define BEFORE_FAULT_US 3000000U
#define AFTER_FAULT_US 12000000U /* This is longer than a watch may be silent. */
#define SETTLE_TIMEOUTS 100U

static void write_for(struct sim *sim, uint64_t span_us)
{
	for (uint64_t end_us = sim->now_us + span_us; sim->now_us < end_us; sim_run_for(sim, BURST_US)) {
		if (ending_leader(sim) != NULL)
			sim_client_burst(sim, sim_fault_leader(sim), BURST_ENTRIES, ENTRY_SIZE);
		else
			sim_hosts_excuse_silence(sim);
	}
}

static void await(struct sim *sim, bool (*holds)(const struct sim *sim), const char *what)
{
	for (unsigned k = 0; !holds(sim); k++) {
		if (k == SETTLE_TIMEOUTS)
			sim_fail(sim, "liveness: %s", what);
		sim_hosts_excuse_silence(sim);
		sim_run_for(sim, ending_timeout_us(sim));
	}
}

static void kill_leader(struct sim *sim)
{
	unsigned leader = sim_fault_leader(sim);
	sim_member_crash(sim, leader, SIM_KILL);
	await(sim, ending_is_committed, "a killed leader is not replaced");
	sim_member_start(sim, leader);
}

void sim_busy_neighbour(struct sim *sim)
{
	uint64_t kind = sim->plan.neighbour;
	if (kind == SIM_NEIGHBOUR_NONE || sim->plan.hosts == 0 || !ending_is_settled(sim))
		return;
	bool has_spare = ending_can_begin(sim);
	sim_note(sim, "a neighbour writes steadily");
	sim_hosts_set_tenants(sim, true, PAGE_ENTRIES);
	write_for(sim, BEFORE_FAULT_US);
	if (kind == SIM_NEIGHBOUR_RESTART)
		sim_hosts_restart_bridge(sim, 0, BEFORE_FAULT_US / 2);
	else if (kind == SIM_NEIGHBOUR_FAILOVER && has_spare && ending_leader(sim) != NULL)
		kill_leader(sim);
	else if (kind == SIM_NEIGHBOUR_WATCHED)
		sim_outrun_a_watch(sim);
	else if (kind == SIM_NEIGHBOUR_TTLS)
		sim_outrun_the_expiry(sim);
	write_for(sim, AFTER_FAULT_US);
	sim_hosts_set_tenants(sim, false, 0);
	await(sim, ending_is_settled, "a member does not catch up with a steady writer");
	sim_await_usual_timeouts(sim);
}
