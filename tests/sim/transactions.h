/*
 * What clients of a simulation put into transactions. The steps follow from one number, so a request that is sent again has the same
 * bytes. Their keys are their own: the checker of histories looks at single keys and does not know them.
 */
#ifndef RAFT_KV_SIM_TRANSACTIONS_H
#define RAFT_KV_SIM_TRANSACTIONS_H

#include "tests/sim/sim.h"

#include "kv/store/transaction.h"

#define SIM_STEPS_SIZE_MAX 2048u
#define SIM_DEADLINE_NEVER (KV_TIME_MAX / 2) /* some keys have one that no run reaches */
/* recent: an index; conditions want revisions just before it. lease: some keys belong to it; 0: there is none. level: the
 * cluster's. Returns the size. */
uint32_t sim_transaction_draw(uint64_t number, uint64_t recent, uint64_t lease, unsigned level,
			      uint8_t ret_steps[SIM_STEPS_SIZE_MAX]);

#endif
