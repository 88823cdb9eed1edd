/*
 * Generates the transactions that the linearizability checker verifies: revision checks, followed by gets, puts and deletes. They use
 * the same keys as the single-key requests, and the whole history must be strictly serializable.
 */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_TRANSFERS_H
#define RAFT_KV_TESTS_SIM_CLIENTS_TRANSFERS_H

#include "tests/linearizability/linearizability.h"

#include <stddef.h>
#include <stdint.h>

#define SIM_TRANSFER_STEPS_MAX 6u
#define SIM_TRANSFER_SIZE_MAX 512u /* maximum size of an encoded transaction, in bytes */

struct sim_random;

struct sim_transfer {
	unsigned n;
	struct {
		enum lin_step_kind kind; /* one of LIN_IF_REVISION, LIN_STEP_GET, LIN_STEP_PUT and LIN_STEP_DELETE */
		unsigned key;
		uint64_t revision; /* the revision that a check expects */
		uint64_t value;	   /* the value that a put writes */
	} steps[SIM_TRANSFER_STEPS_MAX];
};

/* Generates a random transaction. `known` holds the last revision that the client saw for each key. */
void sim_transfer_draw(struct sim_random *random, const uint64_t *known, uint64_t keys, uint64_t *next_value,
		       struct sim_transfer *ret_transfer);
/* Encodes the transaction in the format of kv/format/transaction.h, and returns its size. */
uint32_t sim_transfer_encode(const struct sim_transfer *transfer, uint8_t ret_steps[SIM_TRANSFER_SIZE_MAX]);

#endif
