#include "tests/sim/clients/large_values.h"

#include "common/base/assert.h"
#include "kv/format/operation_numbers.h"

#define LARGE_KEY "L"
#define SMALL_KEY "S"
#define LARGE_SIZE (KV_VALUE_SIZE_MAX - 1) /* After the checks, the limit leaves enough for small values. */

static uint32_t add_step(uint8_t *steps, uint32_t size, const char *key, struct kv_step step)
{
	step.key = (const uint8_t *)key;
	step.key_size = 1;
	if (step.operation == KV_STEP_PUT || step.operation == KV_STEP_OVERWRITE) {
		step.argument = (const uint8_t *)"x";
		step.argument_size = 1;
	}
	raft_assert(size + kv_step_size(&step) <= SIM_STEPS_SIZE_MAX);
	kv_step_encode(&step, steps + size);
	return size + (uint32_t)kv_step_size(&step);
}

uint32_t sim_large_transaction_draw(uint64_t number, uint8_t ret_steps[SIM_STEPS_SIZE_MAX])
{
	static const struct kv_step operations[] = {
		{.operation = KV_STEP_GET, .flags = KV_STEP_VALUE},
		{.operation = KV_STEP_GET, .flags = KV_STEP_VALUE},
		{.operation = KV_STEP_DELETE, .flags = KV_STEP_VALUE},
		{.operation = KV_STEP_DELETE},
		{.operation = KV_STEP_DELETE},
		{.operation = KV_STEP_PUT},
	};
	struct sim_random random = {number};
	uint32_t size = 0;
	if (sim_random_below(&random, 3) == 0)
		return add_step(ret_steps, 0, LARGE_KEY, (struct kv_step){.operation = KV_STEP_OVERWRITE, .first = LARGE_SIZE - 1});
	unsigned n_checks = sim_random_below(&random, 3) == 0 ? KV_TOUCHED_SIZE_MAX / KV_VALUE_SIZE_MAX : 0;
	for (unsigned k = 0; k < n_checks; k++)
		size = add_step(ret_steps, size, LARGE_KEY, (struct kv_step){.operation = KV_STEP_CHECK, .condition = KV_IF_OTHER_DIGEST});
	for (uint64_t n = 2 + sim_random_below(&random, 2); n > 0; n--) {
		const char *key = sim_random_below(&random, 3) == 0 ? SMALL_KEY : LARGE_KEY;
		size = add_step(ret_steps, size, key, operations[sim_random_below(&random, sizeof operations / sizeof *operations)]);
	}
	return size;
}
