/*
 * At the end of a run, a neighbour writes without pauses beside the tenants of clients/host_tenants.c. It either outruns the pages of a
 * tenant that watches its keys, or creates more keys with a TTL in each commit than one expiry command removes.
 */
#include "tests/sim/faults/endings/ending.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"
#include "tests/sim/clients/hosts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define KEY_SIZE_MAX 16U
#define SETTLE_TIMEOUTS 100U

#define BUSY_ROUNDS 80U
#define BUSY_PAGES 4U	     /* The neighbour fills this many pages in each round trip of a host. */
#define BUSY_VALUE_SIZE 600U /* Only one such value fits into a page. */

#define TTL_BATCH_KEYS 250U
#define TTL_WINDOW_KEYS (3U * KV_REMOVED_KEYS_MAX)
#define TTL_ROUNDS 4U
#define TTL_DISK_BYTES 10000000U

struct batch {
	uint8_t steps[SIM_COMMAND_MAX - KV_COMMAND_HEADER_SIZE];
	uint32_t size;
};

static void add_step(struct batch *batch, const char *key, struct kv_step step)
{
	step.key = (const uint8_t *)key;
	step.key_size = (uint16_t)strlen(key);
	raft_assert(batch->size + kv_step_size(&step) <= sizeof batch->steps);
	kv_step_encode(&step, batch->steps + batch->size);
	batch->size += (uint32_t)kv_step_size(&step);
}

static void send_batch(struct sim *sim, const struct batch *batch)
{
	const struct kv_command command = {.operation = KV_TRANSACTION, .value = batch->steps, .value_size = batch->size};
	uint8_t bytes[SIM_COMMAND_MAX];
	kv_command_encode(&command, bytes);
	if (ending_leader(sim) != NULL)
		sim_member_write(sim, sim_fault_leader(sim), sim_ticket_nobody(),
				 &(struct replicator_command){bytes, (uint32_t)kv_command_size(&command)}, 1);
}

/* Waits until the leader has applied all writes so far, as the neighbour's window makes it do. Returns the last of them. */
static uint64_t await_replies(struct sim *sim)
{
	uint64_t last = ending_leader(sim) != NULL ? ending_leader(sim)->last_index : 0;
	uint64_t end_us = sim->now_us + (SETTLE_TIMEOUTS * ending_timeout_us(sim));
	while (ending_leader(sim) == NULL ||
	       sim->members[sim_fault_leader(sim)].replica->applied < min_u64(last, ending_leader(sim)->last_index)) {
		if (sim->now_us > end_us)
			sim_fail(sim, "liveness: the writes of a neighbour are not applied");
		sim_run_for(sim, sim->plan.delay_min_us);
	}
	return last;
}

/* A copy makes a large change from a small entry, so the short simulated logs still reach back for many pages. */
void sim_outrun_a_watch(struct sim *sim)
{
	static const char original[] = "original";
	uint8_t value[BUSY_VALUE_SIZE];
	struct batch first = {.size = 0}, batch = {.size = 0};
	memset(value, 'v', sizeof value);
	add_step(&first, original, (struct kv_step){.operation = KV_STEP_PUT, .argument = value, .argument_size = sizeof value});
	for (unsigned k = 0; k < BUSY_PAGES; k++)
		add_step(&batch, "tenant/0/key",
			 (struct kv_step){
				 .operation = KV_STEP_COPY, .argument = (const uint8_t *)original, .argument_size = sizeof original - 1});
	add_step(&batch, "tenant/1/key", (struct kv_step){.operation = KV_STEP_PUT});
	send_batch(sim, &first);
	uint64_t halfway = await_replies(sim), term = ending_leader(sim)->hard_state.term;
	for (unsigned round = 0; round < BUSY_ROUNDS; round++) {
		send_batch(sim, &batch);
		sim_run_for(sim, (2 * sim->plan.delay_min_us) + sim->plan.delay_spread_us + 1000);
		uint64_t last = await_replies(sim);
		if (round == BUSY_ROUNDS / 2)
			halfway = last;
	}
	if (ending_leader(sim)->hard_state.term == term)
		sim_hosts_check_tenant(sim, 1, halfway);
}

static uint64_t overdue_keys(const struct sim *sim)
{
	const struct sim_member *leader = &sim->members[sim_fault_leader(sim)];
	return kv_store_overdue_keys(leader->store, replicator_time_ms(leader->replica));
}

static bool has_expired(const struct sim *sim)
{
	return ending_leader(sim) != NULL && overdue_keys(sim) == 0;
}

/* All keys of a window expire together. Those of the last one are a mass expiry, for which no writes earn commands. */
void sim_outrun_the_expiry(struct sim *sim)
{
	char key[KEY_SIZE_MAX];
	if (sim->plan.disk_bytes < TTL_DISK_BYTES)
		return;
	for (unsigned number = 0; number < TTL_ROUNDS * TTL_WINDOW_KEYS;) {
		struct batch batch = {.size = 0};
		for (unsigned k = 0; k < TTL_BATCH_KEYS; k++) {
			(void)snprintf(key, sizeof key, "~%u", number++);
			add_step(&batch, key, (struct kv_step){.operation = KV_STEP_PUT, .deadline = KV_DEADLINE_AFTER, .time = 1});
		}
		send_batch(sim, &batch);
		if (number % TTL_WINDOW_KEYS != 0)
			continue;
		(void)await_replies(sim);
		if (overdue_keys(sim) > 2 * TTL_WINDOW_KEYS)
			sim_fail(sim, "liveness: a neighbour outruns the expiry, and %" PRIu64 " keys are overdue", overdue_keys(sim));
	}
	ending_await(sim, has_expired, SETTLE_TIMEOUTS, "a mass expiry does not end");
}
