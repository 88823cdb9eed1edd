/* Generates and encodes the multi-key transactions whose results the linearizability checker verifies. */
#include "tests/sim/clients/transfers.h"

#include "tests/sim/sim.h"

#include "common/base/assert.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

void sim_transfer_draw(struct sim_random *random, const uint64_t *known, uint64_t keys, uint64_t *next_value,
		       struct sim_transfer *ret_transfer)
{
	static const enum lin_step_kind kinds[] = {LIN_STEP_GET, LIN_STEP_GET, LIN_STEP_PUT, LIN_STEP_DELETE};
	struct sim_transfer transfer = {.n = 2 + (unsigned)sim_random_below(random, SIM_TRANSFER_STEPS_MAX - 1)};
	uint64_t checks = sim_random_below(random, 3);
	for (unsigned k = 0; k < transfer.n; k++) {
		transfer.steps[k].key = (unsigned)sim_random_below(random, keys);
		transfer.steps[k].kind = kinds[sim_random_below(random, sizeof kinds / sizeof *kinds)];
		if (k < checks && k + 1 < transfer.n) {
			transfer.steps[k].kind = LIN_IF_REVISION;
			transfer.steps[k].revision = known[transfer.steps[k].key];
		} else if (k + 1 == transfer.n) {
			transfer.steps[k].kind = LIN_STEP_PUT; /* every transaction must contain a write */
		}
		if (transfer.steps[k].kind == LIN_STEP_PUT)
			transfer.steps[k].value = ++*next_value;
	}
	*ret_transfer = transfer;
}

uint32_t sim_transfer_encode(const struct sim_transfer *transfer, uint8_t ret_steps[SIM_TRANSFER_SIZE_MAX])
{
	uint32_t size = 0;
	for (unsigned k = 0; k < transfer->n; k++) {
		uint8_t name[SIM_KEY_SIZE];
		struct kv_step step = {.operation = KV_STEP_DELETE, .key = name, .key_size = sizeof name};
		sim_key_name(transfer->steps[k].key, name);
		if (transfer->steps[k].kind == LIN_IF_REVISION) {
			step.operation = KV_STEP_CHECK;
			step.condition = KV_IF_REVISION;
			step.revision = transfer->steps[k].revision;
		} else if (transfer->steps[k].kind == LIN_STEP_GET) {
			step.operation = KV_STEP_GET;
			step.flags = KV_STEP_VALUE;
		} else if (transfer->steps[k].kind == LIN_STEP_PUT) {
			step.operation = KV_STEP_PUT;
			step.argument = (const uint8_t *)&transfer->steps[k].value;
			step.argument_size = sizeof transfer->steps[k].value;
		}
		raft_assert(size + kv_step_size(&step) <= SIM_TRANSFER_SIZE_MAX);
		kv_step_encode(&step, ret_steps + size);
		size += (uint32_t)kv_step_size(&step);
	}
	return size;
}
