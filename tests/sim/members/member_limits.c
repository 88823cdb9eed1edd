#include "tests/sim/members/member_limits.h"

#include "daemon/raftd/limits/reserve.h"
#include "daemon/raftd/limits/write_limits.h"
#include "tests/sim/checks/check.h"
#include "tests/sim/members/cluster_internal.h"

struct proposer {
	struct sim *sim;
	unsigned number;
	int result;
};

/* Returns the member's limits, which have followed its store. */
static struct write_limits *update_limits(struct sim_member *member, struct replicator_status *ret_status)
{
	static const struct config no_sockets;
	if (member->limits == NULL) {
		member->limits = calloc(1, sizeof *member->limits);
		bool has_memory = member->limits != NULL && applications_configure(&member->limits->applications, &no_sockets);
		raft_assert(has_memory);
	}
	replicator_get_status(member->replica, ret_status, sizeof *ret_status);
	write_limits_update(member->limits, member->store, ret_status->role == RAFT_LEADER ? ret_status->term : 0, ret_status->last_index,
			    ret_status->applied);
	return member->limits;
}

uint32_t sim_limits_admit(struct sim *sim, unsigned number, const struct replicator_command *commands, uint32_t n,
			  enum admission_verdict *ret_verdict)
{
	struct sim_member *member = &sim->members[number];
	struct replicator_status status;
	struct kv_command command;
	struct write_limits *limits = update_limits(member, &status);
	const struct admission_limit store_limit = admission_store_limit(member->store, sim->store_max);
	const struct write_offer offer = {.store = member->store,
					  .command = &command,
					  .store_limit = &store_limit,
					  .reserve = reserve_size(sim->store_max),
					  .applied = status.applied,
					  .now_us = sim_clock_us(sim, number)};
	for (uint32_t k = 0; k < n; k++) {
		if (kv_command_decode(commands[k].data, commands[k].size, &command) != KV_DECODE_OK)
			continue;
		*ret_verdict = write_limits_check(limits, &offer).verdict;
		sim->counts.growth_refused += *ret_verdict == ADMISSION_FULL;
		if (*ret_verdict != ADMISSION_ACCEPT)
			return k;
	}
	return n;
}

/* The model spares the keys that were written after the index in the command, so that index must not be later than the leader's choice. */
static void check_choice(struct sim *sim, unsigned number, struct replicator_command bytes)
{
	struct kv_command command;
	if (kv_command_decode(bytes.data, bytes.size, &command) != KV_DECODE_OK || command.expected > sim->members[number].replica->applied)
		sim_fail(sim, "member %u proposes an eviction that could delete a key which is rewritten meanwhile", number + 1);
}

/* sim_member_propose marks the command. */
static int propose_eviction(void *arg, uint8_t *bytes, uint32_t size) /* NOLINT(readability-non-const-parameter) */
{
	const struct replicator_command command = {bytes, size};
	struct proposer *proposer = arg;
	if (proposer->result < 0 || proposer->sim->members[proposer->number].dying)
		return REPLICATOR_E_NOT_LEADER;
	check_choice(proposer->sim, proposer->number, command);
	proposer->result = sim_member_propose(proposer->sim, proposer->number, &command, 1, sim_ticket_eviction());
	if (proposer->result == 0)
		sim_check_write_taken(proposer->sim, proposer->number);
	return proposer->result;
}

bool sim_limits_tick(struct sim *sim, unsigned number, uint64_t *ret_wait_us)
{
	struct sim_member *member = &sim->members[number];
	struct proposer proposer = {.sim = sim, .number = number};
	struct replicator_status status;
	*ret_wait_us = UINT64_MAX;
	if (sim->store_max == 0)
		return false;
	struct write_limits *limits = update_limits(member, &status);
	const size_t n_in_flight = limits->eviction.in_flight.count;
	const struct eviction_context context = {.status = &status,
						 .store = member->store,
						 .caches = &limits->applications.caches,
						 .store_max = sim->store_max,
						 .store_target = eviction_store_target(sim->store_max),
						 .has_inherited_entries = limits->store.inherited != 0,
						 .now_us = sim_clock_us(sim, number),
						 .command_size_max = SIM_COMMAND_MAX,
						 .propose = propose_eviction,
						 .arg = &proposer};
	*ret_wait_us = eviction_tick(&limits->eviction, &context);
	if (limits->eviction.in_flight.count == n_in_flight && proposer.result >= 0 && !member->dying)
		return false;
	sim_member_go_on(sim, number, proposer.result);
	return true;
}

void sim_limits_evicted(struct sim *sim, unsigned number, const struct kv_reply *reply)
{
	struct write_limits *limits = sim->members[number].limits;
	sim->counts.evicted += reply != NULL ? reply->revision : 0;
	eviction_finished(&limits->eviction, &limits->applications.caches, sim->members[number].store, reply);
}

void sim_limits_free(struct sim_member *member)
{
	if (member->limits != NULL)
		write_limits_fini(member->limits);
	free(member->limits);
	member->limits = NULL;
}
