/* The state machine of a simulated member. It applies entries and replies to the waiting clients. machine_snapshots.c handles its
 * snapshots. */
#include "tests/sim/members/machine.h"
#include "tests/sim/members/member_limits.h"
#include "tests/sim/clients/submitters.h"

#include "common/base/assert.h"
#include "kv/store/executor/growth.h"

#include <stdlib.h>
#include <string.h>

/* The work budget of one event loop iteration. It is far below raftd's, so that even small transactions exhaust it. */
#define APPLY_BUDGET 12u

struct machine *sim_machine_new(struct sim *sim, unsigned member)
{
	struct machine *machine = malloc(sizeof *machine);
	raft_assert(machine != NULL);
	*machine = (struct machine){.sim = sim, .member = member};
	return machine;
}

/* Sends a reply to the client, unless the member is about to crash. */
static void send_reply(struct sim *sim, unsigned member, const struct sim_answer *reply, const struct kv_value *value)
{
	if (!sim->members[member].dying)
		sim_protocol_answer(sim, reply, value);
}

/* Rejects a request. As in raftd, the reply names the current leader. */
void sim_machine_refuse(struct sim *sim, unsigned member, uint64_t ticket, int result)
{
	struct raft_status status;
	raft_get_status(sim->members[member].replica->core, &status);
	send_reply(sim, member, &(struct sim_answer){.ticket = ticket, .result = result, .leader = (unsigned)status.leader}, NULL);
}

/* A store keeps its limit only if no command takes more than the leader has reserved for it. Few runs come close enough to the limit
 * to show that, so each command is compared with its estimate. */
static void check_growth(const struct machine *machine, uint64_t memory_before, const uint8_t *data, uint32_t size)
{
	uint64_t memory = kv_store_memory(machine->sim->members[machine->member].store);
	struct kv_command command;
	if (memory > memory_before && kv_command_decode(data, size, &command) == KV_DECODE_OK &&
	    memory - memory_before > kv_command_growth(NULL, &command, NULL).bytes)
		sim_fail(machine->sim, "member %u applies a command that takes more memory than was estimated", machine->member + 1);
}

static void machine_apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	struct machine *machine = arg;
	struct sim *sim = machine->sim;
	struct sim_member *member = &sim->members[machine->member];
	if (kv_store_effort(member->store) - member->effort > APPLY_BUDGET)
		sim_miss(sim, "member %u applies entry %llu although this iteration has used up its work budget", machine->member + 1,
			 (unsigned long long)index);
	uint64_t memory_before = kv_store_memory(member->store);
	uint64_t effort_before = kv_store_effort(member->store);
	struct kv_reply reply = kv_store_apply(member->store, index, time_ms, data, size);
	check_growth(machine, memory_before, data, size);
	struct raft_entry entry = {.term = raft_term_at(member->replica->core, index),
				   .time_ms = time_ms,
				   .type = RAFT_ENTRY_COMMAND,
				   .data = data,
				   .size = size};
	sim_check_applied(sim, machine->member, index, &entry);
	sim_sessions_applied(sim, machine->member, index, time_ms, data, size, reply);
	sim_member_check_memory(sim, machine->member);
	sim_snapshots_applied(sim, machine->member);
	if (sim_submitters_applied(sim, machine->member, index, data, size, ticket))
		return;
	if (ticket == sim_ticket_expiry())
		expiry_finished(&member->expiry);
	if (ticket == sim_ticket_removal())
		overdue_finished(member->overdue);
	if (ticket == sim_ticket_eviction())
		sim_limits_evicted(sim, machine->member, &reply);
	if (ticket == 0 || ticket == sim_ticket_expiry() || ticket == sim_ticket_removal() || ticket == sim_ticket_eviction())
		return;
	expiry_count_write(&member->expiry, member->store, kv_store_effort(member->store) - effort_before);
	struct kv_value results = {.data = reply.results, .size = reply.results_size};
	sim_progress_answered(sim, machine->member, ticket);
	send_reply(sim, machine->member, &(struct sim_answer){.ticket = ticket, .status = reply.status, .revision = reply.revision},
		   reply.results != NULL ? &results : NULL);
}

/* Returns true when this event loop iteration has used up its budget for applying entries. */
static bool machine_budget_spent(void *arg)
{
	struct machine *machine = arg;
	const struct sim_member *member = &machine->sim->members[machine->member];
	return kv_store_effort(member->store) - member->effort > APPLY_BUDGET;
}

static void machine_ahead(void *arg, const struct replicator_command *commands, uint32_t n)
{
	const struct machine *machine = arg;
	struct kv_expected expected[REPLICATOR_AHEAD_MAX];
	for (uint32_t k = 0; k < n; k++)
		expected[k] = (struct kv_expected){commands[k].data, commands[k].size};
	kv_store_expect(machine->sim->members[machine->member].store, expected, n);
}

static void machine_dropped(void *arg, uint64_t ticket, int why)
{
	struct machine *machine = arg;
	if (sim_submitters_dropped(machine->sim, machine->member, ticket, why))
		return;
	if (ticket == sim_ticket_removal()) {
		overdue_finished(machine->sim->members[machine->member].overdue);
		return;
	}
	if (ticket == sim_ticket_eviction()) {
		sim_limits_evicted(machine->sim, machine->member, NULL);
		return;
	}
	if (ticket == sim_ticket_expiry()) {
		expiry_finished(&machine->sim->members[machine->member].expiry);
		return;
	}
	sim_progress_answered(machine->sim, machine->member, ticket);
	if (sim_ticket_reads(ticket))
		sim_reads_dropped(machine->sim, machine->member, ticket);
	sim_machine_refuse(machine->sim, machine->member, ticket, why);
}

static void machine_readable(void *arg, uint64_t ticket)
{
	struct machine *machine = arg;
	struct sim *sim = machine->sim;
	struct kv_value value;
	uint8_t name[SIM_KEY_SIZE];
	struct kv_stats stats;
	const struct kv_store *store = sim->members[machine->member].store;
	if (sim_submitters_readable(sim, machine->member, ticket))
		return;
	kv_store_stats(store, &stats);
	struct sim_answer reply = {.ticket = ticket, .place = stats.applied};
	sim_key_name(sim_ticket_key(ticket), name);
	bool found = kv_store_get(store, name, sizeof name, &value);
	if (found)
		reply.revision = value.revision;
	sim_progress_answered(sim, machine->member, ticket);
	sim_reads_answered(sim, machine->member, ticket);
	send_reply(sim, machine->member, &reply, found ? &value : NULL);
}

static void machine_log(void *arg, const struct replicator_event *event)
{
	struct machine *machine = arg;
	if (strcmp(event->name, "torn-tail") == 0)
		machine->sim->counts.torn_tails++;
	if (strcmp(event->name, "bad-frame") == 0 || strcmp(event->name, "bad-message") == 0)
		sim_progress_refused(machine->sim, machine->member);
	if (strcmp(event->name, "vote-granted") == 0)
		sim_check_vote_given(machine->sim, machine->member);
	if (strcmp(event->name, "snapshot-refused") == 0)
		sim_offers_refused(machine->sim, machine->member, event->index);
	sim_note(machine->sim, "%u log %s: %s", machine->member + 1, event->name, event->text);
}

static uint64_t machine_state_hash(void *arg)
{
	struct machine *machine = arg;
	const struct sim_member *member = &machine->sim->members[machine->member];
	return kv_store_hash(member->store) ^ member->wrong_state;
}

const struct replicator_machine sim_machine_table = {
	.snapshot_take = sim_machine_snapshot_take,
	.snapshot_read = sim_machine_snapshot_read,
	.snapshot_free = sim_machine_snapshot_free,
	.restore_begin = sim_machine_restore_begin,
	.restore_feed = sim_machine_restore_feed,
	.restore_end = sim_machine_restore_end,
	.state_hash = machine_state_hash,
	.apply = machine_apply,
	.dropped = machine_dropped,
	.readable = machine_readable,
	.unreadable = machine_dropped,
	.log = machine_log,
	.turn_over = machine_budget_spent,
	.ahead = machine_ahead,
};
