/* Simulates credentials and their rotation. These functions do nothing in a run without keys. */
#ifndef RAFT_KV_TESTS_SIM_MEMBERS_KEYS_H
#define RAFT_KV_TESTS_SIM_MEMBERS_KEYS_H

#include "tests/sim/sim.h"

void sim_keys_new(struct sim *sim);
void sim_keys_free(struct sim *sim);
void sim_keys_started(struct sim *sim, unsigned member);
void sim_keys_turn(struct sim *sim, unsigned member);
bool sim_keys_pass(const struct sim *sim, unsigned from, unsigned to); /* true if the members' keys allow this connection */
void sim_keys_calm(struct sim *sim);
void sim_keys_check_calm(struct sim *sim);

#endif
