/*
 * The cluster's feature level: what all of its members understand, learners included.
 *
 * Every member says with its hellos which levels it knows. The level itself is part of the configuration, so it changes by
 * an entry of the log, travels in snapshots, returns with a configuration that is truncated, and cannot miss a member that
 * is being added. The leader raises it when every member of the configuration has said, from the directory that is named
 * there, that it agrees to more; it is never lowered. An operator can hold it back: then a member says with its hellos that it knows
 * no more than that, as long as the cluster does not ask for more. A member that meets a level above its own refuses what has it, and stores nothing of
 * it. When the claim is repeated, the member stops and says so.
 *
 * What this must not know: what a level allows. Who adds a feature looks at replica->level.
 */
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

#include <stdio.h>

#define REPORT_US 1000000u    /* while there is something to raise, the leader is told what this member knows */
#define COMPLAIN_US 10000000u /* about a member that is too old */

/* Telling --------------------------------------------------------------------------------------------- */

static void report_limit(const struct replica *replica, unsigned level)
{
	unsigned limit = replica->options.level_limit;
	if (limit == 0 || limit >= replica->options.level_max)
		return;
	if (limit >= level)
		replica_log(
			replica, 5, "feature-level",
			"feature_level_max = %u: this member does not let the cluster rise above that feature level",
			limit);
	else
		replica_log(replica, 4, "feature-level",
			    "feature_level_max = %u has no effect: the cluster is at feature level %u, and a level "
			    "never goes back",
			    limit, level);
}

void replica_set_level_limit(struct replica *replica, unsigned level)
{
	if (replica->options.level_limit == level)
		return;
	replica->options.level_limit = level;
	replica->levels->look_us = replica->now_us; /* the leader is told */
	if (replica->levels->reported != 0)
		report_limit(replica, replica->levels->reported);
}

static void report(struct replica *replica, const struct raft_status *status)
{
	if (status->config_pending || status->config_index == 0 || replica->levels->reported == status->level)
		return;
	/* News only when it is raised: every start finds one. */
	replica_log(replica, replica->levels->reported != 0 ? 5 : 7, "feature-level",
		    "the cluster is at feature level %u; this program supports levels %u to %u", status->level,
		    RAFT_LEVEL_MIN, replica->options.level_max);
	report_limit(replica, status->level);
	replica->levels->reported = status->level;
}

/* Meeting a newer one --------------------------------------------------------------------------------- */

/* One of the cluster by what is known here; or nothing is known here, and there is nothing to lose. */
static bool is_believed(const struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config *config = replica_config(replica, NULL);
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	return config == NULL || (member != NULL && member->incarnation == wire->from_incarnation);
}

/* level: 0 when only that it is newer is known. */
void replica_fail_level(struct replica *replica, unsigned level)
{
	char of_cluster[24] = "a newer level";
	if (level != 0)
		(void)snprintf(of_cluster, sizeof of_cluster, "level %u", level);
	replica_log(replica, 2, "too-old",
		    "the cluster is at feature %s, but this program, raft-kv " RAFT_KV_VERSION
		    ", supports levels up to %u. Install the version that the other members run, then start this "
		    "member again. Its data is unchanged",
		    of_cluster, replica->options.level_max);
	replica->failed = REPLICATOR_E_LEVEL;
}

/* The highest level that entries of an append ask for. */
static unsigned entries_level(const struct wire_message *wire)
{
	unsigned highest = 0;
	for (uint32_t k = 0; k < wire->append.n_entries; k++) {
		const struct raft_entry *entry = &wire->append.entries[k];
		unsigned level = entry->type == RAFT_ENTRY_CONFIG ? raft_config_level(entry->data, entry->size) : 0;
		if (level > highest)
			highest = level;
	}
	return highest;
}

/* Now and then is enough. told_us: when it was last said; 0: never. */
static bool may_complain(const struct replica *replica, uint64_t *told_us)
{
	if (*told_us != 0 && replica->now_us < *told_us + COMPLAIN_US)
		return false;
	*told_us = replica->now_us;
	return true;
}

/* It may be the leader, which no configuration known here names yet: then this member stays behind, and nothing else says why. */
static void complain_of_newer(struct replica *replica, const struct wire_message *wire, unsigned level)
{
	if (!may_complain(replica, &replica->levels->too_new_told_us))
		return;
	replica_log_lasting(
		replica, (struct replica_about){.peer = wire->from}, 4, "too-old",
		"ignored entries of feature level %u from the unknown member %llu: this program, "
		"raft-kv " RAFT_KV_VERSION
		", supports levels up to %u. If that member belongs to this cluster, install the version that it runs",
		level, (unsigned long long)wire->from, replica->options.level_max);
}

bool replica_may_take(struct replica *replica, const struct wire_message *wire)
{
	unsigned level = wire->type == WIRE_APPEND ? entries_level(wire) : 0;
	if (level <= replica->options.level_max)
		return true;
	if (!is_believed(replica, wire))
		complain_of_newer(replica, wire, level);
	else if (replica_is_repeated(replica, &replica->levels->newer, wire->from))
		replica_fail_level(replica, level);
	return false;
}

/* Others ---------------------------------------------------------------------------------------------- */

static void complain(struct replica *replica, const struct wire_message *wire)
{
	if (!may_complain(replica, &replica->levels->too_old_told_us))
		return;
	replica_log_lasting(
		replica, (struct replica_about){.peer = wire->from}, 4, "member-too-old",
		"sending nothing to member %llu: it supports feature levels up to %u, and the cluster is at "
		"%u. Install the version of the other members there; this one runs raft-kv " RAFT_KV_VERSION,
		(unsigned long long)wire->from, (unsigned)wire->hello.version_max, replica->level);
}

bool replica_note_level(struct replica *replica, const struct wire_message *wire)
{
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	replica_greet(replica, peer); /* and so one that is too old learns why */
	if (wire->hello.version_min > replica->options.level_max && is_believed(replica, wire)) {
		if (replica_is_repeated(replica, &replica->levels->newer, wire->from))
			replica_fail_level(replica, wire->hello.version_min);
		return false;
	}
	if (peer != NULL)
		peer->level = wire->hello.version_max;
	if (wire->hello.version_min > replica_agreed_level(replica) && is_believed(replica, wire)) {
		replica->levels->heard = wire->hello.version_min; /* too late to hold the cluster back: it joins */
		replica_send_hello(replica, wire->from);
	}
	replica->levels->look_us = replica->now_us; /* it may have been the last one; or has to be asked again */
	if (wire->hello.version_max >= replica->level)
		return true;
	complain(replica, wire);
	return false;
}

/* Raising --------------------------------------------------------------------------------------------- */

unsigned replica_level_of_all(struct replica *replica, const struct raft_config *config)
{
	unsigned lowest = replica_agreed_level(replica);
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		if (member->id == replica->options.raft.id)
			continue;
		const struct replica_peer *peer = replica_find_peer(replica, member->id);
		if (peer == NULL || peer->level == 0 || member->incarnation == 0 ||
		    peer->incarnation != member->incarnation)
			return RAFT_LEVEL_MIN; /* not heard: it may know no more than that */
		if (peer->level < lowest)
			lowest = peer->level;
	}
	return lowest;
}

static int raise_level(struct replica *replica, const struct raft_status *status)
{
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	if (config == NULL || status->config_pending)
		return 0;
	struct raft_config raised = *config;
	raised.level = replica_level_of_all(replica, config);
	if (raised.level <= config->level || !replica_poll_allows_level(replica, raised.level))
		return 0;
	raft_config_identify(&raised, replica->incarnation);
	int r = replica_propose_config(replica, &raised, index, NULL);
	if (r == 0)
		replica_log(replica, 5, "raises-feature-level",
			    "all %u members support feature level %u: raising the cluster to it", config->n_members,
			    raised.level);
	return r < 0 ? r : 0; /* what stands in the way now is gone at the next attempt */
}

/* Those that get nothing for what they are believed to know are asked again. Returns whether there are any. */
static bool ask_again(struct replica *replica, const struct raft_status *status)
{
	bool any = false;
	for (unsigned k = 0; k < status->n_peers; k++) {
		if (replica_may_send_log(replica, status->peers[k].id))
			continue;
		any = true;
		if (status->role == RAFT_LEADER)
			replica_send_hello(replica, status->peers[k].id);
	}
	return any;
}

static int raise_or_tell(struct replica *replica, const struct raft_status *status)
{
	if (status->role == RAFT_LEADER)
		return raise_level(replica, status);
	if (status->leader != RAFT_NO_MEMBER)
		replica_send_hello(replica, status->leader);
	return 0;
}

void replica_note_members(struct replica *replica)
{
	if (replica->levels->look_us == UINT64_MAX)
		replica->levels->look_us = replica->now_us;
}

int replica_tend_level(struct replica *replica)
{
	struct raft_status status;
	if (replica->now_us < replica->levels->look_us && replica->levels->reported == replica->level)
		return 0;
	raft_get_status(replica->core, &status);
	report(replica, &status);
	if (replica->now_us < replica->levels->look_us)
		return 0;
	bool can_rise = status.config_index > 0 && status.level < replica->options.level_max;
	bool asks = ask_again(replica, &status);
	replica->levels->look_us = can_rise || asks ? replica->now_us + REPORT_US : UINT64_MAX;
	return can_rise ? raise_or_tell(replica, &status) : 0;
}
