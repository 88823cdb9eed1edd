/*
 * Transactions of the kind that the checker of histories knows: checks of revisions, then gets, puts and deletes of several keys, which
 * are those of all other requests. One order must explain all of it (strict serializability).
 */
#ifndef RAFT_KV_SIM_TRANSFERS_H
#define RAFT_KV_SIM_TRANSFERS_H

#include "tests/linearizability/linearizability.h"

#include <stddef.h>
#include <stdint.h>

#define SIM_TRANSFER_STEPS_MAX 6u
#define SIM_TRANSFER_SIZE_MAX 512u /* encoded */

struct sim_random;

struct sim_transfer {
	unsigned n;
	struct {
		enum lin_step_kind kind; /* LIN_IF_REVISION, LIN_STEP_GET, LIN_STEP_PUT, LIN_STEP_DELETE */
		unsigned key;
		uint64_t revision; /* that a check wants */
		uint64_t value;	   /* that a put writes */
	} steps[SIM_TRANSFER_STEPS_MAX];
};

/* known: the revision that the client saw last of each key. */
void sim_transfer_draw(struct sim_random *random, const uint64_t *known, uint64_t keys, uint64_t *next_value,
		       struct sim_transfer *ret_transfer);
/* As steps of kv/store/transaction.h. Returns the size. */
uint32_t sim_transfer_encode(const struct sim_transfer *transfer, uint8_t ret_steps[SIM_TRANSFER_SIZE_MAX]);

#endif
