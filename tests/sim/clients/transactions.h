/*
 * Generates random transactions for simulated clients. The steps derive from a single seed, so a retried request has identical bytes.
 * These transactions use separate keys, which the linearizability checker does not see.
 */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_TRANSACTIONS_H
#define RAFT_KV_TESTS_SIM_CLIENTS_TRANSACTIONS_H

#include "tests/sim/sim.h"

#include "kv/format/transaction.h"

#define SIM_STEPS_SIZE_MAX 2048u
#define SIM_DEADLINE_NEVER (KV_TIME_MAX / 2) /* an expiry time that no run ever reaches */
/* Generates a transaction from the seed `number`, and returns its encoded size. Conditions use revisions just below `recent`. Some keys
 * are attached to `lease`, unless it is 0. `level` is the feature level whose rules apply, at least 7. With `greedy`, some transactions
 * cost as much memory and work as is possible for their size. */
uint32_t sim_transaction_draw(uint64_t number, uint64_t recent, uint64_t lease, unsigned level, bool greedy,
			      uint8_t ret_steps[SIM_STEPS_SIZE_MAX]);

#endif
