/* Simulated programs that submit commands and reads on any member, including followers. */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_SUBMITTERS_H
#define RAFT_KV_TESTS_SIM_CLIENTS_SUBMITTERS_H

#include "tests/sim/sim.h"

void sim_submitters_new(struct sim *sim);
void sim_submitters_free(struct sim *sim);
/* Hooks for the state machine's callbacks. Each returns true if the request id belongs to a submitted request. */
bool sim_submitters_applied(struct sim *sim, unsigned member, uint64_t index, const uint8_t *data, uint32_t size, uint64_t ticket);
bool sim_submitters_dropped(struct sim *sim, unsigned member, uint64_t ticket, int why);
bool sim_submitters_readable(struct sim *sim, unsigned member, uint64_t ticket);
/* Checks the part of a snapshot's metadata that records each process's last submitted command. Returns that part's size in bytes. */
size_t sim_submitters_check_runs(struct sim *sim, uint64_t index, const uint8_t *meta, size_t len);
void sim_submitters_check_calm(struct sim *sim);

#endif
