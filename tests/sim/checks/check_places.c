/*
 * A member is connected to all that its newest configuration names, as soon as it has followed that; where it could not be, it tries
 * again. Whoever is not cannot be answered, and that may not show before just these two are needed.
 */
#include "tests/sim/checks/check.h"

#include "common/base/minmax.h"

#include <inttypes.h>

#define AGAIN_US 11000000u /* it tries every ten seconds */

/* Returns true if the member has failed to connect to a peer, and its retry is not overdue. A membership change restarts the
 * retry timer. */
static bool awaits_retry(const struct sim *sim, unsigned number)
{
	const struct sim_member *member = &sim->members[number];
	uint64_t since_us = max_u64(member->unconnected_us, member->configured_us);
	return member->unconnected_us != 0 && sim_clock_us(sim, number) < since_us + AGAIN_US;
}

/* After a follower's address has changed, a leader may stay connected to the old address, because it can need that follower for a
 * quorum. Any connection therefore counts on a leader. The unit test test_replica_places checks the exact rule. */
static bool has_connection(const struct sim *sim, unsigned number, enum raft_role role, const struct raft_config_member *other)
{
	unsigned peer = (unsigned)other->id - 1;
	return role == RAFT_LEADER ? sim_network_connects(sim, number, peer) : sim_network_knows(sim, number, peer, other->peer_endpoint);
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
		    !has_connection(sim, number, status.role, &config->members[k]))
			sim_miss(sim,
				 "member %u is not connected to member %" PRIu64
				 ", which its configuration of entry %" PRIu64 " names",
				 number + 1, config->members[k].id, index);
}
