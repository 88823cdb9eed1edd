/*
 * A client that keeps renewing keeps its lease. At the end of a run, disks hang, are full or are slow for longer than the TTL, while other
 * writes keep reaching the leader.
 *
 * Like a real client, each holder waits for the outcome of one renewal before it sends the next, and retries one that was rejected or lost.
 * The holders renew at different intervals, up to the longest that the manual allows. All their leases must survive, and must expire once
 * the renewals stop.
 */
#include "tests/sim/faults/endings/ending.h"

#include "common/base/assert.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"
#include "tests/sim/checks/check.h"

#define SECOND_US UINT64_C(1000000)
#define HOLDERS 4U
#define TTL_MS 6000U
#define OUTAGE_COST_US (3 * SECOND_US)
#define TICK_US (SECOND_US / 4)
#define INTERVAL_MAX_US ((TTL_MS * UINT64_C(1000)) - OUTAGE_COST_US - (4 * TICK_US)) /* The ticks are for noticing and retrying. */
#define SICKNESS_US (12 * SECOND_US)
#define SLOW_COMMIT_US (2 * SECOND_US) /* On much slower disks the leader steps down, as if they hung. */
#define EXPIRY_LIMIT_US (48 * SECOND_US)
#define FILLER_SIZE 4096U
#define FILLERS_PER_TICK 6U
#define SETTLE_TIMEOUTS 900U

enum sickness {
	SICKNESS_NONE,
	SICKNESS_FOLLOWERS_HANG,
	SICKNESS_ALL_HANG,
	SICKNESS_FOLLOWERS_FULL,
	SICKNESS_ALL_SLOW,
	SICKNESS_ALL_FULL,
	SICKNESS_LEADER_FULL,
	SICKNESS_LEADER_HANGS,
};

struct holder {
	uint8_t name[sizeof "renewed-0"];
	uint64_t interval_us, next_us;
	uint64_t index, term; /* of the entry whose outcome the holder awaits; the index is 0 if there is none */
};

static void send_command(struct sim *sim, const struct kv_command *command)
{
	uint8_t bytes[SIM_COMMAND_MAX];
	raft_assert(kv_command_size(command) <= sizeof bytes);
	kv_command_encode(command, bytes);
	sim_member_write(sim, sim_fault_leader(sim), sim_ticket_nobody(),
			 &(struct replicator_command){bytes, (uint32_t)kv_command_size(command)}, 1);
}

static void send_step(struct sim *sim, const struct holder *holder, struct kv_step step)
{
	uint8_t bytes[128];
	step.key = holder->name;
	step.key_size = sizeof holder->name;
	raft_assert(kv_step_size(&step) <= sizeof bytes);
	kv_step_encode(&step, bytes);
	send_command(sim, &(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)kv_step_size(&step)});
}

static void renew(struct sim *sim, struct holder *holder)
{
	const struct raft_status *leader = ending_leader(sim);
	if (leader == NULL)
		return;
	bool is_lost = holder->index != 0 && holder->term != leader->hard_state.term;
	if (!is_lost && leader->commit >= holder->index)
		holder->index = 0;
	if (!is_lost && (holder->index != 0 || sim->now_us < holder->next_us))
		return;
	uint64_t last_index = leader->last_index;
	send_step(sim, holder, (struct kv_step){.operation = KV_STEP_RENEW});
	leader = ending_leader(sim);
	if (leader == NULL || leader->last_index == last_index)
		return;
	holder->index = leader->last_index;
	holder->term = leader->hard_state.term;
	holder->next_us = sim->now_us + holder->interval_us;
}

/* A full disk stops commits only when its preallocated files are used up, so the values are large until then. */
static void write_other_key(struct sim *sim)
{
	static const uint8_t key[] = "beside-renewals", value[FILLER_SIZE];
	bool fills = false;
	for (unsigned k = 0; k < sim_members(sim); k++)
		fills |= sim->now_us < sim->members[k].disk_faults.full_until_us && ending_is_committed(sim);
	const struct kv_command put = {
		.operation = KV_PUT, .key = key, .key_size = sizeof key, .value = value, .value_size = fills ? FILLER_SIZE : 1};
	for (unsigned k = 0; k < (fills ? FILLERS_PER_TICK : 1) && ending_leader(sim) != NULL; k++)
		send_command(sim, &put);
}

static void keep_renewing(struct sim *sim, struct holder holders[HOLDERS], uint64_t span_us)
{
	for (uint64_t end_us = sim->now_us + span_us; sim->now_us < end_us;) {
		write_other_key(sim);
		sim_run_for(sim, TICK_US / 2); /* Directly after large values, a tiny log would reject every renewal as busy. */
		for (unsigned k = 0; k < HOLDERS; k++)
			renew(sim, &holders[k]);
		sim_run_for(sim, TICK_US / 2);
	}
}

static void sicken_disks(struct sim *sim, uint64_t span_us)
{
	uint64_t until_us = sim->now_us + span_us, sickness = sim->plan.sick_disks;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		struct sim_disk_faults *faults = &sim->members[k].disk_faults;
		bool follows = k != sim_fault_leader(sim);
		if (sickness == SICKNESS_ALL_HANG || sickness == (follows ? SICKNESS_FOLLOWERS_HANG : SICKNESS_LEADER_HANGS))
			faults->stall_until_us = until_us;
		if (sickness == SICKNESS_ALL_FULL || sickness == (follows ? SICKNESS_FOLLOWERS_FULL : SICKNESS_LEADER_FULL))
			faults->full_until_us = until_us;
		if (sickness == SICKNESS_ALL_SLOW) {
			faults->slow_us = SLOW_COMMIT_US / 2; /* A commit needs a write and a sync. */
			faults->slow_until_us = until_us;
		}
	}
}

/* Returns when renewals have been committed again for a while, so that the entries of the outage have had their effect. */
static void recover(struct sim *sim, struct holder holders[HOLDERS])
{
	uint64_t healed_us = sim->now_us;
	for (unsigned k = 0; k < sim_members(sim); k++)
		sim_platter_calm(sim->members[k].disk_files);
	while (holders[0].index != 0 || holders[0].next_us < healed_us + SECOND_US) {
		if (sim->now_us > healed_us + (SETTLE_TIMEOUTS * ending_timeout_us(sim)))
			sim_fail(sim, "liveness: no renewal is committed after sick disks");
		keep_renewing(sim, holders, TICK_US);
	}
	keep_renewing(sim, holders, OUTAGE_COST_US);
}

static unsigned count_alive(const struct sim *sim, const struct holder holders[HOLDERS])
{
	unsigned n = 0;
	for (unsigned k = 0; k < HOLDERS; k++)
		n += model_revision(sim->checks->model, holders[k].name, sizeof holders[k].name) != 0;
	return n;
}

/* Returns false if a grant was rejected, as by a leader whose disk is small. */
static bool grant(struct sim *sim, struct holder holders[HOLDERS])
{
	for (unsigned k = 0; k < HOLDERS; k++) {
		holders[k] = (struct holder){.name = "renewed-0", .interval_us = INTERVAL_MAX_US * (k + 1) / HOLDERS};
		holders[k].name[sizeof "renewed"] += (uint8_t)k;
		if (ending_leader(sim) != NULL)
			send_step(sim, &holders[k],
				  (struct kv_step){.operation = KV_STEP_GRANT,
						   .attributes = {.attachment = KV_ATTACH_ANCHOR, .ttl_ms = TTL_MS}});
	}
	keep_renewing(sim, holders, SECOND_US + sim_random_below(&sim->random_network, INTERVAL_MAX_US));
	return count_alive(sim, holders) == HOLDERS;
}

/* Slow disks stay slow at first, because their stalled entries must not keep the leases of dead holders alive. Meanwhile, only the time
 * in which the cluster commits counts against the limit. */
static void await_expiry(struct sim *sim, const struct holder holders[HOLDERS])
{
	uint64_t slow_until_us = sim->plan.sick_disks == SICKNESS_ALL_SLOW ? sim->now_us + (2 * EXPIRY_LIMIT_US) : 0;
	uint64_t commit = 0, committed_us = 0, waited_us = 0;
	for (; count_alive(sim, holders) > 0; sim_run_for(sim, TICK_US)) {
		const struct raft_status *leader = ending_leader(sim);
		if (leader != NULL && leader->commit > commit) {
			commit = leader->commit;
			committed_us = sim->now_us;
		}
		bool is_slow = sim->now_us < slow_until_us;
		if (is_slow) {
			sicken_disks(sim, TICK_US + 1);
			write_other_key(sim);
		}
		if (!is_slow || sim->now_us < committed_us + SLOW_COMMIT_US)
			waited_us += TICK_US;
		if (waited_us > EXPIRY_LIMIT_US)
			sim_fail(sim, "liveness: a lease does not expire after its renewals have stopped");
	}
	sim_note(sim, "the leases expired after %u ms with commits", (unsigned)(waited_us / 1000));
}

void sim_sick_disks(struct sim *sim)
{
	struct holder holders[HOLDERS];
	if (sim->plan.sick_disks == SICKNESS_NONE || !ending_can_begin(sim))
		return;
	if (grant(sim, holders)) {
		sim_note(sim, "sick disks %u", (unsigned)sim->plan.sick_disks);
		sim->counts.sick_endings++;
		sicken_disks(sim, SICKNESS_US);
		keep_renewing(sim, holders, SICKNESS_US);
		recover(sim, holders);
		if (count_alive(sim, holders) != HOLDERS)
			sim_fail(sim, "a lease has expired on sick disks, although its holder kept renewing it");
	}
	await_expiry(sim, holders);
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "the cluster does not settle after sick disks");
}
