/*
 * A member is connected to all that its newest configuration names, as soon as it has followed that; where it could not be, it tries
 * again. Whoever is not cannot be answered, and that may not show before just these two are needed.
 */
#include "tests/sim/checks/check.h"

#include <inttypes.h>

#define AGAIN_US 11000000u /* it tries every ten seconds */
#define ACKNOWLEDGED_US 5000000u
#define REVIEW_TIMEOUTS 4u

/* True if the member could not open a connection, and its next attempt is not due yet. Each new configuration moves that attempt to four
 * election timeouts later, because the same timer disconnects removed members. */
static bool awaits_retry(const struct sim *sim, unsigned number)
{
	const struct sim_member *member = &sim->members[number];
	uint64_t now_us = sim_clock_us(sim, number);
	uint64_t review_us = member->configured_us + REVIEW_TIMEOUTS * member->replica->options.raft.election_timeout_max_us;
	return member->unconnected_us != 0 && (now_us < member->unconnected_us + AGAIN_US || now_us < review_us);
}

/* A leader keeps a follower's old endpoint while that follower acknowledges appends there, because the quorum may depend on it. */
static bool keeps_working_endpoint(const struct sim *sim, unsigned number, uint64_t id)
{
	const struct replicator *replica = sim->members[number].replica;
	struct raft_status status;
	raft_get_status(replica->core, &status);
	if (status.role != RAFT_LEADER || !sim_network_connects(sim, number, (unsigned)id - 1))
		return false;
	for (unsigned k = 0; k < status.n_peers; k++)
		if (status.peers[k].id == id)
			return replica->now_us < status.peers[k].last_ack_us + ACKNOWLEDGED_US;
	return false;
}

/* This turn was a whole one, began with that configuration, and with the time at which it ends. */
void sim_places_turn(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	const struct raft *core = member->replica->core;
	struct raft_status status;
	uint64_t index = 0;
	if (!member->goes_on || member->dying || member->stopped_us != 0 || sim->checks->members[number].retired ||
	    awaits_retry(sim, number))
		return;
	raft_get_own_status(core, &status);
	const struct raft_config *config = raft_config_at(core, status.last_index, &index);
	if (config == NULL || index != member->view.index || raft_term_at(core, index) != member->view.term)
		return;
	if (status.leader == RAFT_NO_MEMBER || !status.member)
		return; /* whoever would be elected is believed, and may be behind; one that is not taken in yet believes anybody */
	if (member->replica->is_displaced)
		return; /* A possible clone stays away from the endpoints of its log. */
	member->unconnected_us = 0;
	member->follows_anew = false;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != number + 1 && config->members[k].id != status.leader &&
		    !sim_network_knows(sim, number, (unsigned)config->members[k].id - 1,
				       config->members[k].peer_endpoint) &&
		    !keeps_working_endpoint(sim, number, config->members[k].id))
			sim_miss(sim,
				 "member %u is not connected to member %" PRIu64
				 ", which its configuration of entry %" PRIu64 " names",
				 number + 1, config->members[k].id, index);
}
