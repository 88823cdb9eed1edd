/*
 * How a cluster begins: once, and with members that are all known to be blank, or because an operator says so.
 */
#include "daemon/base/assert.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

#define MISSING_US 5000000u  /* a member that is not heard for this long while the cluster waits is named */
#define FOUNDING_US 2000000u /* what others say about themselves counts for founding no longer than this */

/* The founder alone votes; the others join with the directories that they were heard with, 0 for those that were not. */
static void founding_config(struct replica *replica, struct raft_config *ret)
{
	*ret = replica->options.founders;
	for (unsigned k = 0; k < ret->n_members; k++) {
		struct raft_config_member *member = &ret->members[k];
		const struct replica_peer *peer = replica_find_peer(replica, member->id);
		bool self = member->id == replica->options.raft.id;
		member->role = self ? RAFT_MEMBER_VOTER : RAFT_MEMBER_JOINING;
		member->incarnation = self ? replica->incarnation : peer != NULL ? peer->incarnation : 0;
	}
	ret->level = replica_level_of_all(replica, ret);
	raft_config_identify(ret, replica->incarnation);
}

static int found(struct replica *replica)
{
	struct raft_config config;
	struct raft_event event = {.type = RAFT_EVENT_BOOTSTRAP, .now_us = replica->now_us, .bootstrap = &config};
	founding_config(replica, &config);
	if (!replica_has_room(replica, &event))
		return REPLICATOR_E_DISK_FULL;
	int r = replica_step(replica, &event, NULL, NULL);
	if (r == RAFT_OK)
		replica_log(replica, 5, "founded", "founds the cluster with %u members", config.n_members);
	return r == RAFT_OK || r < 0 ? r : REPLICATOR_E_MEMBERSHIP;
}

/* A hello may be an old one, from when its sender was blank, and the cluster have been founded since. Whoever repeats a number that
 * is no older than this is blank now. Other lives of this member began at other random numbers. */
void replica_number_hellos(struct replica *replica)
{
	if (replica->now_us < replica->founding->number_until_us)
		return;
	replica->founding->number_until_us = replica->now_us + FOUNDING_US;
	replica->founding->number += 2; /* stays odd: never 0, which is no number */
}

/* The member with the lowest id founds, and only when all others are known to be blank. So two members can never both found, and a
 * founder that later lost its disk hears from a member that is not blank. A member that set a damaged directory aside does not
 * count as blank: if all members did so, their data still exist, and no empty cluster may take their place. */
static bool may_found(struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	if (!replica_is_first_founder(replica))
		return false;
	for (unsigned k = 1; k < founders->n_members; k++) {
		const struct replica_peer *peer = replica_find_peer(replica, founders->members[k].id);
		if (peer == NULL || peer->incarnation == 0 || !peer->blank || peer->number != replica->founding->number)
			return false;
	}
	return true;
}

int replica_bootstrap(struct replica *replica, uint64_t now_us, uint64_t wall_ms)
{
	if (replica->failed != 0)
		return replica->failed;
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	if (!replica_is_blank(replica) ||
	    raft_config_find(&replica->options.founders, replica->options.raft.id) == NULL)
		return REPLICATOR_E_MEMBERSHIP;
	return found(replica);
}

int replica_set_founders(struct replica *replica, const struct raft_config *founders, uint64_t now_us)
{
	struct raft_config config = *founders;
	uint64_t id = replica->options.raft.id;
	const struct raft_config_member *own = raft_config_find(&replica->options.founders, id);
	if (replica->failed != 0)
		return replica->failed;
	if (!replica_is_blank(replica))
		return REPLICATOR_E_MEMBERSHIP;
	if (own == NULL || raft_config_find(&config, id) == NULL)
		return REPLICATOR_E_CONFIG;
	bool set = raft_config_set(&config, own); /* it listens there until it is started again */
	raft_assert(set);
	replica->now_us = now_us;
	replica->options.founders = config;
	for (unsigned k = 0; k < config.n_members; k++)
		(void)replica_find_peer(replica, config.members[k].id); /* gives it a slot */
	replica_connect_members(replica, &config, now_us);
	replica->membership->hello_us = 0;
	return 0;
}

static bool is_missing(const struct replica *replica, uint64_t id)
{
	const struct replica_peer *peer = replica_look_up_peer(replica, id);
	if (peer == NULL)
		return id != replica->options.raft.id;
	return peer->heard_us == 0 || replica->now_us >= peer->heard_us + MISSING_US;
}

uint64_t replica_missing_founder(const struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	if (!replica_is_blank(replica))
		return 0;
	for (unsigned k = 0; k < founders->n_members; k++)
		if (is_missing(replica, founders->members[k].id))
			return founders->members[k].id;
	return 0;
}

static void name_missing(struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	bool begins = replica->founding->missing_told_us == 0;
	if (replica->now_us < replica->founding->missing_told_us + MISSING_US)
		return;
	replica->founding->missing_told_us = replica->now_us;
	for (unsigned k = 0; k < founders->n_members && !begins; k++) {
		const struct raft_config_member *member = &founders->members[k];
		if (is_missing(replica, member->id))
			replica_log_lasting(replica, (struct replica_about){.peer = member->id}, 4, "member-missing",
					    "waits for a cluster to be founded, or to be added to one: member %llu at "
					    "%s was not heard",
					    (unsigned long long)member->id, member->peer_endpoint);
	}
}

int replica_tend_founding(struct replica *replica)
{
	if (!replica_is_blank(replica))
		return 0;
	name_missing(replica);
	if (replica->has_set_aside || !may_found(replica))
		return 0;
	struct raft_config config;
	founding_config(replica, &config);
	if (!replica_poll_allows_level(replica, config.level))
		return 0;
	int r = found(replica);
	return r < 0 ? r : 0;
}
