/* Generates transactions around the limits on the bytes that a transaction may return and touch. One value of 1 MiB is enough to reach
 * both, because every check that hashes it counts. */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_LARGE_VALUES_H
#define RAFT_KV_TESTS_SIM_CLIENTS_LARGE_VALUES_H

#include "tests/sim/clients/transactions.h"

/* Generates a transaction from the seed `number`, and returns its encoded size. */
uint32_t sim_large_transaction_draw(uint64_t number, uint8_t ret_steps[SIM_STEPS_SIZE_MAX]);

#endif
